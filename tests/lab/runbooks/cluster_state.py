"""What an operation must leave unchanged: settings, replication slots, and every acknowledged commit."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Collection
from typing import Any

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.support.sql import psql, wait_for_sql
from tests.support.writing_client import TABLE, WritingClient

LOGICAL_SLOT = "cdc"
SETTINGS = """
select json_object_agg(name, setting) from pg_settings
where (context <> 'internal' or name = 'data_checksums')
  and name !~ '^(primary_conninfo|primary_slot_name|recovery_target.*|synchronous_standby_names)$'
"""
"""Leaves out what PostgreSQL derives from other settings, and what Patroni sets for a member's present role."""
SLOTS = """
select coalesce(json_object_agg(slot_name, concat_ws(' ', slot_type, plugin, database)), '{}')
from pg_replication_slots where slot_name !~ '^pg_[123]$' and not temporary and wal_status is distinct from 'lost'
"""
"""Leaves out the members' slots, which follow the leader."""


def peek_logical_slot(lab: Lab, primary: str) -> str:
    """Return the changes that the logical slot holds, as ``test_decoding`` prints them, without consuming them."""
    return psql(lab, primary, f"select data from pg_logical_slot_peek_changes('{LOGICAL_SLOT}', null, null)")


def row_numbers(decoded: str) -> set[int]:
    """Return the numbers of the client's rows that are inserted in the output of ``test_decoding``."""
    return set(map(int, re.findall(rf"{TABLE}: INSERT: id\[integer\]:(\d+)", decoded)))


def primary_state(lab: Lab, primary: str) -> dict[str, Any]:
    """Return the primary's settings by their names, and its slots as ``slot NAME``."""
    slots = json.loads(psql(lab, primary, SLOTS))
    return json.loads(psql(lab, primary, SETTINGS)) | {f"slot {name}": slot for name, slot in slots.items()}


def cluster_state(lab: Lab) -> dict[str, Any]:
    """Return the leader's :func:`primary_state`, and the dynamic configuration as ``dcs.KEY.KEY``."""
    return primary_state(lab, lab.patroni.wait_for_leader()) | _flatten("dcs", lab.patroni.config())


def _flatten(name: str, value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        return {name: value}
    return {path: leaf for key, item in value.items() for path, leaf in _flatten(f"{name}.{key}", item).items()}


def changes(before: dict[str, Any], after: dict[str, Any]) -> dict[str, tuple[Any, Any]]:
    """Return the old and the new value of everything that differs."""
    return {name: (before.get(name), after.get(name)) for name in before | after if before.get(name) != after.get(name)}


class Baseline:
    """The cluster before an operation, and the client that writes during it."""

    def __init__(self, lab: Lab, client: WritingClient) -> None:
        self.lab, self.client = lab, client
        self.state, self.taken_at = cluster_state(lab), time.time()

    def assert_same_configuration(self, leader: str, changed: Collection[str] = ()) -> None:
        """Assert that the leader replicates in the same mode, archives, and has the old settings and slots."""
        self.lab.patroni.wait_for_leader(leader)
        segment = psql(self.lab, leader, "select pg_walfile_name(pg_switch_wal() - 1)")
        if self.state["dcs.synchronous_mode"]:
            wait_for_sql(self.lab, leader, "bool_or(sync_state in ('sync', 'quorum')) from pg_stat_replication")
        wait_for_sql(self.lab, leader, f"last_archived_wal >= '{segment}' from pg_stat_archiver")

        def differences() -> dict[str, tuple[Any, Any]]:
            return changes(self.state, cluster_state(self.lab))

        wait_until(  # Patroni applies a change, or creates a slot, in its next cycle
            lambda: set(differences()) == set(changed),
            goal="the old settings and slots",
            timeout=20,
            every=1,
            last_state=lambda: str(differences()),
        )

    def print_downtime(self, operation: str) -> None:
        """Print the client's longest wait since the last call."""
        self.client.wait_for_commits()
        print(f"Downtime of {operation}: {self.client.longest_wait_seconds(self.taken_at):.1f} s")
        self.taken_at = time.time()
