"""The chapters' truth table: which fault, under which settings, had which effect.

>>> writers(cut)
('pg-1',)
>>> compare(arbiters, cut, cut_by_default)
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import TYPE_CHECKING, Any

import pandas as pd

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import seconds, tr
from labhelpers.recording.commit_audit import lost_commits
from labhelpers.recording.events import Mark
from labhelpers.recording.findings import SWITCHOVER, title_of_fault
from labhelpers.recording.history import Recording
from labhelpers.recording.invariants import dual_acknowledgement
from labhelpers.recording.outage import Outage

if TYPE_CHECKING:
    from labhelpers.recording.session import Session

PACE_SECONDS = 0.5
"""Shorter pauses are the client's own pace; a column with nothing else is left out."""
LAST_SECONDS = 2.0
"""Whoever has acknowledged a commit in this time can write. The slowest client makes five a second."""
NOTHING = "—"
AND = " + "
"""Between two faults that lasted at the same time."""
MAY_BREAK = "\u200b"


class Comparison(pd.DataFrame):
    """A table that is shown without its index, with each cell on one line. Of several faults, each has its own; a long
    setting's name may be broken."""

    @property
    def _constructor(self) -> type[Comparison]:
        return Comparison

    def _repr_html_(self) -> str:
        names = {name: str(name).replace("_", f"_{MAY_BREAK}") for name in self.columns}
        html = str(pd.DataFrame(self).rename(columns=names).to_html(index=False, border=0))
        return html.replace("<td>", '<td style="white-space:nowrap">').replace(AND, f"<br>{AND.lstrip()}")

    def __repr__(self) -> str:
        return str(pd.DataFrame(self).to_string(index=False))


@dataclass(frozen=True, slots=True)
class Stage:
    """The faults that lasted at the same time, the latest one last, and when that ended (monotonic seconds)."""

    faults: tuple[Mark, ...]
    end: float


def compare(*sessions: Session) -> Comparison:
    """One row for each set of faults that lasted at the same time: the settings in which the recordings differ, who
    could write until the first repair, duration, cause, present leader, timeline and lost commits.

    An empty column is left out; ``—`` means that something did not happen. The recordings' names tell apart what the
    faults and the settings do not. Raises :class:`UsageError`.
    """
    if not sessions:
        raise nothing_to_compare("experiment.compare(frozen, crashed)")
    table = pd.DataFrame([_row(session, stage) for session in sessions for stage in _stages(session.recording)])
    settings = [name for name in sessions[0].settings.by_name if table[name].nunique() > 1]
    left_out = [name for name in sessions[0].settings.by_name if name not in settings]
    if not table.duplicated([tr("incident"), *settings]).any():
        left_out.append(tr("recording"))
    if (table[tr("who writes")] == table["leader"].str.split(" → ").str[-1]).all():
        left_out.append(tr("who writes"))
    if not table["timeline"].str.contains("→").any():  # nobody was promoted
        left_out.append("timeline")
    table = table.drop(columns=left_out)
    return Comparison(table[[column for column in table.columns if any(table[column] != NOTHING)]])


def writers(session: Session) -> tuple[str, ...]:
    """The nodes that can write under the latest faults of the recording, or could until the first repair."""
    *_, last = _stages(session.recording)
    return _writers_at(session.recording, last.end)


def _stages(recording: Recording) -> Iterator[Stage]:
    """A stage begins with each fault of another kind. It ends with the next one, or with the first repair.

    Faults older than the recording are the circumstances, and their repair ends nothing. A fault that nobody marked has
    a stage too, without a name.
    """
    faults = [mark for mark in recording.marks if mark.is_incident]
    begun = [mark for mark in faults if mark.at >= recording.begin] or faults[-1:]
    latest = [list(alike)[-1] for _, alike in groupby(begun, key=lambda mark: mark.what)]
    stopped = min(recording.client_ends.values(), default=recording.end)
    if not latest:
        yield Stage((), stopped)
    for fault, following in zip(latest, [*latest[1:], None], strict=True):
        lasting = tuple(
            each for each in faults if each.at <= fault.at and (each.until is None or each.until > fault.at)
        ) or (fault,)
        recorded = [each for each in lasting if each in begun]
        nodes = {node for each in recorded for node in each.nodes}
        ends = [each.until for each in recorded if each.until is not None]
        ends += [
            change.at
            for change in recording.node_changes
            if change.node in nodes and change.state == "running" and change.at > fault.at
        ]
        yield Stage(lasting, min([*ends, stopped, *([following.at] if following else [])]))


def _writers_at(recording: Recording, at: float) -> tuple[str, ...]:
    found = {
        attempt.node
        for attempt in recording.attempts
        if attempt.outcome == "acknowledged" and attempt.node and at - LAST_SECONDS <= attempt.finished <= at
    }
    return tuple(sorted(found))


def _row(session: Session, stage: Stage) -> dict[str, Any]:
    fault = stage.faults[-1] if stage.faults else None
    outage = session.outage(fault)
    went_on = gone = promoted = None
    waited = NOTHING
    if outage is not None and not outage.interrupted:
        waited = outage.waited_words or NOTHING
    elif outage is not None and outage.last_commit_at is not None and _is_noticed(outage):
        waited = outage.waited_words or f"> {seconds(stage.end - outage.last_commit_at)}"
        # After the command to switch over, clients still write until the switchover begins.
        begin = outage.last_commit_at if fault is not None and fault.what == SWITCHOVER else outage.fault_at
        went_on = outage.last_commit_at - begin
        if went_on < PACE_SECONDS and outage.key_taken_at is not None and outage.key_gone_at is not None:
            gone = outage.key_gone_at - begin
            promoted = (outage.promoted_at or outage.key_taken_at) - outage.key_gone_at
        went_on = went_on if went_on >= PACE_SECONDS else None
    before, after = (outage.old_leader, outage.new_leader) if outage else (None, None)
    lost = lost_commits(session.accounts)
    at_once = dual_acknowledgement(session.recording.attempts)
    return {
        tr("incident"): _titles(stage.faults),
        tr("recording"): session.name,
        **session.settings.by_name,
        tr("who writes"): ", ".join(_writers_at(session.recording, stage.end)) or tr("nobody"),
        tr("writes went on"): _seconds(went_on),
        tr("no commit for"): waited,
        tr("waiting for the leader key"): _seconds(gone),
        tr("then promotion"): _seconds(promoted),
        "leader": _change(before, after),
        "timeline": _change(outage.old_timeline, outage.new_timeline) if outage else NOTHING,
        tr("two nodes wrote for"): _seconds(at_once or None),
        tr("commits lost"): NOTHING if lost is None else str(lost),
    }


def _is_noticed(outage: Outage) -> bool:
    return outage.client_seconds is None or outage.client_seconds >= PACE_SECONDS


def _titles(faults: Sequence[Mark]) -> str:
    """One fault by its title. Of several, each also with its nodes, unless the title says whom it strikes."""
    if len(faults) < 2:
        return title_of_fault(faults[0]) if faults else NOTHING
    struck: dict[str, list[str]] = {}
    for fault in faults:
        struck.setdefault(title_of_fault(fault), []).extend(fault.nodes if fault.label else ())
    named = {title: " ".join(nodes) for title, nodes in struck.items()}
    return AND.join(
        tr("{nodes}: {title}", nodes=nodes, title=title) if nodes else title for title, nodes in named.items()
    )


def _seconds(value: float | None) -> str:
    return NOTHING if value is None else seconds(max(value, 0.0))


def _change(before: object, after: object) -> str:
    """``pg-1 → pg-2``, or a single value if nothing changed."""
    if before is None and after is None:
        return NOTHING
    return str(before) if after in (None, before) else f"{before} → {after}"


def nothing_to_compare(example: str) -> UsageError:
    """No recording was named."""
    return UsageError(tr("There is nothing to compare: name recordings, such as {example}.", example=example))
