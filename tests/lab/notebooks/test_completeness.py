"""After all shards of papermill or nbval: their JUnit files show that no notebook was left out.

If only one shard was run, ``--shard`` limits the check to its notebooks.
"""

from __future__ import annotations

from pathlib import Path

import nbformat
import pytest

from labhelpers.course.chapters.loader import load_chapter
from tests.support.course_files import generated_folder
from tests.support.instance import EDITION
from tests.support.junit import read_cases
from tests.support.notebook_selection import shard_of


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    notebooks = sorted((generated_folder(EDITION) / metafunc.config.getoption("language")).glob("*.ipynb"))
    notebooks = list(shard_of(notebooks, *metafunc.config.getoption("shard")))
    metafunc.parametrize("notebook", notebooks, ids=lambda path: f"{path.parent.name}/{path.stem}")


def test_every_notebook_in_the_directory_was_executed(notebook: Path, pytestconfig: pytest.Config) -> None:
    tool, language = pytestconfig.getoption("executed_by"), notebook.parent.name
    if not tool:
        pytest.skip("it follows ./workshop test nbval and ./workshop test papermill")
    if reason := load_chapter(notebook.name[:2]).why_unavailable(EDITION):
        pytest.skip(reason)
    junit_files = Path(pytestconfig.getoption("xmlpath")).parent.glob(f"{tool}-{language}-*.xml")
    passed = {(case.module, case.name) for path in junit_files for case in read_cases(path) if case.outcome == "passed"}
    if tool == "papermill":
        expected = {("tests.lab.notebooks.test_papermill", f"test_chapter[{notebook.stem}]")}
    else:
        cells = [cell for cell in nbformat.read(notebook, as_version=4).cells if cell.cell_type == "code"]
        module = ".".join(notebook.relative_to(pytestconfig.rootpath).parts)
        expected = {(module, f"Cell {number}") for number in range(len(cells))}
    assert expected <= passed
