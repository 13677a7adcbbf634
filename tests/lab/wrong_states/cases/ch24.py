"""Wrong states for chapter 24."""

from __future__ import annotations

from labhelpers.course.chapters import ch24_logical_slot_failover
from tests.lab.wrong_states.case import WHOLE, Case, Step, faulty, psql, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

_DROP_SLOT = Step(lambda lab: None, psql("", "select pg_drop_replication_slot('parcels')").undo)

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 24", "24.cluster", "paused", None, PAUSED),
    wrong("a logical slot on one node", "24.slots", "slot-stays", None, _DROP_SLOT,
          faulty(ch24_logical_slot_failover.SLOT_STAYS, on="on"), fast=True).given(WHOLE),
    wrong("a failover slot that nobody copies", "24.slots", "slots-not-copied", None, _DROP_SLOT,
          faulty(ch24_logical_slot_failover.SLOT_NOT_COPIED, off="off")).given(WHOLE),
)  # fmt: skip
