"""Converts a simulated run into a recording, so that it gets the same chart as a real one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.recording.charts.axes import TimeAxis
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.headline import Headline
from labhelpers.recording.charts.incident import Size, figure_of
from labhelpers.recording.records import Attempt, Header, KeyEvent, Mark, MemberSample, NodeState, Record, Role
from labhelpers.simulation import SimulatedCluster, Trace
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.trace import MemberState

BEFORE_SECONDS, AFTER_SECONDS = 5.0, 12.0
"""The time shown before the first fault and after the last event."""
SAMPLE_SECONDS = 0.5


def simulated_figure(chart_data: ChartData, headline: Headline, size: Size) -> dict[str, Any]:
    """Lay out the chart of a simulated run, whose axis has no time of day."""
    figure = figure_of(chart_data, TimeAxis(chart_data.begin or 0.0, chart_data.end, 0.0), headline, size)
    figure["layout"]["xaxis"]["title"]["text"] = tr("simulated seconds")
    return figure


def recording_of(cluster: SimulatedCluster, scenario: Scenario, trace: Trace, end: float | None = None) -> list[Record]:
    """Return the records of a run, in seconds since its last fault, up to ``end`` or shortly after the last event."""
    scenario = replace(scenario, faults=trace.faults or scenario.faults)
    begin = min([0.0, *(fault.at for fault in scenario.faults)]) - BEFORE_SECONDS
    if end is None:
        end = _end_of(trace)
    records: list[Record] = [Header(begin, 0.0, scenario.name, "", "", tuple(cluster.members), cluster.etcd)]
    records += [
        KeyEvent(max(key.at, begin) if key.at else begin, "held" if key.holder else "absent", key.holder)
        for key in trace.keys
    ]
    records += [
        KeyEvent(fault.at, "unknown")
        for fault in scenario.faults
        if fault.kind in ("freeze-dcs", *_SILENT) and fault.until is None and _breaks_quorum(cluster, fault.nodes)
    ]
    records += [sample for member in cluster.members for sample in _samples(trace, scenario, member, begin, end)]
    blocked = set(trace.blocked)
    for member, times in trace.acknowledged.items():
        client = f"at-{member}" if trace.outcome.two_writers_seconds else "client"  # a strip shows one writer at a time
        records += [
            Attempt(at, at, client, number, 1, "acknowledged", member)
            for number, at in enumerate(times)
            if begin <= at <= end and at not in blocked
        ]
    last_fault_at = {fault.at: fault for fault in scenario.faults}
    for number, fault in enumerate(last_fault_at.values()):
        title = scenario.title.rstrip(".") if fault is scenario.faults[-1] else ", ".join(fault.named_nodes)
        records.append(Mark(fault.at, str(number), scenario.name, fault.nodes, title, title))
    return records


def _end_of(trace: Trace) -> float:
    """Return the time shortly after the run's last event, but not after its last commit or log line."""
    event_times = [*(key.at for key in trace.keys), trace.outcome.seconds or 0.0]
    commit_times = [at for times in trace.acknowledged.values() for at in times]
    activity_times = [*commit_times, *(line.at for line in trace.lines), 0.0]
    return min(max(event_times) + AFTER_SECONDS, max(activity_times))


def _breaks_quorum(cluster: SimulatedCluster, nodes: tuple[str, ...]) -> bool:
    return 2 * len(set(cluster.etcd) - set(nodes)) <= len(cluster.etcd)


def _samples(trace: Trace, scenario: Scenario, member: str, begin: float, end: float) -> Iterator[MemberSample]:
    """Yield samples of the member's state at regular intervals."""
    states = [state for state in trace.states if state.member == member]
    faults = [fault for fault in scenario.faults if fault.kind in _SILENT and member in fault.nodes]
    at, number = begin, 0
    while at <= end:
        while number + 1 < len(states) and states[number + 1].at <= at:
            number += 1
        node_state = next((_SILENT[fault.kind] for fault in faults if fault.at <= at), None)
        yield MemberSample(at, member, node_state) if node_state else _sample(states[number], at)
        at += SAMPLE_SECONDS


_SILENT: dict[str, NodeState] = {"freeze": "frozen", "power-cut": "stopped"}


def _sample(state: MemberState, at: float) -> MemberSample:
    sample = MemberSample(at, state.member, "running", answered=True, source="patroni", state="stopped")
    if state.role is None:
        return sample
    lag_bytes = state.lag_bytes if state.role == "replica" else None
    return replace(sample, role=_ROLES[state.role], state="running", timeline=state.timeline, lag_bytes=lag_bytes)


_ROLES: dict[str, Role] = {"primary": "leader", "replica": "replica"}
