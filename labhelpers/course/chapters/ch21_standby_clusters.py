"""Declares chapter 21, on standby clusters and disaster recovery.

At its end the first site accepts writes again, with all its members.
"""

from __future__ import annotations

from dataclasses import replace

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import flattened, section
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import UNREAD_SLOT, UNREAD_SLOT_GUIDANCE
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell
from labhelpers.course.toolkit.conditions import expect_leader, expect_streaming
from labhelpers.course.toolkit.logins import expect_password, expect_valid_rules
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, file_text, rest_api, script_output, script_outputs
from labhelpers.course.toolkit.tasks import END, NotDoneError, problem_of, task
from labhelpers.lab.lab import Lab


@check("21.writes", title=LazyText("The cluster is not a standby cluster"))
def writes(lab: Lab) -> Findings:
    """Check that the dynamic configuration has no ``standby_cluster`` section."""
    if lab.patroni.config().get("standby_cluster"):
        node = leader_or_first(lab)
        yield Finding(
            "standby-cluster",
            node,
            observed=tr("this is a standby cluster"),
            expected=tr("a leader that accepts writes"),
            hint=tr("Read the leader's role in the list."),
            remedy=tr("Make sure that no other site writes, then promote this one."),
            command=postgres_cell(node, "patronictl edit-config --force -s standby_cluster=null"),
        )


STANDBY_CLUSTER = RepairableFault(
    causes=("configuration", "patroni"),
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

_PARIS, _LYON = "pg-1 pg-2", "pg-3"
_SLOT_LYON = "from pg_replication_slots where slot_name = 'lyon' and slot_type = 'physical'"
_LOGINS = {"app": "dbname=app", "rewind": "dbname=postgres", "replicator": "replication=true"}


def _standby_settings(lab: Lab, node: str) -> str:
    """Return the settings that make a node's cluster a standby cluster; "" for a primary cluster."""
    settings = section(rest_api(lab, node, "config"), "standby_cluster")
    is_standby = any(map(settings.get, ("host", "port", "restore_command")))  # as in Patroni's global_config.py
    return ", ".join(f"{key}: {value}" for key, value in settings.items()) if is_standby else ""


def _expect_slot_for_lyon(lab: Lab) -> None:
    config = lab.patroni.config()
    entries = (f"{key}: {value}" for key, value in flattened(config).items())
    found = ", ".join(entry for entry in entries if "lyon" in entry.lower())
    if not isinstance(section(config, "slots").get("lyon", ""), dict | None):
        if found:
            raise NotDoneError(
                tr("Paris has “{found}”, but no subsection lyon in the top-level section slots", found=found)
            )
        raise NotDoneError(tr("the dynamic configuration of Paris declares no slot named lyon"))
    if nodes := failing_nodes(lab, _PARIS, f'holds "select count(*) = 1 {_SLOT_LYON}"'):
        raise NotDoneError(
            tr("there is no physical slot lyon on {nodes}; Paris declares “{found}”", nodes=nodes, found=found)
        )


def _expect_no_site_slot(lab: Lab, nodes: str) -> None:
    script = "sql \"select min(slot_name) from pg_replication_slots where slot_name ~ 'lyon|paris'\""
    for node, slot in script_outputs(lab, nodes, script).items():
        if slot:
            raise NotDoneError(tr("the slot {slot} on {node} retains WAL that no node needs", slot=slot, node=node))


@task(
    "site-slot",
    LazyText("Paris has a permanent slot for Lyon"),
    LazyText("Permanent slots are in the section slots of the dynamic configuration, with a name and a type."),
    "patronictl edit-config -s slots.….type=…",
    holds_until="task.site-rules",
)
def site_slot(lab: Lab) -> None:
    _expect_slot_for_lyon(lab)


@task(
    "site-rules",
    LazyText("Lyon is ready for the application and for a rewind"),
    LazyText("Compare the pg_hba rules of both clusters for the roles app and rewind. A new list replaces the old."),
    "patronictl edit-config $version-lyon",
)
def site_rules(lab: Lab) -> None:
    if not _standby_settings(lab, _LYON):
        raise NotDoneError(tr("Lyon is no longer a standby cluster: it has lost its section standby_cluster"))
    if script_output(lab, _LYON, "sql '' 2>&1 | grep 'no pg_hba.conf entry'"):
        raise NotDoneError(tr("pg-3 now refuses local connections, because a new pg_hba list replaces the old one"))
    expect_valid_rules(lab, _LYON)
    config = rest_api(lab, _LYON, "config")
    for role, options in _LOGINS.items():
        if problem := problem_of(expect_password, lab, role, options, clients=_PARIS, servers=f"pg-1 {_LYON}"):
            raise NotDoneError(misplacement(config, "postgresql.pg_hba") or problem)
    rules = str(section(config, "postgresql").get("pg_hba"))
    for rule in file_text(lab, _LYON, "$config_dir/pg_hba.conf").splitlines():
        if rule.startswith("host") and repr(rule)[1:-1] not in rules:
            raise NotDoneError(tr("“{rule}” is in pg_hba.conf, but not in Lyon's dynamic configuration", rule=rule))
    _expect_no_site_slot(lab, _LYON)
    expect_streaming(lab, _LYON)


@task(
    "paris-writes",
    LazyText("Paris is the primary cluster, and Lyon its standby cluster"),
    LazyText(
        "Declare the slot lyon in Paris. Demote Lyon, wait until both sites are at the same WAL position, "
        "promote Paris, and remove the slot paris."
    ),
    "patronictl edit-config $version-lyon; patronictl edit-config $instance",
)
def paris_writes(lab: Lab) -> None:
    leader, settings = leader_or_first(lab), _standby_settings(lab, _LYON)
    if _standby_settings(lab, leader):
        if settings:
            raise NotDoneError(tr("both sites are standby clusters"))
        problem = misplacement(rest_api(lab, _LYON, "config"), "standby_cluster")
        raise NotDoneError(problem or tr("Lyon is still the primary cluster"))
    if not settings:
        raise NotDoneError(tr("both sites are primary clusters, which is a split brain"))
    expect_leader(lab, leader)
    _expect_slot_for_lyon(lab)
    if failing_nodes(lab, leader, f'holds "select active {_SLOT_LYON}"'):
        raise NotDoneError(
            tr("Lyon ({settings}) does not stream through the slot lyon on {node}", settings=settings, node=leader)
        )
    expect_streaming(lab, _LYON)
    config = rest_api(lab, _LYON, "config")
    hosts, slots = str(section(config, "standby_cluster").get("host")), section(config, "slots")
    if missing := set(_PARIS.split()) - set(map(lab.topology.node_at, hosts.split(","))):
        raise NotDoneError(
            tr("with the hosts “{hosts}”, Lyon would not follow a failover to {node}", hosts=hosts, node=min(missing))
        )
    if "paris" in slots and section(slots, "paris").get("cluster_type") != "primary":
        raise NotDoneError(tr("Lyon still declares the permanent slot paris"))
    _expect_no_site_slot(lab, _LYON)


@task(
    "lyon-writes",
    LazyText("Lyon accepts writes"),
    LazyText("One section of Lyon's dynamic configuration makes it a standby cluster."),
    "patronictl edit-config $version-lyon --force -s …=null",
)
def lyon_writes(lab: Lab) -> None:
    if settings := _standby_settings(lab, _LYON):
        raise NotDoneError(tr("Lyon is still configured as a standby cluster ({settings})", settings=settings))
    if (status := rest_api(lab, _LYON)).get("role") != "primary" or status.get("state") != "running":
        raise NotDoneError(tr("Lyon is paused") if status.get("pause") else tr("pg-3 is not running as a primary yet"))


@task(
    "no-site-slot",
    LazyText("Paris no longer retains WAL for Lyon"),
    LazyText("An inactive slot retains WAL. If you drop a permanent slot by SQL, Patroni creates it again."),
    "patronictl edit-config",
    holds_until=END,
)
def no_site_slot(lab: Lab) -> None:
    if "lyon" in section(lab.patroni.config(), "slots"):
        raise NotDoneError(tr("the dynamic configuration still tells Patroni to retain WAL for Lyon"))
    _expect_no_site_slot(lab, _PARIS)


CHAPTER = ChapterSpec(
    "21",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(writes, cluster_findings.alias("21.cluster")),
    leaves_no_trace=True,
    tasks=(site_slot, site_rules, paris_writes, lyon_writes, no_site_slot),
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
