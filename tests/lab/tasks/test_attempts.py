"""Each task refuses its near misses with their cause, and accepts its solution: ``./workshop test tasks -k 16``."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbformat.v4 import new_code_cell

from labhelpers.course.authoring.catalogue import ChapterFile, clone_root
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.source import read_chapter
from labhelpers.course.authoring.tasks import tasks_of
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.earlier_checks import earlier_checks
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.course.toolkit.tasks import TaskCheck
from tests.lab.tasks.declarations import read_attempts
from tests.support.course_lab import CourseLab
from tests.support.instance import EDITION
from tests.support.labs import session_lab
from tests.support.notebook_selection import selected_chapters
from tests.support.tasks import complaint

SETUP = """import sys
sys.path.append({root!r})
from tests.lab.tasks.trainee import Trainee
_trainee = Trainee(get_ipython(), {chapter!r}, {report!r})"""

pytestmark = pytest.mark.filterwarnings("ignore")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    files = [file for file in selected_chapters(metafunc.config) if read_attempts(file.number)]
    metafunc.parametrize("file", files, ids=lambda file: file.name)


def notebook_with_attempts(file: ChapterFile, report: Path) -> Any:
    """Return the chapter up to its last task, with the trainee's attempts around each solution."""
    chapter = read_chapter(file.source, EDITION)
    source_cells = list(chapter.cells_in("en"))
    notebook = nbformat.reads(notebook_json(chapter, "en", [chapter], for_batch=True), as_version=4)
    cells = notebook.cells
    cells.insert(0, new_code_cell(SETUP.format(root=str(clone_root()), chapter=file.number, report=str(report))))
    for task in tasks_of(chapter, "en"):
        earlier = earlier_checks(load_chapter(file.number), source_cells[: source_cells.index(task.card)])
        lasting_tasks = [check.name for check in earlier if isinstance(check, TaskCheck) and check.holds_until]
        index = next(index for index, cell in enumerate(cells) if cell.source.startswith(f"%%solution {task.number} "))
        cells.insert(index, new_code_cell(f"_trainee.before_solution({task.check!r}, {lasting_tasks!r})"))
        cells.insert(index + 2, new_code_cell(f"_trainee.after_solution({task.check!r})"))
    notebook.cells = cells[: index + 3]
    return notebook


def test_chapter(file: ChapterFile) -> None:
    path = clone_root() / "runs" / "test-tasks" / f"{file.name}.ipynb"
    report, log = path.with_suffix(".txt"), path.with_suffix(".log")
    path.parent.mkdir(parents=True, exist_ok=True)
    report.write_text("")
    nbformat.write(notebook_with_attempts(file, report), path)
    lab = CourseLab(session_lab("test-tk"))
    lab.prepare(file.number)
    record = execute_notebook(path, path, lab=lab.name, language="en", log=log, cwd=file.notebook("en").parent)
    lines = report.read_text(encoding="utf-8").splitlines()
    print(*lines, sep="\n")
    if record.outcome == "interrupted":
        raise KeyboardInterrupt
    assert record.outcome == "passed", log.read_text(encoding="utf-8")
    assert [line for line in lines if line.startswith("FAILED")] == []
    assert len(lines) >= sum(map(len, read_attempts(file.number).values()))
    cells = [cell for cell in nbformat.read(path, as_version=4).cells if cell.get("outputs")]
    assert [problem for cell in cells if (problem := complaint(file.number, cell.source, cell.outputs))] == []
