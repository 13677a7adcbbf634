"""Chapter 22: etcd has no member too many, and the cluster is whole."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


@check("22.members", title=LazyText("etcd has no member besides the three etcd nodes"))
def members(lab: Lab) -> Iterator[Finding]:
    node = lab.topology.etcd[0]
    for member in lab.etcd.members():
        if member.name not in lab.topology.etcd:
            yield Finding(
                "member-too-many",
                node,
                tr("the member {id} is none of the etcd nodes", id=member.id),
                ", ".join(lab.topology.etcd),
                tr("How many members does etcd list, and how many are a majority?"),
                tr("Remove the member that never came."),
                on_cell(node, f"etcdctl member remove {member.id}"),
            )


alias_check("22.cluster", of="04.cluster")
