"""Chapter 05: each node has been the leader, and the first one is again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04.cluster import cluster_findings
from labhelpers.course.chapters.shared_faults import PAUSED, PROTECTED_API
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, RepairableFault, Script
from labhelpers.course.toolkit.chapter import ChapterSpec
from labhelpers.course.toolkit.check import check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell
from labhelpers.course.toolkit.tasks import LookupTask, question
from labhelpers.lab.clients.patroni_answers import HistoryLine

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

SWITCHOVERS = 3


@check("05.timelines", title=LazyText("Everybody follows the leader's timeline"))
def timelines(lab: Lab) -> Iterator[Finding]:
    yield from cluster_findings.body(lab)


@check("05.history", title=LazyText("Each node has been the leader"))
def history(lab: Lab) -> Iterator[Finding]:
    seen = lab.patroni.cluster().leader
    if seen is None:
        yield from cluster_findings.body(lab)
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
        yield from cluster_findings.body(lab)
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


LEADER_ELSEWHERE = RepairableFault(
    cause="configuration",
    draws={"node": A_REPLICA},
    wrong=(
        Script("leader", "patronictl switchover --candidate $node --force", "postgres"),
        Script("node", "until curl -sf -o /dev/null http://$(hostname):8008/primary; do sleep 0.5; done"),
    ),
    repair=(Script("leader", "patronictl switchover --candidate pg-1 --force", "postgres"),),
)

CHAPTER = ChapterSpec(
    "05",
    requires=("start.nodes", "start.healthy"),
    checks=(timelines, history, leader),
    tasks=(
        shared_tasks.LEADER,
        shared_tasks.PG_2_LEADS,
        question(
            "ended-timeline",
            LazyText("Find the timeline that ended when pg-3 took over"),
            LookupTask("pg-1", "api cluster . >/dev/null && api history 'map(select(.[4] == \"pg-3\")) | last[0]'"),
            LazyText("Look for the last line with pg-3 as the new leader."),
            "patronictl history",
        ),
    ),
    challenges=(
        Challenge(
            "after-the-maintenance",
            LazyText(
                "Maintenance on pg-1 ended on Monday, and the application still writes to {node}. On Tuesday {node} "
                "was down for ten minutes, and no other node took over."
            ),
            (LEADER_ELSEWHERE, PAUSED),
            ("05.leader", "04.cluster"),
        ),
        Challenge(
            "refused-orders",
            LazyText(
                "{node} streams and looks healthy in every list. But it refuses every command that a colleague sends "
                "from another node: restart, reload, rebuild."
            ),
            (PROTECTED_API,),
            ("05.leader", "04.cluster"),
        ),
    ),
)
