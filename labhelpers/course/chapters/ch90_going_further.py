"""Declares chapter 90, "Going further": tags exclude one member from failover and from load balancing."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import may_lead
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.check_helpers import on_cell
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.tasks import NotDoneError, problem_of, task
from labhelpers.lab.lab import Lab


def _expect_excluded(lab: Lab, takes_part: Callable[[Mapping[str, Any]], bool], no_tag: LazyText) -> None:
    """Expect that pg-3 streams, and is the only member for whose tags ``takes_part`` is false."""
    cluster = lab.patroni.cluster()  # a switchover uses the tags in the DCS
    excluded_nodes = {member.node for member in cluster.members if not takes_part(member.tags)}
    if others := ", ".join(sorted(excluded_nodes - {"pg-3"})):
        raise NotDoneError(tr("a tag excludes {nodes}, but only pg-3 is reserved for reporting", nodes=others))
    document, error = read_yaml(script_output(lab, "pg-3", "cat $patroni_config"))
    if error:
        raise NotDoneError(tr("Patroni's file on {node} is not valid YAML: {error}", node="pg-3", error=error))
    if takes_part(tags := section(document, "tags")):
        if not takes_part(section(lab.patroni.config(), "tags")):
            raise NotDoneError(tr("the tag is in the dynamic configuration, where Patroni ignores it"))
        raise NotDoneError(
            misplacement(document, "tags", "tags.nofailover", "tags.noloadbalance")
            or no_tag.translate(tags=", ".join(f"{name}={value}" for name, value in tags.items()) or "—")
        )
    member = cluster.on("pg-3")
    if member is None or member.state != "streaming" or not member.may_stream:
        raise NotDoneError(tr("pg-3 is not a streaming replica"))
    if "pg-3" not in excluded_nodes:
        raise NotDoneError(tr("the tag is in the file, but the running Patroni has not read it yet"))


@check("90.never-leads", title=LazyText("pg-3 replicates, and never becomes the leader"))
def never_leads(lab: Lab) -> Findings:
    """Check that a tag excludes pg-3, and no other member, from failover."""
    no_tag = LazyText("the tags in the file of pg-3 allow its promotion (tags: {tags})")
    if problem := problem_of(_expect_excluded, lab, may_lead, no_tag):
        path, unit = lab.topology.patroni_config, lab.topology.patroni_unit
        yield Finding(
            "tag-not-in-use",
            "",
            observed=problem,
            expected="tags: nofailover: true",
            hint=tr("A tag is an indented line below tags. When does Patroni read its file?"),
            remedy=tr("Set {tag} to true below tags in {path}, then reload Patroni.", path=path, tag="nofailover"),
            command=on_cell("pg-3", f"grep -A 3 ^tags: {path}\nsystemctl reload {unit}"),
        )


@task(
    "no-reads",
    LazyText("pg-3 replicates, and is also excluded from load balancing"),
    LazyText("Look for the tag that makes the health check /replica fail."),
    "noloadbalance; systemctl reload $patroni_unit",
)
def no_reads(lab: Lab) -> None:
    no_tag = LazyText("the tags in the file of pg-3 leave it in load balancing (tags: {tags})")
    _expect_excluded(lab, lambda tags: not tags.get("noloadbalance"), no_tag)
    no_tag = LazyText("pg-3 can be promoted again: only the last section tags of its file counts (tags: {tags})")
    _expect_excluded(lab, may_lead, no_tag)


CHAPTER = ChapterSpec("90", checks=(never_leads,), tasks=(no_reads,))
