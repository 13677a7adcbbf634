"""Makes the attempts at a task from inside the chapter's kernel, and reads the card after each."""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import CYCLE_TIMEOUT_SECONDS, run_check
from labhelpers.jupyter.magics.task_card import TaskView
from labhelpers.lab.lab import open_lab
from tests.lab.tasks.declarations import Attempt, read_attempts, split_cells

ACCEPTED = "✓"
RECOVERY_SECONDS = 45.0


class Trainee:
    """Writes one line for each attempt to ``report``. A wrong verdict does not end the chapter."""

    def __init__(self, shell: Any, chapter: str, report: str) -> None:
        self._shell, self._chapter, self._report = shell, chapter, Path(report)
        self._lab = open_lab()

    def before_solution(self, check: str, lasting_tasks: Sequence[str]) -> None:
        for earlier in lasting_tasks:
            self._try(earlier, Attempt(f"it still holds at {check}", shows=None))
        for attempt in self._attempts(check, solved=False):
            self._try(check, attempt)

    def after_solution(self, check: str) -> None:
        for attempt in self._attempts(check, solved=True):
            self._try(check, attempt)
            if attempt.undo:
                self._try(check, Attempt(f"{attempt.name}: undone", shows=None, seconds=RECOVERY_SECONDS))

    def _attempts(self, check: str, *, solved: bool) -> list[Attempt]:
        return [attempt for attempt in read_attempts(self._chapter).get(check, ()) if attempt.solved == solved]

    def _try(self, check: str, attempt: Attempt) -> None:
        start = time.monotonic()
        try:
            is_right, card = self._judge(check, attempt)
        except LabError as error:
            is_right, card = False, f"its cells failed: {error}"
        with self._report.open("a", encoding="utf-8") as file:
            verdict = "passed" if is_right else f"FAILED (expected: {attempt.shows or ACCEPTED})"
            print(f"{verdict} {time.monotonic() - start:3.0f} s  {check}, {attempt.name} → {card}", file=file)
        self._run(attempt.undo)

    def _judge(self, check: str, attempt: Attempt) -> tuple[bool, str]:
        """Make the attempt. Return whether the card shows the expected words, and what it shows."""
        words = attempt.shows or ACCEPTED
        # Words that were there before prove nothing until Patroni has had the time to apply the attempt.
        is_stale = bool(attempt.do) and words in self._card(check, attempt.answer)
        self._run(attempt.do)
        earliest = time.monotonic() + (min(CYCLE_TIMEOUT_SECONDS, attempt.seconds) if is_stale else 0)
        cards: list[str] = []

        def is_decided() -> bool:
            cards.append(self._card(check, attempt.answer))
            is_false_tick = cards[-1] == ACCEPTED != words and not attempt.solved
            return is_false_tick or (words in cards[-1] and time.monotonic() >= earliest)

        try:
            wait_until(is_decided, goal=words, timeout=attempt.seconds, every=1.0)
        except WaitTimeoutError:
            cards.append(self._card(check, attempt.answer))
        return words in cards[-1], cards[-1]

    def _card(self, check: str, answer: str) -> str:
        return TaskView(run_check(self._lab, check, answers={check: answer})).status or ACCEPTED

    def _run(self, cells: str) -> None:
        for cell in split_cells(cells):
            exec(self._shell.transform_cell(cell), self._shell.user_ns)
