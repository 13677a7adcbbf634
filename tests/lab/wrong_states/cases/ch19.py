"""Wrong states for chapter 19."""

from __future__ import annotations

from labhelpers.course.chapters import ch19_major_upgrades
from tests.lab.wrong_states.case import Case, faulty, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 19", "19.cluster", "paused", None, PAUSED),
    wrong("a sequence was forgotten", "19.sequences", "sequence-behind", None,
          faulty(ch19_major_upgrades.SEQUENCE_BEHIND, rows="120"), fast=True),
    wrong("statistics were forgotten", "19.statistics", "no-statistics", None,
          faulty(ch19_major_upgrades.NO_STATISTICS, rows="20000"), fast=True),
)  # fmt: skip
