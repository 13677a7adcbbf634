"""The card of a task: it notices by itself when the task is done, gives hints, and takes the answer to a question."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING

import ipywidgets

from labhelpers.common.i18n import tr
from labhelpers.course.checks import CheckResult, run_check
from labhelpers.course.toolkit.transient_task_checks import QuestionCheck
from labhelpers.jupyter.magics.check_results import merged, task_html
from labhelpers.lab import trainee_progress

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

POLL_SECONDS = 2.0
POLL_TIMEOUT_SECONDS = 3600.0
"""Polling stops after this time, so that a notebook that was left open does not query the nodes all night."""


class TaskCard:
    """The widget that shows the result of a task's check and keeps it up to date.

    Args:
        result: The check's first result.
        open_lab: Opens the lab with connections of its own, because a cell's command may occupy the notebook's.
        log_progress: Adds an entry to the progress log.
        answers: The notebook session's answers by check, which the card shares with ``%answer`` and ``%hint``.
    """

    def __init__(
        self,
        result: CheckResult,
        open_lab: Callable[[], Lab],
        log_progress: Callable[[trainee_progress.Line], None],
        answers: dict[str, str],
    ) -> None:
        self._result, self._open_lab, self._log_progress = result, open_lab, log_progress
        self._name, self._hints, self._answers = result.check.name, 0, answers
        self._closed = threading.Event()
        self._text = ipywidgets.HTML()
        self._hint = ipywidgets.Button(description=tr("Hint"))
        self._hint.on_click(lambda _: self._give_hint())
        self._controls = ipywidgets.HBox([self._hint])
        if isinstance(result.check, QuestionCheck):
            field = ipywidgets.Text(placeholder=tr("Your answer, then Enter"), continuous_update=False)
            field.observe(lambda change: self._answer(change.new), "value")
            self._controls.children = (field, self._hint)
        self.widget = ipywidgets.VBox([self._text, self._controls])
        self._draw()
        if not result.passed and not isinstance(result.check, QuestionCheck):
            threading.Thread(target=self._watch, name="workshop-task", daemon=True).start()

    def close(self) -> None:
        """Stop polling the nodes."""
        self._closed.set()

    def show(self, result: CheckResult) -> None:
        """Show a newer result of the card's check. A task that was done stays done.

        Args:
            result: The result; that of another check is ignored.
        """
        if result.check.name == self._name and not self._result.passed:
            self._result = result
            if result.passed and not self._closed.is_set():
                self._log_progress(result.to_progress_entry())
                self.close()
            self._draw()

    def _watch(self) -> None:
        deadline = time.monotonic() + POLL_TIMEOUT_SECONDS
        with closing(self._open_lab()) as lab:
            while not self._closed.wait(POLL_SECONDS) and time.monotonic() < deadline:
                self.show(run_check(lab, self._name))

    def _answer(self, text: str) -> None:
        self._answers[self._name] = text
        with closing(self._open_lab()) as lab:
            self.show(run_check(lab, self._name, answers=self._answers))

    def _give_hint(self) -> None:
        self._hints += 1
        self._hint.disabled = self._hints == 3
        self._log_progress(trainee_progress.HintEntry(self._name, self._hints))
        self._draw()

    def _draw(self) -> None:
        was_answered = self._answers.get(self._name)
        findings = merged(self._result.findings)[:1] if self._hints or was_answered else []
        self._text.value = task_html(self._result, findings, self._hints)
        self._controls.layout.display = "none" if self._result.passed else None
