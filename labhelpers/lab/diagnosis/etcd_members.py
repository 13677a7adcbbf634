"""Checks whether etcd works as Patroni needs it: three members that agree and accept writes.

A cluster whose etcd accepts no writes looks healthy, because the leader can renew its lease. But no other member could
take its place.

The messages are those of etcd 3.5: server/etcdserver/server.go, server/etcdserver/bootstrap.go,
server/etcdmain/etcd.go.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import EtcdRefusedError, EtcdUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.lab.clients.etcd import Etcd, EtcdMember, EtcdStatus
from labhelpers.lab.diagnosis.node_reports import Runs
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.nodes.topology import Topology

DATA = "/var/lib/etcd/default/member"
FILE = "/etc/default/etcd"
SECONDS = 10.0
"""The time limit for a node's report on its service."""
LINES = 60
OUTSIDE = re.compile(
    r"has been permanently removed from the cluster|has already been bootstrapped|member count is unequal"
    r"|error validating peerURLs"
)
"""Its data, or the lack of it, does not match the others' cluster, which no restart will repair."""
_GRAVE = ("error", "fatal", "panic")

LAST_RUN = (
    "run=$(systemctl show -P InvocationID etcd); "
    f'[ -z "$run" ] || journalctl -q "_SYSTEMD_INVOCATION_ID=$run" -n {LINES} -o cat'
)
"""Prints etcd's messages since its last start; earlier ones are out of date."""
_SCRIPT = f"""\
echo "enabled $(systemctl is-enabled etcd 2>/dev/null)"
echo "active $(systemctl is-active etcd 2>/dev/null)"
( {LAST_RUN} ) | sed 's/^/log /'
exit 0
"""


@dataclass(frozen=True, slots=True)
class ServiceReport:
    """An arbiter's report on its etcd: systemd's states, and the decisive line of the log."""

    enabled: bool = False
    active: str = ""
    line: str = ""

    @property
    def is_outside(self) -> bool:
        return bool(OUTSIDE.search(self.line))


def why_etcd_fails(etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology) -> list[Problem]:
    """The problems of etcd, as a whole or on one node.

    A node that does not run is left out: its state says enough. An etcd that is not set up and belongs to no cluster is
    not a problem but a step of a chapter.
    """
    running = [node for node in topology.etcd if states.get(node) == "running"]
    statuses, errors = statuses_of(etcd, running)
    refusals = {node: error.reason for node, error in errors.items() if isinstance(error, EtcdRefusedError)}
    leading = [status for status in statuses.values() if status.leader_id]
    members = _members(etcd, leading)
    found = [*_as_a_whole(etcd, leading, topology)]
    found += [_refuses(node if leading else None, reason, topology) for node, reason in refusals.items()]
    silent = [node for node in running if node not in statuses and node not in refusals]
    for node, report in _reports(nodes, silent).items():
        if report.enabled or member_of(node, members, topology):
            found.append(_silent(node, report, members, topology))
    if leading:
        common = _common(leading)
        found += [_apart(node, topology) for node, status in statuses.items() if status.cluster_id != common]
    elif 2 * len(statuses | refusals) <= len(topology.etcd):
        found.insert(0, _no_majority(list(statuses), topology))
    elif not refusals:
        who, doctor = joined(list(statuses)), command_hint("doctor", topology.lab)
        found.append(Problem(
            "etcd-no-leader", None,
            tr("etcd answers on {who} but has no leader: an election is going on, or they do not reach each other",
               who=who),
            remedy=tr("if this lasts, see whether this machine's firewall separates them: {doctor}",
                      doctor=doctor), endangers=True,
        ))  # fmt: skip
    return found


def _no_majority(answering: Sequence[str], topology: Topology) -> Problem:
    total = len(topology.etcd)
    return Problem(
        "etcd-no-majority", None,
        tr("etcd has no majority: {answering} of {total} members answer. Patroni's leader demotes itself when its "
           "lease expires, and nobody can write until a majority is back", answering=len(answering), total=total),
        remedy=command_hint("heal", topology.lab), endangers=True,
    )  # fmt: skip


def statuses_of(etcd: Etcd, nodes: Iterable[str]) -> tuple[dict[str, EtcdStatus], dict[str, EtcdUnreachableError]]:
    """What the nodes answer, and the errors of those that are silent or refuse."""
    found, errors = {}, {}
    for node in nodes:
        try:
            found[node] = etcd.status(node)
        except EtcdUnreachableError as error:
            errors[node] = error
    return found, errors


def _refuses(node: str | None, reason: str, topology: Topology) -> Problem:
    return Problem(
        "etcd-refuses", node,
        tr("etcd runs, but refuses its clients"),
        "etcd", reason,
        tr("compare etcd3 in {file} on the PostgreSQL nodes (protocol, cert, username) with {etcd_file} on the etcd "
           "nodes",
           file=topology.patroni_config, etcd_file=FILE),
        endangers=True, lasts=True,
    )  # fmt: skip


def _common(leading: Sequence[EtcdStatus]) -> str:
    """The cluster to which most of them belong."""
    clusters = [status.cluster_id for status in leading]
    return max(clusters, key=clusters.count)


def _members(etcd: Etcd, leading: Sequence[EtcdStatus]) -> tuple[EtcdMember, ...]:
    """The members of the cluster that has a leader; none if unknown."""
    if not leading:
        return ()
    via = next(status.node for status in leading if status.cluster_id == _common(leading))
    try:
        return etcd.members(via=via)
    except EtcdUnreachableError:
        return ()


def member_of(node: str, members: Sequence[EtcdMember], topology: Topology) -> EtcdMember | None:
    """The node's own entry in the list of members."""
    url = peer_url(node, topology, members)
    return next((member for member in members if url in member.peer_urls), None)


def peer_url(node: str, topology: Topology, members: Sequence[EtcdMember] = ()) -> str:
    """The URL at which the others reach the node's etcd: with TLS if the ``members`` use it among themselves."""
    encrypted = any(url.startswith("https:") for member in members for url in member.peer_urls)
    return f"{'https' if encrypted else 'http'}://{topology.node(node).address}:2380"


def _as_a_whole(etcd: Etcd, leading: Sequence[EtcdStatus], topology: Topology) -> list[Problem]:
    if not leading:
        return []
    found = []
    alarms = {alarm for status in leading for alarm in status.alarms}
    if "NOSPACE" in alarms:
        found.append(Problem(
            "etcd-full", None,
            tr(
                "etcd has no room left and accepts no writes (alarm NOSPACE). Patroni's leader can stay, but no "
                "other member can take its place"
            ),
            remedy=command_hint("heal", topology.lab), endangers=True, lasts=True,
        ))  # fmt: skip
    if "CORRUPT" in alarms:
        found.append(Problem(
            "etcd-corrupt", None,
            tr("etcd's members hold different data (alarm CORRUPT), and it accepts no writes"),
            remedy="etcdctl alarm list; etcdctl endpoint hashkv --cluster -w table", endangers=True, lasts=True,
        ))  # fmt: skip
    if _is_locked(etcd, leading[0].node):
        found.append(Problem(
            "etcd-auth", None,
            tr("etcd asks for a user and a password (somebody typed etcdctl auth enable). Without them Patroni's "
               "leader can stay, but no other member can take its place"),
            remedy=tr("on {node}, with the password of etcd's root: etcdctl --user root auth disable",
                      node=leading[0].node),
            endangers=True, lasts=True,
        ))  # fmt: skip
    return found


def _is_locked(etcd: Etcd, node: str) -> bool:
    """Whether etcd requires a password. False during an election, when etcd does not answer requests for keys."""
    try:
        return etcd.wants_password(node)
    except EtcdUnreachableError:
        return False


def _silent(node: str, report: ServiceReport, members: Sequence[EtcdMember], topology: Topology) -> Problem:
    log = "journalctl -u etcd" if report.line else ""
    if members and (report.is_outside or not member_of(node, members, topology)):
        return Problem(
            "etcd-removed", node,
            tr("etcd does not belong to the others' cluster and stops after every start"),
            log, report.line, command_hint("heal", topology.lab), endangers=True, lasts=True,
        )  # fmt: skip
    if report.active in ("active", "reloading"):
        text = tr("etcd runs but does not answer")
    elif report.active == "activating":
        text = tr("etcd starts again and again, or waits for the other members")
    else:
        text = tr("etcd does not run ({active})", active=report.active or "?")
    return Problem("etcd-down", node, text, log, report.line, remedy="systemctl restart etcd", endangers=True)


def _apart(node: str, topology: Topology) -> Problem:
    return Problem(
        "etcd-removed",
        node,
        tr("etcd is a cluster of its own, apart from the others"),
        remedy=command_hint("heal", topology.lab),
        endangers=True,
        lasts=True,
    )


def _reports(nodes: Runs, silent: Sequence[str]) -> dict[str, ServiceReport]:
    if not silent:
        return {}
    return {
        result.node: read(result.stdout)
        for result in nodes.try_run(list(silent), _SCRIPT, timeout=SECONDS)
        if result.exited is not None
    }


def read(output: str) -> ServiceReport:
    """The report from the script's output. Its line is the latest one that says why etcd stopped, else the latest
    error."""
    facts: dict[str, str] = {}
    lines = []
    for printed in output.splitlines():
        kind, _, rest = printed.partition(" ")
        if kind == "log":
            lines.append(_read_line(rest))
        else:
            facts[kind] = rest.strip()
    grave = [text for level, text in lines if OUTSIDE.search(text)] or [
        text for level, text in lines if level in _GRAVE
    ]
    return ServiceReport(facts.get("enabled") == "enabled", facts.get("active", ""), grave[-1] if grave else "")


def _read_line(text: str) -> tuple[str, str]:
    """The level and the message of a line. etcd writes JSON, except before its logger has started."""
    try:
        said = json.loads(text)
    except ValueError:
        return "", text[:300]
    if not isinstance(said, dict):
        return "", text[:300]
    return str(said.get("level", "")), ": ".join(str(said[key]) for key in ("msg", "error") if said.get(key))[:300]


def rejoin(node: str, members: Sequence[EtcdMember], others: Sequence[str], topology: Topology) -> str:
    """The commands that make ``node`` a member again, to be typed on it. The cluster of ``others`` keeps all its data.

    The node's data is removed only after the cluster has accepted the new member: it then belongs to a member that no
    longer exists.
    """
    endpoints = ",".join(f"{other}:2379" for other in others)
    listed, own_url = member_of(node, members, topology), peer_url(node, topology, members)
    others_urls = [f"{member.name}={url}" for member in members if member != listed for url in member.peer_urls]
    cluster = ",".join(sorted([*others_urls, f"{node}={own_url}"]))
    remove = f"etcdctl member remove {listed.id} &&\n" if listed else ""
    return (
        f"systemctl stop etcd\nexport ETCDCTL_ENDPOINTS={endpoints}\n{remove}"
        f"etcdctl member add {node} --peer-urls={own_url} &&\n"
        f"rm -rf {DATA} &&\n"
        f"sed -i -E '/^ETCD_INITIAL_CLUSTER(_STATE)?=/d' {FILE} &&\n"
        f"cat >> {FILE} <<END &&\n"
        f"ETCD_INITIAL_CLUSTER='{cluster}'\n"
        "ETCD_INITIAL_CLUSTER_STATE='existing'\nEND\n"
        "systemctl start etcd"
    )
