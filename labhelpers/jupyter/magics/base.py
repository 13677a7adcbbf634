"""The base class of the magics, and the state that a notebook keeps between its cells."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from IPython.core.magic import Magics, magics_class

from labhelpers.common.errors import LabNotFoundError
from labhelpers.common.paths import LabPaths
from labhelpers.lab import progress_log

if TYPE_CHECKING:
    from labhelpers.jupyter.widgets.question import Quiz
    from labhelpers.lab.lab import Lab


def _current_lab() -> Lab:
    from labhelpers.lab.lab import current_lab  # at its first use, so that the magics load quickly

    return current_lab()


@dataclass(slots=True)
class NotebookSession:
    """The state that a notebook keeps between its cells.

    It never decides whether a step is done: the checks look at the nodes for that.
    """

    chapter: str | None = None
    task: str | None = None
    """The check of the task that the trainee works on."""
    answers: dict[str, str] = field(default_factory=dict)
    """The trainee's last answer to each question, by the name of its check."""
    predictions: dict[str, Quiz] = field(default_factory=dict)
    hints_given: dict[str, int] = field(default_factory=dict)
    passed: dict[str, set[str]] = field(default_factory=dict)
    lab: Callable[[], Lab] = _current_lab
    """Gives the lab that ``%chapter`` opened, or else the default one, opened now. Raises :class:`LabNotFoundError`."""

    def lab_name(self) -> str:
        """The name of that lab. It need not exist: ``%%host`` can build it."""
        try:
            return self.lab().topology.lab
        except LabNotFoundError as absent:
            return absent.lab


@magics_class
class WorkshopMagics(Magics):
    """Magics that know the notebook's session."""

    def __init__(self, shell: Any, session: NotebookSession) -> None:
        super().__init__(shell)
        self.session = session

    @property
    def names(self) -> dict[str, Any]:
        """The notebook's variables."""
        namespace: dict[str, Any] = self.shell.user_ns if self.shell else {}
        return namespace

    def write_down(self, line: progress_log.Line) -> None:
        """Write an entry into the ledger of the notebook's lab, if a person uses the notebook."""
        if progress_log.is_kept():
            progress_log.write(LabPaths(self.session.lab_name()), line)
