"""Defines the scenarios of an on-call shift: the challenges with one fault, some incidents, and a false alert."""

from __future__ import annotations

from dataclasses import dataclass

from labhelpers.common.i18n import LazyText
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.chapters.shared_faults import BIN, DATA, PAUSED
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, run_sql

CAUSES = {
    "machine": LazyText("a whole node was frozen or off"),
    "network": LazyText("an address, a route or a firewall"),
    "etcd": LazyText("etcd: its process, its members or its settings"),
    "patroni": LazyText("Patroni: its process, its mode or its settings"),
    "configuration": LazyText("the dynamic configuration"),
    "postgresql": LazyText("PostgreSQL: its processes, its own settings, its roles or its data"),
    "backup": LazyText("pgBackRest or its script"),
    "proxy": LazyText("HAProxy or PgBouncer"),
    "nothing": LazyText("a false alarm"),
}
"""The causes that the trainee can name. They are the same for every page, so they give nothing away."""

FALSE_ALERT = "false-alarm"
_ORDERS = LazyText("A test order got no answer.")
_PROBE = LazyText("A health check of the cluster has failed.")
_HEALTH_CHECKS = ("06.etcd", "12.alive", "06.writers", "04.cluster")


@dataclass(frozen=True, slots=True)
class OnCallScenario:
    """One scenario that can occur during a shift.

    Attributes:
        name: The name of a challenge or of an incident, or ``FALSE_ALERT``.
        chapter: The number of the chapter that teaches it; empty for the false alert.
        page: The message that the trainee gets.
        causes: The keys of ``CAUSES`` that count as a right answer.
        guidance: The hints. For an incident, ``{nodes}`` is its target and ``{lxc}`` the lab's option for LXC.
        stops_writes: True if the shift's client cannot commit for a time, with the course's settings.
        checks: The names of the checks that pass once it is repaired.
        challenge: The challenge whose scripts inject and repair the fault; None for an incident or the false alert.
    """

    name: str
    chapter: str
    page: LazyText
    causes: tuple[str, ...]
    guidance: Guidance
    stops_writes: bool = False
    checks: tuple[str, ...] = _HEALTH_CHECKS
    challenge: Challenge | None = None


_LIST_NODES = LazyText("On the host, see whether every node is running: sudo lxc-ls{lxc} -f")
_FROZEN_ETCD = Guidance(
    _LIST_NODES,
    LazyText("etcd has no quorum, so the leader has demoted itself. Frozen: {nodes}."),
    LazyText("On the host, thaw each frozen node with sudo lxc-unfreeze{lxc} NODE. Patroni then recovers by itself."),
)
_THAW = LazyText("On the host, run sudo lxc-unfreeze{lxc} {nodes}, and wait until the node has rejoined.")
_START = LazyText("On the host, run sudo lxc-start{lxc} {nodes}, and wait until the node has rejoined.")
_FROZEN_NODE = Guidance(_LIST_NODES, LazyText("The node {nodes} is frozen."), _THAW)
_STOPPED_NODE = Guidance(_LIST_NODES, LazyText("The node {nodes} has lost its power."), _START)
_LIST_PATRONIS = LazyText("On each PostgreSQL node, look at Patroni's process: ps -eo pid,stat,args | grep patroni")
_DEAD_PATRONI = Guidance(
    _LIST_PATRONIS,
    LazyText("Patroni has died on the leader {nodes}, and has left its PostgreSQL running."),
    LazyText("On {nodes}, run systemctl start $patroni_unit. Patroni demotes the node if another has taken over."),
)
_FROZEN_PATRONI = Guidance(
    _LIST_PATRONIS,
    LazyText("Patroni is stopped by a signal on the old leader {nodes}, whose PostgreSQL still accepts writes."),
    LazyText("On {nodes}, run systemctl kill --kill-whom=main -s CONT $patroni_unit. Patroni then demotes the node."),
)

_INCIDENTS = (
    OnCallScenario("dcs-lost", "06", _ORDERS, ("machine", "etcd"), _FROZEN_ETCD, stops_writes=True),
    OnCallScenario("dcs-majority-lost", "06", _ORDERS, ("machine", "etcd"), _FROZEN_ETCD, stops_writes=True),
    OnCallScenario("etcd-node-lost", "06", _PROBE, ("machine", "etcd"), _FROZEN_NODE),
    OnCallScenario("primary-frozen", "07", _ORDERS, ("machine",), _FROZEN_NODE, stops_writes=True),
    OnCallScenario("replica-frozen", "07", _PROBE, ("machine",), _FROZEN_NODE),
    OnCallScenario("primary-power-cut", "11", _ORDERS, ("machine",), _STOPPED_NODE, stops_writes=True),
    OnCallScenario("replica-power-cut", "11", _PROBE, ("machine",), _STOPPED_NODE),
    OnCallScenario("patroni-crash", "12", _PROBE, ("patroni",), _DEAD_PATRONI),
    OnCallScenario("patroni-frozen", "12", _PROBE, ("patroni",), _FROZEN_PATRONI),
)
"""The incidents that an administrator can repair. Network partitions are left out: they are made on this machine,
out of the nodes' reach."""

_STOPPED_WHILE_PAUSED = RepairableFault(
    causes=("configuration", "patroni"),
    injection=(*PAUSED.injection, Script("leader", f"{BIN}/pg_ctl -D {DATA} -w -m fast stop", "postgres")),
    repair=(Script("pg-1", "patronictl resume --wait", "postgres"),),  # there is no leader to run it on
)
_READ_ONLY = RepairableFault(
    causes=("postgresql",),
    injection=(run_sql("alter system set default_transaction_read_only = on", "select pg_reload_conf()"),),
    repair=(run_sql("alter system reset default_transaction_read_only", "select pg_reload_conf()"),),
)
_OUTAGES = (
    Challenge(
        "forgotten-pause",
        LazyText(
            "The shop cannot take orders, and no node takes over. A colleague finished a maintenance an hour ago."
        ),
        (_STOPPED_WHILE_PAUSED,),
        ("04.cluster",),
        guidance=Guidance(
            LazyText("Run patronictl list, and read the line below the table."),
            LazyText("The cluster is paused, so Patroni neither restarts the leader's PostgreSQL nor fails over."),
            LazyText("End the pause with patronictl resume. Patroni then starts PostgreSQL and elects a leader."),
        ),
        stops_writes=True,
        chapter="06",
    ),
    Challenge(
        "read-only-leader",
        LazyText("The shop cannot take orders. The cluster has a leader, and both replicas stream."),
        (_READ_ONLY,),
        ("08.one-source", "04.cluster"),
        guidance=Guidance(
            LazyText("On the leader, try to create a table in psql, and read the error."),
            LazyText("ALTER SYSTEM has turned default_transaction_read_only on for the leader."),
            LazyText(
                "On the leader, run ALTER SYSTEM RESET default_transaction_read_only, then SELECT pg_reload_conf()."
            ),
        ),
        stops_writes=True,
        chapter="08",
    ),
)
"""Faults that only a shift has, because few challenges stop the application."""

_SCRIPTED = tuple(
    OnCallScenario(
        spec.name,
        max((spec.chapter, *spec.needs)),
        spec.symptom_text,
        tuple(cause for fault in spec.faults for cause in fault.causes),
        spec.guidance,
        spec.stops_writes,
        spec.checks,
        spec,
    )
    for spec in (*CHALLENGES.values(), *_OUTAGES)
    if spec.guidance
)
_NO_FAULT = Guidance(
    LazyText("Run patronictl list, and try a write on the leader."),
    LazyText("Nothing is wrong: the alert is false."),
    LazyText("Check the members and try a write, change nothing, and name the cause “nothing”."),
)
CASES = {
    case.name: case
    for case in (*_INCIDENTS, *_SCRIPTED, OnCallScenario(FALSE_ALERT, "", _PROBE, ("nothing",), _NO_FAULT))
}
