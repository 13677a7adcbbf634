"""Writes the results of ``workshop simulate`` as one HTML page that needs no network.

The page shows the outage of every run, and a chart of one typical run of each scenario.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from importlib.metadata import version
from pathlib import Path

from labhelpers.cli.simulate import description
from labhelpers.common.errors import UsageError
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import language, tr
from labhelpers.recording.records import Attempt, Header, KeyEvent, Mark, MemberSample, NodeState, Record, Role
from labhelpers.simulation import Trace
from labhelpers.simulation.advice.unknowns import unchecked_key_sentences
from labhelpers.simulation.advice.verdict import Paragraph
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.results import ScenarioResult, Surprise
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.trace import MemberState

BEGIN = "<!doctype html>"
STRIP_WIDTH = 180
"""The width of the axis of outages, in pixels."""

BEFORE_SECONDS, AFTER_SECONDS = 5.0, 12.0
"""The time shown before the first fault and after the last event."""
SAMPLE_SECONDS = 0.5


def require_place(path: Path) -> None:
    """Verify that the page can be written without overwriting another kind of file. Call it before simulating.

    Args:
        path: The page's file.

    Raises:
        UsageError: The directory does not exist, or the file exists and is not an HTML page.
    """
    if not path.parent.is_dir():
        raise UsageError(tr("There is no directory {directory}.", directory=path.parent))
    if path.exists():
        with path.open("rb") as file:
            if file.read(len(BEGIN)).lower() != BEGIN.encode():
                raise UsageError(
                    tr(
                        "{path} exists and is not an HTML page, so it is not overwritten. Choose another name.",
                        path=path,
                    )
                )


def write_page(
    path: Path,
    spec: ClusterSpec,
    settings: EffectiveSettings,
    results: Sequence[ScenarioResult],
    *,
    findings: Sequence[Surprise],
    advice: Sequence[Paragraph],
    sources: Sequence[str],
    seeds: range,
) -> None:
    """Write the page with the results of all scenarios.

    Args:
        path: The page's file, which is overwritten.
        spec: The simulated cluster.
        settings: The settings that Patroni effectively applies.
        results: The result of each scenario.
        findings: The results that few users expect.
        advice: The verdict and the recommendation; empty if the user has given no objectives.
        sources: The names of the input, without passwords.
        seeds: The seeds of each scenario's runs.
    """
    longest = max((outcome.outage_seconds or 0.0 for result in results for outcome in result.outcomes), default=0.0)
    pictures = {
        result.scenario.name: _picture(spec, result.scenario, result.typical) for result in results if result.typical
    }
    template = environment(language(), "labhelpers.cli.simulate").get_template("simulation.html.j2")
    page = template.render(
        spec=spec,
        settings=settings,
        results=results,
        formatting=formatting,
        description=description,
        unchecked_keys=unchecked_key_sentences(spec),
        strip_width=STRIP_WIDTH,
        findings=findings,
        advice=advice,
        sources=sources,
        seeds=seeds,
        date=datetime.now().astimezone().strftime("%Y-%m-%d %H:%M %Z"),
        versions={"Patroni": version("patroni"), "Patroni Workshop": version("patroni-workshop")},
        scale=STRIP_WIDTH / max(longest, 1.0),
        longest=longest,
        pictures=pictures,
    )
    path.write_text(page, encoding="utf-8")


def _picture(spec: ClusterSpec, scenario: Scenario, trace: Trace) -> str:
    """Render a simulated run as SVG."""
    from labhelpers.recording.charts.axes import TimeAxis
    from labhelpers.recording.charts.data import chart_data_of
    from labhelpers.recording.charts.headline import Headline
    from labhelpers.recording.charts.incident import Size, figure_of
    from labhelpers.recording.charts.svg import WIDTH, picture

    chart_data = chart_data_of(recording_of(spec, scenario, trace))
    figure = figure_of(chart_data, TimeAxis(chart_data.begin or 0.0, chart_data.end, 0.0), Headline(), Size(WIDTH))
    figure["layout"]["xaxis"]["title"]["text"] = tr("seconds since the fault")
    return picture(figure, scenario.name)


def recording_of(spec: ClusterSpec, scenario: Scenario, trace: Trace) -> list[Record]:
    """Convert a simulated run into the records of a recording.

    Args:
        spec: The simulated cluster.
        scenario: The faults of the run.
        trace: The trace of the run.

    Returns:
        The records, with times in seconds since the last fault.
    """
    scenario = replace(scenario, faults=trace.faults or scenario.faults)
    begin = min(0.0, *(fault.at for fault in scenario.faults)) - BEFORE_SECONDS
    event_times = [*(key.at for key in trace.keys), trace.outcome.seconds or 0.0]
    commit_times = [at for times in trace.acknowledged.values() for at in times]
    activity_times = [*commit_times, *(line.at for line in trace.lines), 0.0]
    end = min(max(event_times) + AFTER_SECONDS, max(activity_times))
    cluster = spec.cluster
    records: list[Record] = [Header(begin, 0.0, scenario.name, "", "", tuple(cluster.members), cluster.etcd)]
    records += [
        KeyEvent(max(key.at, begin) if key.at else begin, "held" if key.holder else "absent", key.holder)
        for key in trace.keys
    ]
    records += [sample for member in cluster.members for sample in _samples(trace, scenario, member, begin, end)]
    for member, times in trace.acknowledged.items():
        client = f"at-{member}" if trace.outcome.two_writers_seconds else "client"  # a strip shows one writer at a time
        records += [
            Attempt(at, at, client, number, 1, "acknowledged", member)
            for number, at in enumerate(times)
            if begin <= at <= end
        ]
    for number, fault in enumerate(scenario.faults):
        title = scenario.title.rstrip(".") if fault is scenario.faults[-1] else ", ".join(fault.named_nodes)
        records.append(Mark(fault.at, str(number), scenario.name, fault.nodes, title, title))
    return records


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
