"""The errors that only the magics raise, and plain messages for common mistakes in Python cells."""

from __future__ import annotations

import linecache
import traceback
from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.jupyter.flow import current_step
from labhelpers.jupyter.magics.advice import first_line_advice
from labhelpers.jupyter.widgets.display import NotebookCanvas, details, markup


class CellInterruptedError(LabError):
    """A person stopped a running cell.

    Args:
        outcome: What is known to have happened there, as a translated sentence.
        results: The command's result on each node; empty if they are not known.
    """

    def __init__(self, nodes: Iterable[str], outcome: str | None = None, results: Sequence[CommandResult] = ()) -> None:
        self.nodes, self.results = tuple(nodes), results
        outcome = outcome or tr(
            "What the command has already done is not undone, and work that it started in a service or on another "
            "node may continue: check before you run the cell again."
        )
        super().__init__(tr("Interrupted on {nodes}. {outcome}", nodes=", ".join(self.nodes), outcome=outcome))


class TaskNotDoneError(LabError):
    """The trainee has reached the solution of a task without having done the task or asked for the solution."""


class WrongStateError(LabError):
    """The lab is not in the state that the chapter starts from."""


def explain_cell_errors(ipython: Any) -> None:
    """From now on, show one sentence for a missing variable, and for shell or SQL in a Python cell.

    The traceback of a chapter's step is folded. Papermill and nbval still see the cell fail.
    """
    ipython.set_custom_exc((Exception,), _show_cell_error)


def _show_cell_error(
    ipython: Any, kind: type[Exception], error: Exception, trace: TracebackType, tb_offset: int | None = None
) -> list[str] | None:
    if isinstance(error, WrongStateError) and current_step(ipython):
        return []  # the card of %chapter has the message, and offers to prepare the lab
    message = None
    if isinstance(error, SyntaxError):
        message = first_line_advice("".join(linecache.getlines(error.filename or "")))
        if message is None and kind.__name__ == "_IncompleteInputError":  # a private subclass
            try:
                raise SyntaxError(*error.args)
            except SyntaxError:
                ipython.showsyntaxerror()  # it shows the exception that is being handled
            return None
    elif isinstance(error, NameError) and (line := _failed_line(ipython, trace)) is not None:
        name = error.name or str(error)
        advice = first_line_advice(line) or first_line_advice(name)
        if current_step(ipython) and not advice:
            _show_missing_result()
            return []
        message = advice or tr(
            "NameError: this notebook has no {name} yet. A cell above defines it: run that one first, then this one.",
            name=name,
        )
    elif current_step(ipython) and not isinstance(error, LabError):
        summary, text = tr("Traceback"), "".join(traceback.format_exception(error))
        NotebookCanvas().draw(details(summary, markup("<pre>{}</pre>", text)), summary)
        message = f"{kind.__name__}: {error}"
    if message is None:
        ipython.showtraceback((kind, error, trace), tb_offset=tb_offset)
        return None
    ipython._showtraceback(kind, error, [message])
    return [message]


def _show_missing_result() -> None:
    """Say that a step lacks a variable. Its name would tell the trainee nothing, because its cell is hidden."""
    NotebookCanvas().draw_card(
        tr("This step needs the result of an earlier step, which was skipped or ran before the kernel restarted.")
    )


def _failed_line(ipython: Any, trace: TracebackType) -> str | None:
    """Return the cell's line that raised the error; None if other code raised it, which a traceback has to show."""
    while trace.tb_next is not None:
        trace = trace.tb_next
    frame = trace.tb_frame
    return linecache.getline(frame.f_code.co_filename, trace.tb_lineno) if frame.f_globals is ipython.user_ns else None
