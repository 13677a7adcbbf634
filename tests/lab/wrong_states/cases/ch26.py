"""Wrong states for chapter 26."""

from __future__ import annotations

from labhelpers.course.chapters import ch26_security
from tests.lab.wrong_states.case import Case, faulty, stored, wrong

CASES: tuple[Case, ...] = (
    wrong("an intruder's callback", "26.callbacks", "suspicious-callback", None,
          faulty(ch26_security.INTRUDERS_CALLBACK, file="visitor")),
    wrong("a renewed key that only root can read", "26.certificates", "old-certificate", "pg-3",
          faulty(ch26_security.UNREADABLE_KEY, node="pg-3"), fast=True),
    wrong("paused after chapter 26", "26.cluster", "paused", None, stored({"pause": True}, {"pause": None})),
)  # fmt: skip
