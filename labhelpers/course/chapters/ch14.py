"""Chapter 14: somebody can write, pg-1 is leader, and failsafe mode is off as before."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch07 import HOME
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import accepts_writes, on_cell
from labhelpers.course.checks.registry import alias_check, check
from labhelpers.simulation.patroni_settings import Settings

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


@check("14.writer", title=LazyText("One PostgreSQL node accepts writes"))
def writer(lab: Lab) -> Iterator[Finding]:
    """Nodes that do not answer are no matter here: the cluster may do without them."""
    states = lab.containers.states()
    writable = [node for node in lab.topology.postgres if states.get(node) == "running" and accepts_writes(lab, node)]
    if len(writable) != 1:
        yield Finding(
            "no-writer" if not writable else "several-writers",
            (writable or lab.topology.postgres)[0],
            tr("accepting writes: {listed}", listed=", ".join(writable) or tr("none")),
            tr("one PostgreSQL node, the leader"),
            tr("What does Patroni need before it may promote a PostgreSQL?"),
            tr("It needs the leader key. Is there a majority of etcd members that can grant it?"),
            command_hint("status", lab.topology.lab),
        )


alias_check("14.cluster", of="04.cluster")
alias_check("14.home", of="07.home")


@check("14.settings", title=LazyText("Failsafe mode is off, as before"))
def settings(lab: Lab) -> Iterator[Finding]:
    if Settings.from_config(lab.patroni.config()).failsafe:
        yield Finding(
            "failsafe-left",
            HOME,
            "failsafe_mode: true",
            tr("failsafe_mode off"),
            tr("Which line of patronictl show-config is new?"),
            tr("Turn it off again."),
            on_cell(HOME, "patronictl edit-config --force -s failsafe_mode=null", "--user postgres"),
        )
