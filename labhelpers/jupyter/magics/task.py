"""``%task``, ``%answer`` and ``%%solution``: the trainee acts, and a check judges the result."""

from __future__ import annotations

import ast
import datetime
import re
from dataclasses import dataclass
from typing import Any

from IPython.core.magic import cell_magic, line_magic, magics_class
from IPython.core.magic_arguments import argument
from IPython.display import display
from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import language, tr
from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.authoring.tasks import ChapterTask, tasks_of
from labhelpers.course.checks import PROPAGATION_TIMEOUT_SECONDS, Check, CheckFailedError, find_check, run_check
from labhelpers.course.toolkit.questions import QuestionCheck
from labhelpers.jupyter.flow import Action, current_cell_id, current_step
from labhelpers.jupyter.magics.arguments import parse, with_arguments, without_comment
from labhelpers.jupyter.magics.base import NotebookSession, WorkshopMagics
from labhelpers.jupyter.magics.errors import TaskNotDoneError
from labhelpers.jupyter.magics.failed_step import checks_above
from labhelpers.jupyter.magics.shell.output import wrapped
from labhelpers.jupyter.magics.task_card import TaskCard, TaskView
from labhelpers.jupyter.widgets.display import STATUS, NotebookCanvas, card, folded, markup
from labhelpers.lab import progress
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology

TRAINEE_TIMEOUT_SECONDS = 20.0
"""Seconds to wait for a trainee's own solution to take effect, such as a new copy of a replica. Running the
chapter's solution meanwhile would disturb it."""
SOLUTION_TIMEOUT_SECONDS = 90.0
"""Seconds to wait for the chapter's solution to take effect."""
RUN_ALL_INTERVAL = datetime.timedelta(seconds=0.25)
"""A plain JupyterLab does not tell the kernel about "Run All", but it then sends the requests of all cells at once. A
person needs longer than this to get from a task's card to its solution, which is two cells below."""
TASK = argument("task", metavar="TASK", help="the task's number in the open chapter, or the name of a check")


@dataclass(frozen=True, slots=True)
class _ShownCard:
    card: TaskCard
    requested_at: datetime.datetime | None


@magics_class
class ExerciseMagics(WorkshopMagics):
    """The magics ``%task``, ``%answer`` and ``%%solution``."""

    def __init__(self, shell: Any, session: NotebookSession) -> None:
        super().__init__(shell, session)
        self._cards: dict[int | str, _ShownCard] = {}
        self._current: ChapterTask | None = None
        if shell:
            shell.events.register("post_run_cell", self._check_cards_again)

    @with_arguments
    @TASK
    @line_magic
    def task(self, line: str) -> None:
        """Show a card that notices by itself when the task is done, and offers hints and the solution."""
        check, task = self._find(parse(self.task, without_comment(line)).task)
        self.session.task = check.name
        self.session.failed_check = None
        self._current = task
        step, previous = current_step(self.shell), self._cards.get(_key(check, task))
        self.session.answers.pop(check.name, None)
        self.session.skipped_tasks.discard(check.name)
        lab = self.session.lab_for_checks()
        view = TaskView(run_check(lab, check.name), task)
        if in_batch():
            NotebookCanvas().draw(view.as_html(), view.as_text())
            return
        reloaded = previous.card if step and previous and not previous.card.is_finished else None
        submission = reloaded.view.submission if reloaded else step.submission if step else None
        if submission and submission.text and isinstance(check, QuestionCheck):
            view = view.with_submission(submission)
            self.session.answers[check.name] = submission.text
        for shown in self._cards.values():
            shown.card.close()
        earlier = checks_above(self.session, current_cell_id(self.shell))
        task_card = TaskCard(view, lambda: Lab(lab.topology), self.log_progress, self.session.answers, step, earlier)
        if reloaded:
            task_card.take_over(reloaded)
        self._cards[_key(check, task)] = _ShownCard(task_card, self._requested_at())
        task_card.display()

    @with_arguments
    @argument("words", nargs="+", metavar="ANSWER", help="what you have found out")
    @line_magic
    def answer(self, line: str) -> None:
        """Answer the question of the present task, as in the field on its card."""
        text, name = " ".join(parse(self.answer, line).words), self.session.task
        if name is None or not isinstance(check := find_check(name), QuestionCheck):
            raise UsageError(tr("No question is open. Continue the chapter until its card appears."))
        self.session.answers[name] = text
        self._require_done(check, self._current, 0.0)

    @with_arguments
    @TASK
    @cell_magic
    def solution(self, line: str, cell: str) -> None:
        """Run the cell only if the task is not done, then wait until it is: a trainee's own work stays.

        An open task is solved only on request from its card, or by "Run All". The solution of a question changes
        nothing, so it also runs after the right answer.
        """
        check, task = self._find(parse(self.solution, without_comment(line)).task)
        shown = self._cards.get(_key(check, task))
        if step := current_step(self.shell):
            self._end_task(step.action, check, task, cell)
            return
        is_attended = self._is_attended(shown)
        may_solve = not is_attended or (shown is not None and shown.card.solution_requested)
        canvas = NotebookCanvas()
        if isinstance(check, QuestionCheck):
            view = shown.card.view if shown else self._inspect(check, task, 0.0)
        elif is_attended:
            timeout = TRAINEE_TIMEOUT_SECONDS if may_solve else PROPAGATION_TIMEOUT_SECONDS
            _show_note(canvas, tr("Checking whether the task is done, for up to {seconds:g} s …", seconds=timeout))
            view = self._inspect(check, task, timeout)
        else:
            view = self._inspect(check, task, 0.0)
        if not view.result.passed and not may_solve:
            canvas.draw(Markup(), "")
            raise _not_done_error(view, has_card=shown is not None)
        self.session.task = None
        if shown:
            shown.card.close()
        if not view.result.passed and not is_attended:  # otherwise the card has logged it
            self.log_progress(progress.SolutionEntry(check.name))
        if isinstance(check, QuestionCheck):
            self._show_answer(check, cell, canvas)
        elif view.result.passed:
            canvas.draw_success(tr("Already done: the solution is not needed."))
        else:
            _show_note(canvas, tr("The task is not done yet: running the solution."), STATUS)
            self._run(cell)
            self._require_done(check, task, SOLUTION_TIMEOUT_SECONDS)

    def _check_cards_again(self, result: Any) -> None:
        """Take each cell that has ended for an attempt, except the one that shows the card."""
        if result and not result.info.raw_cell.startswith("%task"):
            for shown in self._cards.values():
                shown.card.check_again()

    def _end_task(self, action: Action, check: Check, task: ChapterTask | None, solution: str) -> None:
        """Do what the trainee chose on a task's card. The card stays open if the solution fails."""
        shown = self._cards.get(_key(check, task))
        is_question = isinstance(check, QuestionCheck)
        is_done = shown is not None and shown.card.view.result.passed
        if action == "solve" and not is_done and not is_question:
            is_done = self._inspect(check, task, 0.0).result.passed
        if action == "skip" and not is_done:
            self.session.skipped_tasks.add(check.name)
        must_solve = not is_done and (is_question or action == "solve")
        if must_solve and not (shown and shown.card.solution_requested):  # otherwise the card has logged it
            self.log_progress(progress.SolutionEntry(check.name))
        if shown:
            shown.card.close()
            if action != "solve":
                shown.card.finish()
        if must_solve:
            _show_solution(solution)
            if isinstance(check, QuestionCheck):
                self._show_answer(check, solution, NotebookCanvas())
            else:
                self._run(solution)
                self._require_done(check, task, SOLUTION_TIMEOUT_SECONDS)
        elif is_question:
            self._show_after_right_answer(solution)
        self.session.task = None
        if shown:
            shown.card.finish()

    def _show_after_right_answer(self, solution: str) -> None:
        """Show the solution's output, to which the text below may refer, without repeating the trainee's own."""
        previous_code = self.names.get("_i", "")  # IPython's variable
        if previous_code.startswith("%task"):  # the trainee has used a terminal
            _show_solution(solution)
            self._run(solution)
        elif re.sub(r"(?m)^#.*", "", previous_code).split() != solution.split():
            with folded(tr("The solution, and its output")):
                NotebookCanvas().draw(wrapped(solution.strip()), solution.strip())
                self._run(solution)

    def _show_answer(self, check: QuestionCheck, solution: str, canvas: NotebookCanvas) -> None:
        self._run(solution)
        _show_note(canvas, tr("The answer: {answer}", answer=check.lookup.answers(self.session.lab_for_checks())[0]))

    def _find(self, word: str) -> tuple[Check, ChapterTask | None]:
        """Return the check that a task's number or a check's name stands for, and the task if it was a number."""
        if not word.isdecimal():
            return find_check(word), None
        if self.session.chapter is None:
            raise LabError(
                tr("No chapter is open in this notebook. Run its first cell, %chapter, then this one again.")
            )
        [file] = choose([self.session.chapter], chapter_files())
        for task in tasks_of(read_chapter(file.source, load_topology().edition), language()):
            if str(task.number) == word:
                return find_check(task.check), task
        raise UsageError(tr("Chapter {chapter} has no task {number}.", chapter=file.number, number=word))

    def _requested_at(self) -> datetime.datetime | None:
        """Return when JupyterLab sent the present cell, by the browser's clock; None if another program sent it."""
        shell: Any = self.shell
        cell_id = current_cell_id(shell)
        # VS Code queues cells itself, so a few Shift+Enter behind a slow cell would look like "Run All".
        return shell.get_parent()["header"]["date"] if cell_id and not cell_id.startswith("vscode-") else None

    def _is_attended(self, shown: _ShownCard | None) -> bool:
        """Return whether a person ran the present cell, other than together with the task's card."""
        if in_batch():
            return False
        now, card_time = self._requested_at(), shown.requested_at if shown else None
        return not (now and card_time and now - card_time < RUN_ALL_INTERVAL)

    def _require_done(self, check: Check, task: ChapterTask | None, timeout: float) -> None:
        view = self._inspect(check, task, timeout)
        if not view.result.passed:
            self.session.failed_check = check.name
            raise CheckFailedError([view.result])
        NotebookCanvas().draw(view.as_html(), view.as_text(), report=STATUS)

    def _inspect(self, check: Check, task: ChapterTask | None, timeout: float) -> TaskView:
        """Run the check for up to ``timeout`` seconds, and update the task's card."""
        result = run_check(self.session.lab_for_checks(), check.name, timeout=timeout, answers=self.session.answers)
        if shown := self._cards.get(_key(check, task)):
            shown.card.show(result)
        return TaskView(result, task, self.session.answers.get(check.name, ""))

    def _run(self, cell: str) -> None:
        """Run a cell's code and display the value of its last expression, such as the rows of ``%%sql``."""
        assert self.shell is not None
        # Not run_cell: it shows an error but does not raise it, so the cell would seem to succeed.
        module = ast.parse(self.shell.transform_cell(cell))
        last = module.body.pop() if module.body and isinstance(module.body[-1], ast.Expr) else None
        exec(compile(module, "<solution>", "exec"), self.names)
        if isinstance(last, ast.Expr):
            value = eval(compile(ast.Expression(last.value), "<solution>", "eval"), self.names)
            if value is not None:
                display(value)


def _key(check: Check, task: ChapterTask | None) -> int | str:
    """Identify a card. Two tasks of a chapter may have the same check."""
    return task.number if task else check.name


def _not_done_error(view: TaskView, *, has_card: bool) -> TaskNotDoneError:
    if not has_card:
        return TaskNotDoneError(tr("The task is not done yet. Run the folded %task cell above to see it."))
    return TaskNotDoneError(
        tr(
            "The task is not done yet ({observed}). To have it done for you, click “Show solution” on its card and "
            "run this cell again.",
            observed=view.observed,
        )
    )


def _show_note(canvas: NotebookCanvas, text: str, report: object = None) -> None:
    canvas.draw(card(markup('<span style="{MUTED}">{}</span>', text)), text, report=report)


def _show_solution(solution: str) -> None:
    """Show the commands whose output follows, because their cell is hidden."""
    title, code = tr("The solution, and its output:"), solution.strip()
    NotebookCanvas().draw(card(markup('<span style="{MUTED}">{}</span>', title) + wrapped(code)), f"{title}\n{code}")
