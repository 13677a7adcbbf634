"""Builds the table that compares recordings: which incident, under which settings, had which effect.

writers(partition)  # ('pg-1',)
compare(etcd_frozen, partition, partition_with_defaults)
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

import pandas as pd

from labhelpers.common.i18n import seconds, short_decimal, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.incidents.strength import BY_NAME
from labhelpers.recording.analysis.results import IncidentResult, results_of, total_lost
from labhelpers.recording.analysis.summary import nodes_words, title_of_fault
from labhelpers.recording.analysis.timeline import Timeline
from labhelpers.recording.analysis.wording import Outage, death_words, exit_words
from labhelpers.recording.analysis.writable import RECENT_COMMIT_SECONDS, first_repair, recent_commits, writers_at
from labhelpers.recording.records import PROGRAM, SWITCHOVER, Mark, client_label
from labhelpers.recording.storage import Recording
from labhelpers.recording.tables import Recorded, check_sessions, timing_of
from labhelpers.recording.text_table import AND, NOTHING, UNKNOWN, TextTable

if TYPE_CHECKING:
    from labhelpers.recording.session import Session


def compare(*sessions: Recorded) -> TextTable:
    """Compare recordings in a table to read, with a row for each incident and those that joined it.

    The columns are the settings, strengths and roles in which the rows differ, the nodes that could write until the
    first repair, the outage's duration and cause, the leader, the timeline and the lost commits. Empty columns are left
    out, ``—`` means that something did not happen, and ``?`` that it is unknown. The recordings' names appear only if
    nothing else distinguishes the rows. A user's program has rows of its own. ``results`` has the numbers.

    Args:
        *sessions: The recordings to compare, from ``start``, ``recall`` or ``load``.

    Returns:
        The table, as a pandas data frame of translated texts.

    Raises:
        UsageError: No recording was given, or something else.
    """
    check_sessions(sessions, "experiment.compare(frozen, crashed)")
    table = pd.DataFrame([row for session in sessions for row in _rows(session)])
    settings = [*_settings(sessions[0]), *BY_NAME]
    left_out = [name for name in settings if table[name].replace(NOTHING, None).nunique() < 2]
    if table.groupby("kinds")["roles"].nunique().max() < 2:
        left_out.append(tr("nodes"))
    table = table.fillna(UNKNOWN)
    if not table.duplicated(["kinds", "roles", "program", *settings]).any():
        left_out.append(tr("recording"))
    if (table["program"] == "").all():
        left_out.append("client")
    writer, leader = table[tr("who writes")], table["leader"].str.split(" → ").str[-1].str.split(",").str[0]
    if ((writer == leader) | (writer == UNKNOWN)).all():
        left_out.append(tr("who writes"))
    if not table["timeline"].str.contains("→").any():  # nobody was promoted
        left_out.append("timeline")
    if not any(session.accounts for session in sessions):
        left_out.append(tr("commits lost"))
    table = table.drop(columns=["kinds", "roles", "program", *left_out])
    table = table.rename(columns={name: str(strength.label) for name, strength in BY_NAME.items()})
    return TextTable(table[[column for column in table.columns if any(table[column] != NOTHING)]])


def writers(session: Session) -> tuple[str, ...]:
    """Return the nodes that accept writes under a recording's latest faults, or did until the first repair.

    Args:
        session: A running or stopped recording.

    Returns:
        The sorted names of the nodes.
    """
    recording = session.recording
    return writers_at(recording, first_repair(recording, Timeline(recording).rows[-1]))


def _settings(session: Recorded) -> dict[str, str | None]:
    """Return the settings that may get a column; None if the recording does not have one."""
    settings, header = session.settings, session.recording.header
    timing = timing_of(session)
    return {
        **{name: None if value is None else f"{value:g}" for name, value in timing.items()},
        **(settings.by_name if settings else dict.fromkeys(Settings().by_name)),
        "max_slot_wal_keep_size": header.max_slot_wal_keep_size if header else None,
    }


def _rows(session: Recorded) -> Iterator[dict[str, Any]]:
    """Yield each incident's row for the built-in clients, and one for each program."""
    recording, settings = session.recording, _settings(session)
    for incident in results_of(recording, session.accounts):
        outage, faults = incident.outage, incident.row.faults
        row = {
            "kinds": tuple(fault.what for fault in faults),  # the nodes do not tell two experiments apart
            "roles": _member_roles(faults),
            "program": "",
            tr("incident"): _titles(faults),
            tr("nodes"): nodes_words(faults) or NOTHING,
            tr("recording"): session.name,
            **settings,
            **dict.fromkeys(BY_NAME, NOTHING),
            **{name: UNKNOWN if value is None else short_decimal(value) for name, value in incident.strengths.items()},
            "client": client_label(main.client) if (main := recording.main_client) else NOTHING,
            tr("who writes"): _writers(recording, first_repair(recording, incident.row)),
            **_durations(outage),
            "leader": _leader_change(outage) if outage else NOTHING,
            "timeline": _timeline_change(recording, outage) if outage else NOTHING,
            tr("two nodes wrote for"): _split_brain(incident),
            tr("commits lost"): _count(total_lost(incident.built_in)),
        }
        yield row
        for program in incident.programs:
            name = client_label(program.client.client)
            client = {"program": name, "client": name, tr("commits lost"): _count(program.lost_commits)}
            yield row | client | _durations(program.outage)


def _member_roles(faults: Sequence[Mark]) -> str | None:
    """Return the known roles of the PostgreSQL nodes that were hit. They tell two runs of one incident apart."""
    roles = sorted(role for fault in faults for role in fault.roles if role and not role.startswith("etcd"))
    return ", ".join(roles) or None


def _leader_change(outage: Outage) -> str:
    change = " → ".join(leader or "?" for leader in outage.leaders) if any(outage.leaders) else NOTHING
    if outage.failed_over:
        return change if outage.took_over else tr("{leader}, not promoted", leader=change)
    return tr("{leader}, demoted or stopped", leader=change) if outage.demotions else change


def _writers(recording: Recording, at: float) -> str:
    if recording.is_damaged(at - RECENT_COMMIT_SECONDS, at):
        return UNKNOWN
    return ", ".join(writers_at(recording, at)) or tr("nobody")


def _split_brain(incident: IncidentResult) -> str:
    return UNKNOWN if incident.split_brain_seconds is None else _seconds(incident.split_brain_seconds or None)


def _count(lost: int | None) -> str:
    return UNKNOWN if lost is None else str(lost)


def _durations(outage: Outage | None) -> dict[str, str]:
    """Return the columns of a client's wait and of its phases."""
    writing_seconds = detection_seconds = promotion_seconds = None
    if outage is not None:
        # After the command to switch over, clients still write until the switchover begins.
        if outage.fault is None or outage.fault.what != SWITCHOVER:
            writing_seconds = outage.writing_seconds
        phases = {phase.name: phase.seconds for phase in outage.phases}
        if "detect" in phases and "elect" in phases and (outage.failed_over or writing_seconds is None):
            detection_seconds, promotion_seconds = phases["detect"], phases["elect"] + phases.get("promote", 0.0)
    return {
        tr("writes stopped after"): _seconds(writing_seconds),
        tr("no commit for"): NOTHING if outage is None else _wait(outage),
        tr("waiting for the leader key"): _seconds(detection_seconds),
        tr("election and promotion"): _seconds(promotion_seconds),
    }


def _wait(outage: Outage) -> str:
    if outage.is_damaged:
        return tr("damaged recording")
    if outage.died_with_site:
        return death_words(outage.died_with_site)
    if outage.is_inherited:
        return tr("see above")
    if not outage.is_over:
        return f"> {seconds(outage.bounds[0])}" if outage.exit_status is None else exit_words(outage.exit_status)
    if not outage.was_observed:
        return UNKNOWN
    waited = outage.waited_words or NOTHING
    if (outage.outages or 0) > 1:
        waited = tr("{waited} (longest of {count})", waited=waited, count=outage.outages)
    is_program = (outage.client or "").startswith(PROGRAM)
    if outage.recovered is False:
        return tr("{waited}, not recovered", waited=waited) if outage.interrupted else tr("not recovered")
    return tr("{waited}, until undone", waited=waited) if is_program and outage.resumed_after_undo else waited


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
        recent = recent_commits(recording, outage.fault_at)
        before = max((commit.timeline for commit in recent if commit.timeline), default=None)
    return _change(before, outage.new_timeline)


def _change(before: object, after: object) -> str:
    """Return ``pg-1 → pg-2``, ``? → pg-2`` if the old value is unknown, or a single value if nothing changed."""
    if before is None and after is None:
        return NOTHING
    return str(before) if after in (None, before) else f"{before or '?'} → {after}"
