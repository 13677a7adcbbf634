"""Chapter 24: each logical slot would survive a change of leader."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import leader_or_first, on_cell, selected
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True

_LOGICAL = "select slot_name from pg_replication_slots where slot_type = 'logical' and not temporary"
_OFF = (
    "select name from pg_settings where name in ('sync_replication_slots', 'hot_standby_feedback') and setting = 'off'"
)


@check("24.slots", title=LazyText("Each logical slot is copied to the replicas"))
def slots(lab: Lab) -> Iterator[Finding]:
    leader, permanent = leader_or_first(lab), lab.patroni.config().get("slots") or {}
    for _, slot in selected(lab, [leader], f"{_LOGICAL} and not failover"):
        if slot not in permanent:
            yield Finding(
                "slot-stays",
                leader,
                tr("the slot {slot} is on this node only", slot=slot),
                "failover = true",
                tr("Compare pg_replication_slots on the three nodes."),
                tr("Make it a failover slot."),
                on_cell(
                    leader,
                    f"psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT {slot} (failover)'",
                    "--user postgres",
                ),
            )
    if any(selected(lab, [leader], f"{_LOGICAL} and failover")):
        for node, name in selected(lab, lab.topology.replicas(leader), _OFF):
            yield Finding(
                "slots-not-copied",
                node,
                f"{name}: off",
                f"{name}: on",
                tr("Compare pg_replication_slots on the three nodes."),
                tr("Switch it on for all members."),
                on_cell(node, f"patronictl edit-config --force -p {name}=on", "--user postgres"),
            )


alias_check("24.cluster", of="04.cluster")
