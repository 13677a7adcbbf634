"""Each chapter of the practical part has something for the trainee to do, and a check that tells whether it is done."""

from __future__ import annotations

import json
import re
from itertools import pairwise
from pathlib import Path

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.source import Chapter, read_chapter
from labhelpers.course.authoring.tasks import notebook_cells, tasks_of
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.checks import checks_of, find_check, run_check
from labhelpers.course.toolkit.questions import LookupTask, QuestionCheck
from tests.support import scripted_lab
from tests.support.course_files import read_course
from tests.support.tasks import complaint

SOURCES = Path(__file__).parents[4] / "notebooks" / "src"
FIRST, GLOSSARY = "03", "99"
CHAPTERS = [
    chapter
    for chapter in map(read_chapter, sorted(SOURCES.glob("[0-9][0-9]_*.md")))
    if chapter.number >= FIRST and chapter.number != GLOSSARY
]


@pytest.mark.parametrize("chapter", CHAPTERS, ids=lambda chapter: chapter.number)
def test_a_chapter_has_an_exercise_cell_and_a_folded_solution_that_a_check_judges(chapter: Chapter) -> None:
    code = [cell for cell in chapter.cells if cell.kind == "code"]
    names = []
    for exercise, solution in pairwise(code):
        if "exercise" in exercise.metadata.get("tags", []) and "solution" in solution.metadata.get("tags", []):
            assert len(exercise.text.splitlines()) <= 1
            magic, name = solution.text.split(None, 2)[:2]
            assert magic == "%%solution"
            names.append(name)
    assert names
    for name in names:
        assert find_check(name).own_chapter in (chapter.number, None)


def test_each_task_has_its_card_and_each_check_of_a_task_is_used() -> None:
    used_checks = set()
    for chapter in read_course():
        code = [cell.text for cell in chapter.cells if cell.kind == "code"]
        for card, solution in zip(code, code[2:], strict=False):
            if solution.startswith("%%solution"):
                name = solution.split()[1]
                assert card == f"%task {name}", chapter.name
                used_checks.add(name)
    assert {name for name in used_checks if name.startswith("task.")} == {check.name for check in checks_of("task")}


def test_two_chapters_do_not_declare_different_tasks_with_one_name() -> None:
    for chapter in read_course():
        for task in load_chapter(chapter.number).tasks:
            assert find_check(task.name) is task, f"{chapter.name}: {task.name}"


def test_a_chapter_declares_the_tasks_of_its_cards_in_their_order() -> None:
    for chapter in read_course():
        cards = [cell.text.split()[1] for cell in chapter.cells if cell.text.startswith("%task task.")]
        assert [task.name for task in load_chapter(chapter.number).tasks] == list(dict.fromkeys(cards)), chapter.name


@pytest.mark.parametrize(("given", "right"), [("1048576 bytes", True), ("1 MB", True), ("1 Mo", True), ("1 kB", False)])
def test_numeric_answer_may_include_its_unit(given: str, right: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LookupTask, "answers", lambda *_: ["1048576"])
    assert run_check(scripted_lab.lab(), "task.candidate-lag", answers={"task.candidate-lag": given}).passed == right
    assert not run_check(scripted_lab.lab(), "task.candidate-lag").passed  # the answer is not kept


def test_task_lint_detects_a_presolved_task_and_an_answer_missing_from_the_output() -> None:
    def shown(*texts: str) -> list[dict[str, object]]:
        return [{"data": {"text/plain": text}} for text in texts]

    [(chapter, task), *_] = (
        (chapter.number, task.number)
        for chapter in CHAPTERS
        for task in tasks_of(chapter, "en")
        if isinstance(find_check(task.check), QuestionCheck)
    )
    assert complaint(chapter, f"%task {task}", shown("✓ Task"))
    assert not complaint(chapter, f"%task {task}", shown("○ Task"))
    assert complaint(chapter, f"%%solution {task}", shown("ttl: 20", "The answer: 30"))
    assert not complaint(chapter, f"%%solution {task}", shown("ttl: 30", "The answer: 30"))


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_notebook_numbers_its_tasks_and_leaves_the_solutions_to_their_cards(language: Language) -> None:
    for chapter in CHAPTERS:
        tasks, cells = tasks_of(chapter, language), notebook_cells(chapter, language, has_cards=True)
        numbers = [str(task.number) for task in tasks]
        for magic in ("%task ", "%%solution "):
            assert [cell.text.split()[1] for cell in cells if cell.text.startswith(magic)] == numbers, chapter.name
        assert all(task.solution_markdown for task in tasks), chapter.name
        assert not any(task.prose in cells for task in tasks), chapter.name
        assert len(notebook_cells(chapter, language, has_cards=False)) == len(list(chapter.cells_in(language)))


def test_a_trainee_sees_neither_the_name_of_a_check_nor_the_condition_of_an_outcome() -> None:
    for chapter in CHAPTERS:
        for cell in json.loads(notebook_json(chapter, "en", CHAPTERS))["cells"]:
            is_folded = cell["metadata"].get("jupyter", {}).get("source_hidden")
            visible = "".join(cell["source"][:1] if is_folded else cell["source"])
            assert not re.search(r"\A%+(check|task|solution) (task|\d\d)\.|%outcome |--must", visible), chapter.name


def test_cell_that_grades_a_prediction_injects_no_incident() -> None:
    for chapter in CHAPTERS:
        for cell in chapter.cells:
            if cell.kind == "code" and "%outcome " in cell.text:
                assert not re.search(r"panel\.|%watch|\.drill\(|\.switchover\(", cell.text), chapter.name
