"""Wrong states for the checks at the start of a chapter."""

from __future__ import annotations

from tests.lab.wrong_states.case import Case, container, edited, on, wrong
from tests.lab.wrong_states.cases.shared import EMPTY_STANZA, REWIND
from tests.support.instance import CONFIG, UNIT

CASES: tuple[Case, ...] = (
    wrong("a chapter begins without the rewind role", "start.rewind", "rewind-unset", "pg-2",
          edited(CONFIG, "pg-2", "sed -i '/^    rewind:/,/password:/d' $f")).given(REWIND),
    wrong("a chapter begins with a frozen node", "start.nodes", "node-frozen", "pg-3",
          container("freeze", "unfreeze", "pg-3")),
    wrong("a chapter begins without an etcd member", "start.etcd", "etcd-stopped", "e2",
          on("e2", "systemctl stop etcd", "systemctl start etcd"), fast=True),
    wrong("a chapter begins without a replica", "start.healthy", "patroni-stopped", "pg-3",
          on("pg-3", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("nothing to go back to", "start.backup", "no-backup", "backup", *EMPTY_STANZA),
)  # fmt: skip
