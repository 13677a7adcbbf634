"""Parses a ``%%predict`` cell, and judges its answers against a measured value."""

from __future__ import annotations

import ast
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import decimal, tr
from labhelpers.common.yaml_text import YamlMistakeError, load_prose

YES, NO = ("true", "yes", "oui", "vrai"), ("false", "no", "non", "faux")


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
        expected_text, actual_text = self.holds.strip().casefold(), as_text(measured).casefold()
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
    canvas: Any = field(default=None, repr=False)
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


def as_text(value: Any) -> str:
    """Return a measured value as the reader sees it."""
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


def read_quiz(source: str) -> Quiz | None:
    """Return the question of a whole ``%%predict`` cell; None if the cell is of another kind.

    Raises:
        UsageError: The cell has no name, or ``parse_question`` refuses it.
    """
    head, _, body = source.partition("\n")
    match head.split():
        case ["%%predict", key, *_]:
            return parse_question(key, body)
        case ["%%predict"]:
            raise _usage_error("%%predict", tr("the question needs a name"))
    return None
