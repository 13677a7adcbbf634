"""Collects the software versions behind a result: of this machine, of the nodes and of the Python environment."""

from __future__ import annotations

import importlib.metadata
import platform
import subprocess
from collections.abc import Sequence

from labhelpers.common.environment import for_child
from labhelpers.common.errors import HostError
from labhelpers.common.git import git
from labhelpers.common.installation import CLONE
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots.compatibility import present_image

PACKAGES = ("jupyterlab", "papermill", "nbval", "ipykernel", "fabric", "psycopg", "plotly", "pandas")

ON_NODES = {
    "Debian": ("e1", "cat /etc/debian_version"),
    "etcd": ("e1", "dpkg-query -f '${Version}' -W etcd-server"),
    "PostgreSQL": ("pg-1", "dpkg-query -f '${Version}' -W 'postgresql-[0-9]*' | head -n 1"),
    "Patroni": ("pg-1", "dpkg-query -f '${Version}' -W patroni"),
    "pgBackRest": ("pg-1", "dpkg-query -f '${Version}' -W pgbackrest"),
}
"""For each program, the node and the command that give its version. A chapter may have to install it first."""
COMMAND_TIMEOUT_SECONDS = 10.0
"""The time limit for each of these commands."""


def lab_versions(lab: Lab) -> dict[str, str]:
    """Collect the name of the nodes' image and the versions of the software on them.

    Returns:
        The versions by name. Missing programs and nodes that do not answer are left out.
    """
    by_name = {"image": present_image(lab)}
    for name, (node, command) in ON_NODES.items():
        result = lab.nodes[node].try_run(command, timeout=COMMAND_TIMEOUT_SECONDS)
        version = result.stdout.strip()
        if result.ok and version:
            by_name[name] = version
    return by_name


def packages() -> dict[str, str]:
    """Return the version of every package of this Python environment, by name."""
    pairs = ((package.metadata["Name"], package.version) for package in importlib.metadata.distributions())
    return dict(sorted(pairs, key=lambda pair: pair[0].lower()))


def versions() -> dict[str, str]:
    """Return the versions of the software that the course runs on, on this machine, by name."""
    by_name = {
        "patroni-workshop": _course(),
        "system": _system(),
        "kernel": platform.release(),
        "python": platform.python_version(),
        "lxc": _output_of(["lxc-start", "--version"]),
    }
    return by_name | {name: _version(name) for name in PACKAGES}


def _course() -> str:
    """Return the package's version and, in a clone, the commit (``-dirty`` if files differ from it)."""
    version = _version("patroni-workshop")
    if not CLONE or not (CLONE / ".git").exists():
        return version
    with suppress_and_log(HostError):  # the version alone will do
        version += " " + git(CLONE, "describe", "--always", "--dirty").decode().strip()
    return version


def _output_of(argv: Sequence[str]) -> str:
    """Return the output of a command on this machine, or an empty string if it is missing or fails."""
    try:
        process = subprocess.run(
            argv, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False, env=for_child()
        )
        return process.stdout.strip()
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
