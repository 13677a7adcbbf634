"""Wrong states for chapter 22."""

from __future__ import annotations

from labhelpers.course.chapters import ch22_etcd_maintenance
from tests.lab.wrong_states.case import Case, faulty, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 22", "22.cluster", "paused", None, PAUSED),
    wrong("a fourth etcd member that never came", "22.members", "member-too-many", None,
          faulty(ch22_etcd_maintenance.FOURTH_ETCD_MEMBER, port="2380"), fast=True),
)  # fmt: skip
