"""The versions of Patroni that the simulator is tested with, and the refusal of any other.

Another version is refused even if it could be imported: Patroni 4.1.6 changed how it handles SIGTERM, for example, and
the earlier stubs would have given wrong results without an error. To add a version: docs/contributing/locks.md.
"""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr

TESTED_RANGES = (("4.0.7", "4.0.11"), ("4.1.0", "4.1.6"))
"""The first and the last tested version of each minor release. ``pyproject.toml`` must agree."""


class UnsupportedPatroniError(LabError):
    """The installed Patroni cannot be simulated."""


def supported_versions() -> list[str]:
    """Return every tested version, such as ``4.0.7``, the oldest first."""
    versions = []
    for first, last in TESTED_RANGES:
        minor_release, _, first_patch = first.rpartition(".")
        last_patch = last.rpartition(".")[2]
        versions += [f"{minor_release}.{patch}" for patch in range(int(first_patch), int(last_patch) + 1)]
    return versions


def patroni_version() -> str:
    """Return the version of the installed Patroni, whose code is simulated."""
    from patroni.version import __version__

    return __version__


def install_command(version: str) -> str:
    """Return the command that installs a version of Patroni into the simulator's own environment."""
    pip, uv = [sys.executable, "-m", "pip", "install"], ["uv", "pip", "install", "--python", sys.executable]
    return shlex.join([*(pip if find_spec("pip") else uv), f"patroni[consul,etcd3]=={version}"])  # uv installs no pip


def require_tested_patroni() -> None:
    """Check that the simulator can load the installed Patroni.

    Raises:
        UnsupportedPatroniError: Patroni or its etcd client is missing, or its version is not a tested one.
    """
    is_installed = find_spec("patroni") and find_spec("etcd")
    if is_installed and patroni_version() in supported_versions():
        return
    message = tr(
        "The simulator needs Patroni {tested}, but {problem}; install a tested version: {command}",
        tested=tr(" or ").join(tr("{first} to {last}", first=first, last=last) for first, last in TESTED_RANGES),
        problem=tr("{version} is installed", version=patroni_version())
        if is_installed
        else tr("Patroni or its etcd client is not installed"),
        command=install_command(supported_versions()[-1]),
    )
    raise UnsupportedPatroniError(message)
