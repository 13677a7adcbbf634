"""Wrong states for chapter 13."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, ch13_network_partitions, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("a replica reaches one etcd member only", "13.network", "unreachable", "pg-3",
          faulty(ch13_network_partitions.ONE_ETCD_MEMBER_LEFT, node="pg-3", etcd_member="e2"), fast=True),
    wrong("a firewall hides a member's Patroni from the others", "13.network", "unreachable", "pg-1",
          faulty(ch13_network_partitions.CLOSED_API, node="pg-2", table="hardening")),
    wrong("Patroni is stopped on a replica after a network partition", "13.cluster", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a network partition", "13.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("synchronous mode was left on after a network partition", "13.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true")),
)  # fmt: skip
