"""``%%predict`` and ``%outcome``: ask for a prediction, and compare it with the result."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

from IPython.core import magic_arguments
from IPython.core.magic import cell_magic, line_magic, magics_class, no_var_expand

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.jupyter.magics.arguments import parse
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.widgets import question as questions
from labhelpers.jupyter.widgets.output import NotebookCanvas


@magics_class
class PredictionMagics(WorkshopMagics):
    """The magics for predictions and their outcomes."""

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument("key", metavar="KEY", help="the name by which %%outcome finds the prediction")
    @cell_magic
    def predict(self, line: str, cell: str) -> None:
        """Ask for a prediction. The cell is YAML: question, answers, default."""
        args = parse(self.predict, line)
        asked = questions.parse_question(args.key, cell)
        before = self.session.predictions.get(args.key)
        if before is not None and before.touched and before.answers == asked.answers:
            asked.chosen, asked.touched = before.chosen, True
        self.session.predictions[args.key] = asked
        questions.ask(asked)

    @no_var_expand
    @line_magic
    def outcome(self, line: str) -> None:
        """%outcome KEY [--known] [--unit U] [--must CONDITION] EXPRESSION: what was predicted under KEY beside the
        value of the expression. With --must the cell fails where the value is not what the chapter says. With --known
        the value is called the answer, since nothing was measured."""
        asked = split_outcome(line)
        must = questions.condition_of(f"%outcome {asked.key}", asked.must) if asked.must else None
        measured = evaluate(asked.expression, self.names)
        found = self.session.predictions.get(asked.key)
        if found is not None:
            questions.close(found)
        NotebookCanvas().draw(
            questions.outcome_html(found, asked.key, measured, asked.unit, known=asked.known),
            questions.outcome_text(found, measured, asked.unit, known=asked.known),
        )
        if must is not None and not must.is_right(measured):
            raise LabError(
                tr(
                    "%outcome {key}: measured {measured}, and after the cells above it must be {must}. Did they all"
                    " run, in order? From the start of the chapter: %goto and its number.",
                    key=asked.key,
                    measured=questions.measured_text(measured, asked.unit),
                    must=asked.must,
                )
            )
        if found is not None and (answer := questions.to_ledger(found, measured, asked.unit)):
            self.write_down(answer)


@dataclass(frozen=True, slots=True)
class OutcomeLine:
    """The parts of a line of ``%outcome``. ``must`` is a value, or a condition over ``value``; "" if not given."""

    key: str
    expression: str
    unit: str = ""
    must: str = ""
    known: bool = False


_OPTION = re.compile(r"""--(?P<name>unit|must)\s+(?:"(?P<double>[^"]*)"|'(?P<single>[^']*)'|(?P<plain>\S+))(?:\s+|$)""")


def split_outcome(line: str) -> OutcomeLine:
    """The parts of the line; the expression is kept as written. Raises :class:`UsageError`."""
    key, _, rest = line.strip().partition(" ")
    rest = rest.strip()
    known = rest.split(" ", 1)[0] == "--known"
    rest = rest.removeprefix("--known").lstrip() if known else rest
    options: dict[str, str] = {}
    while match := _OPTION.match(rest):
        options[match["name"]] = match["double"] or match["single"] or match["plain"] or ""
        rest = rest[match.end() :]
    if not key or not rest:
        raise UsageError(
            tr("%outcome: write a key and an expression, such as: %outcome duration --unit s outage.seconds")
        )
    return OutcomeLine(key, rest, **options, known=known)


def evaluate(expression: str, names: dict[str, Any]) -> Any:
    """The expression's value in the notebook. A :class:`LabError` is passed on; other errors become
    :class:`LabError`."""
    try:
        value = eval(expression, names)
    except LabError:
        raise
    except Exception as error:
        raise LabError(
            tr(
                "%outcome: {expression} has no value ({kind}: {error}). Run the cells above first.",
                expression=expression,
                kind=type(error).__name__,
                error=error,
            )
        ) from error
    item = getattr(value, "item", None)  # numpy's and pandas' scalars
    return item() if callable(item) and getattr(value, "ndim", 0) == 0 else value
