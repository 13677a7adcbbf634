"""The card of a task: it follows the lab's state, takes the answer to a question, and shows hints and the solution."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace

import ipywidgets
from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.course.authoring.tasks import ChapterTask
from labhelpers.course.checks import run_check
from labhelpers.course.earlier_checks import failures
from labhelpers.course.toolkit.check import Check, CheckResult
from labhelpers.course.toolkit.questions import WRONG_ANSWER, QuestionCheck
from labhelpers.jupyter.flow import Action, Step, Submission
from labhelpers.jupyter.magics.check_results import merged
from labhelpers.jupyter.widgets.display import GOOD, LINE, WARN, NotebookCanvas, card, draw_widget, markup
from labhelpers.lab import progress
from labhelpers.lab.lab import Lab


@dataclass(frozen=True, slots=True)
class TaskView:
    """What a task's card says at one moment.

    Attributes:
        result: The latest result of the task's check.
        task: The task in its chapter; None for a check that ``%task`` was given by name.
        answer: The trainee's answer, if the task is a question.
    """

    result: CheckResult
    task: ChapterTask | None = None
    answer: str = ""

    @property
    def submission(self) -> Submission:
        """The answer and its verdict."""
        findings = self.result.findings
        reason = findings[0].observed if findings and findings[0].key == WRONG_ANSWER else ""
        return Submission(self.answer, self.result.passed, reason)

    def with_submission(self, submission: Submission) -> TaskView:
        """Return the view of an unanswered question as it was after this answer."""
        findings = self.result.findings
        if submission.is_right:
            findings = ()
        elif submission.reason:
            findings = (replace(findings[0], key=WRONG_ANSWER, observed=submission.reason),)
        return replace(self, result=replace(self.result, findings=findings), answer=submission.text)

    @property
    def colour(self) -> str:
        """The CSS colour of the card's edge."""
        return GOOD if self.result.passed else WARN

    @property
    def heading(self) -> str:
        """The first line, such as "○ Task 2 of 6 · Goal: pg-2 is the leader"."""
        task = self.task
        name = tr("Task {number} of {total}", number=task.number, total=task.total) if task else tr("Task")
        check = self.result.check
        if self.result.passed:
            return f"✓ {name} · {check.title}"
        # Unlike a question's, the title is a statement, which would seem to contradict the status below it.
        goal = check.title if isinstance(check, QuestionCheck) else tr("Goal: {title}", title=check.title)
        return f"○ {name} · {goal}"

    @property
    def observed(self) -> str:
        """The first problem that the check found, without a final period; empty if the task is done."""
        if self.result.passed:
            return ""
        finding = merged(self.result.findings)[0]
        observed, nodes = finding.observed.removesuffix("."), ", ".join(finding.node.split())
        return tr("{observed} (checked on {nodes})", observed=observed, nodes=nodes) if nodes else observed

    @property
    def given_answer(self) -> str:
        """A line such as "Your answer: pg-2"; empty without an answer."""
        return tr("Your answer: {answer}", answer=self.answer) if self.answer else ""

    @property
    def status(self) -> str:
        """The second line, such as "Now: pg-3 is the leader."; once the task is done, the answer if there is one."""
        if self.result.passed:
            return self.given_answer
        if self.result.findings[0].key == WRONG_ANSWER:
            return tr("Your answer is not accepted: {reason}.", reason=self.observed)
        return tr("Now: {observed}.", observed=self.observed)

    @property
    def hints(self) -> list[str]:
        """The hints for the first problem; its command is ``Markup``."""
        if self.result.passed:
            return []
        finding = merged(self.result.findings)[0]
        hints = [hint for hint in (finding.hint, finding.remedy) if hint]
        listing = '<pre style="margin:3px 0;padding:4px 8px;{MONO};background-color:{FAINT}">{}</pre>'
        return [*hints, markup(listing, finding.command.rstrip())] if finding.command else hints

    @property
    def solution(self) -> Markup:
        """The HTML of the chapter's solution; empty if it is not known."""
        from nbconvert.filters import markdown2html  # slow to import, and seldom needed

        return Markup(markdown2html(self.task.solution_markdown) if self.task else "")

    def as_text(self) -> str:
        """Return the heading and the status as plain text."""
        return f"{self.heading}\n{self.status}".rstrip()

    def as_html(self) -> Markup:
        """Return the heading and the status as a card, for a reader without a kernel."""
        return card(markup("<b>{}</b><div>{}</div>", self.heading, self.status), self.colour)


POLL_SECONDS = 2.0
SLOW_CHECK_SECONDS = 3.0
"""After this time, a check that is still running is announced. The card cannot see an attempt in a terminal."""
POLL_TIMEOUT_SECONDS = 3600.0
"""Polling stops after this time, so that a notebook that was left open does not query the nodes all night."""


class TaskCard:
    """The widget that shows the result of a task's check and keeps it up to date.

    Args:
        open_lab: Opens the lab with connections of its own, because a cell's command may occupy the notebook's.
        log_progress: Adds an entry to the progress log.
        answers: The notebook session's answers by check, which the card shares with ``%answer`` and ``%hint``.
        step: The card's cell, if the notebook waits there until the card tells it to go on.
        earlier_checks: The checks that may explain why the lab has no answer to a question.

    Attributes:
        widget: The widget to display.
        solution_requested: True once the trainee has clicked "Show solution".
        is_finished: True once the notebook has gone on.
    """

    def __init__(
        self,
        view: TaskView,
        open_lab: Callable[[], Lab],
        log_progress: Callable[[progress.Line], None],
        answers: dict[str, str],
        step: Step | None = None,
        earlier_checks: Sequence[Check] = (),
    ) -> None:
        self._earlier_checks, self._was_done = earlier_checks, view.result.passed
        self.view = view
        self._open_lab = open_lab
        self._log_progress = log_progress
        self._name = view.result.check.name
        self._hints_shown = 0
        self._answers = answers
        self._is_question = isinstance(view.result.check, QuestionCheck)
        self.solution_requested = self.is_finished = False
        self._step, self._canvas = step, NotebookCanvas()
        self._closed, self._attempted = threading.Event(), threading.Event()
        self._is_checking = False
        self._drawing = threading.Lock()  # the polling thread and the kernel's both draw
        self._text, self._solution = ipywidgets.HTML(), ipywidgets.HTML()
        self._field = ipywidgets.Text(view.answer, placeholder=tr("Your answer, then Enter"), continuous_update=False)
        self._field.observe(lambda change: self._answer(change.new), "value")
        self._hint_button = ipywidgets.Button(layout={"width": "auto"})
        self._hint_button.on_click(lambda _: self._give_hint())
        self._solution_button = ipywidgets.Button(description=tr("Show solution"), layout={"width": "auto"})
        self._solution_button.on_click(lambda _: self._show_solution())
        self._continue_button = self._request_button(tr("Continue"), "continue", "primary")
        self._check_button = self._request_button(tr("Check again"), "run")
        self._solve_button = self._request_button(tr("Run it for me"), "solve")
        self._skip_button = self._request_button(tr("Skip"), "skip")
        help_buttons = [self._hint_button, self._solution_button, self._solve_button, self._skip_button]
        controls = ipywidgets.HBox([self._field, self._continue_button, self._check_button, *help_buttons])
        controls.layout.flex_flow = "row wrap"
        layout = {"border": f"1px solid {LINE}", "padding": "6px 12px", "max_width": "60em"}
        self.widget = ipywidgets.VBox([self._text, self._solution, controls], layout=layout)
        self.widget.add_class("workshop-task").add_class("workshop-card")
        self._draw()
        if not self._is_question:
            threading.Thread(target=self._watch, name="workshop-task", daemon=True).start()
        elif view.answer and not view.result.passed and not view.submission.reason:
            self._answer(view.answer)  # the lab could not judge it before

    def display(self) -> None:
        """Show the card in the output of the running cell."""
        draw_widget(self._canvas, self.widget, self.view.as_html(), self.view.as_text())

    def take_over(self, previous: TaskCard) -> None:
        """Keep the hints, the solution and the success that an earlier card of this task showed."""
        self._hints_shown, self.solution_requested = previous._hints_shown, previous.solution_requested
        if not self._is_question and self.view.result.passed and not previous._was_done:
            self._log_progress(self.view.result.to_progress_entry())
        self._was_done |= previous._was_done
        self._draw()

    def finish(self) -> None:
        """Replace the widget with HTML, which outlasts the kernel."""
        self.is_finished, view = True, self.view
        solution = markup(
            '<details><summary style="{MUTED}">{}</summary>{}</details>', tr("Show solution"), view.solution
        )
        lines = [view.given_answer, view.status if view.submission.reason else ""]
        answer = Markup().join(markup('<div style="overflow-wrap:anywhere">{}</div>', line) for line in lines if line)
        html = card(markup("<b>{}</b>", view.heading) + answer + solution, GOOD if view.result.passed else LINE)
        self._canvas.draw(html, "\n".join(filter(None, [view.heading, *lines])))

    def close(self) -> None:
        """Stop polling the nodes. The card then no longer claims to show the present state."""
        self._closed.set()
        self._is_checking = False
        self._draw()

    def check_again(self) -> None:
        """After a new attempt: withdraw the verdict until a check that began after the attempt has ended."""
        if not self._is_question:
            self._attempted.set()
            self._announce_check()

    def show(self, result: CheckResult) -> None:
        """Show a newer result of the card's check. A right answer stays right, but a task can become undone."""
        if self._is_question and self.view.result.passed:
            result = self.view.result
        else:
            self.view = replace(self.view, result=result, answer=self._answers.get(self._name, ""))
        self._is_checking = False
        if self._is_question and self._step:
            self._step.keep(self.view.submission)
        if result.passed and not self._was_done and not self._closed.is_set():
            self._log_progress(result.to_progress_entry())
        self._was_done |= result.passed
        self._draw()

    def _request_button(self, label: str, action: Action, style: str = "") -> ipywidgets.Button:
        button = ipywidgets.Button(description=label, button_style=style, layout={"width": "auto"})
        if step := self._step:
            button.on_click(lambda _: step.request(action))
        return button

    def _watch(self) -> None:
        deadline = time.monotonic() + POLL_TIMEOUT_SECONDS
        try:
            with closing(self._open_lab()) as lab:
                while not self._closed.is_set() and time.monotonic() < deadline:
                    self._attempted.wait(POLL_SECONDS)
                    if not self._closed.is_set():
                        self._poll(lab)
        finally:
            self.close()

    def _poll(self, lab: Lab) -> None:
        self._attempted.clear()
        announcement = threading.Timer(SLOW_CHECK_SECONDS, self._announce_check)
        if not self.view.result.passed:
            announcement.start()
        result = run_check(lab, self._name)
        announcement.cancel()
        if not self._closed.is_set() and not self._attempted.is_set():  # otherwise the lab may have changed since
            self.show(result)

    def _announce_check(self) -> None:
        if not self._closed.is_set():
            self._is_checking = True
            self._draw()

    def _answer(self, text: str) -> None:
        self._answers[self._name] = text
        self._announce_check()
        with closing(self._open_lab()) as lab:
            result = run_check(lab, self._name, answers=self._answers)
            is_judged = result.passed or not text or result.findings[0].key == WRONG_ANSWER
            if not is_judged and (cause := next(failures(lab, self._earlier_checks), None)):
                result = replace(result, findings=cause.findings)
            self.show(result)

    def _give_hint(self) -> None:
        self._hints_shown += 1
        self._log_progress(progress.HintEntry(self._name, self._hints_shown))
        self._draw()

    def _show_solution(self) -> None:
        if not self.view.result.passed:
            self._log_progress(progress.SolutionEntry(self._name))
        self.solution_requested = True
        self._draw()

    def _status(self) -> str:
        if self._is_checking:
            if self.view.observed and not self._is_question:
                return tr("Checking … (before: {observed})", observed=self.view.observed)
            return tr("Checking …")
        if self._closed.is_set() and self.view.observed and not self._is_question:
            if self._step:
                return tr("Last seen: {state}.", state=self.view.observed)
            return tr("Last seen: {observed}. Run this cell again to update the card.", observed=self.view.observed)
        if self._was_done and self.view.observed:
            return tr("This goal was reached, but no longer holds: {observed}.", observed=self.view.observed)
        return self.view.status

    def _offer(self) -> str:
        if self.view.result.passed or (self._step and self._is_question):
            return ""
        if self._step:
            return tr("Type it yourself, or have it run for you. If you skip the task, later steps may fail.")
        return tr("Type it yourself, or run the folded %%solution cell below.")

    def _draw(self) -> None:
        with self._drawing:
            view = self.view
            hints, is_done = view.hints, view.result.passed
            heading = view.heading.replace("✓", "○", 1) if self._is_checking else view.heading
            rows = [markup("<b>{}</b>", heading), markup('<span role="status">{}</span>', self._status())]
            rows += [
                markup('<div style="display:flex;gap:6px">→ <div>{}</div></div>', hint)
                for hint in hints[: self._hints_shown]
            ]
            style = "line-height:1.5;overflow-wrap:anywhere"  # a quoted setting may be one long word
            self._text.value = Markup().join(markup('<div style="{}">{}</div>', style, row) for row in rows)
            self.widget.layout.border_left = f"4px solid {LINE if self._is_checking else view.colour}"
            self._hint_button.description = tr(
                "Hint {number} of {total}", number=self._hints_shown + 1, total=len(hints)
            )
            if self.solution_requested:
                self._solution.value = markup(
                    '<div class="jp-RenderedHTMLCommon" style="line-height:1.5">{}<div style="{MUTED}">{}</div></div>',
                    view.solution,
                    self._offer(),
                )
            (self.widget.add_class if is_done else self.widget.remove_class)("workshop-done")
            is_open = self._step is not None and not is_done
            for widget, is_visible in (
                (self._field, self._is_question and not is_done),
                (self._hint_button, self._hints_shown < len(hints)),
                (self._solution_button, not self.solution_requested),
                (self._solution, self.solution_requested),
                (self._continue_button, self._step is not None and self._was_done),
                (self._check_button, is_open and self._closed.is_set()),
                (self._solve_button, is_open and self.solution_requested),
                (self._skip_button, is_open and (self.solution_requested or self._is_question)),
            ):
                widget.layout.display = None if is_visible else "none"
