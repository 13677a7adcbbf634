"""Collects the software versions behind a result: of this machine, of the nodes and of the Python environment."""

from __future__ import annotations

import importlib.metadata
import platform
import subprocess
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labhelpers.common.child_environment import for_child
from labhelpers.course.authoring.chapter_index import clone_root
from labhelpers.lifecycle.snapshots.compatibility import present_image

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

PACKAGES = ("jupyterlab", "papermill", "nbval", "ipykernel", "fabric", "psycopg", "plotly", "pandas")

ON_NODES = {
    "Debian": ("e1", "cat /etc/debian_version"),
    "etcd": ("e1", "dpkg-query -f '${Version}' -W etcd-server"),
    "PostgreSQL": ("pg-1", "dpkg-query -f '${Version}' -W 'postgresql-[0-9]*' | head -n 1"),
    "Patroni": ("pg-1", "dpkg-query -f '${Version}' -W patroni"),
    "pgBackRest": ("pg-1", "dpkg-query -f '${Version}' -W pgbackrest"),
}
"""For each program, the node and the command that give its version. A chapter may have to install it first."""
SECONDS = 10.0
"""The time limit for each of these commands."""


def lab_versions(lab: Lab) -> dict[str, str]:
    """The nodes' image, and the versions of what is installed on them; missing programs and nodes that do not answer
    are left out.
    """
    found = {"image": present_image(lab)}
    for name, (node, command) in ON_NODES.items():
        answer = lab.nodes[node].try_run(command, timeout=SECONDS)
        version = answer.stdout.strip()
        if answer.ok and version:
            found[name] = version
    return found


def packages() -> dict[str, str]:
    """Every package of this Python environment."""
    found = {each.metadata["Name"]: each.version for each in importlib.metadata.distributions()}
    return dict(sorted(found.items(), key=lambda item: item[0].lower()))


def versions() -> dict[str, str]:
    """Names and versions of what the course runs on, on this machine."""
    found = {
        "patroni-workshop": _course(),
        "system": _system(),
        "kernel": platform.release(),
        "python": platform.python_version(),
        "lxc": _said(["lxc-start", "--version"]),
    }
    return found | {name: _version(name) for name in PACKAGES}


def _course() -> str:
    """The package's version and, in a clone, the commit (``-dirty`` where files differ from it)."""
    version = _version("patroni-workshop")
    clone = clone_root()
    if not (clone / ".git").exists():
        return version
    # The batch may run as root, while the clone belongs to another user.
    said = _said(["git", "-c", f"safe.directory={clone}", "-C", str(clone), "describe", "--always", "--dirty"])
    return f"{version} {said}".strip()


def _said(argv: Sequence[str]) -> str:
    """The output of a command on this machine; "" if it is missing or fails."""
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS, check=False, env=for_child())
        return done.stdout.strip()
    except (OSError, subprocess.TimeoutExpired):
        return ""


def _version(package: str) -> str:
    try:
        return importlib.metadata.version(package)
    except importlib.metadata.PackageNotFoundError:
        return "-"


def _system() -> str:
    try:
        return platform.freedesktop_os_release()["PRETTY_NAME"]
    except OSError:
        return platform.system()
