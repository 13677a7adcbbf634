"""Which release of Patroni this process simulates, and where its code is.

**Invariant.** A process simulates one release, and the Patroni that happens to be installed never decides which.

Only the pinned releases are simulated: Patroni 4.1.6 changed how it handles SIGTERM, for example, and the earlier stubs
would have given wrong results without an error. To add a release: docs/contributing/locks.md.
"""

from __future__ import annotations

import os
import re
import sys
from functools import cache
from importlib.machinery import PathFinder
from pathlib import Path

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.releases import RELEASES, newest_release, unpacked

PATRONI_VARIABLE = "WORKSHOP_PATRONI"
"""The environment variable that stands for the option ``--patroni``."""
DEFAULT_RELEASE = "4.0.7"
"""Debian 13's, which a default lab runs."""
SERIES = tuple(dict.fromkeys(release.rpartition(".")[0] for release in RELEASES))
MAIN_RELEASES = (DEFAULT_RELEASE, *filter(None, map(newest_release, SERIES)))
"""The releases among which the keys of a configuration choose, the oldest first."""

_in_use = ""


class UnsupportedPatroniError(LabError):
    """The requested version of Patroni cannot be simulated."""


def release_named(name: str) -> str:
    """Return the release that a user asks for.

    Args:
        name: A release such as ``4.1.3``, or a series such as ``4.1`` for its newest release.

    Raises:
        UnsupportedPatroniError: It is not a tested one.
    """
    if release := name if name in RELEASES else newest_release(name):
        return release
    firsts = (next(release for release in RELEASES if release.startswith(f"{series}.")) for series in SERIES)
    ranges = ("–".join(dict.fromkeys(ends)) for ends in zip(firsts, MAIN_RELEASES[1:], strict=True))
    message = tr(
        "The simulator is not tested with Patroni {name}. Choose a series ({series}) or a release ({releases}).",
        name=name,
        series=", ".join(SERIES),
        releases=", ".join(ranges),
    )
    raise UnsupportedPatroniError(message)


def version_key(version: str) -> tuple[int, ...]:
    """Return a sort key with which 4.0.7 precedes 4.0.11."""
    return tuple(map(int, re.findall(r"\d+", version)))


def closest_release(version: str) -> str:
    """Return the release that stands for any version: itself, else the closest of its series, or of an older one."""
    key = version_key(version)
    candidates = [release for release in RELEASES if version_key(release)[:2] <= key[:2]] or [DEFAULT_RELEASE]
    return next((release for release in candidates if version_key(release) >= key), candidates[-1])


def patroni_version() -> str:
    """Return the release that this process simulates: the one in use, else the environment's, else the default.

    Raises:
        UnsupportedPatroniError: The environment names a version that is not a tested one.
    """
    return _in_use or release_named(os.environ.get(PATRONI_VARIABLE) or DEFAULT_RELEASE)


def use_patroni(release: str) -> None:
    """Simulate a release in this process. Unless ``patroni`` is already imported, it also reads the settings.

    Raises:
        HostError: See ``code_directory``.
    """
    directory = str(claim(release))
    if directory not in sys.path:
        sys.path.insert(0, directory)


def claim(release: str) -> Path:
    """Make a release the one in use, and return its ``code_directory``."""
    global _in_use
    if _in_use not in ("", release):
        raise RuntimeError(f"this process simulates Patroni {_in_use}, so {release} needs another one")
    directory, _in_use = code_directory(release), release
    return directory


@cache
def code_directory(release: str) -> Path:
    """Return the directory with a release's package ``patroni``: the installed one's, or else its unpacked wheel.

    Raises:
        HostError: The wheel is not cached, and cannot be downloaded.
    """
    installed = PathFinder.find_spec("patroni")
    if installed and installed.origin:
        package = Path(installed.origin).parent
        if f"__version__ = '{release}'" in (package / "version.py").read_text(encoding="utf-8"):
            return package.parent
    return unpacked(release)
