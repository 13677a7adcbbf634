"""Wrong states for chapter 20."""

from __future__ import annotations

from labhelpers.course.chapters import ch20_rolling_updates
from tests.lab.wrong_states.case import Case, faulty, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 20", "20.cluster", "paused", None, PAUSED),
    wrong("the maintenance of chapter 20 goes on", "20.home", "paused", None, PAUSED),
    wrong("an update that does not run", "20.running", "not-restarted", "pg-3",
          faulty(ch20_rolling_updates.NOT_RESTARTED, node="pg-3"), fast=True),
)  # fmt: skip
