"""Wrong states for chapter 11."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, right, stored, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("Patroni is stopped on a replica after a comparison", "11.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a comparison", "11.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("synchronous mode was left on", "11.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true"), fast=True),
    right("synchronous mode stored as off", "11.settings",
          stored({"synchronous_mode": False}, {"synchronous_mode": None})),
)  # fmt: skip
