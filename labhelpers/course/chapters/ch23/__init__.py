"""Chapter 23: none of the faults that a green list hides is in the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell, selected
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True

_DELAY = "select current_setting(name) from pg_settings where name = 'recovery_min_apply_delay' and setting <> '0'"


@check("23.candidates", title=LazyText("Every member may become leader"))
def candidates(lab: Lab) -> Iterator[Finding]:
    for member in lab.patroni.cluster().members:
        if not member.may_lead:
            yield Finding(
                "never-leads",
                member.node,
                tr("a tag keeps it from taking over"),
                "nofailover: false",
                tr("Read every column of the list."),
                tr("Remove the tag from the node's own file, and reload Patroni."),
                on_cell(member.node, f"grep -A3 ^tags: {lab.topology.patroni_config}"),
            )


@check("23.replay", title=LazyText("No replica delays its replay"))
def replay(lab: Lab) -> Iterator[Finding]:
    for node, delay in selected(lab, lab.topology.postgres, _DELAY):
        yield Finding(
            "replay-delayed",
            node,
            f"recovery_min_apply_delay: {delay}",
            "0",
            tr("Compare what the replica has received with what it has replayed."),
            tr("Remove the delay from the dynamic configuration."),
            on_cell(
                node,
                "patronictl edit-config --force -s postgresql.recovery_conf.recovery_min_apply_delay=null",
                "--user postgres",
            ),
        )


alias_check("23.cluster", of="04.cluster")
alias_check("23.home", of="07.home")
