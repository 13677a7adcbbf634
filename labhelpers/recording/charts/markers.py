"""Lists the events with a numbered marker in a figure: incidents, their ends, and changes of leader."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise, product
from typing import TYPE_CHECKING

from labhelpers.common.i18n import in_seconds, plural, tr
from labhelpers.lab.nodes.sites import Sites
from labhelpers.recording.analysis.episodes import CONSEQUENCE_SECONDS
from labhelpers.recording.analysis.outage import MAX_ACTION_SECONDS
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.records import Mark
from labhelpers.recording.stalls import stalls_between

if TYPE_CHECKING:
    from labhelpers.incidents.catalogue import IncidentSpec

PROMOTION_SECONDS = 60.0
"""A member that becomes the primary this soon after it took the leader key was promoted because of that."""
FOLLOWING_SECONDS = 15.0
"""A healthy replica is on the new timeline this soon after a promotion, and has a lag again."""
HANDOVER_SECONDS = 3.0
"""A primary that stops this close to an incident on its node, or to a change of leader, does so because of that."""
TOGETHER_SECONDS = 1.0
"""Freezes, thaws or repairs within this time count as simultaneous, as after one command."""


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
        return _frozen_words(mark.nodes)
    if mark.origin == "node-state":
        return plural("{nodes} stopped", "{nodes} stopped", len(mark.nodes), nodes=nodes)
    spec = _incident(mark)
    title = str(spec.title) if spec else mark.what
    return f"{nodes}{tr(':')} {title}" if nodes else title


def _frozen_words(nodes: Sequence[str]) -> str:
    return plural("{nodes} frozen", "{nodes} frozen", len(nodes), nodes=" ".join(nodes))


def _thawed_words(nodes: Sequence[str]) -> str:
    return plural("{nodes} thawed", "{nodes} thawed", len(nodes), nodes=" ".join(nodes))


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


def markers_of(chart_data: ChartData, zero: float | None = None) -> list[Marker]:
    """List the events of a recording, in time order.

    Args:
        zero: The time from which the axis counts. With it, a change of the leader key that follows an incident also
            gives its time on that axis.
    """
    marks = chart_data.shown_marks()
    # A simulated run's marks have a label and no end, and must not be looked up: see _incident.
    freezes = [mark for mark in marks if mark.nodes and (mark.until is not None or not mark.label) and _is_freeze(mark)]
    markers = [Marker(mark.at, mark_words(mark)) for mark in marks if mark.label or mark not in freezes]
    ends = [marker for mark in marks if mark not in freezes and (marker := _end_marker(mark, chart_data.sites))]
    markers += [Marker(at, text) for at, texts in _together((end.at, end.text) for end in ends) for text in texts]
    markers += _freezes_and_thaws(freezes, chart_data)
    for marker in _leader_changes(chart_data):
        if zero is not None and (cause := _cause(marks, marker.at)) and not chart_data.seen_late(marker.at):
            marker = _with_time(marker, cause, zero)
        markers.append(marker)
    markers += [
        *_demotions(chart_data, marks),
        *_unknown_lags(chart_data),
        *_duplicates(chart_data),
        *_stalls(chart_data),
    ]
    return sorted(set(markers))


def _with_time(marker: Marker, cause: Mark, zero: float) -> Marker:
    """Add a marker's time on the axis. "After" would be read as counting from the latest incident."""
    time = in_seconds(marker.at - zero)
    if cause.at == zero:
        return Marker(marker.at, tr("{event} after {delay}", event=marker.text, delay=time))
    return Marker(marker.at, tr("{event} at {time}", event=marker.text, time=time))


def loss_words(node: str) -> str:
    """Return the label of lost commits. The node is empty for a client of a virtual IP, which cannot identify it."""
    return tr("lost commits on {node}", node=node) if node else tr("lost commits")


def _cause(marks: list[Mark], at: float) -> Mark | None:
    """Return the latest incident before a time, unless it was old by then, or a freeze that had ended."""
    mark = next((mark for mark in reversed(marks) if mark.is_incident and mark.at <= at), None)
    if mark is None or at > mark.at + CONSEQUENCE_SECONDS:
        return None
    return None if mark.until is not None and mark.until < at and _is_freeze(mark) else mark


def _end_marker(mark: Mark, sites: Sites) -> Marker | None:
    """Return the marker of an incident's end, unless it goes on or nothing was undone."""
    if mark.until is None or ((spec := _incident(mark)) is not None and spec.is_left_to_patroni):
        return None
    whole_sites = sites.within(mark.nodes)
    nodes = " ".join([*whole_sites, *(node for node in mark.nodes if sites.site_of(node) not in whole_sites)])
    end = tr("{incident} ended", incident=spec.title) if spec is not None and spec.can_end_by_itself else tr("healed")
    return Marker(mark.until, f"{nodes}{tr(':')} {end}" if nodes else end)


def _freezes_and_thaws(marks: Iterable[Mark], chart_data: ChartData) -> list[Marker]:
    """Mark each node at its own time: a mark lasts from the first of its freezes to the last of its thaws."""
    freezes, thaws = set(), set()
    for mark in marks:
        for node in mark.nodes:
            frozen_at = _frozen_at(node, mark, chart_data)
            if not mark.label:
                freezes.add((frozen_at, node))
            if (thawed_at := _thawed_at(node, frozen_at, mark, chart_data)) is not None:
                thaws.add((thawed_at, node))
    return [
        *(Marker(at, _frozen_words(nodes)) for at, nodes in _together(freezes)),
        *(Marker(at, _thawed_words(nodes)) for at, nodes in _together(thaws)),
    ]


def _frozen_at(node: str, mark: Mark, chart_data: ChartData) -> float:
    earliest, latest = mark.at - MARK_DELAY_SECONDS, mark.until or float("inf")
    changes = (change for change in chart_data.node_changes if change.node == node and earliest <= change.at <= latest)
    first = next(changes, None)
    return first.at if first and first.state == "frozen" and not chart_data.seen_late(first.at) else mark.at


def _thawed_at(node: str, frozen_at: float, mark: Mark, chart_data: ChartData) -> float | None:
    changes = (change for change in chart_data.node_changes if change.node == node and change.at > frozen_at)
    times = [change.at for change in changes if change.state == "running"]
    at = min(times if mark.until is None else [*times, mark.until], default=None)
    if at is None:
        return None
    # A thaw is noticed a moment late, but a node that acknowledges a commit is running.
    return chart_data.writers.resumed_at(node, max(frozen_at, at - MAX_ACTION_SECONDS), at) or at


def _together(events: Iterable[tuple[float, str]]) -> list[tuple[float, list[str]]]:
    """Group the names of simultaneous events, each once, under the time of the first."""
    groups: list[tuple[float, set[str]]] = []
    for at, name in sorted(events):
        if not groups or at - groups[-1][0] > TOGETHER_SECONDS:
            groups.append((at, set()))
        groups[-1][1].add(name)
    return [(at, sorted(names)) for at, names in groups]


def _leader_changes(chart_data: ChartData) -> Iterator[Marker]:
    for at in chart_data.key.losses:
        yield Marker(at, tr("leader key gone"))
    for at, holder in chart_data.key.changes:
        lane = chart_data.lanes[holder].stretches if holder in chart_data.lanes else ()
        times = [stretch.begin for stretch in lane if stretch.what == "leader"]
        promoted_at = next((time for time in times if at - 1 <= time <= at + PROMOTION_SECONDS), None)
        if promoted_at is None:
            yield Marker(at, tr("{holder} took the leader key", holder=holder))
        else:
            yield Marker(promoted_at, tr("{holder} promoted", holder=holder))


def _demotions(chart_data: ChartData, marks: Sequence[Mark]) -> Iterator[Marker]:
    """Mark a primary that stepped down by itself. An incident on its node, or a successor, has a marker already."""
    for lane in chart_data.lanes.values():
        seen = (stretch for stretch in lane.stretches if stretch.what != "unreachable" and stretch.note != "unknown")
        for before, stretch in pairwise(seen):
            if before.what != "leader" or stretch.what not in ("replica", "promoting", "starting", "down"):
                continue
            at = stretch.begin
            keys = chart_data.key.stretches.between(float("-inf"), at + HANDOVER_SECONDS)
            holders = [key.note for key in keys if key.what == "held"]
            is_hit = any(
                lane.member in mark.nodes and mark.begun_at <= at < mark.at + HANDOVER_SECONDS for mark in marks
            )
            if holders[-1:] == [lane.member] and not is_hit:
                yield Marker(at, tr("{member} demoted", member=lane.member))


def _unknown_lags(chart_data: ChartData) -> Iterator[Marker]:
    """Say why a replica's line of lag ends at a promotion: positions on two timelines are not comparable."""
    lanes = chart_data.lanes.values()
    promotions = {
        (stretch.begin, stretch.timeline)
        for lane in lanes
        for before, stretch in pairwise(lane.stretches)
        if stretch.what == "leader" and stretch.timeline != before.timeline
    }
    for (at, timeline), lane in product(promotions, lanes):
        for stretch in lane.stretches:
            has_stayed = stretch.what == "replica" and stretch.begin <= at < stretch.end - FOLLOWING_SECONDS
            if has_stayed and stretch.timeline and timeline and stretch.timeline < timeline:
                yield Marker(at, tr("{member}: lag unknown on the old timeline", member=lane.member))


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
