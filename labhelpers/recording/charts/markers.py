"""Lists the events with a numbered marker in a figure: incidents, their ends, and changes of leader."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.i18n import in_seconds, plural, tr
from labhelpers.recording.analysis.outage import MAX_ACTION_SECONDS
from labhelpers.recording.charts.axes import CONSEQUENCE_SECONDS
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.records import Mark
from labhelpers.recording.stalls import stalls_between

if TYPE_CHECKING:
    from labhelpers.incidents.catalogue import IncidentSpec

PROMOTION_SECONDS = 60.0
"""A member that becomes the primary this soon after it took the leader key was promoted because of that."""


@dataclass(frozen=True, slots=True, order=True)
class Marker:
    """An event on the time axis.

    Attributes:
        at: The time of the event, in monotonic seconds.
        text: The translated entry of the legend.
    """

    at: float
    text: str


def mark_words(mark: Mark) -> str:
    """Return the label of a mark, such as ``pg-1 frozen``.

    Returns:
        The mark's own label, or else a translated one made of its nodes and its kind.
    """
    if mark.label:
        return mark.label
    nodes = " ".join(mark.nodes)
    if _is_freeze(mark):
        return plural("{nodes} frozen", "{nodes} frozen", len(mark.nodes), nodes=nodes)
    if mark.origin == "node-state":
        return plural("{nodes} stopped", "{nodes} stopped", len(mark.nodes), nodes=nodes)
    spec = _incident(mark)
    title = str(spec.title) if spec else mark.what
    return f"{nodes}{tr(':')} {title}" if nodes else title


def _is_freeze(mark: Mark) -> bool:
    """Return whether whole nodes are frozen, according to LXC or to the catalogue."""
    if mark.origin == "node-state":
        return mark.what == "frozen"
    spec = _incident(mark)
    return spec is not None and spec.freezes


def _incident(mark: Mark) -> IncidentSpec | None:
    """Look up the mark's kind in the catalogue, imported late: it needs Linux, and simulated runs do not."""
    if mark.origin == "node-state":
        return None
    from labhelpers.incidents.catalogue import CATALOGUE

    return CATALOGUE.get(mark.what)


def markers_of(chart_data: ChartData) -> list[Marker]:
    """List the events of a recording. A change of the leader key also gives its delay after the incident.

    Returns:
        The markers, in time order.
    """
    marks = chart_data.shown_marks()
    markers = [Marker(mark.at, mark_words(mark)) for mark in marks]
    markers += [marker for mark in marks if (marker := _end_marker(mark, chart_data))]
    for marker in _leader_changes(chart_data):
        if (cause := _cause(marks, marker.at)) and not chart_data.seen_late(marker.at):
            delay = in_seconds(marker.at - cause.at)
            marker = Marker(marker.at, tr("{event} after {delay}", event=marker.text, delay=delay))
        markers.append(marker)
    markers += [*_duplicates(chart_data), *_stalls(chart_data)]
    return sorted(set(markers))


def loss_words(node: str) -> str:
    """Return the label of lost commits. The node is empty for a client of a virtual IP, which cannot identify it."""
    return tr("lost commits on {node}", node=node) if node else tr("lost commits")


def _cause(marks: list[Mark], at: float) -> Mark | None:
    """Return the latest incident before a time, unless it was old by then, or a freeze that had ended."""
    mark = next((mark for mark in reversed(marks) if mark.is_incident and mark.at <= at), None)
    if mark is None or at > mark.at + CONSEQUENCE_SECONDS:
        return None
    return None if mark.until is not None and mark.until < at and _is_freeze(mark) else mark


def _end_marker(mark: Mark, chart_data: ChartData) -> Marker | None:
    """Return the marker of an incident's end, unless it goes on or nothing was undone."""
    nodes, at = " ".join(mark.nodes), mark.until
    if at is None or ((spec := _incident(mark)) is not None and spec.is_left_to_patroni):
        return None
    if not _is_freeze(mark):
        return Marker(at, f"{nodes}{tr(':')} {tr('healed')}" if nodes else tr("healed"))
    # A thaw is noticed a moment late, but a node that acknowledges a commit is running.
    earliest = max(mark.at, at - MAX_ACTION_SECONDS)
    at = min((chart_data.writers.resumed_at(node, earliest, at) or at for node in mark.nodes), default=at)
    return Marker(at, plural("{nodes} thawed", "{nodes} thawed", len(mark.nodes), nodes=nodes))


def _leader_changes(chart_data: ChartData) -> Iterator[Marker]:
    for stretch in list(chart_data.key.stretches)[1:]:
        if stretch.what == "absent":
            yield Marker(stretch.begin, tr("leader key gone"))
    for at, holder in chart_data.key.changes:
        lane = chart_data.lanes[holder].stretches if holder in chart_data.lanes else ()
        times = [stretch.begin for stretch in lane if stretch.what == "leader"]
        promoted_at = next((time for time in times if at - 1 <= time <= at + PROMOTION_SECONDS), None)
        if promoted_at is None:
            yield Marker(at, tr("{holder} took the leader key", holder=holder))
        else:
            yield Marker(promoted_at, tr("{holder} promoted", holder=holder))


def _duplicates(chart_data: ChartData) -> Iterator[Marker]:
    """Yield the first time at which each group of nodes had the same address. Its bar may be too short for a label."""
    stretches = [stretch for lane in chart_data.addresses.values() for stretch in lane if stretch.what == "duplicate"]
    for nodes in {stretch.note for stretch in stretches}:
        at = min(stretch.begin for stretch in stretches if stretch.note == nodes)
        yield Marker(at, tr("same address on {nodes}", nodes=nodes))


def _stalls(chart_data: ChartData) -> Iterator[Marker]:
    for stall in chart_data.unwatched:
        yield Marker(stall.begin, tr("nothing recorded for {seconds}", seconds=in_seconds(stall.seconds)))
    for stall in chart_data.unmeasured:
        if not stalls_between(chart_data.unwatched, stall.begin, stall.end):
            yield Marker(stall.begin, tr("the client was stalled for {seconds}", seconds=in_seconds(stall.seconds)))
