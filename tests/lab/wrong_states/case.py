"""The class for a wrong state: how to make and undo it, and what a check must report.

A ``Case`` is declared, never written as a test: the runner makes it, waits for the check to say the
expected thing, undoes it, and waits for the check to pass again. The undoing is done whatever happened.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from labhelpers.common.waiting import wait_until
from labhelpers.course.toolkit.challenge import RepairableFault, run_scripts
from labhelpers.lab.lab import Lab

BACKUP_SUFFIX = "before-wrong"
"""The suffix of the name of a file that was put aside."""


@dataclass(frozen=True, slots=True)
class Step:
    """A change to the lab, and its inverse."""

    do: Callable[[Lab], object]
    undo: Callable[[Lab], object]


WHOLE = Step(lambda lab: lab.patroni.wait_for_healthy(timeout=90), lambda lab: lab.patroni.wait_for_healthy(timeout=90))
"""A switchover needs a candidate that streams."""


@dataclass(frozen=True, slots=True)
class Case:
    """A wrong state. ``key`` is the kind of finding that ``check`` must report, on ``node`` where it names one.

    ``key`` is None for a right state reached another way: the check must pass.
    """

    name: str
    check: str
    key: str | None
    node: str | None
    steps: tuple[Step, ...]
    fast: bool = False
    before: tuple[Step, ...] = ()
    """Steps that make the check pass in the first place, on a lab where it does not."""

    @property
    def is_right(self) -> bool:
        return self.key is None

    def given(self, *steps: Step) -> Case:
        """The same case, with steps that come first."""
        return replace(self, before=steps)


def wrong(name: str, check: str, key: str, node: str | None, *steps: Step, fast: bool = False) -> Case:
    return Case(name, check, key, node, steps, fast)


def right(name: str, check: str, *steps: Step, fast: bool = False) -> Case:
    return Case(name, check, None, None, steps, fast)


def faulty(fault: RepairableFault, **values: str) -> Step:
    """A fault of the challenges, with these values, and its repair."""
    assert values.keys() == fault.draws.keys(), f"the fault needs {list(fault.draws)}, not {list(values)}"
    return Step(
        lambda lab: run_scripts(lab, fault.injection, values), lambda lab: run_scripts(lab, fault.repair, values)
    )


def on(nodes: str, do: str, undo: str, *, user: str | None = None) -> Step:
    """Scripts for nodes: names and groups with blanks between them, or ``leader``. A ``user`` has a login shell."""

    def run(script: str) -> Callable[[Lab], object]:
        return lambda lab: lab.nodes.run(_names(lab, nodes), script, user=user, login=user is not None, timeout=120)

    return Step(run(do), run(undo))


def _names(lab: Lab, nodes: str) -> list[str]:
    if nodes == "leader":
        leader = lab.patroni.leader()
        assert leader, "there is no leader"
        return [leader]
    return nodes.split()


def edited(path: str, nodes: str, script: str) -> Step:
    """A file changed by a script that finds its path in ``$f``; the undoing puts the file back as it was."""
    backup = f"{path}.{BACKUP_SUFFIX}"
    return on(
        nodes,
        f"set -e\nf={shlex.quote(path)}\ncp -a $f {shlex.quote(backup)}\n{script}\n! cmp -s $f {shlex.quote(backup)}",
        f"if [ -e {shlex.quote(backup)} ]; then mv {shlex.quote(backup)} {shlex.quote(path)}; fi",
    )


def written(path: str, nodes: str, text: str) -> Step:
    """A file with another content, and its owner and mode as they were."""
    return edited(path, nodes, f"printf %s {shlex.quote(text)} >$f")


def put_aside(path: str, nodes: str) -> Step:
    """A file or directory that is not there."""
    backup, path = shlex.quote(f"{path}.{BACKUP_SUFFIX}"), shlex.quote(path)
    return on(nodes, f"mv {path} {backup}", f"if [ -e {backup} ]; then rm -rf {path}; mv {backup} {path}; fi")


def psql(statement: str, back: str, *, database: str = "postgres") -> Step:
    """SQL on the leader as ``postgres``."""
    command = f"psql -X -v ON_ERROR_STOP=1 -d {database} -c "
    return on("leader", command + shlex.quote(statement), command + shlex.quote(back), user="postgres")


def stored(do: dict[str, Any], undo: dict[str, Any]) -> Step:
    """A change of the dynamic configuration."""
    return Step(lambda lab: lab.patroni.patch_config(do), lambda lab: lab.patroni.patch_config(undo))


def parameter(name: str, value: Any, back: Any) -> Step:
    """A parameter of PostgreSQL in the dynamic configuration."""

    def patch(setting: Any) -> dict[str, Any]:
        return {"postgresql": {"parameters": {name: setting}}}

    return stored(patch(value), patch(back))


def restarted() -> Callable[[Lab], object]:
    """PostgreSQL started again on the members once they all wait for it, and the cluster whole afterwards."""

    def flagged(lab: Lab) -> bool:
        return all(member.pending_restart for member in lab.patroni.cluster().members)

    def restart(lab: Lab) -> None:
        lab.patroni.wait_for_healthy(timeout=90)
        wait_until(lambda: flagged(lab), goal="pending restarts", timeout=60, every=1.0)
        command = f"patronictl restart {lab.topology.scope} --force"
        lab.nodes.run(_names(lab, "leader"), command, user="postgres", login=True, timeout=180)
        lab.patroni.wait_for_healthy(timeout=90)

    return restart


def container(verb: str, back: str, node: str) -> Step:
    """LXC's own verbs: ``freeze``/``unfreeze``, ``stop``/``start``."""
    return Step(lambda lab: getattr(lab.containers, verb)(node), lambda lab: getattr(lab.containers, back)(node))


def chosen(cases: Sequence[Case], only: Sequence[str], *, fast: bool) -> list[Case]:
    """The cases whose name or check has one of these texts in it; all where none is given."""
    return [
        case
        for case in cases
        if (not fast or case.fast) and (not only or any(text in case.name or text in case.check for text in only))
    ]
