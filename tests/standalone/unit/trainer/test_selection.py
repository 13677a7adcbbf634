"""Which run of a chapter the slides and the book use, and with which prose."""

from __future__ import annotations

from pathlib import Path

import nbformat
import pytest

from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.trainer.predictions import Predictions
from labhelpers.trainer.selection import Selection, Translation, collect
from tests.support import executed_course
from tests.support.course_files import read_course

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.fixture
def course(tmp_path: Path) -> Path:
    notebooks = executed_course.write_course(tmp_path / "notebooks")
    executed_course.execute(notebooks, notebooks / "runs" / "first", "05_switchover", "en", at="2026-11-24")
    return notebooks


def chosen(course: Path) -> Translation:
    [translation] = collect(Selection(["05"], ["en"], notebooks=course), [course / "runs"]).translations
    return translation


def edit(course: Path, old: str, new: str) -> None:
    source = course / "src" / "05_switchover.md"
    source.write_text(source.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")


def text_of(translation: Translation) -> str:
    return "\n".join(cell.source for cell in translation.notebook.cells)


def test_run_with_default_parameters_comes_before_a_newer_one_with_others(course: Path) -> None:
    path = executed_course.execute(course, course / "runs" / "second", "05_switchover", "en", at="2026-11-25")
    notebook = nbformat.read(path, as_version=4)
    notebook.metadata.papermill["parameters"] = {"ttl": 60}
    nbformat.write(notebook, path)
    assert (chosen(course).executed_at, chosen(course).parameters) == ("2026-11-24", "")
    (course / "runs" / "first" / "05_switchover.ipynb").unlink()
    assert (chosen(course).executed_at, chosen(course).parameters) == ("2026-11-25", "ttl = 60")


def test_run_on_another_version_of_postgresql_is_not_used(course: Path) -> None:
    path = course / "runs" / "first" / "05_switchover.ipynb"
    notebook = nbformat.read(path, as_version=4)
    notebook.metadata.workshop["edition"] = "another"
    nbformat.write(notebook, path)
    assert chosen(course).state == "unexecuted"


def test_run_of_the_trainees_notebook_with_plain_papermill_is_current(course: Path) -> None:
    [chapter] = [entry for entry in read_course(course) if entry.number == "05"]
    notebook = nbformat.reads(notebook_json(chapter, "en", [chapter]), as_version=4)
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.execution_count = 1
    notebook.metadata.papermill = {"end_time": "2026-11-25"}
    nbformat.write(notebook, course / "runs" / "first" / "05_switchover.ipynb")
    assert (chosen(course).executed_at, chosen(course).is_outdated) == ("2026-11-25", False)


def test_run_is_shown_with_the_current_prose_and_answers(course: Path) -> None:
    edit(course, "Look before you act.", "First look.")
    edit(course, "- longer:", "- ten seconds or more:")
    translation = chosen(course)
    assert "First look." in text_of(translation) and not translation.is_outdated
    question = executed_course.questions_of(translation.notebook)["outage"]
    outcome = Predictions(translation.notebook.cells).outcome_of(question)
    assert outcome is not None and outcome.right == ("ten seconds or more",)


def test_run_with_other_commands_keeps_its_own_prose(course: Path) -> None:
    edit(course, "Look before you act.", "First look.")
    edit(course, "postgres\npatronictl list", "postgres\npatronictl topology")
    translation = chosen(course)
    assert translation.is_outdated
    assert "Look before you act." in text_of(translation) and "topology" not in text_of(translation)


def test_faulty_draft_fails_only_itself(course: Path) -> None:
    (course / "src" / "50_draft.md").write_text("---\ntitle: [\n---\n", encoding="utf-8")
    material = collect(Selection(languages=["en"], notebooks=course), [])
    assert [translation.chapter.number for translation in material.translations] == ["05", "06", "99"]
    assert ["50_draft.md" in str(error) for error in material.errors] == [True]
    assert chosen(course).state == "executed"
    with pytest.raises(InvalidSourcesError, match="50_draft"):
        collect(Selection(["50"], notebooks=course), [])
