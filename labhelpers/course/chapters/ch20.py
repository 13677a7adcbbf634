"""Chapter 20: the installed Patroni is the one that runs, and the maintenance is over."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell, printed
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True

_OUTDATED = """\
started=$(systemctl show -P ExecMainStartTimestamp --timestamp=unix {unit})
[ -z "$started" ] || [ "${{started#@}}" -ge "$(stat -c %Y /var/lib/dpkg/info/patroni.list)" ] || echo outdated"""


@check("20.running", title=LazyText("The installed Patroni is the one that runs"))
def running(lab: Lab) -> Iterator[Finding]:
    unit = lab.topology.patroni_unit
    for node, _ in printed(lab, lab.topology.postgres, _OUTDATED.format(unit=unit)):
        yield Finding(
            "not-restarted",
            node,
            tr("Patroni was started before its package was installed"),
            tr("a restart after the installation"),
            tr("Compare /var/log/dpkg.log with the start of the service."),
            tr("Restart Patroni there. On the leader, switch over first."),
            on_cell(node, f"systemctl restart {unit}"),
        )


alias_check("20.cluster", of="04.cluster")
alias_check("20.home", of="07.home")
