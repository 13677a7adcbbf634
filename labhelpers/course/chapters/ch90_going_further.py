"""Declares chapter 90, "Going further": tags exclude one member from failover and from load balancing."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.check_helpers import on_cell, run_probes
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.rest_conditions import api
from labhelpers.lab.lab import Lab

TAG = "nofailover"


@check("90.never-leads", title=LazyText("The last PostgreSQL node never becomes leader"))
def never_leads(lab: Lab) -> Findings:
    """Check that the DCS shows the last PostgreSQL node as excluded from failover by a tag."""
    node, path = lab.topology.postgres[-1], lab.topology.patroni_config
    facts, unreachable = run_probes(lab, [node], {"written": f"grep -Ei '^ *{TAG}: *(true|yes|on)' {path}"})
    yield from unreachable
    if unreachable:
        return
    # Read from the DCS, not from the member, because a switchover uses the DCS.
    if any(member.name == node and not member.may_lead for member in lab.patroni.cluster().members):
        return
    reload = f"systemctl reload {lab.topology.patroni_unit}"
    if facts[node].ok("written"):
        observed = tr("{tag} is in the file but not in use", tag=TAG)
        hint = tr("A tag in the file is not yet in effect. Which program has to reload the file?")
        remedy = tr("Reload Patroni's service.")
        yield Finding("tag-not-in-use", node, observed, f"tags: {TAG}: true", hint, remedy, on_cell(node, reload))
        return
    observed = tr("this member may still be promoted")
    hint = tr("Which section of the node's own Patroni file holds options for this member only?")
    remedy = tr("Set {tag} to true below tags in {path}, then reload Patroni.", path=path, tag=TAG)
    command = on_cell(
        node,
        f"f={path}\nsed -i 's/{TAG}: false/{TAG}: true/' $f\n"
        f"grep -q '{TAG}: true' $f || printf 'tags:\\n  {TAG}: true\\n' >> $f\n{reload}",
    )
    yield Finding("tag-missing", node, observed, f"tags: {TAG}: true", hint, remedy, command)


_TAGS = api("patroni", lambda status: [f"{name}={value}" for name, value in status["tags"].items()])

CHAPTER = ChapterSpec(
    "90",
    checks=(never_leads,),
    tasks=(
        task(
            "no-reads",
            LazyText("pg-3 runs, and is excluded from load balancing"),
            on("pg-3", api("health", lambda status: status["tags"]["noloadbalance"])),
            LazyText("Look for the tag that makes the health check /replica fail."),
            "noloadbalance; systemctl reload $patroni_unit",
            observe=listing(
                LazyText("pg-3 is down or still in load balancing; its tags in effect: {values}"), "pg-3", _TAGS
            ),
        ),
    ),
)
