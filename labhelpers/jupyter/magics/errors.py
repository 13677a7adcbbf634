"""The errors that only the magics raise, and a plain message for a variable that no cell has set yet."""

from __future__ import annotations

from collections.abc import Iterable
from types import TracebackType
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr


class CellInterruptedError(LabError):
    """A person stopped a running cell.

    Args:
        nodes: The nodes on which the command was stopped.
    """

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)

        super().__init__(
            tr(
                "Interrupted: the command was stopped on {listed}. The nodes and the notebook still work; run "
                "the cell again when you like.",
                listed=", ".join(self.nodes),
            )
        )


class WrongStateError(LabError):
    """The lab is not in the state that the chapter starts from."""


def explain_missing_names(ipython: Any) -> None:
    """Show a cell's ``NameError`` as one sentence from now on; papermill and nbval still see the cell fail.

    Args:
        ipython: The kernel's interactive shell.
    """
    ipython.set_custom_exc((NameError,), _show_name_error)


def _show_name_error(
    ipython: Any, kind: type[NameError], error: NameError, trace: TracebackType, tb_offset: int | None = None
) -> list[str] | None:
    innermost = trace
    while innermost.tb_next is not None:
        innermost = innermost.tb_next
    if innermost.tb_frame.f_globals is not ipython.user_ns:  # not in the cell itself: the traceback has to show where
        ipython.showtraceback((kind, error, trace), tb_offset=tb_offset)
        return None
    name = error.name or str(error)
    message = tr(
        "NameError: this notebook has no {name} yet. A cell above makes it: run that one first, then this one.",
        name=name,
    )
    ipython._showtraceback(kind, error, [message])
    return [message]
