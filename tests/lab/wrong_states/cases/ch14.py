"""Wrong states for chapter 14."""

from __future__ import annotations

from labhelpers.course.chapters import ch14_failsafe_mode, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, right, stored, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("two etcd members are frozen and nobody can write", "14.writer", "no-writer", None,
          on("e1 e2", "systemctl kill -s STOP etcd", "systemctl kill -s CONT etcd")),
    wrong("the only primary has a frozen Patroni", "14.writer", "writer-not-leader", "pg-1",
          on("pg-1", f"systemctl kill --kill-whom=main -s STOP {UNIT}", f"systemctl kill -s CONT {UNIT}")),
    wrong("Patroni is stopped on a replica after etcd is back", "14.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after etcd is back", "14.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("failsafe mode was left on", "14.settings", "failsafe-left", None,
          faulty(ch14_failsafe_mode.FAILSAFE, setting="true"), fast=True),
    right("failsafe mode stored as off", "14.settings", stored({"failsafe_mode": False}, {"failsafe_mode": None})),
)  # fmt: skip
