"""Chapter 05: each node has been the leader, and the first one is again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04.cluster import cluster_findings
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell
from labhelpers.course.checks.registry import check
from labhelpers.lab.clients.patroni_answers import HistoryLine

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

SWITCHOVERS = 3


@check("05.timelines", title=LazyText("Everybody follows the leader's timeline"))
def timelines(lab: Lab) -> Iterator[Finding]:
    yield from cluster_findings(lab)


@check("05.history", title=LazyText("Each node has been the leader"))
def history(lab: Lab) -> Iterator[Finding]:
    seen = lab.patroni.cluster().leader
    if seen is None:
        yield from cluster_findings(lab)
        return
    lines = lab.patroni.history()
    leader, timeline = seen.node, seen.timeline
    led = {line.new_leader for line in lines if line.new_leader} | {leader}
    missing = [node for node in lab.topology.postgres if node not in led]
    changes = max((line.timeline for line in lines), default=0)
    unknown = unexplained_timelines(lines, timeline)
    if missing and unknown:
        yield _unknown(lab, unknown, missing, leader)
    elif changes < SWITCHOVERS or missing:
        node = missing[0] if missing else lab.topology.postgres[0]
        yield Finding(
            "history-short",
            node,
            tr(
                "{changes} changes of timeline; never the leader: {missing}",
                changes=changes,
                missing=", ".join(missing) or "—",
            ),
            tr("at least {switchovers}, each node once", switchovers=SWITCHOVERS),
            tr("patronictl history tells who was leader, and when."),
            tr("Switch over to {node}, then continue.", node=node),
            _switchover(lab, leader, node),
        )


def _switchover(lab: Lab, leader: str, candidate: str) -> str:
    typed = f"patronictl switchover {lab.topology.scope} --leader {leader} --candidate {candidate} --force"
    return on_cell(leader, typed, "--user postgres")


def unexplained_timelines(lines: Sequence[HistoryLine], timeline: int | None) -> list[int]:
    """The earlier timelines for which the history does not name the next leader.

    Patroni keeps only ``max_timelines_history`` lines, and only knows the leaders since it manages the cluster.
    """
    told = {line.timeline for line in lines if line.new_leader}
    last = timeline - 1 if timeline else max((line.timeline for line in lines), default=0)
    return [each for each in range(1, last + 1) if each not in told]


def _unknown(lab: Lab, timelines: Sequence[int], missing: Sequence[str], leader: str) -> Finding:
    listed, node = ", ".join(missing), missing[0]
    ended = ", ".join(map(str, timelines[:5])) + (", …" if len(timelines) > 5 else "")
    return Finding(
        "history-truncated",
        node,
        tr(
            "Patroni's history is cut short: the leaders after timeline {ended} are missing, so it is not known "
            "whether {listed} has been one", ended=ended, listed=listed),
        tr("each node once"),
        tr("How many lines does max_timelines_history keep?"),
        tr("Switch over to {node}, then back: the history will show it.", node=node),
        _switchover(lab, leader, node),
    )  # fmt: skip


@check("05.leader", title=LazyText("The first node is the leader again"))
def leader(lab: Lab) -> Iterator[Finding]:
    wanted, found = lab.topology.postgres[0], lab.patroni.leader()
    if found is None:
        yield from cluster_findings(lab)
    elif found != wanted:
        yield Finding(
            "leader-elsewhere",
            found,
            tr("{found} is the leader", found=found),
            tr("{wanted} is the leader", wanted=wanted),
            tr("Which node is the target of the chapter's last switchover?"),
            tr("Switch over to {wanted}.", wanted=wanted),
            _switchover(lab, found, wanted),
        )
