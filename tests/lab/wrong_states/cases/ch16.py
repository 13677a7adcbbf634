"""Wrong states for chapter 16."""

from __future__ import annotations

from labhelpers.course.chapters import ch16_lag_and_slots, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("two etcd members are frozen, and no member accepts writes", "16.writer", "no-writer", None,
          on("e1 e2", "systemctl kill -s STOP etcd", "systemctl kill -s CONT etcd")),
    wrong("Patroni is stopped on a replica that was dead", "16.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a full disk", "16.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("a slot keeps WAL for nobody", "16.slots", "slot-unused", None,
          faulty(shared_faults.UNREAD_SLOT, slot="reports")),
    wrong("no replica that lags by a byte may be promoted", "16.settings", "limits-left", None,
          faulty(ch16_lag_and_slots.TIGHT_LIMIT, limit="1"), fast=True),
)  # fmt: skip
