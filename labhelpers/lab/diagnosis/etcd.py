"""Checks whether etcd works as Patroni needs it: all its members answer, agree and accept writes.

A cluster whose etcd accepts no writes looks healthy, because the leader can renew its lease. But no other member could
take its place.

The messages are those of etcd 3.5: server/etcdserver/server.go, server/etcdserver/bootstrap.go,
server/etcdmain/etcd.go.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.errors import EtcdUnreachableError, quoted
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.tls_errors import tls_remedy
from labhelpers.lab.clients.etcd import Etcd, EtcdMember, EtcdStatus
from labhelpers.lab.diagnosis.etcd_membership import Membership, member_of, read_membership
from labhelpers.lab.diagnosis.node_reports import Runs
from labhelpers.lab.diagnosis.packet_loss import PACKETS, lost_pings
from labhelpers.lab.diagnosis.problem import Problem, joined, silent_node
from labhelpers.lab.nodes.topology import Topology

DATA = "/var/lib/etcd/default/member"
OLD_DATA = "/var/lib/etcd/member.old"
SET_DATA_ASIDE = f"{{ [ ! -e {DATA} ] || mv -T --backup=numbered {DATA} {OLD_DATA}; }}"
"""Leaves etcd without data, and deletes nothing: data that was set aside earlier gets a numbered name."""
FILE = "/etc/default/etcd"
SECONDS = 10.0
"""The time limit for a node's report on its service."""
LINES = 60
_OUTSIDE = re.compile(
    r"has been permanently removed from the cluster|has already been bootstrapped|member count is unequal"
    r"|error validating peerURLs"
)
"""Matches messages that say that a node's data, or its lack of data, does not fit the cluster. No restart helps."""
_DAMAGED = re.compile(
    r"wal(pb)?: (crc mismatch|file not found|snapshot|max entry size)|proto: (illegal|wrong)|raft log corrupted"
    r'|cannot use none as id|"invalid database"|"checksum error"|signal SIGBUS'
)
"""Matches the messages with which etcd exits if its WAL or its database is damaged. Only a new copy helps."""
_MISMATCH = re.compile(r'cluster ID mismatch.*"local-member-cluster-id":"(\w+)"')
_ERROR_LEVELS = ("error", "fatal", "panic")

LAST_RUN = (
    "run=$(systemctl show -P InvocationID etcd); "
    f'[ -z "$run" ] || journalctl -q "_SYSTEMD_INVOCATION_ID=$run" -n {10 * LINES} -o cat | '
    rf"sed -E '/^(\s|$|goroutine |created by |[^ ]+\(.*\)$)/d' | tail -n {LINES}"
)
"""Prints etcd's messages since its last start, without Go's stack traces; earlier messages are out of date."""
_SCRIPT = f"""\
echo "enabled $(systemctl is-enabled etcd 2>/dev/null)"
echo "active $(systemctl is-active etcd 2>/dev/null)"
( {LAST_RUN} ) | sed 's/^/log /'
exit 0
"""


@dataclass(frozen=True, slots=True)
class ServiceReport:
    """The state of the etcd service on one node.

    Attributes:
        enabled: Whether the systemd unit is enabled.
        active: The output of ``systemctl is-active``.
        line: The log line that best explains a failure; empty if there is none.
        installed: Whether the systemd unit exists.
        is_outside: Whether the log says that this etcd's data does not fit the cluster of the other nodes.
        is_damaged: Whether the reason is a damaged file.
    """

    enabled: bool = False
    active: str = ""
    line: str = ""
    installed: bool = False
    is_outside: bool = False
    is_damaged: bool = False


def why_etcd_fails(etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology) -> list[Problem]:
    """Return the problems of the etcd cluster and of its members.

    Nodes that do not run are left out, because their state is explanation enough. An etcd that is installed on no
    node is not a problem, and neither is a disabled one that the others have removed.

    Args:
        states: The container state of each node, by name.

    Returns:
        The problems; empty if none is found.
    """
    membership = read_membership(etcd, states, topology)
    statuses, refusals = membership.statuses, membership.refusals
    leading = [status for status in statuses.values() if status.leader_id]
    running = [node for node in topology.etcd if states.get(node) == "running"]
    unreachable = [node for node in running if node not in statuses and node not in refusals]
    service_reports = _reports(nodes, unreachable, membership.cluster_id)
    problems = [silent_node(node) for node in unreachable if node not in service_reports]
    if service_reports and not (statuses or refusals or any(report.installed for report in service_reports.values())):
        return problems
    problems += _cluster_problems(etcd, leading, topology)
    problems += [_refusal_problem(node if leading else None, reason, topology) for node, reason in refusals.items()]
    problems += _unreachable_problems(service_reports, membership, topology, has_leader=bool(leading))
    problems += _absent_members(membership, topology)
    if leading:
        apart = [node for node, status in statuses.items() if status.cluster_id != membership.cluster_id]
        return problems + [_separate_cluster_problem(node, topology) for node in apart]
    if len(membership.answering) < membership.majority:
        return [_no_majority(membership), *problems]
    return problems if refusals else [*problems, _no_leader(list(statuses), nodes, topology)]


def _unreachable_problems(
    reports: Mapping[str, ServiceReport], membership: Membership, topology: Topology, *, has_leader: bool
) -> list[Problem]:
    """Return a problem for each node whose etcd does not answer, although it is meant to run."""
    members = tuple(membership.members.values()) if has_leader else ()
    return [
        _unreachable_problem(node, report, members, topology, is_late=node in membership.late)
        for node, report in reports.items()
        if report.enabled or node in membership.members or (report.installed and not members)
    ]


def _no_majority(membership: Membership) -> Problem:
    """Describe the lost majority. It has no remedy of its own: each member that is missing has one."""
    text = tr(
        "etcd has no majority: {answering} of {total} members answer. Until a majority is back, etcd accepts no "
        "writes, and a Patroni leader demotes itself unless failsafe_mode is on",
        answering=len(membership.answering),
        total=len(membership.voters),
    )
    return Problem("etcd-no-majority", None, text, endangers_failover=True)


def _no_leader(answering: Sequence[str], nodes: Runs, topology: Topology) -> Problem:
    text = tr("etcd answers on {who} but has no leader", who=joined(answering))
    remedy = tr("if this lasts, read its log: journalctl -u {unit} -n 20", unit="etcd")
    if cut := [link for link, lost in lost_pings(nodes, answering, topology).items() if lost == PACKETS]:
        text += tr(", and {node} gets no answer to ping from {peer}", node=cut[0][0], peer=cut[0][1])
        doctor = command_hint("doctor", topology.lab)
        remedy = tr("if this lasts, see whether this machine's firewall separates them: {doctor}", doctor=doctor)
    return Problem("etcd-no-leader", None, text, remedy=remedy, endangers_failover=True)


def _absent_members(membership: Membership, topology: Topology) -> Iterator[Problem]:
    """Yield a problem for each member that etcd lists beside its nodes of the lab, unless it answers."""
    for key, member in membership.members.items():
        if key in topology.etcd or key in membership.statuses:
            continue
        url = quoted(", ".join(member.peer_urls))
        if member.name:
            text = tr("etcd lists a member at {url} that answers on no node of the lab", url=url)
        else:
            text = tr("etcd lists a member at {url} that has not started", url=url)
        if not member.is_learner:
            text += tr(
                ". It counts towards the majority, which is now {majority} of {total} members",
                majority=membership.majority,
                total=len(membership.voters),
            )
        yield Problem(
            "etcd-member-absent",
            key,
            text,
            remedy=tr(
                "start that member, or remove it (with authentication, add --user root): etcdctl member remove {id}",
                id=member.id,
            ),
            is_permanent=True,
            endangers_failover=not member.is_learner,
            is_warning=member.is_learner,
        )


def _refusal_problem(node: str | None, reason: str, topology: Topology) -> Problem:
    return Problem(
        "etcd-refuses",
        node,
        tr("etcd runs, but refuses its clients"),
        "etcd",
        reason,
        tls_remedy(reason)
        or tr(
            "compare etcd3 in {file} on the PostgreSQL nodes (protocol, cert, username) with {etcd_file} on the etcd "
            "nodes",
            file=topology.patroni_config,
            etcd_file=FILE,
        ),
        endangers_failover=True,
        is_permanent=True,
    )


def peer_url(node: str, topology: Topology, members: Sequence[EtcdMember] = ()) -> str:
    """Return the URL at which the other members reach a node's etcd.

    Args:
        members: The present members. If any of them uses TLS for its peers, so does the result.

    Returns:
        A URL with port 2380.
    """
    encrypted = any(url.startswith("https:") for member in members for url in member.peer_urls)
    return f"{'https' if encrypted else 'http'}://{topology.node(node).address}:2380"


def _cluster_problems(etcd: Etcd, leading: Sequence[EtcdStatus], topology: Topology) -> list[Problem]:
    if not leading:
        return []
    problems = []
    alarms = {alarm for status in leading for alarm in status.alarms}
    if "NOSPACE" in alarms:
        problems.append(
            Problem(
                "etcd-full",
                None,
                tr(
                    "etcd is over its space quota and accepts no writes (alarm NOSPACE). Patroni's leader can stay, "
                    "but no other member can take its place"
                ),
                remedy=command_hint("heal", topology.lab),
                endangers_failover=True,
                is_permanent=True,
            )
        )
    if "CORRUPT" in alarms:
        problems.append(
            Problem(
                "etcd-corrupt",
                None,
                tr("etcd's members hold different data (alarm CORRUPT), and it accepts no writes"),
                remedy="etcdctl alarm list; etcdctl endpoint hashkv --cluster -w table",
                endangers_failover=True,
                is_permanent=True,
            )
        )
    if _requires_password(etcd, leading[0].node):
        problems.append(
            Problem(
                "etcd-auth",
                None,
                tr(
                    "etcd asks for a user and a password (somebody typed etcdctl auth enable). Without them Patroni's "
                    "leader can stay, but no other member can take its place"
                ),
                remedy=tr(
                    "on {node}, with the password of etcd's root: etcdctl --user root auth disable",
                    node=leading[0].node,
                ),
                endangers_failover=True,
                is_permanent=True,
            )
        )
    return problems


def _requires_password(etcd: Etcd, node: str) -> bool:
    """Return whether etcd requires a password; False during an election, when etcd serves no keys."""
    try:
        return etcd.wants_password(node)
    except EtcdUnreachableError:
        return False


def _unreachable_problem(
    node: str, report: ServiceReport, members: Sequence[EtcdMember], topology: Topology, *, is_late: bool
) -> Problem:
    log = "journalctl -u etcd" if report.line else ""
    outside = tr("etcd does not belong to the others' cluster, and no restart changes that")
    if report.is_damaged:
        outside = tr("etcd's data is damaged, so it must join the others again as a new member")
    if members and (report.is_outside or not member_of(node, members, topology)):
        return Problem(
            "etcd-removed",
            node,
            outside,
            log,
            report.line,
            command_hint("heal", topology.lab),
            endangers_failover=True,
            is_permanent=True,
        )
    if report.active in ("active", "reloading"):
        text = tr("etcd runs but does not answer")
    elif report.active == "activating":
        text = tr("etcd keeps restarting, or waits for the other members")
    else:
        text = tr("etcd does not run ({active})", active=report.active or "?")
    remedy = "systemctl restart --no-block etcd"  # without a majority, etcd's start does not end
    needs_correction = report.is_outside or (report.active == "failed" and bool(report.line))
    if report.is_outside:  # healing joins a member only to a cluster that has a leader
        text = outside
        remedy = command_hint("check 03 --hint", topology.lab)
    elif report.active == "active" and is_late:  # it listens, and no firewall is in the way
        remedy = tr("read its log (journalctl -u etcd -n 20). If that shows no cause: {then}", then=remedy)
    elif report.active == "active":
        remedy = tr("check ETCD_LISTEN_CLIENT_URLS in {file} and the firewall, then: {then}", file=FILE, then=remedy)
    elif needs_correction:
        remedy = tr("correct the error in this log line, then: systemctl restart {unit}", unit="--no-block etcd")
    return Problem(
        "etcd-down",
        node,
        text,
        log,
        report.line,
        remedy,
        endangers_failover=True,
        is_permanent=needs_correction,
        starts=None if report.is_outside else "etcd",
    )


def _separate_cluster_problem(node: str, topology: Topology) -> Problem:
    return Problem(
        "etcd-removed",
        node,
        tr("this etcd member forms a separate cluster"),
        remedy=command_hint("heal", topology.lab),
        endangers_failover=True,
        is_permanent=True,
    )


def _reports(nodes: Runs, names: Sequence[str], cluster_id: str) -> dict[str, ServiceReport]:
    if not names:
        return {}
    return {
        result.node: read(result.stdout, cluster_id=cluster_id)
        for result in nodes.try_run(list(names), _SCRIPT, timeout=SECONDS)
        if result.exited is not None
    }


def outside_line(log: Sequence[str], active: str, cluster_id: str) -> str:
    """Find the message that says that a node's etcd does not belong to the others' cluster, or has damaged data.

    Both sides log a cluster ID mismatch, so that message counts only if the node's own ID is not the cluster's. If no
    member tells the cluster's ID, it counts for an etcd that is trying to start.

    Args:
        log: The lines since etcd's last start.
        active: The output of ``systemctl is-active etcd``.
        cluster_id: The ID that the answering members report; empty if none answers.

    Returns:
        The latest such message; empty if there is none.
    """
    for line in reversed(log):
        mismatch = _MISMATCH.search(line)
        has_other_id = mismatch and mismatch[1] != cluster_id and (cluster_id or active == "activating")
        if has_other_id or _OUTSIDE.search(line) or (active != "active" and _DAMAGED.search(line)):
            return _read_line(line)[1]
    return ""


def read(output: str, cluster_id: str = "") -> ServiceReport:
    """Parse the output of the script that reports on a node's etcd service.

    Args:
        output: Lines that begin with ``enabled``, ``active`` or ``log``.
        cluster_id: The ID that the answering members report; empty if none answers.

    Returns:
        The report. Its ``line`` is that of ``outside_line``, or else the latest error.
    """
    facts: dict[str, str] = {}
    log = []
    for line in output.splitlines():
        kind, _, rest = line.partition(" ")
        if kind == "log":
            log.append(rest)
        else:
            facts[kind] = rest.strip()
    unit_state, active = facts.get("enabled", ""), facts.get("active", "")
    lines = [_read_line(line) for line in log]
    errors = [text for level, text in lines if level in _ERROR_LEVELS]
    if not errors and active == "failed":  # etcd rejects a setting with a warning, or in plain text
        errors = [text for level, text in lines[-1:] if level != "info"]
    outside = outside_line(log, active, cluster_id)
    line = outside or (errors[-1] if errors else "")
    is_installed, is_damaged = unit_state not in ("", "not-found"), bool(outside) and any(map(_DAMAGED.search, log))
    return ServiceReport(unit_state == "enabled", active, line, is_installed, bool(outside), is_damaged)


def _read_line(text: str) -> tuple[str, str]:
    """Return the level and the message of a log line. etcd writes JSON, except before its logger has started."""
    try:
        record = json.loads(text)
    except ValueError:
        return "", text[:300]
    if not isinstance(record, dict):
        return "", text[:300]
    return str(record.get("level", "")), ": ".join(str(record[key]) for key in ("msg", "error") if record.get(key))[
        :300
    ]


def rejoin(node: str, members: Sequence[EtcdMember], others: Sequence[str], topology: Topology) -> str:
    """Return the shell commands that make a node an etcd member again.

    The cluster keeps all its data. The node's data is moved to ``OLD_DATA``, and only after the cluster has
    accepted the new member.

    Args:
        others: The nodes through which ``etcdctl`` reaches the cluster.

    Returns:
        A script to run on ``node``.
    """
    endpoints = ",".join(f"{other}:2379" for other in others)
    own_member, own_url = member_of(node, members, topology), peer_url(node, topology, members)
    others_urls = [f"{member.name}={url}" for member in members if member != own_member for url in member.peer_urls]
    cluster = ",".join(sorted([*others_urls, f"{node}={own_url}"]))
    remove = f"etcdctl member remove {own_member.id} &&\n" if own_member else ""
    return (
        f"systemctl stop etcd\nexport ETCDCTL_ENDPOINTS={endpoints}\n{remove}"
        f"etcdctl member add {node} --peer-urls={own_url} &&\n"
        f"{SET_DATA_ASIDE} &&\n"
        f"sed -i -E '/^ETCD_INITIAL_CLUSTER(_STATE)?=/d' {FILE} &&\n"
        f"cat >> {FILE} <<END &&\n"
        f"ETCD_INITIAL_CLUSTER='{cluster}'\n"
        "ETCD_INITIAL_CLUSTER_STATE='existing'\nEND\n"
        "systemctl start etcd"
    )
