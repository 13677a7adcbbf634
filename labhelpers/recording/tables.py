"""Formats results and records as pandas tables to compute with: the same names in every language, and NA if unknown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.incidents.catalogue import STRENGTHS
from labhelpers.recording.analysis.audit import Account
from labhelpers.recording.analysis.episodes import zero_of
from labhelpers.recording.analysis.results import ClientResult, IncidentResult, results_of
from labhelpers.recording.analysis.summary import first_roles
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.pressure import HIGH_PERCENT, pressure_percents
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    import pandas as pd

UNMARKED = "unmarked"

Columns = Mapping[str, tuple[str, str]]
"""The pandas type and the meaning of each column. The reference in ``docs/`` is generated from them."""

SECONDS = "on the chart's axis, whose zero is the first incident"
RESULTS: Columns = {
    "recording": ("string", "The recording's name."),
    "incident": (
        "string",
        f"The incident's id, such as `primary-power-cut`; those in force or joining it are added with ` + `. "
        f"`{UNMARKED}` for a fault that only the nodes or the leader key show, or a pause of over 2 s; NA if "
        "there was none.",
    ),
    "client": (
        "string",
        "A program's `name`; `multi-host` for the built-in client, `multi-host in A` or `pinned to pg-1` for others.",
    ),
    "site": (
        "string",
        "The client's site; NA if it is in none. From the row in which it died with its site, it has no outage and no "
        "rates: they are NA, and its commits are still audited.",
    ),
    "nodes": ("string", "The nodes that its faults hit, such as `e1, e2`."),
    "roles": (
        "string",
        "Their roles just before, in that order: `leader`, `synchronous standby`, `replica`, `etcd leader`, "
        "`etcd follower`, or `?`.",
    ),
    "seconds": ("Float64", f"The time of the last fault before the outage, or else of the row's last, {SECONDS}."),
    "resumed": ("boolean", "Whether the client committed after its outage, if any, and after the row's last fault."),
    "resumed_after_undo": ("boolean", "Whether it was waiting when the incident was undone, and committed again then."),
    "recovered": (
        "boolean",
        "Whether `rate_after` is at least three quarters of `rate_before`, and each earlier `worker` commits again. "
        "False if it did not resume, or crashed. NA if the time before or after was too short to tell.",
    ),
    "rate_before": ("Float64", "Its commits a second before the recording's first incident, after its warm-up."),
    "rate_during": (
        "Float64",
        "Its commits a second under the incident, pauses included: until the last undo, the next row or the end.",
    ),
    "rate_after": (
        "Float64",
        "Its commits a second in the second half of the time from the outage's end to the undo, or else to the next "
        "incident or the recording's end. A rate needs 4 s, and four of a program's usual pauses.",
    ),
    "outage_seconds": (
        "Float64",
        "The client's longest time between two commits; 0 if that was below 0.3 s, three commits at its rate, or two "
        "of a program's usual pauses. NA if it did not resume, if the recording itself was stalled for over a tenth of "
        "that time, or if a program reported commits while no node was a primary, had too slow a pattern, or was "
        "out of the incident's reach. Also NA if the client was still in the outage of an earlier row. A run of slow "
        "commits has no outage, unless a gap is four times as long as those around it, lasts over 10 s, or has a "
        "failed attempt.",
    ),
    "waited_seconds": ("Float64", "The least that the client waited: also if it hangs, but not if it exited."),
    "outages": (
        "Int64",
        "The number of its pauses, of which `outage_seconds` is the longest. One that begins over 10 s after the undo "
        "is left out, and the summary names it.",
    ),
    "downtime_seconds": ("Float64", "The total of these pauses, with one that still lasts."),
    "failed_attempts": (
        "Int64",
        "Its attempts that were not acknowledged, until the next row. For a program, the lines that `failed` "
        "matches; NA without that pattern.",
    ),
    "lost_commits": (
        "Int64",
        "Its acknowledged commits that the leader lacks because of this incident. NA if they were not counted.",
    ),
    "duplicate_keys": ("Int64", "A program's keys that `stored` returns more than once, in the whole recording."),
    "latency_ms": (
        "Float64",
        "The median duration of its commits in the period of `rate_before`; of all, if there was no "
        "incident. A program needs the group `ms` in its pattern.",
    ),
    "latency_during_ms": ("Float64", "The same under the incident; NA if no commit succeeded then."),
    "demotions": (
        "Int64",
        "The times that a primary stopped being one: it was demoted, its PostgreSQL or its node stopped, or it was "
        "replaced while it did not answer. A quick restart on the same timeline may not be seen.",
    ),
    "old_leader": ("string", "The holder of the leader key before the incident."),
    "new_leader": ("string", "Its holder at the next row's first incident, or at the end; NA if nobody held it."),
    "exit_status": ("Int64", "That of a program that exited by itself; negative for a signal."),
    "stderr": ("string", "The last 2,000 characters of a program's log on standard error, once it has ended."),
    "stdout": ("string", "The same on standard output."),
    "log_lines": ("Int64", "The number of its lines that were no commits, on both, once it has ended."),
    "damaged": ("bool", "Whether the recording's file is damaged. Figures that depend on the damage are NA."),
    "cpu_pressure_percent": (
        "Float64",
        "The share of the row's time in which a process of the lab waited for a processor; the first row includes the "
        f"time before it. From {HIGH_PERCENT:g} on, rates and latencies are distorted. The time of `cpu-starved` is "
        "left out. NA if less than 3 s remain, or the kernel does not count pressure.",
    ),
    "round_trip_ms": (
        "Float64",
        "That of the `distance` in force, or else that between the lab's sites; 0 without either. NA if the sites' "
        "round trips differ, or if it changed between the previous incident and the undo.",
    ),
    "loss_percent": ("Float64", "The strength of `packet-loss`; NA without that incident."),
    "fsync_ms": ("Float64", "Likewise of `slow-disk`."),
    "cpu_percent": ("Float64", "Likewise of `cpu-starved`."),
    "ttl": ("Float64", "Patroni's setting when the recording began, as are the following columns."),
    "loop_wait": ("Float64", ""),
    "retry_timeout": ("Float64", ""),
    "synchronous_mode": ("string", "`off`, `on` or `quorum`."),
    "synchronous_mode_strict": ("boolean", ""),
    "synchronous_node_count": ("Int64", ""),
    "failsafe_mode": ("boolean", ""),
    "maximum_lag_on_failover": ("Int64", "In bytes."),
    "primary_start_timeout": ("Int64", ""),
}
FIGURES = (
    "waited_seconds", "outages", "downtime_seconds", "demotions", "failed_attempts", "rate_during", "latency_ms",
    "latency_during_ms", "nodes", "roles", *STRENGTHS, "cpu_pressure_percent",
)  # fmt: skip
"""The columns that a batch's results have under the same names."""
COMMITS: Columns = {
    "seconds": ("float64", f"The end of the attempt, {SECONDS}."),
    "client": ("string", "As in `results`."),
    "sequence": ("int64", "The commit's number, from 1. A refused commit is tried again under the same number."),
    "key": ("string", "The key that a program printed."),
    "worker": ("string", "The group `worker` of a program's pattern."),
    "outcome": (
        "string",
        "`acknowledged`; `refused`: certainly not committed; `unknown`: sent and not answered; `cancelled`: the wait "
        "for the synchronous standby was cancelled. A program has acknowledged commits and, with the number 0, "
        "`failed` for a line that its pattern of that name matches, and `unknown` for a key in a mixed line.",
    ),
    "lost": ("boolean", "Whether an acknowledged commit is missing on the leader; NA for any other attempt."),
    "latency_ms": ("Float64", "The duration of the attempt; for a program, the group `ms` of its pattern."),
    "member": ("string", "The member that acknowledged the commit, or to which the client is pinned."),
    "timeline": ("Int64", "The timeline of the commit."),
    "error": ("string", "The error message."),
}
MEMBERS: Columns = {
    "seconds": ("float64", f"The time of the sample, {SECONDS}."),
    "member": ("string", "The member's name."),
    "role": ("string", "`leader`, `replica` or `standby_leader`; NA if the member did not answer."),
    "state": ("string", "Patroni's word for its state, such as `running` or `streaming`."),
    "node_state": ("string", "The container's state: `running`, `frozen`, `stopped` or `absent`."),
    "timeline": ("Int64", "Its timeline."),
    "lag_bytes": ("Int64", "A replica's lag behind the leader's last sampled position."),
    "sync_standby": ("boolean", "Whether it is a synchronous or quorum standby."),
}


class Recorded(Protocol):
    """A recording from ``start``, ``recall`` or ``load``."""

    @property
    def name(self) -> str:
        """The recording's name."""

    @property
    def recording(self) -> Recording:
        """Its records."""

    @property
    def settings(self) -> Settings | None:
        """Patroni's settings when it began, if they are known."""

    @property
    def accounts(self) -> Sequence[Account]:
        """The commit audit of each client whose commits were counted."""


def results(*sessions: Recorded) -> pd.DataFrame:
    """Return the outage and the lost commits, with a row for each recording, incident and client.

    An incident joins the row before it if it begins during an outage of the built-in client or during a failover, or if
    it repeats a lasting one within 5 s. Each pause, demotion, failed attempt and lost commit counts for at most one
    row. A recording without an incident has a row for each client.

    Args:
        *sessions: The recordings, from ``start``, ``recall`` or ``load``.

    Returns:
        A pandas data frame, whose columns the reference lists. Durations are numbers, and unknown values are NA.

    Raises:
        UsageError: No recording was given, or something else.
    """
    check_sessions(sessions, "experiment.results(frozen, crashed)")
    return _table((row for session in sessions for row in _result_rows(session)), RESULTS)


def check_sessions(sessions: Sequence[object], example: str) -> None:
    """Raise ``UsageError`` unless these are one or more recordings; its message suggests the call ``example``."""
    if not sessions:
        raise nothing_to_compare(example)
    for session in sessions:
        if not hasattr(session, "recording"):  # such as a list, or the None of a `recall` that found nothing
            kind = "None" if session is None else type(session).__name__
            raise UsageError(
                tr(
                    "Expected recordings from start, recall or load, as in {example}, not {kind}.",
                    example=example,
                    kind=kind,
                )
            )


def nothing_to_compare(example: str) -> UsageError:
    """Build the error for a table without recordings, which suggests the call ``example``."""
    return UsageError(tr("There is nothing to compare: name recordings, such as {example}.", example=example))


def _result_rows(session: Recorded) -> Iterator[dict[str, Any]]:
    recording = session.recording
    zero, names = zero_of(recording), recording.client_names
    common = {"recording": session.name, "damaged": bool(recording.damage), **timing_of(session)}
    common |= _settings_fields(session.settings) if session.settings else {}
    duplicates = {account.client: account.duplicates for account in session.accounts}
    incidents = results_of(recording, session.accounts)
    pressures = pressure_percents(recording, [incident.row for incident in incidents])
    for incident, pressure in zip(incidents, pressures, strict=True):
        fields = common | {"seconds": _rounded(incident.outage.fault_at - zero) if incident.outage else None}
        fields["cpu_pressure_percent"] = pressure
        for result in incident.clients:
            client = result.client.client
            own = {"client": names[client], "site": result.client.site, "duplicate_keys": duplicates.get(client)}
            yield fields | own | figures_of(incident, result)
        if not incident.clients:
            yield fields | figures_of(incident, None)


def figures_of(incident: IncidentResult, result: ClientResult | None) -> dict[str, Any]:
    """Return the known figures of an incident and of one of its clients, by their columns in ``results``."""
    fields = {"demotions": incident.demotions, **incident.strengths, **_incident_fields(incident)}
    return fields | _client_fields(result) if result else fields


def timing_of(session: Recorded) -> dict[str, float | None]:
    """Return Patroni's three timings by their names. Without the settings, the recording's header has them."""
    source = session.settings.timing if session.settings else session.recording.header
    return {name: getattr(source, f"{name}_seconds", None) for name in ("ttl", "loop_wait", "retry_timeout")}


def _settings_fields(settings: Settings) -> dict[str, Any]:
    return {
        "synchronous_mode": settings.synchronous,
        "synchronous_mode_strict": settings.strict,
        "synchronous_node_count": settings.synchronous_nodes,
        "failsafe_mode": settings.failsafe,
        "maximum_lag_on_failover": settings.maximum_lag_bytes,
        "primary_start_timeout": settings.primary_start_timeout_seconds,
    }


def _incident_fields(incident: IncidentResult) -> dict[str, Any]:
    if incident.outage is None:
        return {}
    roles = first_roles(incident.row.faults)
    return {
        "incident": " + ".join(dict.fromkeys(fault.what for fault in incident.row.faults)) or UNMARKED,
        "nodes": ", ".join(roles) or None,
        "roles": ", ".join(role or "?" for role in roles.values()) if any(roles.values()) else None,
        "old_leader": incident.outage.old_leader,
        "new_leader": incident.outage.new_leader,
    }


def _client_fields(result: ClientResult) -> dict[str, Any]:
    end = result.program_end
    return {
        "lost_commits": result.lost_commits,
        "latency_ms": _rounded(result.writes.latency_ms),
        "outages": result.outages,
        "downtime_seconds": _rounded(result.downtime_seconds),
        "failed_attempts": result.failed_attempts,
        **(
            {"exit_status": end.status, "stderr": end.stderr, "stdout": end.stdout, "log_lines": end.log_lines}
            if end
            else {}
        ),
        **(_outage_fields(result.outage) if result.outage and result.outage.was_observed else {}),
    }


def _outage_fields(outage: Outage) -> dict[str, Any]:
    rates = ("rate_before", "rate_during", "rate_after", "latency_during_ms")
    return {
        **{name: getattr(outage, name) for name in ("resumed", "resumed_after_undo", "recovered")},
        **{name: _rounded(getattr(outage, name)) for name in ("outage_seconds", "waited_seconds")},
        **{name: _rounded(getattr(outage.pace, name)) for name in rates},
    }


def commits(recording: Recording, accounts: Sequence[Account]) -> pd.DataFrame:
    """Return a row for each attempt of each client, in time order, with the columns ``COMMITS``."""
    zero, names = zero_of(recording), recording.client_names
    lost = {account.client: set(account.lost) for account in accounts}
    audited = {account.client: _last_audited(recording, account) for account in accounts}
    rows = (
        {
            "seconds": _rounded(attempt.finished - zero),
            "client": names[attempt.client],
            "sequence": attempt.sequence,
            "key": attempt.key,
            "worker": attempt.worker,
            "outcome": attempt.outcome,
            "lost": attempt.sequence in lost[attempt.client]
            if attempt.outcome == "acknowledged" and attempt.sequence <= audited.get(attempt.client, -1)
            else None,
            "latency_ms": _rounded(attempt.latency_ms),
            "member": attempt.node,
            "timeline": attempt.timeline,
            "error": attempt.error,
        }
        for attempt in recording.attempts
    )
    return _table(rows, COMMITS).sort_values("seconds", kind="stable", ignore_index=True)


def _last_audited(recording: Recording, account: Account) -> int:
    """Return the number of the last commit that an audit has seen. That of a running recording lacks the later ones."""
    audited = recording.commits.get(account.client, [])[: account.acknowledged]
    return audited[-1].sequence if audited else -1


def members(recording: Recording) -> pd.DataFrame:
    """Return a row for each sample of each member, in time order, with the columns ``MEMBERS``."""
    zero, fields = zero_of(recording), [name for name in MEMBERS if name != "seconds"]
    rows = (
        {"seconds": _rounded(sample.at - zero), **{name: getattr(sample, name) for name in fields}}
        for sample in recording.samples
    )
    return _table(rows, MEMBERS).sort_values("seconds", kind="stable", ignore_index=True)


def _table(rows: Iterable[Mapping[str, Any]], columns: Columns) -> pd.DataFrame:
    import pandas as pd  # it loads slowly, and a challenge or a shift records without it

    table = pd.DataFrame(list(rows), columns=list(columns), dtype=object)
    return table.astype({name: kind for name, (kind, _) in columns.items()})


def _rounded(value: float | None) -> float | None:
    return None if value is None else round(value, 3)
