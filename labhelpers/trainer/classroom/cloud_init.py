"""Generates cloud-init user data for a machine that installs the workshop and builds its lab at first boot.

A cloud takes it as the machine's *user data*, and ``multipass launch --cloud-init`` as a file. The image is
Debian's. ``cloud-init status --wait``, on the machine, returns once the lab is up, and fails if it could not be
built.
"""

from __future__ import annotations

from collections.abc import Sequence

import yaml

from labhelpers.trainer.classroom.ssh_command import CLONE

HEAD = "#cloud-config\n"
"""The first line, by which cloud-init recognises the format."""


def user_data(repository: str, keys: Sequence[str], user: str = "trainee") -> str:
    """Return the user data for a trainee's machine.

    Args:
        repository: The Git URL from which the machine clones the course.
        keys: The public SSH keys that may log in.
        user: The account to create, which becomes root without a password.

    Returns:
        A cloud-config document in YAML.
    """
    as_user = ["sudo", "-iu", user]
    document = {
        "users": [
            "default",
            {"name": user, "shell": "/bin/bash", "sudo": "ALL=(ALL) NOPASSWD:ALL", "ssh_authorized_keys": list(keys)},
        ],
        "package_update": True,
        "packages": ["git"],
        # The last command decides whether cloud-init reports an error; without a clone, it fails too.
        "runcmd": [[*as_user, "git", "clone", repository, CLONE], [*as_user, f"{CLONE}/workshop", "up"]],
    }
    return HEAD + yaml.safe_dump(document, sort_keys=False, width=1000, default_flow_style=None)
