"""On paper, no answer stands beside its question, and each fault ends with a command that the reader can type.

Each chapter is laid out with made-up outputs that name their cell.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from itertools import takewhile
from types import SimpleNamespace

import nbformat
import pytest
from bs4 import BeautifulSoup

from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.trainer.book.chapter import render_chapter
from labhelpers.trainer.book.handout import for_print
from tests.support import executed_course
from tests.support.course_files import read_course

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::DeprecationWarning")]

BESIDE_CHARACTERS = 800
"""About ten printed lines."""
LEADS_ON = ("#", "Your turn", "Wait until", "Look at")
"""A text after an outcome that begins so is no explanation."""
HIDDEN_END = re.compile(r"^(print\()?(panel|incidents)\.(heal|undo)\(", re.M)
TYPED_END = re.compile(r"^.*(workshop heal|lxc-unfreeze|lxc-start|-s CONT|systemctl start).*", re.M)
SELF_ENDING = re.compile(r'inject\("(postgres|patroni)-crash"\)')
"""Patroni or systemd restarts the process, if a chapter heals it in the same step."""


@cache
def lessons() -> list[tuple[Chapter, BeautifulSoup]]:
    """Return each chapter with its handout, without the solutions and answers at its end."""
    result = []
    for chapter in read_course():
        notebook = nbformat.reads(notebook_json(chapter, "en", [chapter], for_batch=True), as_version=4)
        questions = executed_course.questions_of(notebook)
        for cell in (cell for cell in notebook.cells if cell.cell_type == "code"):
            output = nbformat.v4.new_output("stream", text=f"<{cell.id}>")
            cell.outputs = [output, *executed_course.outcomes(cell.source, questions)]
        translation = SimpleNamespace(chapter=chapter, language="en", notebook=notebook)
        page = BeautifulSoup(for_print(translation, render_chapter(notebook, "en", "", {}, "")), "html.parser")
        for answers in page.select(".answers"):
            answers.extract()
        result.append((chapter, page))
    return result


def is_code(cell: Cell) -> bool:
    return cell.kind == "code" and not cell.text.startswith(("%%predict", "%%solution"))


def answers_beside_their_questions(chapter: Chapter, page: BeautifulSoup) -> Iterator[str]:
    cells = list(chapter.cells_in("en"))
    for question in (cell for cell in cells if cell.text.startswith("%%predict")):
        outcome = re.compile(rf"^ *%outcome {question.text.split()[1]}\b", re.M)
        index = next(index for index, cell in enumerate(cells) if outcome.search(cell.text))
        step = list(takewhile(is_code, cells[index::-1]))
        box = page.find(id=f"c{chapter.number}-{question.id}")
        beside = " ".join("".join(box.find_all_next(string=True)).split())[: len(box.text) + BESIDE_CHARACTERS]
        answers = [f"<{cell.id}>" for cell in step]
        text = next(cell.text for cell in cells[index:] if cell.kind == "markdown")
        opening = re.sub(r"[`*]", "", re.sub(r"\A!\[.*\s+", "", text).partition("\n")[0])
        section = takewhile(lambda cell: not cell.text.startswith("%%predict"), cells[cells.index(question) + 1 :])
        is_marked = any(cell.kind == "markdown" and "answer" in cell.metadata.get("tags", ()) for cell in section)
        if not is_marked and not opening.startswith(LEADS_ON) and not opening.endswith("?"):
            answers.append(opening[:40])
        yield from (f"{chapter.path.name}:{question.line}: {answer}" for answer in answers if answer in beside)


def faults_that_never_end(chapter: Chapter, page: BeautifulSoup) -> Iterator[str]:
    cells = list(chapter.cells_in("en"))
    for index, cell in enumerate(cells):
        if not cell.is_automatic or not HIDDEN_END.search(cell.text):
            continue
        step = list(takewhile(is_code, cells[index::-1]))
        printed = [page.find(id=f"c{chapter.number}-{part.id}") for part in cells[index - len(step) : index + 1]]
        commands = "\n".join(block.text for part in printed if part for block in part.select("pre"))
        if not TYPED_END.search(commands) and not any(SELF_ENDING.search(part.text) for part in step):
            yield f"{chapter.path.name}:{cell.line}"


def test_no_answer_stands_beside_its_question() -> None:
    problems = [problem for lesson in lessons() for problem in answers_beside_their_questions(*lesson)]
    assert problems == [], "give these cells the tag answer"


def test_each_hidden_end_of_a_fault_is_printed_as_a_command() -> None:
    problems = [problem for lesson in lessons() for problem in faults_that_never_end(*lesson)]
    assert problems == [], "put a {terminal} block with `workshop heal` above these cells"
