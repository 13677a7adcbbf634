"""``%task``, ``%answer`` and ``%%solution``: the trainee acts, and a check judges the result."""

from __future__ import annotations

from typing import TYPE_CHECKING

from IPython.core.magic import cell_magic, line_magic, magics_class
from IPython.core.magic_arguments import argument

from labhelpers.common.batch_detection import in_batch
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.course.checks import CheckFailedError, CheckResult, find_check, run_check
from labhelpers.course.toolkit.transient_task_checks import QuestionCheck
from labhelpers.jupyter.magics.arguments import parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.check_results import task_html, task_text
from labhelpers.jupyter.widgets.output_style_and_updates import MUTED, STATUS, NotebookCanvas, card, draw_widget, escape
from labhelpers.lab import trainee_progress

if TYPE_CHECKING:
    from labhelpers.jupyter.magics.task_card import TaskCard

TRAINEE_TIMEOUT_SECONDS = 20.0
"""Seconds to wait for a trainee's own solution to take effect, such as a new copy of a replica. Running the
chapter's solution meanwhile would disturb it."""
SOLUTION_TIMEOUT_SECONDS = 90.0
"""Seconds to wait for the chapter's solution to take effect."""


@magics_class
class ExerciseMagics(WorkshopMagics):
    """The magics ``%task``, ``%answer`` and ``%%solution``."""

    _card: TaskCard | None = None

    @with_arguments
    @argument("name", metavar="CHECK", help="the check that tells whether the task is done")
    @line_magic
    def task(self, line: str) -> None:
        """Show a card that notices by itself when that check passes, and gives hints until then."""
        name = self.session.task = find_check(parse(self.task, line).name).name
        self.session.answers.pop(name, None)
        lab = self.session.lab()
        result = run_check(lab, name)
        if in_batch():
            NotebookCanvas().draw(task_html(result), task_text(result))
            return
        from labhelpers.jupyter.magics.task_card import TaskCard
        from labhelpers.lab.lab import Lab

        if self._card:
            self._card.close()
        self._card = TaskCard(result, lambda: Lab(lab.topology), self.log_progress, self.session.answers)
        draw_widget(NotebookCanvas(), self._card.widget, task_html(result), task_text(result))

    @with_arguments
    @argument("words", nargs="+", metavar="ANSWER", help="what you have found out")
    @line_magic
    def answer(self, line: str) -> None:
        """Answer the question of the present task, as in the field on its card."""
        text, name = " ".join(parse(self.answer, line).words), self.session.task
        if name is None or not isinstance(find_check(name), QuestionCheck):
            raise UsageError(tr("No question is open. Run the cell %task below the question first."))
        self.session.answers[name] = text
        self._require_done(name, 0.0)

    @with_arguments
    @argument("name", metavar="CHECK", help="the check that tells whether the task is done")
    @cell_magic
    def solution(self, line: str, cell: str) -> None:
        """Run the cell only while that check fails, then wait until it passes: a trainee's own work stays.

        The solution of a question changes nothing, so it always runs.
        """
        check = find_check(parse(self.solution, line).name)
        name = check.name
        self.session.task = None
        canvas = NotebookCanvas()
        if isinstance(check, QuestionCheck):
            if not self._check(name, 0.0).passed:
                self.log_progress(trainee_progress.SolutionEntry(name))
            self._run(name, cell)
            _show_note(canvas, tr("The answer: {answer}", answer=check.lookup.answers(self.session.lab())[0]))
            return
        if not in_batch():  # in a batch, no trainee has just tried the task
            _show_note(
                canvas, tr("Looking for up to {seconds:g} s whether it is done …", seconds=TRAINEE_TIMEOUT_SECONDS)
            )
        if self._check(name, 0.0 if in_batch() else TRAINEE_TIMEOUT_SECONDS).passed:
            canvas.draw_success(tr("Already done: the solution is not needed."))
            return
        _show_note(canvas, tr("{name} does not pass yet: running the solution.", name=name), STATUS)
        self.log_progress(trainee_progress.SolutionEntry(name))
        if self._card:
            self._card.close()
        self._run(name, cell)
        self._require_done(name, SOLUTION_TIMEOUT_SECONDS)

    def _require_done(self, name: str, timeout: float) -> None:
        result = self._check(name, timeout)
        if not result.passed:
            raise CheckFailedError([result])
        NotebookCanvas().draw(task_html(result), task_text(result), report=STATUS)

    def _check(self, name: str, timeout: float) -> CheckResult:
        result = run_check(self.session.lab(), name, timeout=timeout, answers=self.session.answers)
        if self._card:
            self._card.show(result)
        return result

    def _run(self, name: str, cell: str) -> None:
        assert self.shell is not None
        # Not run_cell: it shows an error but does not raise it, so the cell would seem to succeed.
        exec(compile(self.shell.transform_cell(cell), f"<solution of {name}>", "exec"), self.names)


def _show_note(canvas: NotebookCanvas, text: str, report: object = None) -> None:
    canvas.draw(card(f'<span style="{MUTED}">{escape(text)}</span>'), text, report=report)
