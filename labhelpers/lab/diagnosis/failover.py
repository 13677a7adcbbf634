"""Finds what would keep a working member from taking over, with the questions of Patroni's leader race.

See ``failover_limitation`` and ``_is_healthiest_node`` in patroni/ha.py. Nothing is sent to an announced address that
is not the member's own: it may belong to a real network.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from labhelpers.common.errors import PatroniUnreachableError, failure_reason, quoted
from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.lab.clients.patroni import TIMEOUT
from labhelpers.lab.cluster import Address, Cluster, Member
from labhelpers.lab.diagnosis.log_messages import patroni_stopped
from labhelpers.lab.diagnosis.node_reports import SECONDS, UNIT_LISTENS, Runs, reports
from labhelpers.lab.diagnosis.problem import Problem, joined
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology

_NOT_CONNECTED = re.compile(r"^(\S+) (?:7|28)$", re.MULTILINE)
"""A node with curl's exit status for a refusal or a timeout. An API with TLS rejects plain HTTP with another one."""


def failover_warnings(lab: Lab, cluster: Cluster, nodes: Runs, problems: Sequence[Problem]) -> list[Problem]:
    """Check whether the replicas could take over, and whether the other members could then follow.

    Args:
        problems: The problems found so far. Their nodes are not queried, since they may not answer.

    Returns:
        A warning for each obstacle; none without a leader, because the diagnosis then explains the leader race.
    """
    topology, leader = lab.topology, cluster.leader
    if leader is None:
        return []
    failing = {problem.node for problem in problems if not problem.is_warning}
    members = [member for member in (leader, *cluster.replicas) if member.node in topology.postgres]
    warnings = [warning for member in members for warning in _wrong_addresses(member, topology)]
    statuses = {  # the leader first, so that its later commits do not count as lag
        member.node: status
        for member in members
        if member.node not in failing
        and lab.containers.state(member.node) == "running"
        and (status := lab.patroni.node_status(member.node))
    }
    if not statuses:
        return warnings
    warnings += _test_from_nodes([member for member in members if member.node in statuses], nodes, topology)
    try:
        settings = Settings.from_config(lab.patroni.config(*statuses))
    except PatroniUnreachableError as error:
        return [*warnings, _untested(error.node, error.reason)]
    position = statuses.get(leader.node, {}).get("xlog", {}).get("location")
    warnings += [
        _warning("no-promotion", member.node, tr("it would not be promoted in a failover: {reason}", reason=reason))
        for member in cluster.replicas
        if member.node in statuses
        for reason in _refusals(member, statuses[member.node], position, settings)
    ]
    has_standby = any(member.is_synchronous for member in cluster.replicas)
    if settings.synchronous != "off" and not cluster.is_standby and not has_standby:
        text = tr("synchronous mode promotes only a synchronous standby, and there is none at present")
        warnings.append(_warning("no-promotion", None, text))
    return warnings


def _warning(kind: str, node: str | None, text: str, remedy: str = "") -> Problem:
    return Problem(kind, node, text, remedy=remedy, is_warning=True)


def _untested(node: str, reason: str) -> Problem:
    text = tr("whether a failover would succeed could not be tested ({reason})", reason=reason)
    return _warning("failover-untested", node, text)


def _refusals(member: Member, status: Mapping[str, Any], position: int | None, settings: Settings) -> Iterator[str]:
    """Yield the reasons why a replica would stay out of the leader race; ``position`` is the leader's."""
    if not member.may_lead:
        yield tr("a tag forbids its promotion (nofailover, or failover_priority 0)")
    if status.get("watchdog_failed"):
        yield tr("watchdog.mode is required, and its watchdog is not usable")
    received = max(status.get("xlog", {}).get(name, 0) for name in ("received_location", "replayed_location"))
    if position and received and max(position - received, 0) > settings.maximum_lag_bytes:
        yield tr("its lag exceeds maximum_lag_on_failover ({limit})", limit=bytes_text(settings.maximum_lag_bytes))


def _wrong_addresses(member: Member, topology: Topology) -> Iterator[Problem]:
    announcements = (("restapi", member.api_address, None), ("postgresql", member.postgres_address, topology.port))
    for section, address, port in announcements:
        if address and (topology.node_at(address.host) != member.node or port not in (None, address.port)):
            text = tr(
                "it announces {address} as its {setting}, instead of {expected}, so a switchover or failover may fail",
                address=quoted(str(address)),
                setting=f"{section}.connect_address",
                expected=Address(topology.node(member.node).address, port or address.port),
            )
            remedy = tr(
                "correct {file}, then: systemctl reload {unit}",
                file=topology.patroni_config,
                unit=topology.patroni_unit,
            )
            yield _warning("wrong-address", member.node, text, remedy)


def _test_from_nodes(members: Sequence[Member], nodes: Runs, topology: Topology) -> Iterator[Problem]:
    """Let each member call the REST API of the others, and check that its own Patroni is its unit's process."""
    targets = {
        member.node: Address(topology.node(member.node).address, member.api_address.port)
        for member in members
        if member.api_address and topology.node_at(member.api_address.host) == member.node
    }
    curl = f"curl -qs -o /dev/null --noproxy '*' -m $(({TIMEOUT:.0f} * TIME_FACTOR))"
    script = "".join(
        f'[ "$HOSTNAME" = {node} ] || {{ {curl} {address}/liveness; echo {node} $?; }} &\n'
        for node, address in targets.items()
    )
    script += f"unit={topology.patroni_unit}; {UNIT_LISTENS} || echo outside; wait"
    results = nodes.try_run([member.node for member in members], script, timeout=SECONDS)
    yield from (_untested(result.node, failure_reason(result)) for result in results if result.failed or result.stderr)
    for node, address in targets.items():
        if senders := [result.node for result in results if node in _NOT_CONNECTED.findall(result.stdout)]:
            text = tr(
                "its REST API at {address} can't be reached from {nodes}, so a switchover or failover may fail",
                address=address,
                nodes=joined(senders),
            )
            remedy = tr("compare restapi.connect_address with restapi.listen, and check the firewall")
            yield _warning("rest-unreached", node, text, remedy)
    outside = [result.node for result in results if "outside" in result.stdout.split() and not result.stderr]
    for node, report in reports(nodes, outside, topology).items():
        unit = topology.patroni_unit
        text = tr("the Patroni that answers is not the process of {unit} ({active})", unit=unit, active=report.active)
        remedy = tr("end that process (ss -ltnp shows it), then: systemctl restart {unit}", unit=unit)
        failure = patroni_stopped(report, topology)
        yield replace(
            _warning("outside-unit", node, text, remedy), log=failure.log, line=failure.line, starts="patroni"
        )
