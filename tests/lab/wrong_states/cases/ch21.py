"""Wrong states for chapter 21."""

from __future__ import annotations

from labhelpers.course.chapters import ch21_standby_clusters
from tests.lab.wrong_states.case import WHOLE, Case, faulty, wrong
from tests.lab.wrong_states.cases.shared import PAUSED

CASES: tuple[Case, ...] = (
    wrong("paused after chapter 21", "21.cluster", "paused", None, PAUSED),
    wrong("a standby of nobody", "21.writes", "standby-cluster", None,
          faulty(ch21_standby_clusters.STANDBY_CLUSTER, port="5441"),
          fast=True).given(WHOLE),
)  # fmt: skip
