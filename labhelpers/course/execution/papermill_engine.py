"""Papermill's engine, except that it saves the notebook every few seconds.

Papermill writes the whole notebook before and after each cell, prose included. With charts in it, that takes seconds.
"""

from __future__ import annotations

from typing import Any

from papermill.engines import NBClientEngine, NotebookExecutionManager, papermill_engines

NAME = "workshop"
SAVE_EVERY_SECONDS = 10.0


class PapermillEngine(NBClientEngine):
    """The notebook is still saved at its end, however it ends. Only a process that is killed leaves an older one."""

    @classmethod
    def execute_managed_notebook(cls, nb_man: NotebookExecutionManager, kernel_name: str, **options: Any) -> None:
        save = nb_man.save

        def save_if_due() -> None:
            if (nb_man.now() - nb_man.last_save_time).total_seconds() >= SAVE_EVERY_SECONDS:
                save()

        nb_man.save = save_if_due
        try:
            super().execute_managed_notebook(nb_man, kernel_name, **options)
        finally:
            nb_man.save = save


papermill_engines.register(NAME, PapermillEngine)
