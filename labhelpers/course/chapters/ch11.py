"""Chapter 11: the cluster is healthy, pg-1 is leader, and replication is as it was before."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch07 import HOME
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell
from labhelpers.course.checks.registry import alias_check, check
from labhelpers.simulation.patroni_settings import Settings

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True


alias_check("11.cluster", of="04.cluster")
alias_check("11.home", of="07.home")


@check("11.settings", title=LazyText("Replication is as it was before"))
def settings(lab: Lab) -> Iterator[Finding]:
    if Settings.from_config(lab.patroni.config()).synchronous != "off":
        yield Finding(
            "synchronous-left",
            HOME,
            "synchronous_mode: true",
            tr("synchronous_mode off"),
            tr("The chapter turns it on for one experiment."),
            tr("Turn it off again."),
            on_cell(HOME, "patronictl edit-config --force -s synchronous_mode=null", "--user postgres"),
        )
