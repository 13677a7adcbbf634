"""Wrong states for chapter 06."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, shared_faults
from tests.lab.wrong_states.case import Case, container, faulty, wrong

CASES: tuple[Case, ...] = (
    wrong("an etcd member is stopped like a machine", "06.cluster", "node-stopped", "e3",
          container("stop", "start", "e3")),
    wrong("a replica was promoted by hand", "06.writers", "writers", "pg-1",
          faulty(ch11_synchronous_replication.TWO_PRIMARIES, node="pg-3")),
    wrong("an etcd member is frozen", "06.etcd", "node-frozen", "e2", container("freeze", "unfreeze", "e2"),
          fast=True),
    wrong("an etcd member's service is frozen", "06.etcd", "etcd-silent", "e3",
          faulty(shared_faults.FROZEN_ETCD_MEMBER, etcd_member="e3")),
)  # fmt: skip
