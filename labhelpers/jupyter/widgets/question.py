"""Prediction questions, which are asked before an experiment and compared with the measurement after it.

The answer given is kept for the comparison. A batch run uses the question's default answer, which is not shown as the
trainee's own. Once the outcome is known the question is closed.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

from markupsafe import Markup

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import decimal, tr
from labhelpers.common.yaml_text import YamlMistakeError, load_prose
from labhelpers.jupyter.flow import Step
from labhelpers.jupyter.widgets.display import BAD, GOOD, LINE, MUTED, WARN, NotebookCanvas, card, draw_widget, markup
from labhelpers.lab import progress

YES, NO = ("true", "yes", "oui", "vrai"), ("false", "no", "non", "faux")
_TITLE = Markup('<div style="font-weight:600;margin:0 0 4px 0">{}</div>')


@dataclass(frozen=True, slots=True)
class Choice:
    """One answer to a question, with the condition under which it is right.

    Attributes:
        label: The text that the trainee reads.
        holds: The expected value, or an expression over ``value``.
        is_expression: True if ``holds`` is an expression.
    """

    label: str
    holds: str
    is_expression: bool = False

    def is_right(self, measured: Any) -> bool:
        """Return whether this answer fits a measured value.

        Args:
            measured: The value. Text is compared without regard to case, and a boolean with yes or no in either
                language.

        Returns:
            True if the value equals the expected one, or satisfies the expression.
        """
        if self.is_expression:
            try:
                return bool(eval(self.holds, {"__builtins__": {}}, {"value": measured}))
            except TypeError:  # nothing, or not a number, was measured: it does not fit
                return False
        expected_text, actual_text = self.holds.strip().casefold(), _as_text(measured).casefold()
        if isinstance(measured, bool):
            return expected_text in (YES if measured else NO)
        try:
            return float(expected_text.replace(",", ".")) == float(measured)
        except (TypeError, ValueError):
            return expected_text == actual_text

    def distance(self, measured: Any) -> float | None:
        """Return how far a measured number is from the nearest one that this answer allows.

        Returns:
            The distance in the value's unit, 0 for a right answer; None if the value is not a number, or the answer
            names none.
        """
        if isinstance(measured, bool) or not isinstance(measured, int | float):
            return None
        if self.is_right(measured):
            return 0.0
        return min((abs(measured - limit) for limit in _limits(self.holds)), default=None)


def _limits(condition: str) -> list[float]:
    """Return the numbers that a condition compares ``value`` with: 20 and 45 for ``20 <= value <= 45``."""
    try:
        tree = ast.parse(condition.strip(), mode="eval")
    except (SyntaxError, ValueError):  # the answer is plain text
        return []
    operands = [[part.left, *part.comparators] for part in ast.walk(tree) if isinstance(part, ast.Compare)]
    limits = []
    for side in chain([tree.body], *operands):
        with suppress(ValueError):
            limits.append(ast.literal_eval(side))
    return [limit for limit in limits if isinstance(limit, int | float) and not isinstance(limit, bool)]


@dataclass(slots=True)
class Quiz:
    """A prediction question, its answers, and the chosen one.

    Attributes:
        key: The name by which ``%outcome`` finds the question.
        text: The question.
        answers: The possible answers.
        chosen: The index of the chosen answer; at first that of the default.
        touched: True once a person has chosen.
        skipped: True if a person went on without choosing.
        closed: True once the answer can no longer be changed.
        canvas: The output that shows the question, once it is shown.
        widget: The widget with the radio buttons, while the question is open.
    """

    key: str
    text: str
    answers: tuple[Choice, ...]
    chosen: int
    touched: bool = False
    skipped: bool = False
    closed: bool = False
    canvas: NotebookCanvas | None = field(default=None, repr=False)
    widget: Any = field(default=None, repr=False)

    @property
    def label(self) -> str:
        """The text of the chosen answer."""
        return self.answers[self.chosen].label

    def verdict(self, measured: Any) -> bool | None:
        """Return whether the chosen answer fits a measured value.

        Args:
            measured: The value of the expression of ``%outcome``.

        Returns:
            True or False; None if no answer fits.
        """
        right_answers = self.right_answers(measured)
        return self.answers[self.chosen] in right_answers if right_answers else None

    def right_answers(self, measured: Any) -> list[Choice]:
        """Return the answers that fit a measured value.

        Args:
            measured: The value of the expression of ``%outcome``.

        Returns:
            The answers in their order; possibly none.
        """
        return [answer for answer in self.answers if answer.is_right(measured)]


def _as_text(value: Any) -> str:
    return decimal(value) if isinstance(value, float) else str(value)


def parse_question(key: str, body: str) -> Quiz:
    """Parse the YAML of a ``%%predict`` cell.

    ``answers`` is a list of strings, or of ``text: condition`` where the condition is a value or an expression over
    ``value`` (``value < 3``). ``default`` is one of the texts, or its number, from 1.

    Args:
        key: The name by which ``%outcome`` finds the question.
        body: The cell's YAML, with ``question``, ``answers`` and optionally ``default``.

    Returns:
        The question, with its default chosen.

    Raises:
        UsageError: The cell is not YAML of that form.
    """
    where = f"%%predict {key}"
    try:
        document = load_prose(body)
    except YamlMistakeError as mistake:
        raise _usage_error(where, tr("not YAML ({problem})", problem=mistake)) from mistake
    if not isinstance(document, Mapping):
        raise _usage_error(where, tr("write question:, answers: and default:"))
    question, items = document.get("question"), document.get("answers")
    if not isinstance(question, str) or not question.strip():
        raise _usage_error(where, tr("question: is missing"))
    if not isinstance(items, list) or len(items) < 2:
        raise _usage_error(where, tr("answers: needs at least two entries"))
    answers = tuple(_answer(where, item) for item in items)
    labels = [answer.label for answer in answers]
    default = str(document.get("default", labels[0])).strip()
    if default in labels:
        chosen = labels.index(default)
    elif default.isdigit() and 1 <= int(default) <= len(labels):
        chosen = int(default) - 1
    else:
        raise _usage_error(where, tr("default: {default} is not one of the answers", default=default))
    return Quiz(key, question.strip(), answers, chosen)


def _answer(where: str, item: Any) -> Choice:
    if isinstance(item, Mapping) and len(item) == 1:
        ((label, holds),) = item.items()
        return condition_of(where, str(holds), str(label))
    if isinstance(item, str):
        return Choice(item.strip(), item)
    raise _usage_error(where, tr("{item!r} is not an answer", item=item))


def condition_of(where: str, holds: str, label: str = "") -> Choice:
    """Parse a condition for a measured value.

    Args:
        holds: The expected value, or an expression such as ``value < 3``.

    Raises:
        UsageError: The expression is invalid, or does more than compare ``value``.
    """
    is_expression = "value" in holds
    if is_expression:
        _check_expression(where, holds)
    return Choice(label.strip(), holds, is_expression)


_COMPARISONS = (ast.Compare, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.Eq, ast.NotEq, ast.In, ast.NotIn)
_OPERATORS = (ast.BoolOp, ast.And, ast.Or, ast.UnaryOp, ast.Not, ast.USub)
_OPERANDS = (ast.Name, ast.Load, ast.Constant, ast.Tuple, ast.List)
_ALLOWED = (ast.Expression, *_COMPARISONS, *_OPERATORS, *_OPERANDS)


def _check_expression(where: str, text: str) -> None:
    try:
        tree = ast.parse(text.strip(), mode="eval")
    except (SyntaxError, ValueError) as error:
        raise _usage_error(where, tr("{text!r} is not a condition", text=text)) from error
    for part in ast.walk(tree):
        if not isinstance(part, _ALLOWED) or (isinstance(part, ast.Name) and part.id != "value"):
            raise _usage_error(where, tr("{text!r}: compare `value`, nothing else", text=text))


def _usage_error(where: str, why: str) -> UsageError:
    return UsageError(tr("{where}: {why}.", where=where, why=why))


def question_html(quiz: Quiz) -> Markup:
    """Render a question for readers without a kernel."""
    rows = []
    for place, answer in enumerate(quiz.answers):
        is_chosen = place == quiz.chosen and not quiz.skipped
        mark = "●" if is_chosen else "○"
        tail = Markup()
        if is_chosen and not quiz.touched:
            tail = markup(' <span style="{MUTED};font-size:0.9em">{}</span>', tr("not chosen by anyone yet"))
        weight = "font-weight:600" if is_chosen and quiz.touched else ("" if is_chosen else MUTED)
        rows.append(markup('<div style="padding:1px 0;{}">{} {}{}</div>', weight, mark, answer.label, tail))
    return card(_TITLE.format(quiz.text) + Markup().join(rows), LINE)


def question_text(quiz: Quiz) -> str:
    """Render a question as plain text."""
    rows = [f"({'x' if place == quiz.chosen else ' '}) {answer.label}" for place, answer in enumerate(quiz.answers)]
    return "\n".join([quiz.text, *rows])


def render_outcome(
    quiz: Quiz | None, measured: Any, unit: str = "", *, known: bool = False, repeats_question: bool = True
) -> tuple[Markup, str]:
    """Render what was predicted, what happened, and whether they agree.

    Args:
        quiz: The question, or None if it was not asked.
        measured: The value to compare with. The answer that fits it stands in its place, unless it has a unit.
        unit: The unit that is shown after the value.
        known: Call the value the answer, because nothing was measured.
        repeats_question: Begin the card with the question.

    Returns:
        The HTML of a card, and the same as plain text.
    """
    is_right = quiz.verdict(measured) if quiz and quiz.touched else None
    result = measured_text(measured, unit)
    if unit:
        result = result.replace(" ", "\u00a0")
    if quiz and (answers := quiz.right_answers(measured)):
        label = quiz.label if is_right else answers[0].label
        result = f"{label} ({result})" if unit else label
    if quiz is None or quiz.skipped:
        prediction = tr("no prediction was made")
    elif quiz.touched:
        prediction = quiz.label
    else:
        prediction = f"{quiz.label} ({tr('the default, since no answer was chosen')})"
    rows = {tr("predicted"): prediction, tr("answer") if known else tr("measured"): result}
    if is_right:
        rows = {tr("✓ as predicted"): result}
    colour = {True: GOOD, False: BAD, None: LINE}[is_right]
    style = f"color:{GOOD}" if is_right else MUTED
    html = Markup().join(
        markup('<div><span style="{}">{}</span> {}</div>', style, name + tr(":"), text) for name, text in rows.items()
    )
    lines = [f"{name}{tr(':')} {text}" for name, text in rows.items()]
    if is_right is False:
        html += markup('<div style="color:{BAD}">{}</div>', tr("✗ not as predicted"))
        lines.append(tr("✗ not as predicted"))
    if quiz and repeats_question:
        html = _TITLE.format(quiz.text) + html
    return card(html, colour), "\n".join(lines)


def measured_text(measured: Any, unit: str = "") -> str:
    """Format a measured value for the trainee.

    Args:
        measured: A boolean, a collection, None, or a single value.
        unit: The unit, which is added only to a single value.

    Returns:
        Yes or no, the items with commas between them, a dash, or the value with its unit.
    """
    if isinstance(measured, bool):
        return tr("yes") if measured else tr("no")
    if isinstance(measured, (list, tuple, set)):
        return ", ".join(str(item) for item in measured) or "—"
    if measured is None:
        return "—"
    return _as_text(measured) + (f" {unit}" if unit else "")


def to_progress_entry(quiz: Quiz, measured: Any, unit: str = "") -> progress.AnswerEntry | None:
    """Return the progress log's entry for a prediction.

    Args:
        unit: The value's unit. With a unit, the entry also says how far off the answer was.

    Returns:
        The entry; None if nobody chose, or no answer fits.
    """
    is_right = quiz.verdict(measured)
    if is_right is None or not quiz.touched:
        return None
    distance = quiz.answers[quiz.chosen].distance(measured) if unit else None
    return progress.AnswerEntry(quiz.key, quiz.label, measured_text(measured, unit), is_right, distance, unit)


def ask(quiz: Quiz, step: Step | None = None) -> None:
    """Show a question with its radio buttons.

    Args:
        step: The question's cell, if the notebook waits there for "Continue" or "Skip".
    """
    import ipywidgets as w

    options = [(answer.label, place) for place, answer in enumerate(quiz.answers)]
    selection = quiz.chosen if quiz.touched else None
    choices = w.RadioButtons(options=options, value=selection, layout=w.Layout(width="max-content"))
    title = w.HTML(markup('<div style="font-weight:600;line-height:1.4">{}</div>', quiz.text))
    status = w.HTML()
    accept = w.Button(description=tr("Continue"), button_style="primary", layout={"width": "auto"})
    accept.disabled = not quiz.touched
    skip = w.Button(description=tr("Skip"), layout={"width": "auto"})
    box = w.VBox([title, choices, w.HBox([accept, skip]) if step else status])
    box.layout = w.Layout(padding="6px 12px", max_width="60em", border=f"1px solid {LINE}")
    box.layout.border_left = f"4px solid {WARN}"
    box.add_class("workshop-card")

    def go_on(button: Any) -> None:
        assert step is not None
        quiz.touched, quiz.skipped = button is accept, button is skip
        close(quiz)
        step.request("skip" if quiz.skipped else "continue", answer=None if quiz.skipped else quiz.chosen)

    def choose(change: Mapping[str, Any]) -> None:
        if change["new"] is None or quiz.closed:
            return
        quiz.chosen, quiz.touched = int(change["new"]), True
        accept.disabled = False
        status.value = markup(
            '<span style="{MUTED};font-size:0.9em">{}</span>', tr("Noted. The chapter comes back to it.")
        )

    choices.observe(choose, names="value")
    accept.on_click(go_on)
    skip.on_click(go_on)
    quiz.widget = box
    quiz.canvas = NotebookCanvas()
    draw_widget(quiz.canvas, box, question_html(quiz), question_text(quiz))


def close(quiz: Quiz) -> None:
    """Close a question: it then shows the chosen answer and can't be changed."""
    quiz.closed = True
    if quiz.canvas is not None:
        quiz.canvas.draw(question_html(quiz), question_text(quiz))
    if quiz.widget is not None:
        quiz.widget.close()
        quiz.widget = None
