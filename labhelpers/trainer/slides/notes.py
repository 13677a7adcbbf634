"""Collects the speaker's notes of a chapter: its prose, and each task's text, hints and solution."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labhelpers.common.i18n import Language, tr
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.authoring.tasks import SOLUTION_PROSE, TASK_GOAL, ChapterTask, tasks_of
from labhelpers.course.authoring.template import topology_of
from labhelpers.course.checks import find_check
from labhelpers.lab.nodes.topology import Topology

GOAL_START = re.compile(rf"^(?:\*\*|#+ )(?:{TASK_GOAL.pattern})", re.M)


def notes_of(chapter: Chapter, language: Language) -> dict[int, str]:
    """Return the notes in Markdown, by their line in the source and in order. A task's are at the line of its card."""
    cells = [cell for cell in chapter.cells_in(language) if cell.kind == "markdown"]
    notes = {cell.line: cell.text for cell in cells if not SOLUTION_PROSE.fullmatch(cell.text)}
    previous_card = 0
    for task in tasks_of(chapter, language):
        goal = ""
        if above := [line for line in notes if previous_card < line < task.card.line]:
            notes[above[-1]], goal = _split_off_goal(notes[above[-1]])
        notes[task.card.line] = "\n\n".join(_task_notes(task, goal, topology_of(chapter.edition)))
        previous_card = task.card.line
    return dict(sorted(notes.items()))


def _split_off_goal(text: str) -> tuple[str, str]:
    """Divide the text above a card at its last "Your turn", or else before its last paragraph, as the book does."""
    starts = [match.start() for match in GOAL_START.finditer(text)]
    start = starts[-1] if starts else max(text.rfind("\n\n"), 0)
    return text[:start], text[start:]


def _task_notes(task: ChapterTask, goal: str, topology: Topology) -> Iterator[str]:
    check = find_check(task.check)
    yield f"### {tr('Task {number}', number=task.number)} · {check.title}"
    yield goal
    if check.hints:
        hint, tool = (topology.fill(str(text)) for text in check.hints)
        yield f"**{tr('Hints')}**\n\n1. {hint}\n2. `{tool}`"
    else:
        yield tr("Its card has hints for each mistake that it finds.")
    yield f"**{tr('Solution')}**\n\n{task.solution_markdown}"
