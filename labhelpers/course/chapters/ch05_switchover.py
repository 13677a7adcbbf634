"""Declares chapter 05, on switchover: each node has been the leader, and the first node leads again."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, time, timedelta

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import PAUSED, PROTECTED_API
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import postgres_cell
from labhelpers.course.toolkit.probes import rest_api
from labhelpers.course.toolkit.questions import LookupTask, members_with, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.clients.patroni_responses import HistoryLine
from labhelpers.lab.lab import Lab

SWITCHOVERS = 3


timelines = cluster_findings.alias("05.timelines", LazyText("Every member is on the leader's timeline"))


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
        yield Finding(
            "history-short",
            node,
            observed=tr("{changes} changes of timeline; never the leader: {missing}", changes=changes, missing=names),
            expected=tr("at least {switchovers}, each node once", switchovers=SWITCHOVERS),
            hint=tr("patronictl history tells who was leader, and when."),
            remedy=tr("Switch over to {node}, then continue.", node=node),
            command=_switchover(lab, leader, node),
        )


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
    return Finding(
        "history-truncated",
        node,
        observed=tr(
            "Patroni's history is cut short: the leaders after timeline {ended} are missing, so it is not known "
            "whether {listed} has been one",
            ended=timeline_list,
            listed=node_list,
        ),
        expected=tr("each node once"),
        hint=tr("How many lines does max_timelines_history keep?"),
        remedy=tr("Switch over to {node}, then back: the history will show it.", node=node),
        command=_switchover(lab, leader, node),
    )


@check("05.leader", title=LazyText("The first node is the leader again"))
def leader(lab: Lab) -> Findings:
    """Check that the first PostgreSQL node is the leader."""
    expected, actual = lab.topology.postgres[0], lab.patroni.leader()
    if actual is None:
        yield from cluster_findings.body(lab)
    elif actual != expected:
        expectation = tr("{wanted} is the leader", wanted=expected)
        yield Finding(
            "leader-elsewhere",
            actual,
            observed=tr("{found} is the leader", found=actual),
            expected=expectation,
            hint=tr("patronictl list shows the leader. A switchover moves that role to another node."),
            remedy=tr("Switch over to {wanted}.", wanted=expected),
            command=_switchover(lab, actual, expected),
        )


def _whose_address(lab: Lab, answer: str) -> str | None:
    node = next((node.name for node in lab.topology.nodes if node.address == answer), None)
    return node and tr("that is the address of {node}, which is not the leader", node=node)


def timeline_at(lines: Sequence[HistoryLine], moment: datetime) -> int:
    """Return the timeline on which the cluster wrote at a given time.

    Args:
        lines: Patroni's history, oldest line first. Lines without a time are taken to be older than ``moment``.
        moment: The time, with its time zone.

    Returns:
        The first timeline that ended after ``moment``, or else the current one.
    """
    ended_later = (line.timeline for line in lines if line.at and datetime.fromisoformat(line.at) > moment)
    return next(ended_later, lines[-1].timeline + 1 if lines else 1)


def _timeline_of_oldest_row(lab: Lab, node: str) -> list[int]:
    _, [(written_at,)] = lab.postgres.query(node, "select min(at) from tick")
    return [timeline_at(lab.patroni.history(), written_at)] if written_at else []


def _why_not_this_timeline(lab: Lab, answer: str) -> str | None:
    timelines = _timeline_of_oldest_row(lab, "pg-1")
    if not timelines or not answer.isdecimal():
        return None
    if int(answer) < timelines[0]:
        return tr("timeline {timeline} had already ended when the row was written", timeline=answer)
    return tr("timeline {timeline} had not begun yet when the row was written", timeline=answer)


def is_tomorrow(moment: datetime, now: datetime) -> bool:
    """Return whether a time is on the next day. A request made just before midnight stays right for an hour."""
    return moment.date() in {(now + timedelta(hours=hours)).date() for hours in (23, 24)}


@task(
    "scheduled-switchover",
    LazyText("Patroni will move the leader role to a suitable node between 09:30 and 10:00 UTC"),
    LazyText("A switchover does not have to take place at once. Give its time with a time zone."),
    "patronictl switchover --candidate … --scheduled YYYY-MM-DDTHH:MM+00:00 --force",
)
def scheduled_switchover(lab: Lab) -> None:
    if lab.patroni.leader() != "pg-1":
        raise NotDoneError(tr("pg-1 is no longer the leader, but should keep that role until tomorrow morning"))
    cluster = rest_api(lab, "pg-1", "cluster")
    if not (switchover := cluster.get("scheduled_switchover")):
        raise NotDoneError(tr("no change of leader is planned"))
    candidate = switchover.get("to") or tr("any replica")
    scheduled_at, now = datetime.fromisoformat(switchover["at"]).astimezone(UTC), datetime.now(UTC)
    utc_time = f"{scheduled_at:%Y-%m-%d %H:%M} UTC"
    plan = tr("a switchover to {candidate} is scheduled for {time}", candidate=candidate, time=utc_time)
    if candidate != "pg-3":
        raise NotDoneError(tr("{plan}, so the leader role may go to a node that is busy", plan=plan))
    if not time(9, 30) <= scheduled_at.time() < time(10):
        raise NotDoneError(tr("{plan}, but it must be at 09:30 UTC or later, and before 10:00", plan=plan))
    if not is_tomorrow(scheduled_at, now):
        raise NotDoneError(
            tr("{plan}, but the maintenance is on {date}", plan=plan, date=str(now.date() + timedelta(days=1)))
        )
    if cluster.get("pause"):
        raise NotDoneError(tr("{plan}, but Patroni will not perform it while the cluster is paused", plan=plan))


LEADER_ELSEWHERE = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"node": A_REPLICA},
    injection=(
        Script("leader", "patronictl switchover --candidate $node --force", "postgres"),
        Script("node", 'until [ "$(psql -XAtc "select pg_is_in_recovery()")" = f ]; do sleep 0.5; done', "postgres"),
    ),
    repair=(Script("leader", "patronictl switchover --candidate pg-1 --force", "postgres"),),
    explanation=LazyText(
        "A switchover has made {node} the leader, and Patroni never switches back by itself. Return the role: "
        "patronictl switchover --candidate pg-1"
    ),
    repaired_if="05.leader",
)

CHAPTER = ChapterSpec(
    "05",
    opens_panel=True,
    requires=("start.nodes", "start.healthy"),
    checks=(timelines, history, leader),
    tasks=(
        question(
            "leader-address",
            LazyText("Find the leader's IP address"),
            LookupTask("pg-2", members_with("leader", "host")),
            LazyText("Any member that runs can list the cluster, as the user postgres."),
            "patronictl list",
            explain=_whose_address,
        ),
        shared_tasks.pg_2_leads,
        question(
            "row-timeline",
            LazyText("Find the timeline on which the oldest row of the table tick was written"),
            LookupTask("pg-1", _timeline_of_oldest_row),
            LazyText("The row has a time, in the column at. Patroni's history has the time when each timeline ended."),
            "psql app -c 'select min(at) from tick'; patronictl history",
            explain=_why_not_this_timeline,
        ),
        scheduled_switchover,
    ),
    challenges=(
        Challenge(
            "after-the-maintenance",
            LazyText(
                "pg-1 should be the leader again since its maintenance ended on Monday, but the application still "
                "writes to {node}. On Tuesday {node} was down for ten minutes, and no other node took over."
            ),
            (LEADER_ELSEWHERE, PAUSED),
            ("05.leader", "04.cluster"),
            needs=("06",),
        ),
        Challenge(
            "refused-orders",
            LazyText(
                "{node} streams and looks healthy in every list. But it refuses every command that a colleague sends "
                "from another node: restart, reload, rebuild."
            ),
            (PROTECTED_API,),
            ("05.timelines",),
            guidance=Guidance(
                hint=LazyText("Compare the section restapi of $patroni_config on {node} and on another node."),
                problem=LazyText("The REST API on {node} requires a password that the other nodes do not have."),
                repair=LazyText(
                    "On {node}, remove authentication from the section restapi of $patroni_config, then reload Patroni."
                ),
            ),
            needs=("26",),
        ),
    ),
)
