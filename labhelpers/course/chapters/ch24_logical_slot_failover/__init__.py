"""Declares chapter 24, on logical slot failover: each logical slot must survive a change of leader."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_tasks import explain_slot
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, edit_config, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, query_rows
from labhelpers.course.toolkit.conditions import expect_leader, expect_not_misplaced, expect_streaming
from labhelpers.course.toolkit.logins import expect_admitted
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.repair_tests import HEALTHY_TIMEOUT_SECONDS, RepairTest
from labhelpers.course.toolkit.tasks import NotDoneError, problem_of, task
from labhelpers.lab.lab import Lab

_ENABLE_FAILOVER = "psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT {slot} (failover)'"
_LOGICAL = "select slot_name from pg_replication_slots where slot_type = 'logical' and not temporary"
_OFF = (
    "select name from pg_settings where name in ('sync_replication_slots', 'hot_standby_feedback') and setting = 'off'"
)


@check("24.slots", title=LazyText("Each logical slot is copied to the replicas"))
def slots(lab: Lab) -> Findings:
    """Check that each logical slot is a permanent or a failover slot, and that the replicas copy failover slots."""
    leader, permanent = leader_or_first(lab), lab.patroni.config().get("slots") or {}
    for _, slot in query_rows(lab, [leader], f"{_LOGICAL} and not failover"):
        if slot not in permanent:
            yield Finding(
                "slot-stays",
                leader,
                observed=tr("the slot {slot} is on this node only", slot=slot),
                expected="failover = true",
                hint=tr("Compare pg_replication_slots on the three nodes."),
                remedy=tr("Make it a failover slot."),
                command=postgres_cell(leader, _ENABLE_FAILOVER.format(slot=slot)),
            )
    if any(query_rows(lab, [leader], f"{_LOGICAL} and failover")):
        for node, name in query_rows(lab, lab.topology.replicas(leader), _OFF):
            yield Finding(
                "slots-not-copied",
                node,
                observed=f"{name}: off",
                expected=f"{name}: on",
                hint=tr("Compare pg_replication_slots on the three nodes."),
                remedy=tr("Switch it on for all members."),
                command=postgres_cell(node, f"patronictl edit-config --force -p {name}=on"),
            )


def _logical_slot(failover: str, sync_value: str) -> tuple[Script, ...]:
    """Return the scripts that create the logical slot of a consumer that reads only occasionally."""
    return (
        edit_config("postgresql.parameters.wal_level=logical", "'ignore_slots=[{name: parcels}]'",
                    *_slot_sync_settings(sync_value)),
        Script("leader", """\
patronictl show-config | grep 'all replicator' || patronictl show-config |
  sed '/pg_hba:/a\\  - host all replicator samenet scram-sha-256' | patronictl edit-config --replace - --force
[ "$(psql -XAtc 'show wal_level')" = logical ] || {
  until patronictl list -f json | jq -e 'all(."Pending restart" == "*")' >/dev/null; do sleep 0.5; done
  patronictl restart $instance --force
}""", "postgres"),
        run_sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = 'parcels'",
             f"select pg_create_logical_replication_slot('parcels', 'test_decoding', failover => {failover})",
             database="app"),
    )  # fmt: skip


def _slot_sync_settings(value: str) -> list[str]:
    return [f"postgresql.parameters.{name}={value}" for name in ("sync_replication_slots", "hot_standby_feedback")]


SLOT_STAYS = RepairableFault(
    causes=("postgresql",),
    draws={"on": ("on", "true", "yes")},
    injection=_logical_slot("false", "$on"),
    repair=(Script("leader", _ENABLE_FAILOVER.format(slot="parcels"), "postgres"),),
)

SLOT_NOT_COPIED = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"off": ("off", "false", "null")},
    injection=_logical_slot("true", "$off"),
    repair=(edit_config(*_slot_sync_settings("on")),),
)


def _wait_for_slot_copies(lab: Lab) -> None:
    leader, title = lab.patroni.wait_for_leader(), str(SLOT_COPIES.title)
    replicas = lab.topology.replicas(leader)
    # A copy becomes persistent only once the consumer has read past the position at which the replica created it.
    consume_sql = "select pg_log_standby_snapshot(), count(*) from pg_logical_slot_get_changes('parcels', null, null)"
    copy_sql = "select 1 from pg_replication_slots where slot_name = 'parcels' and synced and not temporary"

    def copied() -> bool:
        return any(query_rows(lab, [leader], consume_sql)) and len(list(query_rows(lab, replicas, copy_sql))) == len(
            replicas
        )

    wait_until(copied, goal=title, timeout=HEALTHY_TIMEOUT_SECONDS, every=2.0)


SLOT_COPIES: RepairTest = RepairTest(LazyText("a copy of the slot on each replica"), _wait_for_slot_copies)


_WAREHOUSE = {"name": "warehouse", "type": "logical", "database": "app", "plugin": "test_decoding"}
_FROM_WAREHOUSE = "from pg_replication_slots where slot_name = 'warehouse'"
_MISSING_STANDBY_SLOTS = (
    "select trim(string_to_table(current_setting('synchronized_standby_slots'), ',')) "
    "except select slot_name from pg_replication_slots"
)


def _is_ignored(slot: dict[str, str], entries: list[dict[str, object]]) -> bool:
    """Apply Patroni's rule for ``ignore_slots``. Patroni cannot be asked: the slot does not exist yet."""
    return any(all(entry.get(key) in (None, slot.get(key)) for key in _WAREHOUSE) for entry in entries)


@task(
    "wal-logical",
    LazyText("wal_level is logical on all three nodes"),
    LazyText(
        "wal_level belongs in postgresql.parameters, and needs a restart. Wait until patronictl list shows a "
        "pending restart for every member."
    ),
    "patronictl edit-config -p; patronictl restart",
)
def wal_logical(lab: Lab) -> None:
    expect_not_misplaced(lab, "wal_level")
    level = section(lab.patroni.config(), "postgresql", "parameters").get("wal_level", "replica")
    if str(level).lower() != "logical":
        raise NotDoneError(
            tr("Patroni's wal_level is {level}, which overrides the nodes' files and ALTER SYSTEM", level=level)
        )
    if nodes := failing_nodes(lab, "postgres", "shows wal_level logical"):
        raise NotDoneError(
            tr("the setting is stored, but PostgreSQL on {nodes} was started with the old value", nodes=nodes)
        )
    expect_leader(lab, "pg-1")
    expect_streaming(lab, "pg-2 pg-3")


@task(
    "slots-synchronised",
    LazyText("PostgreSQL synchronises the slots, and Patroni ignores this one"),
    LazyText("ignore_slots is a list at the top of the dynamic configuration. pg_hba needs one more rule."),
    "patronictl edit-config -p … -s 'ignore_slots=[{name: …}]'",
    holds_until="task.old-slot-dropped",
)
def slots_synchronised(lab: Lab) -> None:
    for name in ("sync_replication_slots", "hot_standby_feedback"):
        if nodes := failing_nodes(lab, "postgres", f"shows {name} on"):
            expect_not_misplaced(lab, name)
            raise NotDoneError(tr("{name} is off on {nodes}", name=name, nodes=nodes))
    config = lab.patroni.config()
    if not (entries := config.get("ignore_slots")):
        raise NotDoneError(
            misplacement(config, "ignore_slots") or tr("the top level of the dynamic configuration has no ignore_slots")
        )
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise NotDoneError(tr("ignore_slots is {value}, which is not a list of mappings", value=entries))
    if not _is_ignored(_WAREHOUSE, entries):
        raise NotDoneError(tr("no entry of ignore_slots matches the consumer's slot, {slot}", slot=_WAREHOUSE))
    if _is_ignored({"type": "physical"}, entries):
        raise NotDoneError(tr("ignore_slots is {value}, which also matches the members' physical slots", value=entries))
    expect_admitted(lab, "replicator", "replication=true")
    for role, database in (("replicator", "app"), ("app", "app"), ("replicator", "postgres")):
        if problem := problem_of(expect_admitted, lab, role, f"dbname={database}"):
            raise NotDoneError(misplacement(config, "postgresql.pg_hba") or problem)


@task(
    "failover-slot",
    LazyText("warehouse is a failover slot"),
    LazyText(
        "A logical slot belongs to the database in which you create it. To replace a wrong slot, "
        "first drop it with pg_drop_replication_slot()."
    ),
    "pg_create_logical_replication_slot(…, failover => true)",
    holds_until="task.old-slot-dropped",
)
def failover_slot(lab: Lab) -> None:
    columns = {"slot_type": "logical", "database": "app", "plugin": "test_decoding", "failover": "t"}
    if not (row := script_output(lab, leader_or_first(lab), f'sql "select {", ".join(columns)} {_FROM_WAREHOUSE}"')):
        raise NotDoneError(tr("the leader has no slot named warehouse (a temporary slot ends with its session)"))
    for (column, expected), value in zip(columns.items(), row.split("|"), strict=False):
        if value != expected:
            raise NotDoneError(
                tr("the leader's slot warehouse has the wrong value in {column}: {value}", column=column, value=value)
            )


AWAITED_SLOT = question(
    "awaited-slot",
    LazyText("Find the slot that blocks decoding"),
    LookupTask("pg-3", f'sql "{_MISSING_STANDBY_SLOTS}"'),
    LazyText("Read the new leader's log, or compare synchronized_standby_slots with its slots."),
    "grep WARNING $log_file",
    explain=explain_slot,
)


@task(
    "old-slot-dropped",
    LazyText("Nothing prevents the replicas from synchronising the slot"),
    LazyText("Compare the column synced of pg_replication_slots on both replicas, and read their PostgreSQL logs."),
    "pg_drop_replication_slot()",
)
def old_slot_dropped(lab: Lab) -> None:
    expect_leader(lab, "pg-1")
    for earlier in (failover_slot, slots_synchronised):
        if finding := next(iter(earlier.body(lab)), None):
            raise NotDoneError(finding.observed)
    if failing_nodes(lab, "pg-1", f'holds "select active {_FROM_WAREHOUSE}"'):
        raise NotDoneError(tr("the consumer is not reading from its slot on pg-1"))
    if failing_nodes(lab, "pg-2 pg-3", f'holds "select count(*) = 0 {_FROM_WAREHOUSE} and not synced"'):
        raise NotDoneError(tr("on one replica, the slot warehouse is not a copy of the leader's"))


CHAPTER = ChapterSpec(
    "24",
    min_postgres_version=17,  # the first with failover slots
    requires=("start.nodes", "start.healthy"),
    checks=(slots, cluster_findings.alias("24.cluster")),
    leaves_no_trace=True,
    tasks=(wal_logical, slots_synchronised, failover_slot, AWAITED_SLOT, old_slot_dropped),
    challenges=(
        Challenge(
            "missing-parcels",
            LazyText("After each switchover, the parcel service misses some orders. It reads them from the WAL."),
            (SLOT_STAYS,),
            ("24.slots", "24.cluster"),
            SLOT_COPIES,
            guidance=Guidance(
                hint=LazyText(
                    "Compare pg_replication_slots on the three PostgreSQL nodes, including the column failover."
                ),
                problem=LazyText("The logical slot parcels is not a failover slot, so it exists only on the leader."),
                repair=LazyText(
                    "On the leader, run: psql 'dbname=app replication=database' -c 'ALTER_REPLICATION_SLOT parcels "
                    "(failover)'"
                ),
            ),
        ),
        Challenge(
            "ready-on-paper",
            LazyText(
                "The parcel service has set up its side as the manual says. Yet it would "
                "lose its position in the WAL at the next switchover."
            ),
            (SLOT_NOT_COPIED,),
            ("24.slots", "24.cluster"),
            SLOT_COPIES,
            guidance=Guidance(
                hint=LazyText(
                    "Compare pg_replication_slots on the three PostgreSQL nodes, including the column failover."
                ),
                problem=LazyText(
                    "sync_replication_slots and hot_standby_feedback are off, so the replicas do not copy the slot "
                    "parcels."
                ),
                repair=LazyText(
                    "Turn both on: patronictl edit-config -p sync_replication_slots=on -p hot_standby_feedback=on"
                ),
            ),
        ),
    ),
)
