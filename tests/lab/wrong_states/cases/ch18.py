"""Wrong states for chapter 18."""

from __future__ import annotations

from tests.lab.wrong_states.case import Case, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 18", "18.cluster", "paused", None, PAUSED, fast=True),
)  # fmt: skip
