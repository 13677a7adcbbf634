"""Declares chapter 06, on the loss of the DCS: it checks that the lab is healthy before and after an incident."""

from __future__ import annotations

import re
from datetime import datetime

from labhelpers.common.errors import EtcdUnreachableError, failure_reason
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.waiting import extended
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import ETCD_MEMBERS, FROZEN_ETCD_MEMBER
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import PROBE_SECONDS, all_running, on_cell, output_lines
from labhelpers.course.toolkit.etcd_remedies import rejoin_instructions
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.diagnosis import Problem, why_etcd_fails
from labhelpers.lab.diagnosis.etcd_membership import statuses_of
from labhelpers.lab.lab import Lab


@check("06.etcd", title=LazyText("The three etcd members run and agree"))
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
        yield Finding(
            "no-majority",
            suspects[0],
            observed=tr("the etcd members do not name the same leader"),
            expected=tr("one etcd leader, the same for all"),
            hint=tr("An election may be going on: look again in a few seconds."),
            remedy=tr("Ask each of them who is the leader."),
            command=on_cell("e1", "etcdctl endpoint status --cluster -w table"),
        )


def _etcd_unreachable(lab: Lab, node: str, error: EtcdUnreachableError, problem: Problem | None) -> Finding:
    remedy = tr("A process in state T is stopped and answers nobody. Restart the service.")
    command = on_cell(node, "ps -C etcd -o pid,stat,cmd\nsystemctl restart --no-block etcd")
    if problem and problem.kind == "etcd-removed":
        remedy, command = rejoin_instructions(lab, node)
    hint = tr("Is the etcd service running, and in which state is its process? After a thaw it needs a few seconds.")
    return Finding(
        "etcd-silent",
        node,
        observed=problem.text_with_proof if problem else tr("etcd does not answer ({reason})", reason=error.reason),
        expected=tr("etcd answers"),
        hint=hint,
        remedy=remedy,
        command=command,
        starts="etcd",
    )


@check("06.writers", title=LazyText("One PostgreSQL node accepts writes, and it is the leader"))
def writers(lab: Lab) -> Findings:
    """Check that the leader is the only PostgreSQL node that is not in recovery."""
    leader = lab.patroni.leader()
    writable = [node for node in lab.topology.postgres if not lab.postgres.is_in_recovery(node)]
    if leader is not None and writable == [leader]:
        return
    leader_clause = tr("{found} is the leader", found=leader) if leader else tr("there is no leader")
    observed = tr("{leader}, and no PostgreSQL node accepts writes", leader=leader_clause)
    if writable:
        nodes = ", ".join(writable)
        observed = tr("{leader}, but writes are accepted by {nodes}", leader=leader_clause, nodes=nodes)
    yield Finding(
        "writers",
        leader or lab.topology.postgres[0],
        observed=observed,
        expected=tr("only the leader accepts writes"),
        hint=tr("What does each Patroni say of its own instance?"),
        remedy=tr(
            "After a thaw, wait until a member holds the leader key again. If a node accepts writes without being the "
            "leader, its Patroni is not running. Save the rows that only this node has before you start it: Patroni "
            "discards them."
        ),
        command=on_cell(
            "postgres",
            f"systemctl is-active {lab.topology.patroni_unit}; "
            "curl -s http://$(hostname):8008/patroni | jq -c '{role, state}'",
        ),
    )


# etcdctl can disarm an alarm, but not raise one.
_RAISE_ALARM = """\
. /etc/default/etcd
curl -skf ${ETCD_CERT_FILE:+--cert $ETCD_CERT_FILE --key $ETCD_KEY_FILE} \\
  ${ETCD_ADVERTISE_CLIENT_URLS%%,*}/v3/maintenance/alarm -d '{"action": "ACTIVATE", "alarm": "NOSPACE"}'
"""

NO_SPACE = RepairableFault(
    causes=("etcd",),
    draws={"etcd_member": ETCD_MEMBERS},
    injection=(Script("etcd_member", _RAISE_ALARM),),
    repair=(Script("etcd_member", "etcdctl alarm disarm"),),
)
"""etcd answers and has a majority, but accepts no writes."""

_DEMOTIONS = "journalctl -qu $patroni_unit -o short-iso | awk '/demoting self because DCS/ {print $1}'"


def _demotion_times(lab: Lab) -> list[str]:
    """Return the times, as HH:MM:SS and oldest first, at which a leader demoted itself for lack of a DCS."""
    timestamps = sorted(line for _, line in output_lines(lab, lab.topology.postgres, lab.topology.fill(_DEMOTIONS)))
    return [f"{datetime.fromisoformat(timestamp):%H:%M:%S}" for timestamp in timestamps]


def _why_not_this_time(lab: Lab, answer: str) -> str:
    if not re.search(r"\d\d:\d\d:\d\d", answer):
        return tr("give the time alone, as HH:MM:SS")
    if any(time in answer for time in _demotion_times(lab)[:-1]):
        return tr("that demotion belongs to an earlier outage")
    return tr("Patroni did not decide to stop the writes at that time")


REPORTS_NODE = "pg-3"
_TRY_REPORTS = """\
set -e; conninfo=$(sed -E "$EDIT" ~postgres/reports.conninfo)
psql -XwAt "$conninfo" -c 'select inet_server_addr(), count(*) from commits'"""


@task(
    "reports-connect",
    LazyText("The reports can connect without a primary, and depend on no single node"),
    LazyText("The connection string asks for a session that can write. libpq knows other kinds of session."),
    "target_session_attrs=any | read-only | standby | prefer-standby",
)
def reports_connect(lab: Lab) -> None:
    def connect(edit: str = "") -> CommandResult:
        environment = {"PGPASSWORD": lab.secret("app"), "PGCONNECT_TIMEOUT": f"{extended(2):.0f}", "EDIT": edit}
        return lab.nodes[REPORTS_NODE].try_run(_TRY_REPORTS, user="postgres", env=environment, timeout=PROBE_SECONDS)

    def server(result: CommandResult) -> str:
        nodes = {node.address: node.name for node in lab.topology.nodes}
        return nodes.get(result.stdout.partition("|")[0], REPORTS_NODE)  # a loopback address, or the Unix socket

    if (first := connect()).failed:
        raise NotDoneError(
            tr("the reports fail: {reason}", reason=first.stderr.strip().partition("\n")[0] or failure_reason(first))
        )
    node = lab.topology.node(server(first))
    names = f"{node.name}|{node.address}" + ("|localhost|127.0.0.1" if node.name == REPORTS_NODE else "")
    # The backup server stands for the lost node, because it has no PostgreSQL.
    second = connect(f"s/{names}/{lab.topology.node('backup').address}/gI")
    if second.failed or server(second) == node.name:
        raise NotDoneError(
            tr("the reports work on {node}, but cannot connect to another node if it stops", node=node.name)
        )


@task(
    "survives-without-dcs",
    LazyText("The leader would stay primary without the DCS"),
    LazyText("Patroni has a maintenance mode, in which it demotes no instance. It also has a failsafe mode."),
    "patronictl pause",
)
def survives_without_dcs(lab: Lab) -> None:
    config = lab.patroni.config()
    settings = Settings.from_config(config)
    if settings.paused or settings.failsafe:
        if lab.patroni.leader() is None:
            raise NotDoneError(tr("there is no leader"))
    elif re.search("fail.?safe", str(config), re.IGNORECASE):
        raise NotDoneError(
            tr("failsafe mode is off: it needs failsafe_mode: true, at the top level of the dynamic configuration")
        )
    else:
        raise NotDoneError(
            tr("with this dynamic configuration, the leader demotes itself if it cannot renew its lease")
        )


CHAPTER = ChapterSpec(
    "06",
    opens_panel=True,
    requires=("start.nodes", "start.healthy"),
    checks=(etcd_members, cluster_findings.alias("06.cluster"), writers),
    leaves_no_trace=True,
    tasks=(
        shared_tasks.dcs_frozen,
        question(
            "demotion-time",
            LazyText("Find the time at which Patroni stopped the writes"),
            LookupTask("pg-1", lambda lab, _: _demotion_times(lab)[-1:]),
            LazyText("The former leader's Patroni has logged that it is demoting itself, and why."),
            "journalctl -u $patroni_unit | grep demoting",
            explain=_why_not_this_time,
        ),
        reports_connect,
        survives_without_dcs,
    ),
    challenges=(
        Challenge(
            "noon-reboot",
            LazyText(
                "An etcd member is to be rebooted at noon, which was harmless last week. Today the monitoring warns "
                "that it would make every PostgreSQL node read-only."
            ),
            (FROZEN_ETCD_MEMBER,),
            ("06.etcd", "06.cluster"),
            guidance=Guidance(
                hint=LazyText("Ask every etcd member for its health: etcdctl endpoint health --cluster"),
                problem=LazyText(
                    "The etcd process on {etcd_member} is stopped by a signal, so the quorum depends on both other "
                    "members."
                ),
                repair=LazyText("On {etcd_member}, let the process continue: systemctl kill -s CONT etcd"),
            ),
        ),
        Challenge(
            "carved-in-stone",
            LazyText(
                "The etcd members agree, there is a leader, and both replicas stream. Yet every switchover fails, and "
                "so does every change of the configuration."
            ),
            (NO_SPACE,),
            ("06.etcd", "06.cluster"),
            guidance=Guidance(
                hint=LazyText("On an etcd member, read the last column of etcdctl endpoint status -w table."),
                problem=LazyText("etcd has a NOSPACE alarm, and refuses every write."),
                repair=LazyText(
                    "Check that etcd's database is below its quota, then run on an etcd member: etcdctl alarm disarm"
                ),
            ),
            needs=("22",),
        ),
    ),
)
