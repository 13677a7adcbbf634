"""Declares chapter 24, on logical slot failover: each logical slot must survive a change of leader."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_tasks import explain_slot
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script, edit_config, run_sql
from labhelpers.course.toolkit.check_helpers import leader_or_first, postgres_cell, query_rows
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import dynamic_setting, listing, misplaced_parameter
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.repair_tests import HEALTHY_TIMEOUT_SECONDS, RepairTest
from labhelpers.course.toolkit.rest_conditions import api, leads_or_streams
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
            observed = tr("the slot {slot} is on this node only", slot=slot)
            hint = tr("Compare pg_replication_slots on the three nodes.")
            remedy = tr("Make it a failover slot.")
            command = postgres_cell(leader, _ENABLE_FAILOVER.format(slot=slot))
            yield Finding("slot-stays", leader, observed, "failover = true", hint, remedy, command)
    if any(query_rows(lab, [leader], f"{_LOGICAL} and failover")):
        for node, name in query_rows(lab, lab.topology.replicas(leader), _OFF):
            hint = tr("Compare pg_replication_slots on the three nodes.")
            remedy = tr("Switch it on for all members.")
            command = postgres_cell(node, f"patronictl edit-config --force -p {name}=on")
            yield Finding("slots-not-copied", node, f"{name}: off", f"{name}: on", hint, remedy, command)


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
    cause="postgresql",
    draws={"on": ("on", "true", "yes")},
    injection=_logical_slot("false", "$on"),
    repair=(Script("leader", _ENABLE_FAILOVER.format(slot="parcels"), "postgres"),),
)

SLOT_NOT_COPIED = RepairableFault(
    cause="configuration",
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


def _matches_warehouse(entry: dict[str, str]) -> bool:
    """Apply Patroni's rule for an entry of ``ignore_slots``. Patroni cannot be asked: the slot does not exist yet."""
    slot = {"name": "warehouse", "type": "logical", "database": "app", "plugin": "test_decoding"}
    return all(entry.get(key) in (None, value) for key, value in slot.items())


_IGNORES_WAREHOUSE = api("config", lambda config: any(map(_matches_warehouse, config["ignore_slots"])))

_ADMITS_SLOT_SYNC = "admits replicator postgres"

_MISSING_STANDBY_SLOTS = (
    "select trim(string_to_table(current_setting('synchronized_standby_slots'), ',')) "
    "except select slot_name from pg_replication_slots"
)

_WAL_LEVELS = listing(LazyText("wal_level in effect: {values}"), "postgres", "sql 'show wal_level'")

_NO_OLD_SLOT = on(
    "pg-2 pg-3", "holds \"select count(*) = 0 from pg_replication_slots where slot_name = 'warehouse' and not synced\""
)
_CONSUMER_READS = on(
    "pg-1", "holds \"select active and failover from pg_replication_slots where slot_name = 'warehouse'\""
)

_WAREHOUSE_SLOT = listing(
    LazyText("the slot warehouse on the leader: {values}"),
    "pg-2",
    "sql \"select format('database=%s, plugin=%s, failover=%s', database, plugin, failover) "
    "from pg_replication_slots where slot_name = 'warehouse'\"",
)


def _observe_settings(lab: Lab) -> str:
    if parameters := sorted({name for _, name in query_rows(lab, lab.topology.postgres, _OFF)}):
        return misplaced_parameter(lab, *parameters) or tr(
            "still off on at least one member: {parameters}", parameters=", ".join(parameters)
        )
    if nodes := on("postgres", _ADMITS_SLOT_SYNC)(lab):
        return tr("replicator cannot connect to the database postgres on {nodes}", nodes=", ".join(nodes))
    return dynamic_setting("ignore_slots")(lab)


def _observe_slots(lab: Lab) -> str:
    if _CONSUMER_READS(lab):
        return tr("the consumer is not running, or warehouse is no longer a failover slot on pg-1")
    return tr("a replica cannot synchronise the slot")


CHAPTER = ChapterSpec(
    "24",
    min_postgres_version=17,  # the first with failover slots
    requires=("start.nodes", "start.healthy"),
    checks=(slots, cluster_findings.alias("24.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "wal-logical",
            LazyText("wal_level is logical on all three"),
            on("postgres", "shows wal_level logical", leads_or_streams),
            LazyText(
                "wal_level belongs in postgresql.parameters, and needs a restart. Wait until patronictl list shows a "
                "pending restart for every member."
            ),
            "patronictl edit-config -p; patronictl restart",
            observe=lambda lab: misplaced_parameter(lab, "wal_level") or _WAL_LEVELS(lab),
        ),
        task(
            "slots-synchronised",
            LazyText("PostgreSQL synchronises the slots, and Patroni ignores this one"),
            on(
                "postgres",
                "shows sync_replication_slots on && shows hot_standby_feedback on",
                _ADMITS_SLOT_SYNC,
                _IGNORES_WAREHOUSE,
            ),
            LazyText("ignore_slots is a list at the top of the dynamic configuration. pg_hba needs one more rule."),
            "patronictl edit-config -p … -s 'ignore_slots=[{name: …}]'",
            observe=_observe_settings,
        ),
        task(
            "failover-slot",
            LazyText("warehouse is a failover slot"),
            on(
                "pg-2",
                "holds \"select failover and database = 'app' and plugin = 'test_decoding' from "
                "pg_replication_slots where slot_name = 'warehouse'\"",
            ),
            LazyText(
                "A logical slot belongs to the database in which you create it. To replace a wrong slot, "
                "first drop it with pg_drop_replication_slot()."
            ),
            "pg_create_logical_replication_slot(…, failover => true)",
            observe=_WAREHOUSE_SLOT,
        ),
        question(
            "awaited-slot",
            LazyText("Find the slot that blocks decoding"),
            LookupTask("pg-3", f'sql "{_MISSING_STANDBY_SLOTS}"'),
            LazyText("Read the new leader's log, or compare synchronized_standby_slots with its slots."),
            "grep WARNING $log_file",
            explain=explain_slot,
        ),
        task(
            "old-slot-dropped",
            LazyText("Nothing prevents the replicas from synchronising the slot"),
            lambda lab: _NO_OLD_SLOT(lab) or _CONSUMER_READS(lab),
            LazyText(
                "Compare the column synced of pg_replication_slots on both replicas, and read their PostgreSQL logs."
            ),
            "pg_drop_replication_slot()",
            observe=_observe_slots,
        ),
    ),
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
