"""Wrong states for chapter 91."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, ch14_failsafe_mode, ch91_slow_faults, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("a replica loses a fifth of its packets", "91.links", "packet-loss", "pg-3",
          faulty(ch91_slow_faults.LOSSY_LINK, node="pg-3", table="qos"), fast=True),
    wrong("Patroni is stopped on a replica after the packet loss", "91.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni was paused against the slow disks", "91.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("failsafe mode was left on after the slow disks", "91.failsafe", "failsafe-left", None,
          faulty(ch14_failsafe_mode.FAILSAFE, setting="true")),
    wrong("synchronous mode was left on after the distances", "91.replication", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true")),
)  # fmt: skip
