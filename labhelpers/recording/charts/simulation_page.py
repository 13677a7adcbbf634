"""The results as one file: every run's outage, and one typical run of each fault. A browser needs no network for it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.html_pages import environment
from labhelpers.common.i18n import language, tr
from labhelpers.recording.events import Attempt, Header, KeyEvent, Mark, MemberSample, NodeState, Record, Role
from labhelpers.simulation import Trace
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.effects import ScenarioResult, surprises
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.trace import State

BEGIN = "<!doctype html>"
STRIP_WIDTH = 180
"""Of the outages' axis, in pixels."""
HEIGHT = 400

BEFORE_SECONDS, AFTER_SECONDS = 5.0, 12.0
"""What is shown before the first fault, and after the last thing that happened."""
SAMPLE_SECONDS = 0.5
COMMIT_SECONDS = 0.005
"""The simulation does not know how long a commit takes, and the chart's axis has no numbers."""


def require_place(path: Path) -> None:
    """Before anything is simulated. Raises :class:`UsageError` where there is something other than a page."""
    if not path.parent.is_dir():
        raise UsageError(tr("There is no directory {directory}.", directory=path.parent))
    if path.exists():
        with path.open("rb") as file:
            if file.read(len(BEGIN)).lower() != BEGIN.encode():
                raise UsageError(tr("{path} is not a page, and stays as it is. Take another name.", path=path))


def write_page(path: Path, described: ClusterSpec, known: EffectiveSettings, results: Sequence[ScenarioResult]) -> None:
    longest = max((one.outage_seconds or 0.0 for result in results for one in result.outcomes), default=0.0)
    template = environment(language(), "labhelpers.recording.charts").get_template("simulation.html.j2")
    page = template.render(
        described=described, known=known, results=results, words=formatting, strip_width=STRIP_WIDTH,
        surprises=list(surprises(results, known.synchronous)), scale=STRIP_WIDTH / max(longest, 1.0), longest=longest,
        pictures={result.scenario.name: _picture(described, result.scenario, result.typical)
                  for result in results if result.typical},
    )  # fmt: skip
    path.write_text(page, encoding="utf-8")


def _picture(described: ClusterSpec, trouble: Scenario, story: Trace) -> str:
    """The typical run, as SVG."""
    from labhelpers.recording.charts.bands import Window, trace_arrays
    from labhelpers.recording.charts.chart_data import chart_data_of
    from labhelpers.recording.charts.incident import assembled, moving_layout, title_layout
    from labhelpers.recording.charts.svg import picture

    digest = chart_data_of(recording_of(described, trouble, story))
    window = Window(0.0, digest.end - (digest.begin or 0.0))
    own: dict[str, Any] = {
        "margin.t": 44,
        "yaxis3.tickvals": [],
        "yaxis3.ticktext": [],
        "xaxis.title.text": tr("seconds"),
    }
    moving = {**moving_layout(digest, window), **title_layout(""), **own}
    figure = assembled(digest.members, HEIGHT, trace_arrays(digest, window), moving)
    return picture(figure, trouble.name)


def recording_of(described: ClusterSpec, trouble: Scenario, story: Trace) -> list[Record]:
    """Its records, in seconds since the last fault."""
    begin = min(0.0, *(fault.at for fault in trouble.faults)) - BEFORE_SECONDS
    happened = [*(key.at for key in story.keys), story.outcome.seconds or 0.0]
    known = [*(at for times in story.acknowledged.values() for at in times), *(line.at for line in story.lines), 0.0]
    end = min(max(happened) + AFTER_SECONDS, max(known))
    cluster = described.cluster
    records: list[Record] = [Header(begin, 0.0, trouble.name, "", "", tuple(cluster.members), cluster.etcd)]
    records += [KeyEvent(max(key.at, begin) if key.at else begin, "held" if key.holder else "absent", key.holder)
                for key in story.keys]  # fmt: skip
    records += [sample for member in cluster.members for sample in _samples(story, trouble, member, begin, end)]
    for member, times in story.acknowledged.items():
        records += [
            Attempt(at - COMMIT_SECONDS, at, "client", number, 1, "acknowledged", member)
            for number, at in enumerate(times) if begin <= at <= end
        ]  # fmt: skip
    for number, fault in enumerate(trouble.faults):
        title = trouble.title.rstrip(".") if fault is trouble.faults[-1] else ", ".join(fault.struck)
        records.append(Mark(fault.at, str(number), trouble.name, fault.nodes, title, title))
    return records


def _samples(story: Trace, trouble: Scenario, member: str, begin: float, end: float) -> Iterator[MemberSample]:
    """The member's state, as somebody would have seen it at regular times."""
    states = [state for state in story.states if state.member == member]
    struck = [fault for fault in trouble.faults if fault.kind in _SILENT and member in fault.nodes]
    at, number = begin, 0
    while at <= end:
        while number + 1 < len(states) and states[number + 1].at <= at:
            number += 1
        node_state = next((_SILENT[fault.kind] for fault in struck if fault.at <= at), None)
        yield MemberSample(at, member, node_state) if node_state else _sample(states[number], at)
        at += SAMPLE_SECONDS


_SILENT: dict[str, NodeState] = {"freeze": "frozen", "power-cut": "stopped"}


def _sample(state: State, at: float) -> MemberSample:
    role = _ROLES[state.role]
    return MemberSample(
        at, state.member, "running", answered=True, source="patroni", role=role,
        state="running" if role else "stopped", timeline=state.timeline if role else None,
        lag_bytes=state.lag_bytes if role == "replica" else None,
    )  # fmt: skip


_ROLES: dict[str | None, Role | None] = {"primary": "leader", "replica": "replica", None: None}
