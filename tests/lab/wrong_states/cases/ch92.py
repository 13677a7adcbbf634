"""Wrong states for chapter 92."""

from __future__ import annotations

from labhelpers import sites
from labhelpers.course.chapters import ch11_synchronous_replication
from tests.lab.wrong_states.case import Case, Step, faulty, on, wrong
from tests.support.instance import UNIT

CASES: tuple[Case, ...] = (
    wrong("the sites were not cleared", "92.sites", "sites-left", None,
          Step(lambda lab: sites.define(lab, {"A": "pg-1,e1", "B": "pg-3,e2"}), sites.clear), fast=True),
    wrong("Patroni is stopped on a replica after the loss of its site", "92.cluster", "patroni-stopped", "pg-2",
          on("pg-2", f"systemctl stop {UNIT}", f"systemctl start {UNIT}")),
    wrong("strict mode was left on after the loss of a site", "92.replication", "synchronous-left", None,
          faulty(ch11_synchronous_replication.SYNCHRONOUS, mode="true")),
)  # fmt: skip
