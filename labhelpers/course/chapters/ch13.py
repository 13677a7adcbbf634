"""Chapter 13: every database reaches the others and the arbiters, and the cluster is as it was before."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import on_cell, run_probes
from labhelpers.course.checks.registry import alias_check, check

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LEAVES_NO_TRACE = True

_UNREACHABLE = """\
for way in {ways}; do
  timeout 2 bash -c "</dev/tcp/${{way%:*}}/${{way#*:}}" || echo $way &
done
wait"""


@check("13.network", title=LazyText("Every PostgreSQL node reaches etcd and the other PostgreSQL nodes"))
def network(lab: Lab) -> Iterator[Finding]:
    """A cut of one link is in no list of Patroni's or etcd's, so each node tries each way itself."""
    arbiters, databases = lab.topology.etcd, lab.topology.postgres
    ways = [f"{node}:2379" for node in arbiters] + [f"{node}:{port}" for node in databases for port in (5432, 8008)]
    facts, silent = run_probes(lab, databases, {"unreachable": _UNREACHABLE.format(ways=" ".join(ways))})
    yield from silent
    for node, fact in facts.items():
        for way in sorted(fact["unreachable"].split()):
            other = way.partition(":")[0]
            yield Finding(
                "unreachable",
                node,
                tr("{way} does not answer this node", way=way),
                tr("{way} answers", way=way),
                tr(
                    "Does {way} answer other nodes? Then the service runs, and the network path to it is blocked.",
                    way=way,
                ),
                tr("Look at both ends: at the routes of this node, and at the firewalls."),
                on_cell(f"{node} {other}" if node != other else node, "ip route\nnft list ruleset"),
            )


alias_check("13.cluster", of="04.cluster")
alias_check("13.home", of="07.home")
alias_check("13.settings", of="11.settings")
