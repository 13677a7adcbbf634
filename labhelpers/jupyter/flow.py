"""The kernel's side of automatic cells, which the course's JupyterLab hides and runs (``src/flow.js``).

The extension describes each step in the metadata of its execute request. A magic reads that with ``current_step``, and
its widget can later ask the notebook to go on::

    if step := current_step(shell):
        button.on_click(lambda _: step.request("run"))
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Literal

import msgspec

from labhelpers.common.i18n import LazyText

Action = Literal["run", "continue", "solve", "skip"]
REQUEST_MIME = "application/vnd.patroni-workshop.request+json"

TEXTS = {
    "pluginFailed": LazyText("Part of the course's interface failed to load. Notebooks still run. Reload the page."),
    "run": LazyText("Run"),
    "runHint": LazyText("or Shift+Enter in the cell"),
    "exerciseHint": LazyText("Type in the cell, then press Shift+Enter to run it."),
    "skip": LazyText("Skip"),
    "skipHint": LazyText("Continue without this step, for example because you did it in a terminal"),
    "skipped": LazyText("Skipped"),
    "edited": LazyText("This command was edited. Read it, then press Shift+Enter in the cell to run it."),
    "tryAgain": LazyText("Try again"),
    "continueAnyway": LazyText("Continue anyway"),
    "cancel": LazyText("Cancel"),
    "running": LazyText("In progress"),
    "showAll": LazyText("Show all cells"),
    "savePage": LazyText("Save as a page"),
    "savePageHint": LazyText("Download this chapter as one HTML file, with your commands, outputs and charts"),
    "terminal": LazyText("Terminal"),
    "terminalHint": LazyText("Open or close the terminal. Its shell keeps running."),
    "fullHeight": LazyText("Full height"),
    "fullHeightHint": LazyText("Give the terminal the whole height, or take it back"),
    "panel": LazyText("Cluster panel"),
    "panelHint": LazyText("Open or close the panel with the live chart and the incidents"),
    "afterTask": LazyText("The chapter continues after this task."),
    "afterPrediction": LazyText("The chapter continues after your prediction."),
    "afterSteps": LazyText("The chapter continues after the steps above."),
    "showRest": LazyText("Read ahead"),
    "goToStep": LazyText("Go to the current step"),
    "aheadTitle": LazyText("Skip the steps above?"),
    "aheadText": LazyText("Some steps above this cell are not done. This cell, and later ones, may need them."),
    "aheadAccept": LazyText("Skip them and run this cell"),
    "runAllTitle": LazyText("Run these cells without stopping?"),
    "runAllText": LazyText("This solves the tasks for you, shows the answers, and runs the experiments on your lab."),
    "runAllAccept": LazyText("Run and solve"),
    "restarted": LazyText(
        "The kernel has restarted, which ends any experiment and discards its results. You can continue here."
    ),
    "experimentLost": LazyText("The kernel has restarted, which ended the experiment that this section needs."),
    "repeat": LazyText("Run the experiment again"),
    "incidentOver": LazyText("The incident has already been undone. The outputs above show the lab as it was."),
    "continue": LazyText("Continue"),
    "startAgain": LazyText("Start the chapter again"),
    "startAgainText": LazyText(
        "This restores the course's cells, and restarts the kernel. It resets all outputs, your predictions, the "
        "answers on the tasks' cards and their ticks. Your own cells stay, and so do the commands that you typed for "
        "the tasks."
    ),
    "copyText": LazyText("A copy of this notebook is kept beside it."),
    "labText": LazyText(
        "The lab keeps your changes, which may get in the way, unless you reset it too. Its present state is then kept "
        "as a snapshot."
    ),
    "resetLab": LazyText("Start again, and reset the lab"),
    "damaged": LazyText("This notebook differs from the course's chapter, so nothing in it runs automatically."),
    "updated": LazyText(
        "This chapter was updated in a step that you have begun. Start it again to get the new version; the commands "
        "that you typed, and your own cells, stay."
    ),
    "labReplaced": LazyText("The lab was reset or replaced since this chapter began. Its next steps may mislead you."),
    "versionKept": LazyText("A version of this notebook was replaced. What you had typed in it is kept in:"),
    "close": LazyText("Close"),
    "protectedCell": LazyText("The course's cells are protected against this action."),
    "strayTyping": LazyText("To type, first click in a command, or open the terminal and click in it."),
}
"""The extension's texts. The server puts them into the page, in both languages."""


class Submission(msgspec.Struct, frozen=True):
    """What the trainee last typed on a question's card. The notebook keeps it in the metadata of the card's cell.

    The verdict is kept too, because the lab may have changed by the time the card is shown again.

    Attributes:
        text: The answer.
        is_right: True if it was accepted.
        reason: Why it was not; empty if it could not be judged.
    """

    text: str = ""
    is_right: bool = False
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Step:
    """A cell that the course's JupyterLab runs as a step of a chapter.

    Attributes:
        cell_id: The cell's ID in the notebook.
        action: For a solution, what the trainee chose on the task's card. For a prediction, ``continue`` or ``skip``
            if it is not to be asked. Otherwise ``run``.
        is_resumed: True if the trainee is already past this cell, which only runs to set up the kernel.
        answer: The index of the answer that a prediction was given earlier.
        submission: What a task's question was answered earlier.
    """

    cell_id: str
    action: Action = "run"
    is_resumed: bool = False
    answer: int | None = None
    submission: Submission | None = None

    def request(self, action: Action, *, answer: int | None = None) -> None:
        """Ask the notebook to go on, from any thread. This has no effect unless it has stopped at this cell.

        Args:
            action: ``run`` runs the cell again, and the following ones if it succeeds. The others end the step;
                ``solve`` runs a task's solution first.
            answer: The index of a prediction's answer, which the notebook keeps for a later kernel.
        """
        self._send({"action": action, "answer": answer})

    def keep(self, submission: Submission) -> None:
        """Have the notebook save an answer, for a later page or kernel."""
        self._send({"submission": msgspec.to_builtins(submission)})

    def show_activity(self, text: str) -> None:
        """Say below the running cell what it is doing; "" if that is unknown. The text goes when the cell ends."""
        self._send({"activity": text})

    def _send(self, request: dict[str, Any]) -> None:
        from IPython.display import update_display

        # No output has this display ID, so nothing is shown or saved. Unlike a comm, it needs no setup after a reload.
        update_display({REQUEST_MIME: {"cellId": self.cell_id, **request}}, raw=True, display_id="workshop-request")


def current_step(ipython: Any) -> Step | None:
    """Return the running cell as a step; None in a batch, in a plain Jupyter, and in a trainee's own cell."""
    metadata = _request_metadata(ipython)
    if (step := metadata.get("workshop")) is None:
        return None
    try:
        submission = msgspec.convert(step.get("submission"), Submission)
    except msgspec.ValidationError:  # there is none, or the file has something else in its place
        submission = None
    action, is_resumed = step.get("action", "run"), step.get("isResumed", False)
    return Step(metadata["cellId"], action, is_resumed, step.get("answer"), submission)


def current_cell_id(ipython: Any) -> str | None:
    """Return the running cell's ID in the notebook; None in a batch."""
    return _request_metadata(ipython).get("cellId")


def remember_steps(ipython: Any) -> None:
    """Keep the finished steps in the kernel, where a reloaded page finds those that it had not saved or seen end."""
    from IPython.display import JSON

    def remember(result: Any) -> None:
        if step := _request_metadata(ipython).get("workshop"):
            ipython.workshop_steps = JSON(step["finished"] | (step["finishes"] if result and result.success else {}))

    if not hasattr(ipython, "workshop_steps"):
        ipython.workshop_steps = None
        ipython.events.register("post_run_cell", remember)


def _request_metadata(ipython: Any) -> dict[str, Any]:
    request: dict[str, Any] = getattr(ipython, "get_parent", dict)()
    return request.get("metadata") or {}
