"""Wrong states for chapter 23."""

from __future__ import annotations

from labhelpers.course.chapters import ch23_monitoring
from tests.lab.wrong_states.case import Case, faulty, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 23", "23.cluster", "paused", None, PAUSED),
    wrong("the maintenance of chapter 23 goes on", "23.home", "paused", None, PAUSED),
    wrong("a forgotten nofailover", "23.candidates", "never-leads", "pg-2",
          faulty(ch23_monitoring.NEVER_LEADS, node="pg-2")),
    wrong("replicas that replay tomorrow", "23.replay", "replay-delayed", None,
          faulty(ch23_monitoring.DELAYED_REPLAY, delay="1d"), fast=True),
)  # fmt: skip
