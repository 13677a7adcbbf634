"""The magics for the notebooks' cells, loaded by ``%load_ext labhelpers``.

    %chapter NN                     open the lab for a chapter
    %%on NODE…    %%host            the cell is a shell script
    %%wait NODE…                    the cell is a shell command, repeated until it succeeds
    %%file PATH NODE…               the cell is a file
    %%sql NODE…                     the cell is SQL
    %watch NODE … -- COMMAND        a command again and again, in place, until something holds
    %%predict KEY   %outcome KEY …  think first, then compare
    %check NAME     %hint NAME      is it right, and if not, what now
    %task NUMBER    %answer TEXT    the trainee's turn
    %%solution NUMBER               a task's solution, if the task is not done
    %goto CHAPTER                   start anywhere
    %challenge NAME                 repair a fault from its symptom
    %case_study NN  %shift          configure the cluster for a customer; be on call

The magics raise ``LabError``, one sentence each, never IPython's own ``UsageError``, which nbval ignores.

``load`` registers them all. Start with ``base``, which has their base class and the notebook's state.
"""

from __future__ import annotations

from typing import Any


def load(ipython: Any) -> None:
    """Register the magics and their completion, once in each kernel."""
    from labhelpers.common.batch import in_batch
    from labhelpers.common.logs import configure_logging
    from labhelpers.jupyter import safeguards
    from labhelpers.jupyter.flow import remember_steps
    from labhelpers.jupyter.magics.base import NotebookSession
    from labhelpers.jupyter.magics.completion import make_matcher
    from labhelpers.jupyter.magics.errors import explain_cell_errors
    from labhelpers.jupyter.magics.failed_step import explain_failed_steps
    from labhelpers.jupyter.variables import KeptVariables
    from labhelpers.lab import progress

    configure_logging()
    if not in_batch():
        progress.begin()
    safeguards.load_ipython_extension(ipython)  # the kernel may not be one of the course's
    explain_cell_errors(ipython)
    remember_steps(ipython)
    ipython.input_transformers_cleanup.append(_without_loading)
    if not hasattr(ipython, "workshop_session"):
        ipython.workshop_session = NotebookSession(variables=KeptVariables(ipython))
        explain_failed_steps(ipython, ipython.workshop_session)
    session = ipython.workshop_session
    magics_by_name: dict[str, Any] = {}
    for magics_type in magic_classes():
        magics = magics_type(ipython, session)
        ipython.register_magics(magics)
        for names in magics.magics.values():
            magics_by_name.update(names)
    matchers = ipython.Completer.custom_matchers
    matchers[:] = [matcher for matcher in matchers if getattr(matcher, "matcher_identifier", "") != "workshop"]
    matchers.append(make_matcher(magics_by_name))


def magic_classes() -> tuple[Any, ...]:
    """Import and return the classes that define the magics."""
    from labhelpers.jupyter.magics.chapter import CourseMagics
    from labhelpers.jupyter.magics.file import FileMagics
    from labhelpers.jupyter.magics.practice import ChallengeMagics
    from labhelpers.jupyter.magics.predict import PredictionMagics
    from labhelpers.jupyter.magics.shell.magic import CommandMagics
    from labhelpers.jupyter.magics.shell.wait import WaitMagics
    from labhelpers.jupyter.magics.sql.magic import SqlMagics
    from labhelpers.jupyter.magics.task import ExerciseMagics
    from labhelpers.jupyter.magics.watch import WatchMagics

    node_magics = (CommandMagics, WaitMagics, FileMagics, SqlMagics, WatchMagics)
    course_magics = (CourseMagics, ExerciseMagics, ChallengeMagics, PredictionMagics)
    return (*node_magics, *course_magics)


def _without_loading(lines: list[str]) -> list[str]:
    """Keep IPython from advising ``%reload_ext`` when a chapter's first cell runs again."""
    return ["\n" if line == "%load_ext labhelpers\n" else line for line in lines]
