"""Wrong states for chapter 00."""

from __future__ import annotations

from tests.lab.wrong_states.case import Case, container, wrong

CASES: tuple[Case, ...] = (
    wrong("a node is frozen", "00.nodes", "node-frozen", "backup", container("freeze", "unfreeze",
        "backup"), fast=True),
    wrong("a node is stopped", "00.nodes", "node-stopped", "backup", container("stop", "start", "backup")),
)  # fmt: skip
