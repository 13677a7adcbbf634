"""Builds the table that compares recordings: which incident, under which settings, had which effect.

writers(partition)  # ('pg-1',)
compare(etcd_frozen, partition, partition_with_defaults)
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import TYPE_CHECKING, Any

import pandas as pd

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import seconds, tr
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.invariants import dual_acknowledgement
from labhelpers.recording.analysis.outage import Outage
from labhelpers.recording.analysis.summary import SWITCHOVER, title_of_fault
from labhelpers.recording.charts.palette import RED
from labhelpers.recording.records import Mark
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.recording.archive import PastSession
    from labhelpers.recording.session import Session

PACE_SECONDS = 0.5
"""Shorter pauses are normal at the client's rate; a column with only such pauses is left out."""
RECENT_COMMIT_SECONDS = 2.0
"""A node that acknowledged a commit within this time counts as writable. The slowest client makes five a second."""
NOTHING = "—"
AND = " + "
"""The separator between the titles of simultaneous faults."""
MAY_BREAK = "\u200b"
FEW_COLUMNS = 6
"""A table with more columns needs narrow margins to fit beside the panel."""
_UNBREAKABLE = re.compile(r"\b(?:[a-z]+-\d+|\d[\d.,]* m?s|\d+ → \d+)\b(?: →)?")
"""A node's name with any arrow after it, a duration, or a change of timeline."""
_LAST_COUNT = re.compile(r"(?<=<td>)[1-9]\d*(?=</td>\s*</tr>)")
"""A number other than zero in the last column."""
_LOSS = f"background:{RED};color:#fff;padding:1px 4px;border-radius:3px"


class Comparison(pd.DataFrame):
    """A data frame that is displayed without its index and as narrow as it can be.

    Simultaneous faults get one line each, and a long setting name may break after an underscore.
    """

    @property
    def _constructor(self) -> type[Comparison]:
        return Comparison

    def _repr_html_(self) -> str:
        names = {name: str(name).replace("_", f"_{MAY_BREAK}") for name in self.columns}
        html = str(pd.DataFrame(self).rename(columns=names).to_html(index=False, border=0))
        html = _UNBREAKABLE.sub(r'<span style="white-space:nowrap">\g<0></span>', html)
        if list(self.columns[-1:]) == [tr("commits lost")]:
            html = _LAST_COUNT.sub(rf'<b style="{_LOSS}">\g<0></b>', html)
        padding = f"padding-left:{0.35 if len(self.columns) > FEW_COLUMNS else 1}em;padding-right:0.3em"
        html = html.replace("<td>", f'<td style="{padding}">')
        html = html.replace("<th>", f'<th style="{padding};font-size:0.85em;font-weight:normal">')
        return html.replace(AND, f"<br>{AND.lstrip()}")

    def __repr__(self) -> str:
        return str(pd.DataFrame(self).to_string(index=False))


@dataclass(frozen=True, slots=True)
class Stage:
    """A period of a recording with one set of simultaneous faults.

    Attributes:
        faults: The faults' marks, the latest one last.
        end: The end of the period, in monotonic seconds.
    """

    faults: tuple[Mark, ...]
    end: float


def compare(*sessions: Session | PastSession) -> Comparison:
    """Compare recordings in a table with one row for each set of simultaneous faults.

    The columns are the settings in which the recordings differ, the nodes that could write until the first repair, the
    outage's duration and cause, the leader, the timeline and the lost commits. Empty columns are left out, and ``—``
    means that something did not happen. The recordings' names appear only if faults and settings do not distinguish the
    rows.

    Args:
        *sessions: The recordings to compare, from ``start`` or ``recall``.

    Returns:
        The table, as a pandas data frame.

    Raises:
        UsageError: No recording was given.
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
    """Return the nodes that accept writes under a recording's latest faults, or did until the first repair.

    Args:
        session: A running or stopped recording.

    Returns:
        The sorted names of the nodes.
    """
    *_, last_stage = _stages(session.recording)
    return _writers_at(session.recording, last_stage.end)


def _stages(recording: Recording) -> Iterator[Stage]:
    """Yield a stage for each fault of a new kind; it ends with the next such fault or with the first repair.

    Faults older than the recording are preconditions, and their repair ends no stage. An unmarked fault has a stage
    too, without a name.
    """
    faults = [mark for mark in recording.marks if mark.is_incident]
    new_faults = [mark for mark in faults if mark.at >= recording.begin] or faults[-1:]
    latest = [list(same_kind)[-1] for _, same_kind in groupby(new_faults, key=lambda mark: mark.what)]
    stopped_at = min(recording.client_ends.values(), default=recording.end)
    if not latest:
        yield Stage((), stopped_at)
    for fault, following in zip(latest, [*latest[1:], None], strict=True):
        earlier_faults = [mark for mark in faults if mark.at <= fault.at]
        lasting = tuple(mark for mark in earlier_faults if mark.until is None or mark.until > fault.at) or (fault,)
        ends = _repair_times(recording, [mark for mark in lasting if mark in new_faults], fault.at)
        if following:
            ends.append(following.at)
        yield Stage(lasting, min([*ends, stopped_at]))


def _repair_times(recording: Recording, faults: Sequence[Mark], since: float) -> list[float]:
    """Return when these faults were undone, and when one of their nodes ran again after ``since``."""
    nodes = {node for fault in faults for node in fault.nodes}
    thaws = [change for change in recording.node_changes if change.node in nodes and change.state == "running"]
    self_ending = {spec.id for spec in CATALOGUE.values() if spec.can_end_by_itself}
    undo_times = [fault.until for fault in faults if fault.until is not None and fault.what not in self_ending]
    return undo_times + [change.at for change in thaws if change.at > since]


def _writers_at(recording: Recording, at: float) -> tuple[str, ...]:
    # A thawed node may still answer a commit that it had begun before the freeze.
    since = at - RECENT_COMMIT_SECONDS
    attempts = [attempt for attempt in recording.attempts if since <= attempt.at and attempt.finished <= at]
    commits = [attempt for attempt in attempts if attempt.outcome == "acknowledged" and attempt.node]
    if commits and not dual_acknowledgement(commits) and len({commit.client for commit in commits}) == 1:
        commits = [max(commits, key=lambda commit: commit.finished)]  # a client that has moved to the new leader
    return tuple(sorted({commit.node for commit in commits if commit.node}))


def _row(session: Session | PastSession, stage: Stage) -> dict[str, Any]:
    fault = stage.faults[-1] if stage.faults else None
    outage = session.outage(fault)
    writing_seconds = detection_seconds = promotion_seconds = None
    wait_text = NOTHING
    if outage is not None and not outage.interrupted:
        wait_text = outage.waited_words or NOTHING
    elif outage is not None and outage.last_commit_at is not None and _is_noticed(outage):
        wait_text = outage.waited_words or f"> {seconds(stage.end - outage.last_commit_at)}"
        # After the command to switch over, clients still write until the switchover begins.
        begin = outage.last_commit_at if fault is not None and fault.what == SWITCHOVER else outage.fault_at
        writing_seconds = outage.last_commit_at - begin
        if writing_seconds < PACE_SECONDS and outage.key_taken_at is not None and outage.key_gone_at is not None:
            detection_seconds = outage.key_gone_at - begin
            promotion_seconds = (outage.promoted_at or outage.key_taken_at) - outage.key_gone_at
        writing_seconds = writing_seconds if writing_seconds >= PACE_SECONDS else None
    old_leader, new_leader = (outage.old_leader, outage.new_leader) if outage else (None, None)
    lost = lost_commits(session.accounts)
    split_brain_seconds = dual_acknowledgement(session.recording.attempts)
    return {
        tr("incident"): _titles(stage.faults),
        tr("recording"): session.name,
        **session.settings.by_name,
        tr("who writes"): ", ".join(_writers_at(session.recording, stage.end)) or tr("nobody"),
        tr("writes stopped after"): _seconds(writing_seconds),
        tr("no commit for"): wait_text,
        tr("waiting for the leader key"): _seconds(detection_seconds),
        tr("election and promotion"): _seconds(promotion_seconds),
        "leader": _change(old_leader, new_leader),
        "timeline": _timeline_change(session.recording, outage) if outage else NOTHING,
        tr("two nodes wrote for"): _seconds(split_brain_seconds or None),
        tr("commits lost"): NOTHING if lost is None else str(lost),
    }


def _is_noticed(outage: Outage) -> bool:
    return outage.client_seconds is None or outage.client_seconds >= PACE_SECONDS


def _titles(faults: Sequence[Mark]) -> str:
    """Return the faults' titles; of several, each with its nodes unless the title names its target."""
    if len(faults) < 2:
        return title_of_fault(faults[0]) if faults else NOTHING
    nodes_by_title: dict[str, list[str]] = {}
    for fault in faults:
        nodes_by_title.setdefault(title_of_fault(fault), []).extend(fault.nodes if fault.label else ())
    node_lists = {title: " ".join(nodes) for title, nodes in nodes_by_title.items()}
    return AND.join(
        tr("{nodes}: {title}", nodes=nodes, title=title) if nodes else title for title, nodes in node_lists.items()
    )


def _seconds(value: float | None) -> str:
    return NOTHING if value is None else seconds(max(value, 0.0))


def _timeline_change(recording: Recording, outage: Outage) -> str:
    """Return the change of timeline, also if the client never waited and the outage has no old timeline."""
    before = outage.old_timeline
    if before is None and outage.new_timeline is not None:
        earlier_attempts = (attempt for attempt in recording.attempts if attempt.finished <= outage.fault_at)
        before = max((attempt.timeline for attempt in earlier_attempts if attempt.timeline), default=None)
    return _change(before, outage.new_timeline)


def _change(before: object, after: object) -> str:
    """Return ``pg-1 → pg-2``, ``? → pg-2`` if the old value is unknown, or a single value if nothing changed."""
    if before is None and after is None:
        return NOTHING
    return str(before) if after in (None, before) else f"{before or '?'} → {after}"


def nothing_to_compare(example: str) -> UsageError:
    """Build the error for a comparison without recordings.

    Args:
        example: A correct call, which the message suggests.

    Returns:
        The error, for the caller to raise.
    """
    return UsageError(tr("There is nothing to compare: name recordings, such as {example}.", example=example))
