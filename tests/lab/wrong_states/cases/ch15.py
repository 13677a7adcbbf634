"""Wrong states for chapter 15."""

from __future__ import annotations

from labhelpers.course.chapters import ch11_synchronous_replication, ch15_quorum_commit, shared_faults
from tests.lab.wrong_states.case import Case, faulty, on, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("commits wait for a standby that there is not", "15.commits", "commits-wait", None,
          faulty(ch15_quorum_commit.ABSENT_STANDBY, name="paris"), fast=True),
    wrong("the application's commits wait for nothing", "15.promise", "promise-waived", None,
          faulty(ch15_quorum_commit.ASYNCHRONOUS_COMMIT, whose="role app")),
    wrong("Patroni is stopped on a replica after a forced failover", "15.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("patroni is paused after a forced failover", "15.home", "paused", None, faulty(shared_faults.PAUSED)),
    wrong("quorum and strict mode were left on", "15.settings", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="quorum")),
)  # fmt: skip
