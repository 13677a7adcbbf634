"""A papermill engine that saves the notebook at most every few seconds, and its reader of a cell's parameters.

The default engine writes the whole notebook before and after each cell, even prose. With charts, that takes seconds.
"""

from __future__ import annotations

from typing import Any

from papermill.engines import NBClientEngine, NotebookExecutionManager, papermill_engines
from papermill.models import Parameter
from papermill.translators import PythonTranslator, papermill_translators

from labhelpers.course.authoring.parameters import assignments

NAME = "workshop"
SAVE_EVERY_SECONDS = 10.0


class PapermillEngine(NBClientEngine):
    """Papermill's engine, with at most one write every ``SAVE_EVERY_SECONDS`` during execution.

    The notebook is still saved at the end, however it ends. Only a killed process leaves an older version.
    """

    @classmethod
    def execute_managed_notebook(cls, nb_man: NotebookExecutionManager, kernel_name: str, **options: Any) -> None:
        """Execute the notebook, skipping the writes that are not due."""
        save = nb_man.save

        def save_if_due() -> None:
            if (nb_man.now() - nb_man.last_save_time).total_seconds() >= SAVE_EVERY_SECONDS:
                save()

        nb_man.save = save_if_due
        try:
            super().execute_managed_notebook(nb_man, kernel_name, **options)
        finally:
            nb_man.save = save


class Translator(PythonTranslator):
    """Papermill's own skips a line with a second ``=``, and then warns of an unknown parameter."""

    @classmethod
    def inspect(cls, parameters_cell: Any) -> list[Parameter]:
        """Return the parameters that a cell declares."""
        return [Parameter(name, "None", code, "") for name, code in assignments(parameters_cell["source"]).items()]


papermill_engines.register(NAME, PapermillEngine)
papermill_translators.register("python", Translator)
