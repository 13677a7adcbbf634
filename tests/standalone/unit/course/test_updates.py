"""An update keeps the trainee's text, in its place, and none of the course's obsolete cells."""

from __future__ import annotations

import uuid
from pathlib import Path

import nbformat
import pytest

from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.provenance import CHECKSUM, has_tag, is_added
from labhelpers.course.authoring.repairs import Json
from labhelpers.course.authoring.source import parse_chapter
from labhelpers.course.authoring.updates import restarted_cells, updated
from tests.support.small_chapter import code, prose, task

QUESTION = code("%%predict count\nquestion: teh count?\nanswers:\n  - teh one: 1\n  - a pair: 2", "predict")
SOURCE = "".join([prose("# teh title"), prose("Second"), code("old()"), QUESTION, task("first"), task("second")])


def generated(source: str) -> Json:
    chapter = parse_chapter(Path("90_small.md"), f"---\ntitle: {{en: Small, fr: Petit}}\n---\n{source}")
    notebook: Json = nbformat.reads(notebook_json(chapter, "en", [chapter]), 4)
    return notebook


def texts(cells: list[Json]) -> list[str]:
    return [cell["source"] for cell in cells]


def own_texts(cells: list[Json]) -> list[str]:
    return texts([cell for cell in cells if is_added(cell)])


@pytest.fixture
def begun() -> Json:
    """The chapter with a note below its title, an answer to its first task, and progress."""
    notebook = generated(SOURCE)
    cells = notebook["cells"]
    exercises = [cell for cell in cells if has_tag(cell, "exercise")]
    exercises[0].update(source="answer()", execution_count=7)
    notebook["metadata"]["workshop_steps"] = {cells[3]["id"]: {"action": "continue", "answer": 1}}
    cells.insert(1, nbformat.v4.new_markdown_cell("note"))
    return notebook


def test_prose_is_replaced_around_the_work(begun: Json) -> None:
    reference = generated(SOURCE.replace("teh", "the"))
    notebook = updated(begun, reference)
    cells = notebook["cells"]
    assert cells.pop(1)["source"] == "note"
    assert [(cell["source"], cell["execution_count"]) for cell in cells if cell not in reference["cells"]] == [
        ("answer()", 7)
    ]
    assert [cell["id"] for cell in cells] == [cell["id"] for cell in reference["cells"]]
    assert notebook["metadata"]["workshop_steps"] == {cells[3]["id"]: {"action": "continue", "answer": 1}}


@pytest.mark.parametrize(("old", "new"), [("old()", "new()"), ("task.first", "task.other"), ("pair: 2", "pair: 3")])
def test_other_commands_tasks_or_answers_are_not_prose(begun: Json, old: str, new: str) -> None:
    assert updated(begun, generated(SOURCE.replace(old, new))) is begun


def test_chapter_that_was_only_opened_gets_its_changed_first_step() -> None:
    opened, reference = generated(SOURCE), generated(SOURCE.replace("old()", "new()"))
    first_step = next(cell for cell in opened["cells"] if cell["source"] == "old()")
    first_step["execution_count"] = 1
    first_step["metadata"]["tags"] = ["automatic"]
    assert texts(updated(opened, reference)["cells"]) == texts(reference["cells"])


def test_steps_after_the_last_one_begun_are_updated_and_marked(begun: Json) -> None:
    reference = generated(SOURCE.replace("task.second", "task.other") + code("last()"))
    notebook = updated(begun, reference)
    assert [cell["id"] for cell in notebook["cells"] if not is_added(cell)] == [
        cell["id"] for cell in reference["cells"]
    ]
    assert [cell["execution_count"] for cell in notebook["cells"] if cell["source"] == "answer()"] == [7]
    assert own_texts(notebook["cells"]) == ["note"]
    assert notebook["metadata"]["workshop_steps"] == begun["metadata"]["workshop_steps"]
    assert notebook["metadata"]["workshop_updated"] is True


def test_answer_typed_below_the_last_step_begun_survives_an_update_of_its_task(begun: Json) -> None:
    begun["cells"][-3]["source"] = "early()"
    assert "early()" in texts(updated(begun, generated(SOURCE.replace("task.second", "task.other")))["cells"])


def test_edited_paragraph_becomes_the_trainees_cell(begun: Json) -> None:
    begun["cells"][2]["source"] = "my words"
    reference = generated(SOURCE.replace("teh", "the"))
    assert own_texts(updated(begun, reference)["cells"]) == ["note", "my words"]
    assert own_texts(restarted_cells(begun["cells"], reference)) == ["note", "my words"]


def test_answer_follows_its_task_and_nothing_obsolete_stays(begun: Json) -> None:
    reference = generated(prose("# New") + code("new()") + task("third") + task("second") + task("first"))
    expected = texts(reference["cells"])
    expected[-3] = "answer()"
    expected.insert(1, "note")
    assert texts(restarted_cells(begun["cells"], reference)) == expected


def test_answer_to_a_replaced_task_and_edited_command_become_own_cells(begun: Json) -> None:
    begun["cells"][3]["source"] = "edited()"
    reference = generated(SOURCE.replace("first", "other").replace("old()", "new()"))
    cells = restarted_cells(begun["cells"], reference)
    assert own_texts(cells)[::2] == ["note", "edited()", "answer()"]
    assert [cell for cell in cells if not is_added(cell)] == reference["cells"]
    assert restarted_cells(cells, reference) == cells


def test_answer_on_the_line_above_the_prompt_stays(begun: Json) -> None:
    exercise, reference = begun["cells"][-3], generated(SOURCE)
    exercise["source"] = exercise["source"].replace("pass", "%on pg-1 uptime")
    assert "uptime" in restarted_cells(begun["cells"], reference)[-3]["source"]


def test_answer_that_was_moved_below_another_card_is_not_given_to_that_task(begun: Json) -> None:
    cells, reference = begun["cells"], generated(SOURCE)
    cells.insert(8, cells.pop(6))
    result = restarted_cells(cells, reference)
    assert reference["cells"][-3] in result and "answer()" in texts(result)


@pytest.mark.parametrize("is_update", [True, False])
def test_edit_of_a_current_command_is_kept_only_through_an_update(begun: Json, is_update: bool) -> None:
    begun["cells"][3]["source"] = "edited()"
    cells = restarted_cells(begun["cells"], generated(SOURCE), is_update=is_update)
    assert "old()" in texts(cells)
    assert ("edited()" in own_texts(cells)) == is_update


def test_copy_of_a_locked_cell_is_the_trainees(begun: Json) -> None:
    begun["cells"].append(begun["cells"][3] | {"id": str(uuid.uuid4())})
    assert own_texts(restarted_cells(begun["cells"], generated(SOURCE))) == ["note", "old()"]


def test_cell_without_a_checksum_is_the_trainees(begun: Json) -> None:
    del begun["cells"][3]["metadata"][CHECKSUM]
    assert "old()" in own_texts(restarted_cells(begun["cells"], generated(SOURCE.replace("old()", "new()"))))


def test_two_tasks_cannot_share_an_identity() -> None:
    with pytest.raises(InvalidSourcesError, match="another task has this check"):
        generated(SOURCE + task("first"))


def test_second_cell_with_the_same_id_is_the_trainees(begun: Json) -> None:
    answer = next(cell for cell in begun["cells"] if has_tag(cell, "exercise"))
    begun["cells"].append(answer | {"source": "dragged()", "execution_count": None})
    restarted = restarted_cells(begun["cells"], generated(SOURCE), is_update=False)
    for cells in (restarted, updated(begun, generated(SOURCE + code("last()")))["cells"]):
        assert own_texts(cells) == ["note", "dragged()"]
        assert "answer()" in texts(cells)


def test_starting_again_does_not_double_renumbered_cells(begun: Json) -> None:
    renumbered = [cell | {"id": str(number)} for number, cell in enumerate(begun["cells"])]
    assert texts(restarted_cells(renumbered, generated(SOURCE))) == texts(begun["cells"])
