"""The versions of PostgreSQL, Patroni and Debian on which the course is taught.

``playbook/editions.txt`` lists them. A lab keeps the edition with which it was created.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint

EDITION_VARIABLE = "WORKSHOP_POSTGRES"
"""The environment variable that stands for the option ``--postgres``."""

OLD_POSTGRES_VERSION, OLD_DEBIAN_VERSION, OLD_DEBIAN_SUITE = 15, 12, "bookworm"
"""The major version of PostgreSQL from which chapter 19 upgrades, and the Debian release that has its packages."""


@dataclass(frozen=True, slots=True)
class Edition:
    """One combination of versions, for which a lab can be built and the chapters generated.

    Attributes:
        name: What labs, snapshots and notebooks store; see also ``option``.
        postgres_version: The major version of PostgreSQL.
        uses_pgdg: Whether PostgreSQL comes from its own APT repository instead of Debian's.
        patroni_version: The minor version of Patroni, such as ``4.0``. The chapters compare it as text, which is right
            as long as each of its numbers has one digit.
        debian_version: The number of the nodes' Debian release.
        debian_suite: The code name of that release.
        repacks_patroni: Whether Patroni comes from the course's own package instead of Debian's.
    """

    name: str
    postgres_version: int
    uses_pgdg: bool
    patroni_version: str
    debian_version: int
    debian_suite: str
    repacks_patroni: bool = False

    def __str__(self) -> str:
        origin = " (PGDG)" if self.uses_pgdg else ""
        postgres = f"PostgreSQL {self.postgres_version}{origin}"
        return f"{postgres}, Patroni {self.patroni_version}, Debian {self.debian_version}"

    @property
    def option(self) -> str:
        """The value of ``--postgres`` that builds a lab with it."""
        if self == NEXT_EDITION:
            return "next"
        return f"next-{self.patroni_version}" if self.name == "next" else self.name

    @property
    def other_patroni_version(self) -> str:
        """The minor version of Patroni that chapter 20 installs: the newest or, from there, the one before."""
        return "4.1" if self.patroni_version == NEXT_EDITION.patroni_version else NEXT_EDITION.patroni_version


def _read_editions() -> Iterator[Edition]:
    for line in (Path(__file__).parent / "playbook" / "editions.txt").read_text(encoding="utf-8").splitlines():
        if fields := line.partition("#")[0].split():
            name, postgres, origin, patroni, debian, suite = fields
            if repacks_patroni := patroni == "*":
                patroni = name.rpartition("-")[2]
            yield Edition(name, int(postgres), origin == "pgdg", patroni, int(debian), suite, repacks_patroni)


EDITIONS = {edition.name: edition for edition in _read_editions()}
DEFAULT_EDITION = EDITIONS["default"]
"""The edition of the committed notebooks."""
NEXT_EDITION = EDITIONS["next-5.0"]
"""Debian testing, with the newest Patroni."""


def find_edition(name: str) -> Edition:
    """Return the edition that a value of ``--postgres`` chooses.

    Args:
        name: ``default``, ``next``, ``next-4.1``, or a major version of PostgreSQL.

    Raises:
        UsageError: There is no such edition.
    """
    options = {edition.option: edition for edition in EDITIONS.values()}
    if name not in options:
        message = tr(
            "The course does not support the version {name!r}. Give --postgres or {variable} one of: {names}.",
            name=name,
            variable=EDITION_VARIABLE,
            names=", ".join(options),
        )
        raise UsageError(message)
    return options[name]


def new_lab_edition() -> Edition:
    """Return the edition of a lab that is created without ``--postgres``: the environment's, else the default.

    Raises:
        UsageError: The environment names an unknown edition.
    """
    return find_edition(os.environ.get(EDITION_VARIABLE) or DEFAULT_EDITION.name)


def lab_edition(lab: str, choice: Edition | None = None) -> Edition:
    """Return the edition that a lab has or, if it does not exist, that it would get.

    Args:
        choice: The edition that the user asks for, if any. ``next`` also fits a lab that was built when it meant
            other versions.

    Raises:
        LabError: The lab's record of its edition is damaged.
        UsageError: The lab has another edition than ``choice``.
    """
    edition = _recorded_edition(LabPaths(lab))
    if edition and choice and edition != choice and edition.name != choice.option:
        message = tr(
            "The lab {lab!r} has {edition}, and a lab's versions can't be changed. For {choice}, build another lab "
            "with --lab NAME, or remove this one with all its data: {down}",
            lab=lab,
            edition=edition,
            choice=choice,
            down=command_hint("down", lab),
        )
        raise UsageError(message)
    return edition or choice or new_lab_edition()


def _recorded_edition(paths: LabPaths) -> Edition | None:
    try:
        name = paths.edition.read_text(encoding="ascii", errors="replace").strip()
    except FileNotFoundError:
        return DEFAULT_EDITION if paths.exists else None
    if name not in EDITIONS:
        message = tr(
            "{path} is damaged. As root, write into it the name of the lab's versions, one of: {names}.",
            path=paths.edition,
            names=", ".join(EDITIONS),
        )
        raise LabError(message)
    return EDITIONS[name]
