"""A prediction: a question with a few answers, asked before an experiment and compared with the measurement after it.

The answer given is kept for the comparison. One answer is the default, for batches; a default that nobody chose is
never shown as somebody's answer. Once the outcome is known the question is closed.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

import yaml

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import decimal, tr
from labhelpers.jupyter.widgets.output import BAD, GOOD, LINE, MUTED, NotebookCanvas, card, draw_widget, escape
from labhelpers.lab import progress_log

YES, NO = ("true", "yes", "oui", "vrai"), ("false", "no", "non", "faux")


@dataclass(frozen=True, slots=True)
class Choice:
    """One answer, and its condition for being right: the measured value itself, or an expression over ``value``."""

    label: str
    holds: str
    is_expression: bool = False

    def is_right(self, measured: Any) -> bool:
        if self.is_expression:
            try:
                return bool(eval(self.holds, {"__builtins__": {}}, {"value": measured}))
            except TypeError:  # nothing, or not a number, was measured: it does not fit
                return False
        said, seen = self.holds.strip().casefold(), _as_text(measured).casefold()
        if isinstance(measured, bool):
            return said in (YES if measured else NO)
        try:
            return float(said.replace(",", ".")) == float(measured)
        except (TypeError, ValueError):
            return said == seen

    def distance(self, measured: Any) -> float | None:
        """How far the measured number is from the nearest one that this answer allows; None if it names none."""
        if isinstance(measured, bool) or not isinstance(measured, int | float):
            return None
        if self.is_right(measured):
            return 0.0
        return min((abs(measured - limit) for limit in _limits(self.holds)), default=None)


def _limits(condition: str) -> list[float]:
    """The numbers that a condition compares ``value`` with: 20 and 45 of ``20 <= value <= 45``."""
    try:
        tree = ast.parse(condition.strip(), mode="eval")
    except (SyntaxError, ValueError):  # the answer is plain text
        return []
    compared = [[part.left, *part.comparators] for part in ast.walk(tree) if isinstance(part, ast.Compare)]
    limits = []
    for side in chain([tree.body], *compared):
        with suppress(ValueError):
            limits.append(ast.literal_eval(side))
    return [limit for limit in limits if isinstance(limit, int | float) and not isinstance(limit, bool)]


@dataclass(slots=True)
class Quiz:
    """A question, its answers, and the one that is chosen."""

    key: str
    text: str
    answers: tuple[Choice, ...]
    chosen: int
    touched: bool = False
    closed: bool = False
    canvas: NotebookCanvas | None = field(default=None, repr=False)
    widget: Any = field(default=None, repr=False)

    @property
    def label(self) -> str:
        return self.answers[self.chosen].label

    def verdict(self, measured: Any) -> bool | None:
        """Whether the chosen answer fits the measured value; None if no answer does."""
        fitting = self.right_answers(measured)
        return self.answers[self.chosen] in fitting if fitting else None

    def right_answers(self, measured: Any) -> list[Choice]:
        return [answer for answer in self.answers if answer.is_right(measured)]


def _as_text(value: Any) -> str:
    return decimal(value) if isinstance(value, float) else str(value)


def parse_question(key: str, body: str) -> Quiz:
    """Read the YAML of a ``%%predict`` cell.

    ``answers`` is a list of strings, or of ``text: condition`` where the condition is a value or an expression over
    ``value`` (``value < 3``). ``default`` is one of the texts, or its number, from 1. Raises :class:`UsageError`.
    """
    where = f"%%predict {key}"
    try:
        read = yaml.load(body, Loader=yaml.BaseLoader)
    except yaml.YAMLError as error:
        raise _wrong(where, tr("not YAML ({problem})", problem=_problem(error))) from error
    if not isinstance(read, Mapping):
        raise _wrong(where, tr("write question:, answers: and default:"))
    question, listed = read.get("question"), read.get("answers")
    if not isinstance(question, str) or not question.strip():
        raise _wrong(where, tr("question: is missing"))
    if not isinstance(listed, list) or len(listed) < 2:
        raise _wrong(where, tr("answers: needs at least two"))
    answers = tuple(_answer(where, item) for item in listed)
    labels = [answer.label for answer in answers]
    default = str(read.get("default", labels[0])).strip()
    if default in labels:
        chosen = labels.index(default)
    elif default.isdigit() and 1 <= int(default) <= len(labels):
        chosen = int(default) - 1
    else:
        raise _wrong(where, tr("default: {default} is not one of the answers", default=default))
    return Quiz(key, question.strip(), answers, chosen)


def _answer(where: str, item: Any) -> Choice:
    if isinstance(item, Mapping) and len(item) == 1:
        ((label, holds),) = item.items()
        return condition_of(where, str(holds), str(label))
    if isinstance(item, str):
        return Choice(item.strip(), item)
    raise _wrong(where, tr("{item!r} is not an answer", item=item))


def condition_of(where: str, holds: str, label: str = "") -> Choice:
    """The condition for a measured value: equal to ``holds``, or fitting it: ``value < 3``. Raises
    :class:`UsageError`."""
    is_expression = "value" in holds
    if is_expression:
        _check_expression(where, holds)
    return Choice(label.strip(), holds, is_expression)


_ALLOWED = (
    ast.Expression,
    ast.Compare,
    ast.BoolOp,
    ast.UnaryOp,
    ast.And,
    ast.Or,
    ast.Not,
    ast.USub,
    ast.Name,
    ast.Constant,
    ast.Load,
    ast.Lt,
    ast.LtE,
    ast.Gt,
    ast.GtE,
    ast.Eq,
    ast.NotEq,
    ast.In,
    ast.NotIn,
    ast.Tuple,
    ast.List,
)


def _check_expression(where: str, text: str) -> None:
    try:
        tree = ast.parse(text.strip(), mode="eval")
    except (SyntaxError, ValueError) as error:
        raise _wrong(where, tr("{text!r} is not a condition", text=text)) from error
    for part in ast.walk(tree):
        if not isinstance(part, _ALLOWED) or (isinstance(part, ast.Name) and part.id != "value"):
            raise _wrong(
                where,
                tr("{text!r}: compare `value`, nothing else", text=text),
            )


def _wrong(where: str, why: str) -> UsageError:
    return UsageError(tr("{where}: {why}.", where=where, why=why))


def _problem(error: yaml.YAMLError) -> str:
    mark = getattr(error, "problem_mark", None)
    line = f", {tr('line')} {mark.line + 1}" if mark else ""
    return f"{getattr(error, 'problem', None) or 'YAML'}{line}"


def question_html(asked: Quiz) -> str:
    """The question as HTML, for readers without a kernel: the answers, and the chosen one."""
    rows = []
    for place, answer in enumerate(asked.answers):
        chosen = place == asked.chosen
        mark = "●" if chosen else "○"
        tail = ""
        if chosen and not asked.touched:
            nobody = tr("not chosen by anyone yet")
            tail = f' <span style="{MUTED};font-size:0.9em">{nobody}</span>'
        weight = "font-weight:600" if chosen and asked.touched else ("" if chosen else MUTED)
        rows.append(f'<div style="padding:1px 0;{weight}">{mark} {escape(answer.label)}{tail}</div>')
    title = f'<div style="font-weight:600;margin:0 0 4px 0">{escape(asked.text)}</div>'
    return card(title + "".join(rows), LINE)


def question_text(asked: Quiz) -> str:
    rows = [f"({'x' if place == asked.chosen else ' '}) {answer.label}" for place, answer in enumerate(asked.answers)]
    return "\n".join([asked.text, *rows])


def outcome_html(asked: Quiz | None, key: str, measured: Any, unit: str = "", *, known: bool = False) -> str:
    """The prediction beside the measurement, or beside the answer if that is ``known`` without measuring."""
    said = escape(asked.label) if asked else tr("no prediction was made")
    if asked and not asked.touched:
        nobody = tr("the default; nobody chose")
        said = f'<span style="{MUTED}">{said} ({nobody})</span>'
    verdict, colour = verdict_of(asked, measured)
    cell = "padding:2px 22px 2px 0;text-align:left;vertical-align:top;border:none;background-color:transparent"
    head = f"{cell};{MUTED};font-weight:400;font-size:0.9em"
    question = f'<div style="{MUTED};margin:0 0 4px 0">{escape(asked.text)}</div>' if asked else ""
    table = (
        f'<table style="border:none;margin:0"><tr style="background-color:transparent">'
        f'<th style="{head}">{tr("predicted")}</th><th style="{head}">{_found(known)}</th>'
        f'<th style="{head}"></th></tr><tr style="background-color:transparent"><td style="{cell}">{said}</td>'
        f'<td style="{cell};font-weight:600">{escape(measured_text(measured, unit))}</td>'
        f'<td style="{cell};color:{colour}">{escape(verdict)}</td></tr></table>'
    )
    return card(question + table, colour if colour != "inherit" else LINE)


def _found(known: bool) -> str:
    return tr("answer") if known else tr("measured")


def measured_text(measured: Any, unit: str = "") -> str:
    if isinstance(measured, bool):
        return tr("yes") if measured else tr("no")
    if isinstance(measured, (list, tuple, set)):
        return ", ".join(str(item) for item in measured) or "—"
    if measured is None:
        return "—"
    return _as_text(measured) + (f" {unit}" if unit else "")


def verdict_of(asked: Quiz | None, measured: Any) -> tuple[str, str]:
    """The verdict in words, and its colour."""
    if asked is None or (verdict := asked.verdict(measured)) is None:
        return "", "inherit"
    right = asked.right_answers(measured)[0].label
    if not asked.touched:
        return tr("the answer: {right}", right=right), "inherit"
    if verdict:
        return tr("✓ as predicted"), GOOD
    return tr("✗ not as predicted: {right}", right=right), BAD


def outcome_text(asked: Quiz | None, measured: Any, unit: str = "", *, known: bool = False) -> str:
    said = asked.label if asked else "—"
    verdict, _ = verdict_of(asked, measured)
    return f"{tr('predicted')}: {said} | {_found(known)}: {measured_text(measured, unit)}" + (
        f" | {verdict}" if verdict else ""
    )


def to_ledger(asked: Quiz, measured: Any, unit: str = "") -> progress_log.AnswerEntry | None:
    """The entry for the trainee's ledger; None if nobody chose, or no answer fits."""
    right = asked.verdict(measured)
    if right is None or not asked.touched:
        return None
    off = asked.answers[asked.chosen].distance(measured) if unit else None
    return progress_log.AnswerEntry(asked.key, asked.label, measured_text(measured, unit), right, off, unit)


def ask(asked: Quiz) -> None:
    """Show the question with its radio buttons."""
    import ipywidgets as w

    choices = w.RadioButtons(
        options=[(answer.label, place) for place, answer in enumerate(asked.answers)],
        value=asked.chosen if asked.touched else None,
        layout=w.Layout(width="max-content"),
    )
    title = w.HTML(f'<div style="font-weight:600;line-height:1.4">{escape(asked.text)}</div>')
    said = w.HTML()
    box = w.VBox([title, choices, said], layout=w.Layout(padding="4px 12px", border_left=f"3px solid {LINE}"))

    def choose(change: Mapping[str, Any]) -> None:
        if change["new"] is None or asked.closed:
            return
        asked.chosen, asked.touched = int(change["new"]), True
        noted = tr("Noted. The chapter comes back to it.")
        said.value = f'<span style="{MUTED};font-size:0.9em">{noted}</span>'

    choices.observe(choose, names="value")
    asked.widget = box
    asked.canvas = NotebookCanvas()
    draw_widget(asked.canvas, box, question_html(asked), question_text(asked))


def close(asked: Quiz) -> None:
    """Close the question because the outcome is known: it then shows the chosen answer and can't be changed."""
    asked.closed = True
    if asked.canvas is not None:
        asked.canvas.draw(question_html(asked), question_text(asked))
    if asked.widget is not None:
        asked.widget.close()
        asked.widget = None
