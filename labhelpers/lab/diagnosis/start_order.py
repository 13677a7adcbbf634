"""Finds the member whose Patroni must start first in a cluster without a leader.

**Invariant.** No member may take the leader key while another one has commits that it lacks. Patroni's leader race
ensures that only among the members that answer: it knows neither a stopped member's data nor a primary that was
started by hand. So the members are compared by their files: by timeline first, because a member that has diverged on
an older timeline can have the higher position.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import multimode

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.cluster import LEADER_ROLES
from labhelpers.lab.diagnosis.divergence import leader_history
from labhelpers.lab.diagnosis.node_reports import NodeReport, Runs, lsn, reports
from labhelpers.lab.diagnosis.problem import Problem, joined, lsn_text
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology

WAL_SECONDS = 30.0
"""The time limit for reading a member's WAL since its last checkpoint."""
_NO_DATA = 3
_READ_WAL = """\
[ -e {data}/global/pg_control ] || exit {no_data}
LC_ALL=C /usr/lib/postgresql/{version}/bin/pg_waldump --stats -p {data}/pg_wal -t {timeline} -s {start}
exit 0
"""
"""``pg_waldump`` always fails at the end of the WAL, and prints no statistics if no record follows the start."""
_WAL_END = re.compile(r"WAL statistics between \S+ and (\S+):")
_STANDBY_STATES = ("in archive recovery", "shut down in recovery")


@dataclass(frozen=True, slots=True)
class WalEnd:
    """The end of one member's WAL, whether or not its PostgreSQL runs.

    Attributes:
        position: In bytes. It includes WAL that was received and not replayed.
        is_primary: Whether its PostgreSQL runs, or last ran, as a primary.
    """

    timeline: int
    position: int
    accepts_writes: bool = False
    is_primary: bool = False

    @property
    def rank(self) -> tuple[int, bool, int]:
        """The higher, the newer. A server that accepts writes will pass any position."""
        return self.timeline, self.accepts_writes, self.position


def needs_start_order(lab: Lab, nodes: Runs, *, is_partitioned: bool = False) -> bool:
    """Return whether nobody leads, and the order in which the members come back would decide who does.

    It would not if only one member is missing, because the others are in the race already, or if all members will
    answer at once, as after a thaw.
    """
    topology, states = lab.topology, lab.containers.states()
    silent = []
    for node in topology.postgres:
        status = lab.patroni.node_status(node) if states.get(node) == "running" else {}
        if status is None:
            silent.append(node)
        elif runs_as_leader(status) and not lab.patroni.runs_another(node):
            return False
    node_reports = reports(nodes, silent, topology) if silent else {}
    down = [node for node in silent if node not in node_reports or _is_member(node_reports[node])]
    down += [node for node in topology.postgres if states.get(node) == "stopped"]
    if not down:
        return False
    with suppress_and_log(EtcdUnreachableError):  # then no member is in the race yet
        key = lab.etcd.leader_key()
        if key and key.holder in node_reports and node_reports[key.holder].patroni_runs:
            return False
        return is_partitioned or len(down) > 1 or any(states.get(node) == "frozen" for node in topology.postgres)
    return True


def runs_as_leader(status: Mapping[str, object]) -> bool:
    """Return whether a member's answer to ``GET /patroni`` is that of a running primary or standby leader."""
    return status.get("role") in LEADER_ROLES and status.get("state") == "running"


def _is_member(report: NodeReport) -> bool:
    return (report.is_set_up or report.is_disabled_member) and not report.has_other_scope


def read_wal_ends(lab: Lab, nodes: Runs) -> dict[str, WalEnd | None]:
    """Return the end of each member's WAL, or None if it can't be read.

    Members without data, or with another instance's, are left out.
    """
    topology, states = lab.topology, lab.containers.states()
    node_reports = reports(nodes, [node for node in topology.postgres if states.get(node) == "running"], topology)
    members = [report for report in node_reports.values() if _is_member(report)]
    systems = multimode(report.system for report in members if report.is_set_up and report.system)
    if len(systems) != 1:  # they are not yet copies of one instance
        members = []
    ends: dict[str, WalEnd | None] = {node: None for node in topology.postgres if node not in node_reports}
    for report in members:
        if report.system not in ("", *systems):
            continue
        start = max(filter(None, (report.replayed, report.checkpoint, report.minimum_recovery_point)), default=(0, 0))
        script = _READ_WAL.format(
            data=topology.data_directory,
            no_data=_NO_DATA,
            version=topology.postgres_version,
            timeline=start[0],
            start=lsn_text(start[1]),
        )
        [result] = nodes.try_run([report.node], script, timeout=WAL_SECONDS)
        if result.exited != _NO_DATA:
            ends[report.node] = _wal_end(report, *start, result.stdout) if result.ok and start[0] else None
    return ends


def _wal_end(report: NodeReport, timeline: int, start: int, statistics: str) -> WalEnd:
    end = _WAL_END.search(statistics)
    is_primary = report.control.get("Database cluster state") not in _STANDBY_STATES
    return WalEnd(timeline, (end and lsn(end[1])) or start, report.accepts_writes, is_primary)


def newest(ends: Mapping[str, WalEnd | None]) -> list[str]:
    """Return the members that have the newest data; none if that of any member is unknown."""
    ranks = {node: end.rank for node, end in ends.items() if end}
    return [node for node in ranks if ranks[node] == max(ranks.values())] if len(ranks) == len(ends) else []


def diverged_from(leader: str, ends: Mapping[str, WalEnd | None], nodes: Runs, topology: Topology) -> list[str]:
    """Return the members that had WAL which the new leader lacked, when ``ends`` was read."""
    known = {node: end for node, end in ends.items() if end}
    own = known.pop(leader)
    forks = {line.timeline: line.lsn for line in leader_history(nodes, leader, own.timeline, topology)}

    def has_diverged(end: WalEnd) -> bool:
        if end.timeline == own.timeline:  # two primaries can have begun timelines with the same number
            # A replica that was read after a primary that writes has a later position, but no other WAL.
            is_ahead = end.position > own.position and not own.accepts_writes
            return is_ahead or (end.is_primary and end.rank != own.rank)
        return end.accepts_writes or end.position > forks.get(end.timeline, 0)

    return [node for node, end in known.items() if has_diverged(end)]


def must_wait(lab: Lab, nodes: Runs) -> list[str]:
    """Return the members whose Patroni must not reach etcd before another member leads."""
    ends = read_wal_ends(lab, nodes) if needs_start_order(lab, nodes) else {}
    return [node for node in ends if node not in newest(ends)]


def starts(unit: str, advice: str) -> bool:
    """Return whether a remedy or a command starts a systemd unit."""
    return bool(re.search(rf"systemctl (start|restart|enable --now) (--no-block )?{re.escape(unit)}\b", advice))


def with_start_order(problems: Sequence[Problem], lab: Lab, nodes: Runs) -> list[Problem]:
    """If the order of starting matters, name it first, and make every remedy that starts a service depend on it."""
    if not needs_start_order(lab, nodes):
        return list(problems)
    return ordered(problems, read_wal_ends(lab, nodes), lab.topology)


def ordered(problems: Sequence[Problem], ends: Mapping[str, WalEnd | None], topology: Topology) -> list[Problem]:
    """Return the problems with the order of starting that follows from the ends of the members' WAL."""
    first, heal = newest(ends), command_hint("heal", topology.lab)
    if len(first) == len(ends):
        return list(problems)
    others, leader = [node for node in ends if node not in first], " / ".join(first)

    def remedy_of(problem: Problem) -> str:
        is_patroni = starts(topology.patroni_unit, problem.remedy) and problem.node not in first
        is_etcd = starts("etcd", problem.remedy)
        if not first and (is_patroni or is_etcd):
            return tr("first {heal}, which finds the member with the newest data", heal=heal)
        if is_etcd:
            return tr("with Patroni stopped on {nodes}: {remedy}", nodes=joined(others), remedy=problem.remedy)
        if is_patroni:
            return tr("only when {leader} is the leader: {remedy}", leader=leader, remedy=problem.remedy)
        return problem.remedy

    problems = [
        replace(problem, remedy="" if problem.kind == "no-leader-patroni" else remedy_of(problem))
        for problem in problems
        if not (problem.kind == "second-primary" and [problem.node] == first)
    ]
    if not first or not (end := ends[first[0]]):
        return problems
    if end.accepts_writes:
        text = tr("it accepts writes without the leader key, and another leader would lose its commits")
    else:
        text = tr(
            "it has the newest data (timeline {timeline}, {position}), and another leader would lose commits",
            timeline=end.timeline,
            position=lsn_text(end.position),
        )
    remedy = tr(
        "start Patroni here first, and on {nodes} only when this one is the leader; {heal} does that",
        nodes=joined(others),
        heal=heal,
    )
    return [*(Problem("start-first", node, text, remedy=remedy, affects_clients=True) for node in first), *problems]
