"""Defines how a chapter declares a challenge: a symptom, the scripts that inject and repair its faults, and checks.

A fault can have parameters, such as the replica that it affects. Their values are drawn at random when the challenge
begins (``Challenge.draw``), and the scripts receive them as environment variables.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LazyText
from labhelpers.common.logs import suppress_and_log
from labhelpers.course.toolkit.repair_tests import SWITCHOVERS, RepairTest
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology

A_REPLICA = ("replica",)
"""Choices for a value: any PostgreSQL node that is not the leader when the challenge begins."""
SCRIPT_TIMEOUT_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class Script:
    """A bash script for one node. The challenge's drawn values are its environment variables.

    Attributes:
        where: A node's name, ``leader``, or the name of the drawn value that holds the node.
        text: The script's source, which may have the variables of ``Topology.fill``.
        user: The user who runs it.
    """

    where: str
    text: str
    user: str = "root"

    def node(self, values: Mapping[str, str], leader: str | None) -> str:
        """Resolve ``where`` to a node.

        Args:
            values: The challenge's drawn values, by name.
            leader: The current leader, if there is one.
        """
        return leader or self.where if self.where == "leader" else values.get(self.where, self.where)

    def run(self, lab: Lab, values: Mapping[str, str]) -> str:
        """Run the script with the challenge's drawn values, and return its output.

        Raises:
            CommandFailedError: The script failed.
        """
        # Without PGHOST, Debian's psql reads postgresql.conf for the socket, and fails while Patroni rewrites it.
        variables = {"PGHOST": "/var/run/postgresql", **values}
        node = lab.nodes[self.node(values, lab.patroni.known_leader())]
        text = f"set -e -o pipefail\n{lab.topology.fill(self.text)}"
        return node.run(text, user=self.user, login=True, env=variables, timeout=SCRIPT_TIMEOUT_SECONDS).stdout


def change_file(where: str, path: str, script: str) -> Script:
    """Build a script that changes a file, and fails if the file does not change.

    Args:
        where: The node, as for ``Script``.
        script: Shell commands that change the file ``$f``.

    Returns:
        A script that runs as root.
    """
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

    Returns:
        A script for the leader.
    """
    options = " ".join(f'-c "{statement}"' for statement in statements)
    return Script("leader", f"psql -XAt -v ON_ERROR_STOP=1 -d {database} {options}", "postgres")


@dataclass(frozen=True, slots=True)
class BadPractice:
    """A repair that works, but that one should not make in production. It passes with a remark.

    Attributes:
        probe: A script that prints something only if the lab was repaired in this way.
        remark: What is wrong with it, and what to do instead. ``{found}`` is the first line that the script prints.
    """

    probe: Script
    remark: LazyText


@dataclass(frozen=True, slots=True)
class RepairableFault:
    """A fault and its repair.

    Attributes:
        causes: The fair answers of a trainee on call (``labhelpers.course.oncall.scenarios.CAUSES``).
        injection: The scripts that inject the fault.
        repair: The scripts that repair it. They use a drawn value only to name a node, because a trainee does not
            know the values.
        draws: The choices for each random value, by its name.
        explanation: The problem and its repair, for a fault that has no challenge of its own with a ``Guidance``.
        repaired_if: For a fault that occurs together with others, the name of a check that passes as soon as this
            one is repaired, or a function that returns whether it is.
        bad_practices: The bad repairs of this fault. They concern only what the fault has touched.
    """

    causes: tuple[str, ...]
    injection: tuple[Script, ...]
    repair: tuple[Script, ...]
    draws: Mapping[str, Sequence[str]] = field(default_factory=dict)
    explanation: LazyText | None = None
    repaired_if: str | Callable[[Lab], bool] | None = None
    bad_practices: tuple[BadPractice, ...] = ()


@dataclass(frozen=True, slots=True)
class Guidance:
    """The three hints that a shift gives for a fault. Its report, and the end of a challenge, show the last two.

    A trainee on call has no chapter open, so each text must make sense without one. ``{name}`` is a drawn value.

    Attributes:
        hint: Where to look.
        problem: What is wrong.
        repair: A good repair, as it is done in a terminal.
    """

    hint: LazyText
    problem: LazyText
    repair: LazyText

    def texts(self, values: Mapping[str, str], topology: Topology) -> tuple[str, ...]:
        """Fill in the three texts.

        Args:
            values: The drawn values, by name.

        Returns:
            The hint, the problem and the repair, in the current language.
        """
        return tuple(topology.fill(text.translate(**values)) for text in (self.hint, self.problem, self.repair))


@dataclass(frozen=True, slots=True)
class Challenge:
    """A challenge: faults that the trainee has to find and repair from their symptom.

    Attributes:
        name: The name by which a trainee starts it.
        symptom_text: The symptom in two sentences, without a command or the cause. ``{name}`` is a drawn value.
        faults: The faults, in the order of their injection.
        checks: The names of the checks that pass before the challenge and after its repair.
        repair_test: The test that the repaired lab must pass.
        guidance: The hints for a shift. None for a challenge with several faults, which takes too long for one page.
        stops_writes: True if a client that is connected to the leader can no longer commit.
        needs: The numbers of the other chapters that teach something it needs. A shift files it under the latest.
        chapter: The number of the chapter that declares it, set by ``ChapterSpec``.
    """

    name: str
    symptom_text: LazyText
    faults: tuple[RepairableFault, ...]
    checks: tuple[str, ...]
    repair_test: RepairTest = SWITCHOVERS
    guidance: Guidance | None = None
    stops_writes: bool = False
    needs: tuple[str, ...] = ()
    chapter: str = ""

    def symptom(self, values: Mapping[str, str]) -> str:
        """Describe the symptom.

        Args:
            values: The drawn values, by name.
        """
        return self.symptom_text.translate(**values)

    @property
    def draws(self) -> dict[str, Sequence[str]]:
        """The choices for each random value of all faults, by its name."""
        return {name: choices for fault in self.faults for name, choices in fault.draws.items()}

    def draw(self, seed: int, topology: Topology, leader: str | None) -> dict[str, str]:
        """Draw the random values. A seed gives the same values in every lab with the same leader.

        Args:
            leader: The current leader, which ``A_REPLICA`` excludes.

        Returns:
            The values, by name.
        """
        generator = random.Random(f"{self.name} {seed}")
        replicas = topology.replicas(leader)
        return {
            name: generator.choice(replicas if choices == A_REPLICA else choices)
            for name, choices in self.draws.items()
        }

    @property
    def injection(self) -> tuple[Script, ...]:
        """The scripts that inject all faults, in order."""
        return tuple(script for fault in self.faults for script in fault.injection)

    @property
    def solution(self) -> tuple[Script, ...]:
        """The solution, which is never shown; tests type it into a terminal. The last fault is repaired first."""
        return tuple(script for fault in reversed(self.faults) for script in fault.repair)

    def remarks(self, lab: Lab, values: Mapping[str, str]) -> list[str]:
        """Return a remark for each bad practice that a repaired lab shows, given the drawn values."""
        remarks = []
        for practice in (practice for fault in self.faults for practice in fault.bad_practices):
            with suppress_and_log(LabError):  # the repair has passed, whether or not a remark can be made
                if lines := practice.probe.run(lab, values).strip().splitlines():
                    remarks.append(practice.remark.translate(found=lines[0]))
        return remarks


def run_scripts(lab: Lab, scripts: Iterable[Script], values: Mapping[str, str]) -> None:
    """Run scripts one after the other.

    Args:
        values: The challenge's drawn values, passed as environment variables.

    Raises:
        CommandFailedError: A script failed.
    """
    for script in scripts:
        script.run(lab, values)
