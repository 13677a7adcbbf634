"""Pairs each prediction question of an executed notebook with the outcome that the same run measured."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from labhelpers.trainer.titles import Question, read_question


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of ``%outcome`` for a question.

    Attributes:
        question: The question.
        measured: The measured value with its unit; None if nothing was measured, or the answer is "none".
        right: The labels of the answers that fit; empty if none does.
    """

    question: Question
    measured: str | None
    right: tuple[str, ...]


def has_failed(cell: Mapping[str, Any]) -> bool:
    """Return whether a code cell, in nbformat's structure, ended with an error."""
    return any(output["output_type"] == "error" for output in cell["outputs"])


class Predictions:
    """The questions and outcomes of one notebook."""

    def __init__(self, cells: Iterable[Mapping[str, Any]]) -> None:
        self._questions: dict[str, Question] = {}
        self._outcomes: dict[str, Outcome] = {}
        for cell in cells:
            if question := self.question_in(cell):
                self._questions[question.key] = question
            for output in cell.get("outputs", ()):
                if outcome := self.outcome_in(cell, output):
                    self._outcomes.setdefault(outcome.question.key, outcome)

    def question_in(self, cell: Mapping[str, Any]) -> Question | None:
        """Return the question of a ``%%predict`` cell; None for any other cell, and for one that failed."""
        return read_question(cell["source"]) if cell["cell_type"] == "code" and not has_failed(cell) else None

    def outcome_in(self, cell: Mapping[str, Any], output: Mapping[str, Any]) -> Outcome | None:
        """Return the outcome that an output reports, if any. A run that did not go as planned has none."""
        report = output.get("metadata", {}).get("workshop")
        if not isinstance(report, Mapping) or report.get("kind") != "outcome" or has_failed(cell):
            return None
        question = self._questions.get(report["name"])
        return Outcome(question, report["measured"], tuple(report["right"])) if question else None

    def outcome_of(self, question: Question) -> Outcome | None:
        """Return the first outcome of the question with this key; None if the run has not reported one."""
        return self._outcomes.get(question.key)
