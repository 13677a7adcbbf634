"""The magics for the notebooks' cells, loaded by ``%load_ext labhelpers``.

    %chapter NN                     open the lab for a chapter
    %%on NODE…    %%host            the cell is a shell script
    %%file PATH NODE…               the cell is a file
    %%sql NODE…                     the cell is SQL
    %watch NODE … -- COMMAND        a command again and again, in place, until something holds
    %%predict KEY   %outcome KEY …  think first, then compare
    %check NAME     %hint NAME      is it right, and if not, what now
    %task CHECK     %answer TEXT    the trainee's turn
    %%solution CHECK                a task's solution, while the check fails
    %goto CHAPTER                   start anywhere
    %challenge NAME                 repair a fault from its symptom
    %case_study NN  %shift          configure the cluster for a customer; be on call

Errors are :class:`labhelpers.common.errors.LabError`, one sentence each, never IPython's own
``UsageError``, which nbval ignores.

The magics:

commands     ``%%on`` and ``%%host``
files        ``%%file``
sqlcell      ``%%sql``
watch        ``%watch``
predictions  ``%%predict`` and ``%outcome``
course       ``%chapter``, ``%check``, ``%hint`` and ``%goto``
exercise     ``%task``, ``%answer`` and ``%%solution``
challenge    ``%challenge``, ``%case_study`` and ``%shift``

Their tools:

local_shell     a shell script on this machine, bounded
prompt_answers  answers to a command's prompts, typed as a person would
sql             SQL on nodes, and one DataFrame of all answers
conditions      what ``%watch --until`` can wait for
blocks          what a command prints, one block a node
task_card       the card that notices when a task is done
checkview       how the result of checks looks

Shared parts:

base           the magics' base class, and what a notebook remembers between its cells
arguments      how a magic's line is read
completion     completion in that line
errors         the errors that only the magics raise, and the sentence for a variable that no cell has set yet
"""

from __future__ import annotations

from typing import Any


def load(ipython: Any) -> None:
    """Register the magics and their completion, once in each kernel."""
    from labhelpers.common.logs import configure_logging
    from labhelpers.jupyter.magics.base import NotebookSession
    from labhelpers.jupyter.magics.challenge import ChallengeMagics
    from labhelpers.jupyter.magics.commands import CommandMagics
    from labhelpers.jupyter.magics.completion import make_matcher
    from labhelpers.jupyter.magics.course import CourseMagics
    from labhelpers.jupyter.magics.errors import explain_missing_names
    from labhelpers.jupyter.magics.exercise import ExerciseMagics
    from labhelpers.jupyter.magics.files import FileMagics
    from labhelpers.jupyter.magics.predictions import PredictionMagics
    from labhelpers.jupyter.magics.sqlcell import SqlMagics
    from labhelpers.jupyter.magics.watch import WatchMagics
    from labhelpers.lab import progress_log

    configure_logging()
    if is_typed(ipython):
        progress_log.begin()
    explain_missing_names(ipython)
    session = getattr(ipython, "workshop_session", None) or NotebookSession()
    ipython.workshop_session = session
    named: dict[str, Any] = {}
    for kind in (
        CommandMagics, FileMagics, SqlMagics, WatchMagics, CourseMagics, ExerciseMagics, ChallengeMagics,
        PredictionMagics,
    ):  # fmt: skip
        magics = kind(ipython, session)
        ipython.register_magics(magics)
        for names in magics.magics.values():
            named.update(names)
    ipython.register_magic_function(named["case_study"], magic_name="commission")  # its former name
    matchers = ipython.Completer.custom_matchers
    matchers[:] = [each for each in matchers if getattr(each, "matcher_identifier", "") != "workshop"]
    matchers.append(make_matcher(named))


def is_typed(ipython: Any) -> bool:
    """Whether a person executes this cell: JupyterLab sends its id (``cellId``), and nbclient, which runs batches, does
    not."""
    parent: dict[str, Any] = getattr(ipython, "get_parent", dict)()
    return "cellId" in (parent.get("metadata") or {})
