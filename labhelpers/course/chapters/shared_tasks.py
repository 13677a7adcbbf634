"""The tasks and questions that several chapters use."""

from __future__ import annotations

import re

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.toolkit.conditions import expect_frozen, expect_leader, expect_members
from labhelpers.course.toolkit.probes import failing_nodes, rest_api, script_output
from labhelpers.course.toolkit.questions import LookupTask, members_with, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

_PROMOTED = "promoted self to leader"
_TIME_OF_DAY = re.compile(r"\d\d:\d\d:\d\d")


def _role_of(lab: Lab, answer: str) -> str | None:
    """Say which role the member has that a wrong answer names."""
    member = lab.patroni.cluster().on(answer)
    if member is None:
        return None
    return tr("{node} has the role {role}", node=answer, role=member.role.replace("_", " "))


def explain_slot(lab: Lab, answer: str) -> str | None:
    """Say how a slot is named, if the answer to a question about a slot is a member's name."""
    if answer not in lab.topology.postgres:
        return None
    return tr("{node} is a member; the name of its slot is {slot}", node=answer, slot=answer.replace("-", "_"))


def _freeze_replaced_pg_1(lab: Lab) -> bool:
    """Return whether pg-1 was frozen during this notebook's recording, and is no longer the leader."""
    from labhelpers.recording.session import latest_session  # slow to import, and no other check needs it

    session = latest_session(lab.name)
    changes = session.recording.node_changes if session and not session.stopped else []
    was_frozen = any((change.node, change.state) == ("pg-1", "frozen") for change in changes)
    return was_frozen and lab.patroni.leader() not in ("pg-1", None)


def _promotion_line(lab: Lab, _node: str = "") -> list[str]:
    """Return the line that the leader logged at its promotion; nothing until a running node has been promoted."""
    leader = lab.patroni.leader()
    if leader is None or lab.containers.state(leader) != "running":
        return []
    return script_output(lab, leader, f"log | grep '{_PROMOTED}' | tail -n 1").splitlines()


def _other_log_line(lab: Lab, answer: str) -> str | None:
    """Say what a pasted line of Patroni's log is about, unless it is the leader's latest promotion."""
    if not (lines := _promotion_line(lab)):
        return tr("no replica has been promoted yet")
    if _PROMOTED in answer:
        if not (times := set(_TIME_OF_DAY.findall(answer))):
            return tr("the message is right; paste the whole line, with its time")
        return None if any(time in lines[0] for time in times) else tr("that line belongs to an earlier promotion")
    if "server promoting" in answer:
        return tr("that line comes from pg_ctl; Patroni's own is next to it")
    if "following" in answer:
        return tr("that line is from a replica that only followed the leader")
    if "the leader with the lock" in answer:
        return tr("the node was already the leader when it logged that line")
    if "Request failed" in answer:
        return tr("that line belongs to the leader race, just before the promotion")
    return tr("it is not the line in which Patroni says that it has promoted its node")


FREEZE_HINT = LazyText("Work on the host, not on a node. lxc-freeze takes the name of one node, and needs sudo.")

PROMOTION_LINE = question(
    "promotion-line",
    LazyText("Find the log line in which the new leader takes over"),
    LookupTask("pg-2", _promotion_line),
    LazyText("Read the new leader's log, and look for its latest promotion."),
    "journalctl -u $patroni_unit | grep promoted",
    objection=_other_log_line,
)
STANDBY = question(
    "standby",
    LazyText("Find the node that would replace the leader"),
    LookupTask("pg-2", members_with("sync_standby")),
    LazyText("Any member that runs can list the cluster, as the user postgres."),
    "patronictl list",
    explain=_role_of,
)


@task("pg-1-frozen", LazyText("pg-1 is frozen"), FREEZE_HINT, "sudo lxc-freeze -n …")
def pg_1_frozen(lab: Lab) -> None:
    is_over = set(map(lab.containers.state, lab.topology.names)) == {"running"} and _freeze_replaced_pg_1(lab)
    if not is_over:
        expect_frozen(lab, "pg-1")


@task(
    "dcs-frozen",
    LazyText("All three etcd members are frozen"),
    FREEZE_HINT,
    "for node in …; do sudo lxc-freeze -n $node; done",
)
def dcs_frozen(lab: Lab) -> None:
    expect_frozen(lab, "etcd")


@task(
    "pg-2-leads",
    LazyText("pg-2 is the leader"),
    LazyText("A planned change of leader is a switchover. A cell cannot answer prompts, and --force skips them."),
    "patronictl switchover --candidate … --force",
)
def pg_2_leads(lab: Lab) -> None:
    expect_leader(lab, "pg-2")
    expect_members(lab)


@task(
    "paused",
    LazyText("PostgreSQL would be unaffected if Patroni stopped or lost etcd"),
    LazyText("Patroni has a maintenance mode, which patronictl calls a pause."),
    "patronictl pause --wait",
)
def paused(lab: Lab) -> None:
    if nodes := ", ".join(node for node in lab.topology.postgres if not rest_api(lab, node).get("pause")):
        if Settings.from_config(config := lab.patroni.config()).failsafe and not config.get("pause"):
            raise NotDoneError(
                tr("failsafe mode covers the loss of etcd, but a Patroni that stops would still stop its PostgreSQL")
            )
        raise NotDoneError(tr("Patroni on {nodes} would still stop or demote its PostgreSQL", nodes=nodes))
    expect_members(lab)
    if nodes := failing_nodes(lab, "postgres", "log | tail -n 5 | grep PAUSE"):
        raise NotDoneError(tr("Patroni on {nodes} has not logged the change yet", nodes=nodes))
