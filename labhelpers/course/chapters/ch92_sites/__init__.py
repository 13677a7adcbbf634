"""Declares chapter 92, on two data centres and a witness: at its end the lab has no sites, and its own Patroni."""

from __future__ import annotations

import json

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters import ch11_synchronous_replication
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.check_helpers import host_cell
from labhelpers.course.toolkit.conditions import expect_replication
from labhelpers.course.toolkit.probes import failing_nodes, rest_api
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

SURVIVOR, WITNESS = "pg-3", "e3"
"""The only member in site B, and the only node in site C."""

_CAN_COMMIT = """holds "select not pg_is_in_recovery() and (current_setting('synchronous_standby_names') = ''
    or exists (select from pg_stat_replication where sync_state = 'sync'))" """


@check("92.sites", title=LazyText("The lab has no sites"))
def no_sites(lab: Lab) -> Findings:
    """Check that the sites were cleared: they outlast ``heal``, and their distances would slow later chapters."""
    if sites := lab.topology.sites:
        yield Finding(
            "sites-left",
            HOME,
            observed=tr("the sites {names}", names=", ".join(sites.nodes)),
            expected=tr("no sites"),
            hint=tr("Sites are no incident, so healing the lab keeps them."),
            remedy=tr("Clear the sites."),
            command=host_cell(command_hint("sites --clear", lab.name)),
        )


def _sync_key(lab: Lab) -> dict[str, str | None]:
    key: dict[str, str | None] = json.loads(lab.etcd.get(lab.etcd.patroni_key("sync"), WITNESS) or "{}")
    return key


def _explain_member(lab: Lab, answer: str) -> str | None:
    if answer == _sync_key(lab).get("leader"):
        return tr("the key names {node} as the leader, not as a replica", node=answer)
    if answer in lab.topology.postgres:
        return tr("the key does not name {node}, so Patroni does not know which commits it has", node=answer)
    return None


def _synchronous_settings(lab: Lab) -> tuple[Settings, str]:
    """Return the settings and ``synchronous_cross_site``, provided that commits are to wait for one standby."""
    config = lab.patroni.config(SURVIVOR)
    settings = Settings.from_config(config)
    if settings.synchronous != "on":
        raise NotDoneError(tr("synchronous_mode must stay true"))
    if settings.synchronous_nodes != 1:
        raise NotDoneError(tr("synchronous_node_count must stay 1"))
    if settings.paused:
        raise NotDoneError(tr("the cluster is paused, so Patroni would not react to a failure"))
    return settings, str(config.get("synchronous_cross_site", "any")).lower()


def _expect_standby_in_b(lab: Lab) -> None:
    """Expect a leader in A, and its synchronous standby in B."""
    expect_replication(lab)
    if lab.patroni.leader() == SURVIVOR:
        raise NotDoneError(tr("the leader, {node}, is in B", node=SURVIVOR))
    if _sync_key(lab).get("sync_standby") != SURVIVOR or not rest_api(lab, SURVIVOR).get("sync_standby"):
        raise NotDoneError(tr("{node} is not the Sync Standby yet", node=SURVIVOR))


@task(
    "remote-standby",
    LazyText("The synchronous standby is in the other site, whenever that site has a replica"),
    LazyText("The setting is synchronous_cross_site, at the top of the dynamic configuration."),
    "patronictl edit-config --force -s synchronous_cross_site=…",
)
def remote_standby(lab: Lab) -> None:
    settings, value = _synchronous_settings(lab)
    if value == "remote_only":
        raise NotDoneError(tr("while B is down, remote_only would leave the leader without any synchronous standby"))
    if value not in ("prefer_remote", "balanced"):  # with one standby, they choose alike
        raise NotDoneError(
            tr("with synchronous_cross_site: {value}, Patroni may keep the standby beside the leader", value=value)
        )
    if settings.strict:
        raise NotDoneError(tr("strict mode is on, which this task does not ask for"))
    _expect_standby_in_b(lab)


@task(
    "leader-in-a",
    LazyText("The leader is in A again"),
    LazyText("In synchronous mode, only the Sync Standby can be the candidate. Patroni 5.0 also accepts a site."),
    "patronictl switchover --site … --force",
)
def leader_in_a(lab: Lab) -> None:
    _synchronous_settings(lab)
    _expect_standby_in_b(lab)


@task(
    "both-sites",
    LazyText("No commit is acknowledged before both sites have it"),
    LazyText("It takes two settings: one forbids a standby beside the leader, and the other a commit without any."),
    "patronictl edit-config --force -s synchronous_cross_site=… -s synchronous_mode_…=true",
)
def both_sites(lab: Lab) -> None:
    settings, value = _synchronous_settings(lab)
    if value != "remote_only":
        raise NotDoneError(
            tr("with synchronous_cross_site: {value}, a replica beside the leader can confirm commits", value=value)
        )
    if not settings.strict:
        raise NotDoneError(tr("without a standby in the other site, the leader would commit alone"))
    _expect_standby_in_b(lab)


@task(
    "commits-in-b",
    LazyText("pg-3 commits, and synchronous mode is still on"),
    LazyText("Which setting forbids a commit without a standby?"),
    "patronictl edit-config --force -s synchronous_mode_…=false",
)
def commits_in_b(lab: Lab) -> None:
    _synchronous_settings(lab)
    if failing_nodes(lab, SURVIVOR, _CAN_COMMIT):
        raise NotDoneError(tr("commits on {node} still wait for a standby", node=SURVIVOR))


CHAPTER = ChapterSpec(
    "92",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(
        no_sites,
        cluster_findings.alias("92.cluster"),
        ch11_synchronous_replication.settings.alias("92.replication"),
    ),
    leaves_no_trace=True,
    tasks=(
        question(
            "sync-key",
            LazyText("Find the replica that Patroni may promote"),
            LookupTask(WITNESS, lambda lab, _node: [_sync_key(lab).get("sync_standby")]),
            LazyText("The key is beside the leader key, and its value is JSON."),
            "etcdctl get --prefix --keys-only /",
            explain=_explain_member,
        ),
        remote_standby,
        leader_in_a,
        both_sites,
        commits_in_b,
    ),
)
