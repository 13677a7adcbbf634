"""The base class of the magics, and the state that a notebook keeps between its cells."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from IPython.core.magic import Magics, magics_class

from labhelpers.common.errors import LabNotFoundError
from labhelpers.common.paths import LabPaths
from labhelpers.lab import progress

if TYPE_CHECKING:
    from labhelpers.course.quiz import Quiz
    from labhelpers.jupyter.variables import KeptVariables
    from labhelpers.lab.lab import Lab


def _current_lab() -> Lab:
    from labhelpers.lab.lab import current_lab  # at its first use, so that the magics load quickly

    return current_lab()


@dataclass(slots=True)
class NotebookSession:
    """The state that a notebook keeps between its cells.

    It never decides whether a step is done: the checks inspect the nodes for that.

    Attributes:
        chapter: The number of the chapter that ``%chapter`` opened.
        task: The name of the check of the task that the trainee works on.
        failed_check: The name of the check that has just failed, for ``%hint``.
        skipped_tasks: The names of the checks of tasks that the trainee has left undone.
        answers: The trainee's last answer to each question, by the name of its check.
        predictions: The questions of ``%%predict``, by key.
        hints_given: The level of the last ``%hint``, by the name of its check.
        variables: Keeps what the steps have measured for a new kernel; None outside IPython.
        lab: Returns the lab that ``%chapter`` opened, or else opens the default one. Raises ``LabNotFoundError``.
    """

    chapter: str | None = None
    task: str | None = None
    failed_check: str | None = None
    skipped_tasks: set[str] = field(default_factory=set)
    answers: dict[str, str] = field(default_factory=dict)
    predictions: dict[str, Quiz] = field(default_factory=dict)
    hints_given: dict[str, int] = field(default_factory=dict)
    variables: KeptVariables | None = None
    lab: Callable[[], Lab] = _current_lab

    def lab_name(self) -> str:
        """Return the name of the notebook's lab, which need not exist yet: ``%%host`` can build it."""
        try:
            return self.lab().topology.lab
        except LabNotFoundError as error:
            return error.lab

    def lab_for_checks(self) -> Lab:
        """Return the lab to pass to a check. In a chapter that needs no lab, it need not exist."""
        from labhelpers.course.chapters.loader import load_chapter
        from labhelpers.lab.lab import Lab
        from labhelpers.lab.nodes.topology import load_topology

        if self.chapter is None or load_chapter(self.chapter).needs_lab:
            return self.lab()
        return Lab(load_topology(self.lab_name()))


@magics_class
class WorkshopMagics(Magics):
    """The base class of the course's magics."""

    def __init__(self, shell: Any, session: NotebookSession) -> None:
        super().__init__(shell)
        self.session = session

    @property
    def names(self) -> dict[str, Any]:
        """The notebook's variables."""
        namespace: dict[str, Any] = self.shell.user_ns if self.shell else {}
        return namespace

    def log_progress(self, line: progress.Line) -> None:
        """Add an entry to the progress log of the notebook's lab, if a person uses the notebook."""
        if progress.is_kept():
            progress.write(LabPaths(self.session.lab_name()), line)
