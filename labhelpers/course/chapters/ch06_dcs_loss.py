"""Declares chapter 06, on the loss of the DCS: it checks that the lab is healthy before and after an incident."""

from __future__ import annotations

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.chapters.shared_faults import ETCD_MEMBERS, FROZEN_ETCD_MEMBER
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge_spec import Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import all_running, on_cell
from labhelpers.course.toolkit.etcd_remedies import rejoin_instructions
from labhelpers.course.toolkit.transient_task_checks import state, task
from labhelpers.lab.diagnosis import Problem, why_etcd_fails
from labhelpers.lab.diagnosis.etcd_members import statuses_of
from labhelpers.lab.lab import Lab


@check("06.arbiters", title=LazyText("The three etcd members run and agree"))
def etcd_members(lab: Lab) -> Findings:
    """Check that the three etcd members run, answer, and report the same leader."""
    stopped = list(all_running(lab, lab.topology.etcd))
    yield from stopped
    if stopped:
        return
    statuses, errors = statuses_of(lab.etcd, lab.topology.etcd)
    leaders = {node: status.leader_id for node, status in statuses.items()}
    problems = why_etcd_fails(lab.etcd, lab.nodes, lab.containers.states(), lab.topology) if errors else ()
    for node, error in errors.items():
        yield _etcd_unreachable(lab, node, error, next((problem for problem in problems if problem.node == node), None))
    if len(set(leaders.values())) > 1 or None in leaders.values():
        suspects = [node for node, leader in leaders.items() if not leader] or list(leaders)
        observed = tr("the etcd members do not name the same leader")
        expected = tr("one etcd leader, the same for all")
        hint = tr("An election may be going on: look again in a few seconds.")
        remedy = tr("Ask each of them who is the leader.")
        command = on_cell("e1", "etcdctl endpoint status --cluster -w table")
        yield Finding("no-majority", suspects[0], observed, expected, hint, remedy, command)


def _etcd_unreachable(lab: Lab, node: str, error: EtcdUnreachableError, problem: Problem | None) -> Finding:
    remedy = tr("A process in state T is stopped and answers nobody. Restart the service.")
    command = on_cell(node, "ps -C etcd -o pid,stat,cmd\nsystemctl restart --no-block etcd")
    if problem and problem.kind == "etcd-removed":
        remedy, command = rejoin_instructions(lab, node)
    observed = problem.text_with_proof if problem else tr("etcd does not answer ({reason})", reason=error.reason)
    hint = tr("Does its service run, and what does its process do? After a thaw it needs a few seconds.")
    return Finding("etcd-silent", node, observed, tr("etcd answers"), hint, remedy, command)


@check("06.writers", title=LazyText("One PostgreSQL node accepts writes, and it is the leader"))
def writers(lab: Lab) -> Findings:
    """Check that the leader is the only PostgreSQL node that is not in recovery."""
    leader = lab.patroni.leader()
    writable = [node for node in lab.topology.postgres if not lab.postgres.is_in_recovery(node)]
    if leader is not None and writable == [leader]:
        return
    node_list = ", ".join(writable) or tr("none")
    observed = tr("accepting writes: {listed}; leader: {leader}", listed=node_list, leader=leader or "—")
    expected = tr("the leader, and it alone")
    hint = tr("What does each Patroni say of its own instance?")
    remedy = tr(
        "After a thaw, wait until a member holds the leader key again. A node that accepts writes without being "
        "the leader has lost its Patroni."
    )
    command = on_cell(
        "postgres",
        "systemctl is-active patroni@17-main; curl -s http://$(hostname):8008/patroni | jq -c '{role, state}'",
    )
    yield Finding("writers", leader or lab.topology.postgres[0], observed, expected, hint, remedy, command)


# etcdctl can disarm an alarm, but not raise one.
_RAISE_ALARM = """\
. /etc/default/etcd
curl -skf ${ETCD_CERT_FILE:+--cert $ETCD_CERT_FILE --key $ETCD_KEY_FILE} \\
  ${ETCD_ADVERTISE_CLIENT_URLS%%,*}/v3/maintenance/alarm -d '{"action": "ACTIVATE", "alarm": "NOSPACE"}'
"""

NO_SPACE = RepairableFault(
    cause="etcd",
    draws={"arbiter": ETCD_MEMBERS},
    injection=(Script("arbiter", _RAISE_ALARM),),
    repair=(Script("arbiter", "etcdctl alarm disarm"),),
)
"""etcd answers and has a majority, but accepts no writes."""

CHAPTER = ChapterSpec(
    "06",
    requires=("start.nodes", "start.healthy"),
    checks=(etcd_members, cluster_findings.alias("06.cluster"), writers),
    leaves_no_trace=True,
    tasks=(
        shared_tasks.LEADER,
        task(
            "arbiters-run",
            LazyText("No etcd member is frozen"),
            state("e1 e2 e3", "running"),
            LazyText("Click the card's button again, or type on this machine, not on a node."),
            "sudo lxc-ls -f; sudo lxc-unfreeze -n …",
        ),
        task(
            "arbiters-frozen",
            LazyText("The three etcd members are frozen"),
            state("e1 e2 e3", "frozen"),
            LazyText("Type it on this machine, not on a node. In a cell, begin with %%host."),
            "sudo lxc-freeze -n …",
        ),
    ),
    challenges=(
        Challenge(
            "noon-reboot",
            LazyText(
                "An etcd member is to be rebooted at noon, which was harmless last week. Today the monitoring warns "
                "that it would make every PostgreSQL node read-only."
            ),
            (FROZEN_ETCD_MEMBER,),
            ("06.arbiters", "06.cluster"),
            guidance=Guidance(
                hint=LazyText("Ask every etcd member for its health: etcdctl endpoint health --cluster"),
                problem=LazyText(
                    "The etcd process on {arbiter} is stopped by a signal, so the quorum depends on both other members."
                ),
                repair=LazyText("On {arbiter}, let the process continue: systemctl kill -s CONT etcd"),
            ),
        ),
        Challenge(
            "carved-in-stone",
            LazyText(
                "The etcd members agree, there is a leader, and both replicas stream. Yet every switchover fails, and "
                "so does every change of the configuration."
            ),
            (NO_SPACE,),
            ("06.arbiters", "06.cluster"),
            guidance=Guidance(
                hint=LazyText("On an etcd member, read the last column of etcdctl endpoint status -w table."),
                problem=LazyText("etcd has a NOSPACE alarm, and refuses every write."),
                repair=LazyText(
                    "Check that etcd's database is below its quota, then run on an etcd member: etcdctl alarm disarm"
                ),
            ),
        ),
    ),
)
