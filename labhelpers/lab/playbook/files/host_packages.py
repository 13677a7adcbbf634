"""Lists the Debian packages that the lab needs on this machine. Run as a script, by root, it installs the missing ones.

It imports nothing of the workshop, so that the container's build can run it before it copies the rest.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

INSTALL = Path(__file__).with_name("install-packages.sh")
"""The script that installs the packages in its arguments. It must run as root."""

PACKAGES = {
    "lxc": "lxc-start", "uidmap": "newuidmap", "mmdebstrap": "mmdebstrap", "nftables": "nft", "iptables": "iptables",
    "iproute2": "ip", "openssh-client": "ssh", "procps": "ps", "util-linux": "flock", "sudo": "sudo",
    "strace": "strace",
}  # fmt: skip
"""Each package, with a command by which it is recognised."""
DEBIAN_KEYS = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
APPARMOR = Path("/sys/kernel/security/apparmor")


def missing() -> list[str]:
    """Return the names of the packages that this machine lacks."""
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    packages = dict(PACKAGES)
    if APPARMOR.is_dir():  # LXC then generates a profile for each container
        packages["apparmor"] = "apparmor_parser"
    names = [name for name, command in packages.items() if not shutil.which(command, path=path)]
    # The nodes' image is built from Debian's archive, whose keys a derivative may lack.
    return names if DEBIAN_KEYS.exists() else [*names, "debian-archive-keyring"]


if __name__ == "__main__":
    os.execv(INSTALL, [str(INSTALL), *missing()])
