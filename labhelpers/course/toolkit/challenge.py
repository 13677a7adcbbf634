"""The classes for faults and challenges, and the random values in them."""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText
from labhelpers.course.toolkit.verification import SWITCHOVERS, Proof

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.lab.nodes.topology import Topology

A_REPLICA = ("replica",)
"""Choices for a value: any database node that is not the leader when the challenge begins."""
SCRIPT_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class Script:
    """A bash script for one node, as ``user``. The drawn values are its variables.

    ``where`` is a node's name, ``leader``, or the name of the drawn value that has the node.
    """

    where: str
    text: str
    user: str = "root"

    def node(self, values: Mapping[str, str], leader: str | None) -> str:
        return leader or self.where if self.where == "leader" else values.get(self.where, self.where)


def changed(where: str, path: str, script: str) -> Script:
    """A script that changes a file, whose path is in ``$f``. It fails if the file does not change."""
    return Script(where, f'f={path}\nbefore=$(md5sum <$f)\n{script}\n[ "$(md5sum <$f)" != "$before" ]')


def edit_config(*settings: str) -> Script:
    """Build a script that changes the dynamic configuration.

    Args:
        *settings: Assignments for ``patronictl edit-config -s``, such as ``ttl=30``.

    Returns:
        A script for the leader.
    """
    options = " ".join(f"-s {setting}" for setting in settings)
    return Script("leader", f"patronictl edit-config --force {options}", "postgres")


def run_sql(*statements: str, database: str = "postgres") -> Script:
    """Build a script that runs SQL and stops at the first error.

    Args:
        *statements: SQL statements, in which the shell expands the drawn values.
        database: The database to connect to.

    Returns:
        A script for the leader.
    """
    options = " ".join(f'-c "{statement}"' for statement in statements)
    return Script("leader", f"psql -X -v ON_ERROR_STOP=1 -d {database} {options}", "postgres")


@dataclass(frozen=True, slots=True)
class RepairableFault:
    """A fault and its repair. ``draws`` has the choices for each value.

    The repair uses a drawn value only to name a node, because a trainee does not know the values.
    """

    cause: str
    """Where it lies, as a trainee on call names it (:data:`labhelpers.course.oncall.scenarios.CAUSES`)."""
    wrong: tuple[Script, ...]
    repair: tuple[Script, ...]
    draws: Mapping[str, Sequence[str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Challenge:
    """A challenge: its faults, and their symptom in two sentences, without a command and without the cause.

    ``{name}`` in a sentence is a drawn value. ``checks`` pass before it and after it.
    """

    name: str
    tells: LazyText
    faults: tuple[RepairableFault, ...]
    checks: tuple[str, ...]
    proof: Proof = SWITCHOVERS
    chapter: str = ""
    """The number of the chapter that declares it, set by :class:`ChapterSpec`."""

    def symptom(self, values: Mapping[str, str]) -> str:
        return self.tells.translate(**values)

    @property
    def draws(self) -> dict[str, Sequence[str]]:
        return {name: choices for fault in self.faults for name, choices in fault.draws.items()}

    def draw(self, seed: int, topology: Topology, leader: str | None) -> dict[str, str]:
        """Draw the values for that seed: they are the same in every lab with the same leader."""
        dice = random.Random(f"{self.name} {seed}")
        replicas = topology.replicas(leader)
        return {
            name: dice.choice(replicas if choices == A_REPLICA else choices) for name, choices in self.draws.items()
        }

    @property
    def wrong(self) -> tuple[Script, ...]:
        return tuple(script for fault in self.faults for script in fault.wrong)

    @property
    def solution(self) -> tuple[Script, ...]:
        """The solution, which is never shown; tests type it into a terminal. The last fault is repaired first."""
        return tuple(script for fault in reversed(self.faults) for script in fault.repair)


def carry_out(lab: Lab, scripts: Iterable[Script], values: Mapping[str, str]) -> None:
    """Run the scripts one after the other. Raises :class:`CommandFailedError`."""
    for script in scripts:
        node = script.node(values, lab.patroni.known_leader())
        text = f"set -e -o pipefail\n{script.text}"
        lab.nodes[node].run(text, user=script.user, login=True, env=values, timeout=SCRIPT_SECONDS)
