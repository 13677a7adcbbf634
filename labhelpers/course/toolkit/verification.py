"""The tests that a repaired lab must pass: it may look right but not survive the next change of leader."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.probes import selected
from labhelpers.lab.clients.pgbackrest import STANZA

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

WELL_SECONDS = 90.0


@dataclass(frozen=True, slots=True)
class Proof:
    """A test that leaves the lab as it was. ``hold`` raises :class:`LabError` if it fails."""

    title: LazyText
    hold: Callable[[Lab], None]


def _each_leads(lab: Lab, then: Callable[[str], object] = lambda node: None) -> None:
    """A switchover to each replica, and back to the leader; ``then`` is called with each new leader."""
    leader = lab.patroni.wait_for_healthy(timeout=WELL_SECONDS).leader
    assert leader is not None
    home = leader.node
    for node in (*lab.topology.replicas(home), home):
        lab.patroni.switchover(node)
        lab.patroni.wait_for_healthy(timeout=WELL_SECONDS)
        then(node)


def _each_archives(lab: Lab) -> None:
    def archive(node: str) -> None:
        lab.nodes[node].run(f"pgbackrest --stanza={STANZA} check", user="postgres", timeout=WELL_SECONDS)

    _each_leads(lab, archive)


def _each_etcd_member_restarts(lab: Lab) -> None:
    def one_cluster() -> bool:
        return run_check(lab, "03.cluster").passed

    for node in lab.topology.etcd:
        lab.nodes[node].run("systemctl restart etcd", timeout=WELL_SECONDS)
        wait_until(
            one_cluster,
            what=tr("{node} back in the cluster", node=node),
            timeout=WELL_SECONDS,
            every=1.0,
        )


def _each_has_the_slot(lab: Lab) -> None:
    leader, title = lab.patroni.wait_for_leader(), str(SLOT_COPIES.title)
    replicas = lab.topology.replicas(leader)
    # A copy lasts only once the consumer has read past the place where the replica began it.
    read = "select pg_log_standby_snapshot(), count(*) from pg_logical_slot_get_changes('parcels', null, null)"
    copy = "select 1 from pg_replication_slots where slot_name = 'parcels' and synced and not temporary"

    def copied() -> bool:
        return any(selected(lab, [leader], read)) and len(list(selected(lab, replicas, copy))) == len(replicas)

    wait_until(copied, what=title, timeout=WELL_SECONDS, every=2.0)


SLOT_COPIES: Proof = Proof(LazyText("a copy of the slot on each replica"), _each_has_the_slot)
SWITCHOVERS = Proof(LazyText("a switchover to each node"), _each_leads)
ARCHIVE = Proof(LazyText("each node becomes leader once, and archives"), _each_archives)
RESTARTS = Proof(LazyText("each etcd member restarts"), _each_etcd_member_restarts)
