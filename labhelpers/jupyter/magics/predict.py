"""``%%predict`` and ``%outcome``: ask for a prediction, and compare it with the result."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, SupportsFloat

from IPython.core.magic import cell_magic, line_magic, magics_class, no_var_expand
from IPython.core.magic_arguments import argument

from labhelpers.common.activity import activity
from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.quiz import Quiz, condition_of, parse_question
from labhelpers.jupyter.flow import current_step
from labhelpers.jupyter.magics.arguments import parse, with_arguments, without_comment
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.widgets import question
from labhelpers.jupyter.widgets.display import WARN, NotebookCanvas, card


@magics_class
class PredictionMagics(WorkshopMagics):
    """The magics for predictions and their outcomes."""

    @with_arguments
    @argument("key", metavar="KEY", help="the name by which %%outcome finds the prediction")
    @cell_magic
    def predict(self, line: str, cell: str) -> None:
        """Ask for a prediction. The cell is YAML: question, answers, default."""
        args = parse(self.predict, without_comment(line))
        quiz = parse_question(args.key, cell)
        previous_quiz = self.session.predictions.get(args.key)
        if previous_quiz is not None and previous_quiz.touched and previous_quiz.answers == quiz.answers:
            quiz.chosen, quiz.touched = previous_quiz.chosen, True
        self.session.predictions[args.key] = quiz
        step = current_step(self.shell)
        if step is None or step.action == "run":
            question.ask(quiz, step)
            return
        if step.answer is not None:
            quiz.chosen, quiz.touched = step.answer, True
        quiz.canvas, quiz.skipped = NotebookCanvas(), not quiz.touched
        question.close(quiz)

    @no_var_expand
    @line_magic
    def outcome(self, line: str) -> None:
        """Show what was predicted under KEY beside the value of an expression.

        %outcome KEY [--known] [--unit U] [--must CONDITION] [--baseline TEST] [--outage KIND] EXPRESSION

        A value that does not satisfy --must comes from a run that did not go as planned: the prediction stays open and
        is not graded, and a batch fails. With --known the value is called the answer, since nothing was measured.
        A rate or a latency needs --baseline, a Python expression that is true if the control measurement was sound.
        If it is false, the prediction is not graded either, but a batch goes on.
        With --outage the value is the seconds that a client waited, and a batch's report lists it among the outages.
        KIND is the cause, such as switchover. A recording reports its outage by itself.
        """
        args = split_outcome(line)
        must = condition_of(f"%outcome {args.key}", args.must) if args.must else None
        try:
            measured = evaluate(args.expression, self.names)
            is_supported = not args.baseline or evaluate(f"bool({args.baseline})", self.names)
        except LabError as error:
            if isinstance(error.__cause__, NameError) and current_step(self.shell):
                raise error.__cause__ from None  # the notebook then skips this step, and says why
            raise
        if must is not None and not must.is_right(measured):
            _report_unplanned_run(args, measured)
            return
        if not is_supported:
            text = tr(
                "Your prediction is not graded: this machine was too slow or too busy for the control measurement, so "
                "the result ({measured}) does not show the effect of the incident. Read on for the expected result.",
                measured=question.measured_text(measured, args.unit),
            )
            NotebookCanvas().draw(card(text, WARN), text)
            return
        quiz = self.session.predictions.get(args.key)
        if quiz is not None:
            question.close(quiz)
        report = _report_of(args, quiz, measured)
        if args.outage:
            report["outage"] = self._outage_finding(args.outage, measured)
        previous_code = self.names.get("_i", "")  # IPython's variable
        is_below_question = previous_code.split()[:2] == ["%%predict", args.key]
        html, text = question.render_outcome(
            quiz, measured, args.unit, known=args.known, repeats_question=not is_below_question
        )
        NotebookCanvas().draw(html, text, report=report)
        if quiz is not None and (answer := question.to_progress_entry(quiz, measured, args.unit)):
            self.log_progress(answer)

    def _outage_finding(self, kind: str, seconds: object) -> dict[str, Any]:
        from labhelpers.recording.findings import duration_finding
        from labhelpers.recording.parameters import read_settings

        if not isinstance(seconds, SupportsFloat):
            raise UsageError(tr("%outcome --outage needs a number of seconds, not {value!r}.", value=seconds))
        name = f"{self.session.chapter}-{kind}" if self.session.chapter else kind
        settings = read_settings(self.session.lab().patroni)
        return duration_finding(name, kind, float(seconds), settings.timing if settings else None)


@dataclass(frozen=True, slots=True)
class OutcomeLine:
    """The parts of a line of ``%outcome``.

    Attributes:
        key: The name of the prediction.
        expression: The Python expression, as written.
        unit: The unit of its value; "" if not given.
        must: The required value, or a condition over ``value``; "" if not given.
        baseline: A Python expression that is true if the control measurement supports a verdict; "" if not given.
        known: True if the value is called the answer, because nothing was measured.
        outage: The cause of the outage whose duration is the value; "" if not given.
    """

    key: str
    expression: str
    unit: str = ""
    must: str = ""
    baseline: str = ""
    known: bool = False
    outage: str = ""


def _report_unplanned_run(args: OutcomeLine, measured: Any) -> None:
    """Tell a trainee that the run is not graded, without giving the answer away; in a batch, fail."""
    value = question.measured_text(measured, args.unit)
    if in_batch():
        raise LabError(
            tr(
                "%outcome {key}: measured {measured}, but the cells above should give {must}. Did they all run, in "
                "order? To start the chapter again, run %goto with its number.",
                key=args.key,
                measured=value,
                must=args.must,
            )
        )
    text = tr(
        "Your prediction is not graded: this run did not go as planned, so its result ({measured}) is not the answer "
        "to the question. A step may have been repeated or skipped. Read on for the expected result.",
        measured=value,
    )
    NotebookCanvas().draw(card(text, WARN), text)


def _report_of(args: OutcomeLine, quiz: Quiz | None, measured: Any) -> dict[str, object]:
    """Return the data from which the book reveals the outcome: the value, and the labels of the right answers."""
    has_value = not args.known and question.measured_text(measured) != question.measured_text(None)
    return {
        "kind": "outcome",
        "name": args.key,
        "measured": question.measured_text(measured, args.unit) if has_value else None,
        "right": [answer.label for answer in quiz.right_answers(measured)] if quiz else [],
    }


_OPTION = re.compile(
    r"""--(?P<name>unit|must|baseline|outage)\s+(?:"(?P<double>[^"]*)"|'(?P<single>[^']*)'|(?P<plain>\S+))(?:\s+|$)"""
)


def split_outcome(line: str) -> OutcomeLine:
    """Parse the line of ``%outcome``.

    Returns:
        Its parts. The expression is kept as written.

    Raises:
        UsageError: The key or the expression is missing.
    """
    key, _, rest = line.strip().partition(" ")
    rest = rest.strip()
    is_known = rest.split(" ", 1)[0] == "--known"
    rest = rest.removeprefix("--known").lstrip() if is_known else rest
    options: dict[str, str] = {}
    while match := _OPTION.match(rest):
        options[match["name"]] = match["double"] or match["single"] or match["plain"] or ""
        rest = rest[match.end() :]
    if not key or not rest:
        raise UsageError(
            tr("%outcome: write a key and an expression, such as: %outcome duration --unit s outage.seconds")
        )
    return OutcomeLine(key, rest, **options, known=is_known)


@activity(LazyText("Measuring the result"))
def evaluate(expression: str, names: dict[str, Any]) -> Any:
    """Evaluate a Python expression in the notebook.

    Args:
        expression: The expression of ``%outcome``.

    Returns:
        The value; a scalar of numpy or pandas is converted to Python's own type.

    Raises:
        LabError: The expression raised an error. A ``LabError`` is passed on unchanged.
    """
    try:
        value = eval(expression, names)
    except LabError:
        raise
    except Exception as error:
        raise LabError(
            tr(
                "%outcome: {expression} has no value ({kind}: {error}). Do the steps above first.",
                expression=expression,
                kind=type(error).__name__,
                error=error,
            )
        ) from error
    item = getattr(value, "item", None)  # numpy's and pandas' scalars
    return item() if callable(item) and getattr(value, "ndim", 0) == 0 else value
