"""Examines the whole cluster. The logs are read only if Patroni's list or the positions show a problem."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from labhelpers.common.errors import LabError, letting_in
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.patroni_answers import HistoryLine, streamed_to
from labhelpers.lab.cluster_state import Cluster, Member
from labhelpers.lab.diagnosis.etcd_members import why_etcd_fails
from labhelpers.lab.diagnosis.log_lines import why_it_fails
from labhelpers.lab.diagnosis.members import why_not_following, why_not_listed
from labhelpers.lab.diagnosis.new_connections import without_answer
from labhelpers.lab.diagnosis.no_leader import paused, why_nobody_leads
from labhelpers.lab.diagnosis.node_reports import Runs, reports
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.diagnosis.replayed_wal import is_in_doubt, present_end, strayed
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation.patroni_settings import TIMES, Settings, unreadable_times


def diagnose(
    cluster: Cluster | None, patroni: Patroni, etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology
) -> list[Problem]:
    """The problems of this cluster, causes first; empty if none is found.

    ``cluster`` is None if no Patroni lists it. ``states`` are LXC's states of the nodes; those that do not run are not
    asked.
    """
    if cluster is None:
        return _why_silent(etcd, nodes, states, topology)
    found = why_etcd_fails(etcd, nodes, states, topology)
    found += [paused(cluster)] if cluster.paused else []
    found += _names(cluster, topology)
    running = [node for node in topology.postgres if states.get(node) == "running"]
    found += _protected(patroni, running)
    found += _unreadable(patroni, running, cluster.scope)
    found += without_answer(nodes, running, topology)
    leader = cluster.leader
    by_node = {member.node: member for member in cluster.members if member.node in topology.names}
    if leader is None:
        if not cluster.paused:
            told, settings, sync = reports(nodes, running, topology), Settings(), None
            with suppress_and_log(LabError):
                settings = Settings.from_config(patroni.config(*running))
            with suppress_and_log(LabError):
                sync = etcd.get(etcd.patroni_key("sync"))
            failing = [each for each in (why_it_fails(report, topology) for report in told.values()) if each]
            known = [replace(trouble, bars=True) for trouble in failing if trouble.remedy]
            found += known
            if len(known) < len(running):
                found += why_nobody_leads(cluster, by_node, states, told, settings, sync, topology) or failing
        return found
    return found + _why_not_all_follow(cluster, leader, by_node, running, patroni, nodes, topology)


def _why_not_all_follow(
    cluster: Cluster, leader: Member, by_node: Mapping[str, Member], running: list[str], patroni: Patroni, nodes: Runs,
    topology: Topology,
) -> list[Problem]:  # fmt: skip
    """The problems of the replicas, and of the nodes that could be one. ``by_node``: the members by their nodes."""
    before = _status(patroni, leader, topology)
    own = {node: patroni.node_status(node) or {} for node in running if node in by_node and node != leader.node}
    after = _status(patroni, leader, topology)
    ill = {
        node: member
        for node, member in by_node.items()
        if not member.is_leader and (member.state != "streaming" or member.timeline != leader.timeline)
    }
    doubted = [node for node, status in own.items() if is_in_doubt(status, before, after)]
    # A replica calls itself streaming while it asks for WAL, also in vain, and the list keeps that for a whole round.
    unfed = [node for node in own if after and by_node[node].name not in streamed_to(after)]
    suspects = ill | {node: by_node[node] for node in (*doubted, *unfed)}
    unlisted = [node for node in running if node not in by_node]
    if not suspects and not unlisted:
        return []
    told = reports(nodes, [node for node in running if node in suspects or node in unlisted], topology)
    history: list[HistoryLine] = []
    with suppress_and_log(LabError):
        history = patroni.history(*running)
    led = _status(patroni, leader, topology)  # after the reports, which have positions too
    system = str(led.get("database_system_identifier", ""))
    present, strays = present_end(led), set[str]()
    if present:
        leader = replace(leader, timeline=present[0].timeline)  # the list's may be a round old
        strays = strayed(nodes, leader.node, present[0].timeline, told, own, topology)
    reasons = (
        why_not_following(
            member, node, leader, told.get(node), own.get(node, {}), [*history, *present], cluster.scope, system,
            has_strayed=node in strays,
        )
        for node, member in suspects.items()
    )  # fmt: skip
    missing = (
        why_not_listed(node, told[node], patroni.node_status(node) or {}, system, cluster.scope)
        for node in unlisted
        if node in told
    )

    def counts(reason: Problem) -> bool:
        lacks_wal = reason.node in unfed and reason.kind == "wal-removed"
        return reason.node in ill or (reason.node in doubted and reason.diverged) or lacks_wal

    return [*filter(counts, reasons), *(trouble for trouble in missing if trouble)]


def _status(patroni: Patroni, leader: Member, topology: Topology) -> dict[str, Any]:
    """The leader's own status, empty if it does not answer."""
    return (patroni.node_status(leader.node) if leader.node in topology.names else None) or {}


def _why_silent(etcd: Etcd, nodes: Runs, states: Mapping[str, str], topology: Topology) -> list[Problem]:
    """Why no Patroni lists the cluster: etcd as a whole, else what the members' logs say. Nothing before the course has
    set Patroni up."""
    told = reports(nodes, [node for node in topology.postgres if states.get(node) == "running"], topology)
    if not any(report.is_set_up for report in told.values()):
        return []
    found = why_etcd_fails(etcd, nodes, states, topology)
    if any(trouble.halts_patroni for trouble in found):
        return found
    failing = (why_it_fails(report, topology) for report in told.values())
    return [*found, *(trouble for trouble in failing if trouble)]


def _names(cluster: Cluster, topology: Topology) -> list[Problem]:
    """Members whose name differs from their node's: chapters and incidents use the nodes' names."""
    return [
        Problem(
            "member-name",
            member.node,
            tr("its Patroni calls itself {member!r}", member=member.name),
            remedy=tr(
                "set name: {node} in /etc/patroni/{instance}.yml, then restart Patroni",
                node=member.node,
                instance=topology.instance,
            ),
            lasts=True,
        )
        for member in cluster.members
        if member.name != member.node
    ]


def _protected(patroni: Patroni, running: list[str]) -> list[Problem]:
    """The members that refuse another member. Each is asked as one of them: who is let in by the next, all around, has
    what all of them want."""
    senders = running[1:] + running[:1]
    refusals = ((node, patroni.refusal(node, sender)) for node, sender in zip(running, senders, strict=True))
    return [
        Problem("rest-protected", node,
                tr("the REST API refuses what the other nodes send ({why})", why=why),
                remedy=letting_in(), lasts=True)
        for node, why in refusals if why
    ]  # fmt: skip


def _unreadable(patroni: Patroni, running: list[str], scope: str) -> list[Problem]:
    """A value in the dynamic configuration for which Patroni refuses all of it."""
    try:
        wrong = unreadable_times(patroni.config(*running))
    except LabError:
        return []
    defaults = " ".join(f"-s {name}={TIMES[name]}" for name in wrong)
    return [
        Problem("config-refused", None,
                tr("Patroni can't read {setting} in the DCS. Until it can, it applies no change of PostgreSQL's "
                   "parameters",
                   setting=", ".join(f"{name}: {value}" for name, value in wrong.items())),
                remedy=f"patronictl edit-config {scope} {defaults}", lasts=True)
    ] if wrong else []  # fmt: skip
