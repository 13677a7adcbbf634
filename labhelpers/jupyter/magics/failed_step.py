"""Explains a step of a chapter that has failed: its command, then the earlier checks that fail now."""

from __future__ import annotations

from typing import Any

from markupsafe import Markup

from labhelpers.common import activity
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import language, tr
from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.course.authoring.source import Cell, read_chapter
from labhelpers.course.authoring.terminal import with_messages
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.checks import Check, CheckFailedError
from labhelpers.course.earlier_checks import earlier_checks, failures
from labhelpers.jupyter.flow import Step, current_cell_id, current_step
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.check_results import failed_html, folded_hints_html, result_text
from labhelpers.jupyter.magics.errors import CellInterruptedError, TaskNotDoneError
from labhelpers.jupyter.magics.shell.output import pre
from labhelpers.jupyter.widgets.display import NotebookCanvas, card, details
from labhelpers.lab.nodes.topology import load_topology

_SELF_EXPLANATORY = (KeyboardInterrupt, CellInterruptedError, TaskNotDoneError, NameError, SyntaxError)
_COMMAND_MAGICS = ("%%on ", "%%host", "%%wait ", "%%sql ", "%%file ")
"""``%watch`` and a solution show their commands themselves."""


def explain_failed_steps(ipython: Any, session: NotebookSession) -> None:
    """From now on, explain each step that fails for a person. A batch only reports the error.

    A step also says what it is doing while it runs.
    """

    def announce(cell: Any) -> None:
        if step := current_step(ipython):
            announce_step(session, step)

    def explain(result: Any) -> None:
        activity.listen(None)
        error = result and result.error_in_exec
        if error and not isinstance(error, _SELF_EXPLANATORY) and (cell_id := current_cell_id(ipython)):
            explain_failure(session, cell_id, error)

    ipython.events.register("pre_run_cell", announce)
    ipython.events.register("post_run_cell", explain)


def announce_step(session: NotebookSession, step: Step) -> None:
    """Say what a step is doing. A wait leaves no output, and another hidden step shows its command, folded."""
    cells = _cells_through(session, step.cell_id)
    if cells and (goal := _goal_of(cells[-1])):
        step.show_activity(tr("Waiting for {goal}", goal=goal))
        return
    activity.listen(step.show_activity)
    if cells and (command := _hidden_command(cells[-1])):
        heading = tr("The command of this step")
        NotebookCanvas().draw(details(heading, pre(command)), f"{heading}\n{command}")


def _hidden_command(cell: Cell) -> str:
    return with_messages(cell.text, language()) if cell.is_automatic and cell.text.startswith(_COMMAND_MAGICS) else ""


def _goal_of(cell: Cell) -> str | None:
    goals: dict[str, str] = cell.metadata.get("awaits", {})
    return goals.get(language())


def checks_above(session: NotebookSession, cell_id: str | None) -> list[Check]:
    """Return the checks that should hold when a cell of the open chapter runs; none for a trainee's own cell."""
    cells = _cells_through(session, cell_id)
    return earlier_checks(load_chapter(session.chapter or ""), cells[:-1], session.skipped_tasks) if cells else []


def explain_failure(session: NotebookSession, cell_id: str, error: BaseException) -> None:
    """Show a failed step's command if it is hidden, and then the earlier checks that fail now.

    Args:
        error: The step's error. A check that it reports is not shown again.
    """
    cells = _cells_through(session, cell_id)
    if not cells or "%chapter " in cells[-1].text or "exercise" in cells[-1].metadata.get("tags", ()):
        return
    if goal := _goal_of(cells[-1]):
        NotebookCanvas().draw_card(tr("Stopped waiting for {goal}", goal=goal))
    if command := _hidden_command(cells[-1]):
        heading = tr("This step ran:")
        NotebookCanvas().draw(card(heading + pre(command)), f"{heading}\n{command}")
    checks = checks_above(session, cell_id)
    if isinstance(error, CheckFailedError):
        chapter_checks = load_chapter(session.chapter or "").checks
        failed = error.results[0].check
        # A failed check has its own diagnosis, so only one that the chapter declares before it can add to that.
        checks = [check for check in checks if check in chapter_checks and check.name != failed.name]
        if failed in chapter_checks:
            checks = [check for check in checks if chapter_checks.index(check) < chapter_checks.index(failed)]
    if checks:
        _show_failures(session, checks)


def _show_failures(session: NotebookSession, checks: list[Check]) -> None:
    canvas = NotebookCanvas()
    canvas.draw_card(tr("Checking the earlier steps …"))
    try:
        causes = list(failures(session.lab_for_checks(), checks))
    except LabError as lab_error:
        canvas.draw_card(str(lab_error))
        return
    if not causes:  # not every earlier step has a check that can be repeated, so this proves nothing
        canvas.draw(Markup(), "")
        return
    session.failed_check = causes[0].check.name
    advice = tr(
        "Checking the earlier steps found the following, which may be the cause. Leave as it is whatever a step above "
        "told you to stop or break. Correct the rest, then try again."
    )
    html = Markup().join(failed_html(cause, hints=1) + folded_hints_html(cause) for cause in causes)
    canvas.draw(card(advice) + html, "\n".join([advice, *(result_text(cause, 1) for cause in causes)]))


def _cells_through(session: NotebookSession, cell_id: str | None) -> list[Cell]:
    """Return the open chapter's cells up to and including this one; none if it is not the chapter's."""
    if session.chapter is None or cell_id is None:
        return []
    [file] = choose([session.chapter], chapter_files())
    cells = list(read_chapter(file.source, load_topology().edition).cells_in(language()))
    return next((cells[: index + 1] for index, cell in enumerate(cells) if cell.id == cell_id), [])
