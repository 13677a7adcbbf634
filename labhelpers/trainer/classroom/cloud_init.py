"""Makes cloud-init user data: a machine that installs the workshop and builds its lab when it first boots.

A cloud takes it as the machine's *user data*, and ``multipass launch --cloud-init`` as a file. The image is Debian's.
``cloud-init status --wait``, on the machine, returns once the lab is up, and fails where it could not be built.
"""

from __future__ import annotations

from collections.abc import Sequence

import yaml

from labhelpers.trainer.classroom.login import CLONE

HEAD = "#cloud-config\n"
"""By this line cloud-init knows the format."""


def user_data(repository: str, keys: Sequence[str], user: str = "trainee") -> str:
    """The user data for a machine of that user, who becomes root without a password.

    ``repository``: where the machine clones the course from. ``keys``: the public keys that may log in.
    """
    as_user = ["sudo", "-iu", user]
    document = {
        "users": [
            "default",
            {
                "name": user,
                "shell": "/bin/bash",
                "sudo": "ALL=(ALL) NOPASSWD:ALL",
                "ssh_authorized_keys": list(keys),
            },
        ],
        "package_update": True,
        "packages": ["git"],
        # The last command decides whether cloud-init reports an error; without a clone, it fails too.
        "runcmd": [[*as_user, "git", "clone", repository, CLONE], [*as_user, f"{CLONE}/workshop", "up"]],
    }
    return HEAD + yaml.safe_dump(document, sort_keys=False, width=1000, default_flow_style=None)
