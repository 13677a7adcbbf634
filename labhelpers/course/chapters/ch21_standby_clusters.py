"""Declares chapter 21, on standby clusters and disaster recovery.

At its end the first site accepts writes again, with all its members.
"""

from __future__ import annotations

from dataclasses import replace

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import UNREAD_SLOT, UNREAD_SLOT_GUIDANCE
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import MEMBER_ROLES, dynamic_setting, listing
from labhelpers.course.toolkit.rest_conditions import LEADS, STREAMS, api, primary_among
from labhelpers.lab.lab import Lab


@check("21.writes", title=LazyText("The cluster is not a standby cluster"))
def writes(lab: Lab) -> Findings:
    """Check that the dynamic configuration has no ``standby_cluster`` section."""
    if lab.patroni.config().get("standby_cluster"):
        node = leader_or_first(lab)
        expected = tr("a leader that accepts writes")
        hint = tr("Read the leader's role in the list.")
        remedy = tr("Make sure that no other site writes, then promote this one.")
        command = postgres_cell(node, "patronictl edit-config --force -s standby_cluster=null")
        yield Finding("standby-cluster", node, tr("this is a standby cluster"), expected, hint, remedy, command)


STANDBY_CLUSTER = RepairableFault(
    cause="configuration",
    draws={"port": ("5441", "5442", "5443")},
    injection=(
        edit_config("standby_cluster.host=backup", "standby_cluster.port=$port"),
        Script("pg-1", "until patronictl list | grep 'Standby Leader'; do sleep 0.5; done", "postgres"),
        Script("leader", "until pg_isready -q; do sleep 0.5; done"),
    ),
    repair=(Script("pg-1", "patronictl edit-config --force -s standby_cluster=null", "postgres"),),
)
"""The cluster is a standby cluster of a site that does not exist."""

SLOT_OF_A_SITE = replace(UNREAD_SLOT, draws={"slot": ("lyon", "lille", "nantes")})

_IS_STANDBY_LEADER = api("patroni", lambda status: status["role"] == "standby_leader")
_PHYSICAL_SLOT_EXISTS = "holds \"select slot_type = 'physical' from pg_replication_slots where slot_name = 'lyon'\""
_SLOT_IS_GONE = "holds \"select count(*) = 0 from pg_replication_slots where slot_name = 'lyon'\""
_PARIS_HAS_PERMANENT_SLOT = on(
    "pg-1 pg-2", api("config", lambda config: "lyon" in config["slots"]), _PHYSICAL_SLOT_EXISTS
)
"""The slot on the replica shows that Patroni has accepted the declaration, and that it survives a failover."""

_REFUSED_ROLES = "admits app app >/dev/null || echo app; admits rewind postgres >/dev/null || echo rewind"

_PARIS_WRITES = primary_among("pg-1", "pg-2")
_USES_SLOT_LYON = "holds \"select slot_name = 'lyon' from pg_stat_wal_receiver\""
_SLOT_PARIS_IS_GONE = "holds \"select count(*) = 0 from pg_replication_slots where slot_name = 'paris'\""


def _observe_failback(lab: Lab) -> str:
    if on("pg-3", _IS_STANDBY_LEADER, _PARIS_WRITES)(lab):
        return MEMBER_ROLES(lab)
    if _PARIS_HAS_PERMANENT_SLOT(lab):
        return tr("Paris has no permanent slot lyon")
    if on("pg-3", STREAMS, _USES_SLOT_LYON)(lab):
        return tr("Lyon does not replicate through the slot lyon")
    return tr("Lyon still has the slot paris")


CHAPTER = ChapterSpec(
    "21",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(writes, cluster_findings.alias("21.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "site-slot",
            LazyText("Paris has a permanent slot for Lyon"),
            _PARIS_HAS_PERMANENT_SLOT,
            LazyText("Permanent slots are in the section slots of the dynamic configuration, with a name and a type."),
            "patronictl edit-config -s slots.….type=…",
            observe=dynamic_setting("slots"),
        ),
        task(
            "site-rules",
            LazyText("Lyon is ready for the application and for a rewind"),
            on("pg-3", "admits app app && admits rewind postgres"),
            LazyText("Compare the pg_hba rules of both clusters for the roles app and rewind."),
            "patronictl edit-config $version-lyon",
            observe=listing(LazyText("Lyon refuses the connections of these roles: {values}"), "pg-3", _REFUSED_ROLES),
        ),
        task(
            "paris-writes",
            LazyText("Paris is the primary cluster, and Lyon its standby cluster"),
            on("pg-3", _IS_STANDBY_LEADER, STREAMS, _PARIS_WRITES, f"{_USES_SLOT_LYON} && {_SLOT_PARIS_IS_GONE}"),
            LazyText(
                "Declare the slot lyon in Paris. Demote Lyon, wait until both sites are at the same WAL position, "
                "promote Paris, and remove the slot paris."
            ),
            "patronictl edit-config $version-lyon; patronictl edit-config $instance",
            observe=_observe_failback,
        ),
        task(
            "lyon-writes",
            LazyText("Lyon accepts writes"),
            on("pg-3", LEADS),
            LazyText("One section of Lyon's dynamic configuration makes it a standby cluster."),
            "patronictl edit-config $version-lyon --force -s …=null",
            observe=lambda _: tr("pg-3 does not answer as the leader of a primary cluster"),
        ),
        task(
            "no-site-slot",
            LazyText("Paris no longer retains WAL for Lyon"),
            on(
                "pg-1 pg-2",
                api("config", lambda config: (config.get("slots") or {}).get("lyon") is None),
                _SLOT_IS_GONE,
            ),
            LazyText("An inactive slot retains WAL. If you drop a permanent slot by SQL, Patroni creates it again."),
            "patronictl edit-config",
            observe=lambda _: tr("Paris still retains WAL that no node needs"),
        ),
    ),
    challenges=(
        Challenge(
            "after-the-exercise",
            LazyText(
                "The disaster drill is over, and the second site is switched off. Every PostgreSQL node answers "
                "queries, but none accepts writes."
            ),
            (STANDBY_CLUSTER,),
            ("21.writes", "21.cluster"),
            guidance=Guidance(
                hint=LazyText("Read the leader's role in patronictl list."),
                problem=LazyText(
                    "The dynamic configuration has a section standby_cluster, so the leader is a read-only standby "
                    "leader."
                ),
                repair=LazyText(
                    "Make sure that no other site accepts writes, then promote this one: patronictl edit-config -s "
                    "standby_cluster=null"
                ),
            ),
            stops_writes=True,
        ),
        Challenge(
            "closed-branch",
            LazyText("The second site was closed last month. Since then, the disks here have been filling up."),
            (SLOT_OF_A_SITE,),
            ("16.slots", "21.cluster"),
            guidance=UNREAD_SLOT_GUIDANCE,
        ),
    ),
)
