"""The record of the challenge that is in a lab.

``challenge.json`` in the lab's directory is written before the fault is made, so that the lab can always be restored. A
mark on a node shows that the fault is still in the lab: a ``goto`` removes both.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import duration, plural, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import try_read, write
from labhelpers.lab import exam_mode
from labhelpers.recording.impact import Cost

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

MARK = "/var/lib/workshop-challenge"
ASK_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class UnderWay:
    """``back`` is the id of the save with the lab's former state, ``kept_as`` its name.

    ``began_at`` is in seconds since 1970; None: the fault is not completely made yet.
    """

    id: str
    name: str
    seed: int
    values: dict[str, str]
    back: str
    kept_as: str
    application: bool
    """Whether a client could write at the beginning, so that an outage can be measured."""
    began_at: float | None = None
    hints: dict[str, int] = field(default_factory=dict)
    """The number of hints given for each kind of finding."""
    cost: Cost = field(default_factory=Cost)

    def told(self, until: float) -> str:
        """The duration up to that time and the number of hints, in words."""
        lasted = duration(max(until - (self.began_at or until), 0.0))
        hints = plural("{count} hint", "{count} hints", sum(self.hints.values()))
        return f"{lasted}, {hints}"


def path_of(paths: LabPaths) -> Path:
    return paths.root / "challenge.json"


def read_under_way(paths: LabPaths) -> UnderWay | None:
    """The recorded challenge; the lab may have been put into another state since (:func:`is_in_lab`)."""
    return try_read(path_of(paths), UnderWay)


def note(paths: LabPaths, under_way: UnderWay) -> None:
    write(path_of(paths), under_way)


def forget(paths: LabPaths) -> None:
    path_of(paths).unlink(missing_ok=True)


def mark(lab: Lab, under_way: UnderWay) -> None:
    lab.nodes[lab.topology.backup[0]].run(f"echo {under_way.id} >{MARK}", timeout=ASK_SECONDS)


def unmark(lab: Lab) -> None:
    lab.nodes[lab.topology.backup[0]].run(f"rm -f {MARK}", timeout=ASK_SECONDS)


def is_in_lab(lab: Lab, under_way: UnderWay) -> bool:
    """Whether the challenge is still in the lab. A node that does not answer does not prove the contrary."""
    seen = lab.nodes.try_run(lab.topology.backup, f"cat {MARK}", timeout=ASK_SECONDS)[0]
    return seen.exited is None or seen.stdout.strip() == under_way.id


def current(lab: Lab) -> UnderWay | None:
    """The challenge that is in the lab now. The record of one that a ``goto`` has removed is deleted."""
    noted = read_under_way(lab.paths)
    if noted is not None and noted.began_at is not None and not is_in_lab(lab, noted):
        forget(lab.paths)
        return None
    return noted


def require_no_challenge(lab: Lab) -> None:
    """Called by commands that reveal or repair the cause. Raises :class:`LabError` if a challenge is in the
    lab, or an exam."""
    exam_mode.refuse_in_exam(lab.paths)
    noted = current(lab)
    if noted is not None:
        on, hint, end = (command_hint(f"challenge{option}", lab.name) for option in ("", " --hint", " --give-up"))
        raise LabError(
            tr(
                "The challenge {name!r} is in this lab, and this would solve it for you. Continue it: {on}. A hint: "
                "{hint}. Give it up: {end}",
                name=noted.name,
                on=on,
                hint=hint,
                end=end,
            )
        )


def reminder(lab: Lab) -> str | None:
    """A reminder of the present challenge or shift for a person who looks at the lab; None: there is none."""
    if exam_mode.holder(lab.paths):
        return exam_mode.reminder()
    noted = current(lab)
    if noted is None:
        return None
    on, end = command_hint("challenge", lab.name), command_hint("challenge --give-up", lab.name)
    return tr(
        "The challenge {name!r} is in this lab. Continue it: {on}. Give it up: {end}", name=noted.name, on=on, end=end
    )
