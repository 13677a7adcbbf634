"""Chapter 21: the first site writes again, with all its members."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import leader_or_first, on_cell
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


@check("21.writes", title=LazyText("The cluster follows no other"))
def writes(lab: Lab) -> Iterator[Finding]:
    if lab.patroni.config().get("standby_cluster"):
        node = leader_or_first(lab)
        yield Finding(
            "standby-cluster",
            node,
            tr("this is a standby cluster"),
            tr("a leader that accepts writes"),
            tr("Read the leader's role in the list."),
            tr("Make sure that no other site writes, then promote this one."),
            on_cell(node, "patronictl edit-config --force -s standby_cluster=null", "--user postgres"),
        )


alias_check("21.cluster", of="04.cluster")
