"""Declares chapter 05, on switchover: each node has been the leader, and the first node leads again."""

from __future__ import annotations

from collections.abc import Sequence

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.chapters.shared_faults import PAUSED, PROTECTED_API
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge_spec import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import postgres_cell
from labhelpers.course.toolkit.rest_conditions import api
from labhelpers.course.toolkit.transient_task_checks import LookupTask, question
from labhelpers.lab.clients.patroni_responses import HistoryLine
from labhelpers.lab.lab import Lab

SWITCHOVERS = 3


timelines = cluster_findings.alias("05.timelines", LazyText("Everybody follows the leader's timeline"))


@check("05.history", title=LazyText("Each node has been the leader"))
def history(lab: Lab) -> Findings:
    """Check that Patroni's history shows at least three timeline changes, and every node as leader."""
    leader_member = lab.patroni.cluster().leader
    if leader_member is None:
        yield from cluster_findings.body(lab)
        return
    lines = lab.patroni.history()
    leader, timeline = leader_member.node, leader_member.timeline
    past_leaders = {line.new_leader for line in lines if line.new_leader} | {leader}
    missing = [node for node in lab.topology.postgres if node not in past_leaders]
    changes = max((line.timeline for line in lines), default=0)
    unexplained = unexplained_timelines(lines, timeline)
    if missing and unexplained:
        yield _history_truncated(lab, unexplained, missing, leader)
    elif changes < SWITCHOVERS or missing:
        node = missing[0] if missing else lab.topology.postgres[0]
        names = ", ".join(missing) or "—"
        observed = tr("{changes} changes of timeline; never the leader: {missing}", changes=changes, missing=names)
        expected = tr("at least {switchovers}, each node once", switchovers=SWITCHOVERS)
        hint = tr("patronictl history tells who was leader, and when.")
        remedy = tr("Switch over to {node}, then continue.", node=node)
        yield Finding("history-short", node, observed, expected, hint, remedy, _switchover(lab, leader, node))


def _switchover(lab: Lab, leader: str, candidate: str) -> str:
    command = f"patronictl switchover {lab.topology.scope} --leader {leader} --candidate {candidate} --force"
    return postgres_cell(leader, command)


def unexplained_timelines(lines: Sequence[HistoryLine], timeline: int | None) -> list[int]:
    """Return the earlier timelines for which the history does not name the next leader.

    Patroni keeps only ``max_timelines_history`` lines, and knows only the leaders since it took over the cluster.

    Args:
        lines: Patroni's history, with one line for each timeline that ended.
        timeline: The leader's current timeline. If None, the timelines up to the last one in ``lines`` are examined.

    Returns:
        The timeline numbers in ascending order.
    """
    explained = {line.timeline for line in lines if line.new_leader}
    last = timeline - 1 if timeline else max((line.timeline for line in lines), default=0)
    return [number for number in range(1, last + 1) if number not in explained]


def _history_truncated(lab: Lab, timelines: Sequence[int], missing: Sequence[str], leader: str) -> Finding:
    node_list, node = ", ".join(missing), missing[0]
    timeline_list = ", ".join(map(str, timelines[:5])) + (", …" if len(timelines) > 5 else "")
    observed = tr(
        "Patroni's history is cut short: the leaders after timeline {ended} are missing, so it is not known "
        "whether {listed} has been one",
        ended=timeline_list,
        listed=node_list,
    )
    hint = tr("How many lines does max_timelines_history keep?")
    remedy = tr("Switch over to {node}, then back: the history will show it.", node=node)
    command = _switchover(lab, leader, node)
    return Finding("history-truncated", node, observed, tr("each node once"), hint, remedy, command)


@check("05.leader", title=LazyText("The first node is the leader again"))
def leader(lab: Lab) -> Findings:
    """Check that the first PostgreSQL node is the leader."""
    expected, actual = lab.topology.postgres[0], lab.patroni.leader()
    if actual is None:
        yield from cluster_findings.body(lab)
    elif actual != expected:
        observed = tr("{found} is the leader", found=actual)
        expectation = tr("{wanted} is the leader", wanted=expected)
        hint = tr("Which node is the target of the chapter's last switchover?")
        remedy = tr("Switch over to {wanted}.", wanted=expected)
        command = _switchover(lab, actual, expected)
        yield Finding("leader-elsewhere", actual, observed, expectation, hint, remedy, command)


LEADER_ELSEWHERE = RepairableFault(
    cause="configuration",
    draws={"node": A_REPLICA},
    injection=(
        Script("leader", "patronictl switchover --candidate $node --force", "postgres"),
        Script("node", 'until [ "$(psql -XAtc "select pg_is_in_recovery()")" = f ]; do sleep 0.5; done', "postgres"),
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
            LookupTask("pg-1", api("history", lambda lines: [line[0] for line in lines if line[4:5] == ["pg-3"]][-1:])),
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
            guidance=Guidance(
                hint=LazyText("Compare the section restapi of /etc/patroni/17-main.yml on {node} and on another node."),
                problem=LazyText("The REST API on {node} requires a password that the other nodes do not have."),
                repair=LazyText(
                    "On {node}, remove authentication from the section restapi of /etc/patroni/17-main.yml, then "
                    "reload Patroni."
                ),
            ),
        ),
    ),
)
