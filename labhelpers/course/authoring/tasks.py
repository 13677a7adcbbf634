"""Finds and numbers the tasks in a chapter's source.

A source names each task's check, and has its solution twice: as prose, and as a cell that runs. The generated notebook
refers to a task by its number and leaves the prose out, because the task's card shows it on request.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from labhelpers.common.i18n import Language, LazyText
from labhelpers.common.typography import french
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.course.authoring.terminal import with_messages

TASK_GOAL = re.compile(r"Your turn|À vous")
"""The bold words, or the heading, with which a chapter's text begins the goal of a task."""
SOLUTION_PROSE = re.compile(r"\s*<details>\s*<summary>Solution</summary>(?P<text>.*)</details>\s*", re.S)
CARD_CAPTION = LazyText("▶ run this cell (Shift+Enter) to see the task")
SOLUTION_CAPTION = LazyText("▶ run this cell when you have finished the task")


@dataclass(frozen=True, slots=True)
class ChapterTask:
    """One task of a chapter, in one language.

    Attributes:
        check: The name of the check that tells whether the task is done.
        number: The task's position in the chapter, from 1.
        total: The number of tasks in the chapter.
        card: The ``%task`` cell.
        prose: The cell that explains the solution, if there is one.
        solution: The ``%%solution`` cell, if there is one.
    """

    check: str
    number: int
    total: int
    card: Cell
    prose: Cell | None
    solution: Cell | None

    @property
    def solution_markdown(self) -> str:
        """The solution for a reader: its prose, or else its code. Empty if the task has neither."""
        if self.prose:
            text = SOLUTION_PROSE.sub(r"\g<text>", self.prose.text).strip()
            return french(text) if self.prose.lang == "fr" else text
        return "```\n" + self.solution.text.partition("\n")[2] + "\n```" if self.solution else ""


def tasks_of(chapter: Chapter, language: Language) -> list[ChapterTask]:
    """Return a chapter's tasks, in order."""
    cells = list(chapter.cells_in(language))
    starts = [index for index, cell in enumerate(cells) if cell.is_task]
    tasks = []
    for number, start in enumerate(starts, start=1):
        card, *following = cells[start : starts[number] if number < len(starts) else None]
        check = card.text.split()[1]
        prose = next((cell for cell in following if SOLUTION_PROSE.fullmatch(cell.text)), None)
        solution = next((cell for cell in following if cell.text.split()[:2] == ["%%solution", check]), None)
        tasks.append(ChapterTask(check, number, len(starts), card, prose, solution))
    return tasks


def notebook_cells(chapter: Chapter, language: Language, *, has_cards: bool) -> list[Cell]:
    """Return the cells of a notebook, in which each task has its number.

    JupyterLab shows only the first line of a folded cell, so that line says what to do with the cell.

    Args:
        has_cards: Leave out the prose of the solutions, because the cards will show it.
    """
    texts: dict[str, str] = {}
    left_out = set()
    for task in tasks_of(chapter, language):
        texts[task.card.id] = f"%task {task.number}  # {CARD_CAPTION.translate(language)}"
        if task.prose and has_cards:
            left_out.add(task.prose.id)
        if task.solution:
            body = task.solution.text.partition("\n")[2]
            texts[task.solution.id] = f"%%solution {task.number}  # {SOLUTION_CAPTION.translate(language)}\n{body}"
    cells = (cell for cell in chapter.cells_in(language) if cell.id not in left_out)
    return [replace(cell, text=with_messages(texts.get(cell.id, cell.text), language)) for cell in cells]
