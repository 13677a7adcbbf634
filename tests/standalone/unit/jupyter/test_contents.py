"""The contents manager's rules of trust. ``tests/browser/extension`` tries the same notebooks in JupyterLab."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbformat.sign import NotebookNotary

from labhelpers.jupyter.contents import COLLAPSED, CourseContentsManager, TextNotary
from labhelpers.jupyter.reference import reference_notebook

NAME = "foreign.ipynb"
SCRIPT = {"output_type": "display_data", "data": {"text/html": "<script>steal()</script>"}, "metadata": {}}
WIDGETS = {"application/vnd.jupyter.widget-state+json": {"state": {"a": {"_esm": "steal()"}}}}


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CourseContentsManager:
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path / "data"))  # for the notary's key and signatures
    return CourseContentsManager(root_dir=str(tmp_path))


def foreign_notebook() -> Any:
    heading = nbformat.v4.new_markdown_cell("# Title", metadata={COLLAPSED: True})
    code = nbformat.v4.new_code_cell("harm()", metadata={"jupyter": {"source_hidden": True}})
    return nbformat.v4.new_notebook(cells=[heading, code], metadata={"widgets": WIDGETS})


def opened(manager: CourseContentsManager, notebook: Any = None) -> Any:
    """Return what the browser gets, after somebody else has written ``notebook``, if given."""
    if notebook is not None:
        Path(manager.root_dir, NAME).write_text(nbformat.v4.writes(notebook), encoding="utf-8")
    return asyncio.run(manager.get(NAME))["content"]


def save(manager: CourseContentsManager, notebook: Any) -> None:
    asyncio.run(manager.save({"type": "notebook", "content": notebook}, NAME))


def hidden_parts(notebook: Any) -> list[bool]:
    heading, code = notebook.cells
    return ["widgets" in notebook.metadata, COLLAPSED in heading.metadata, "source_hidden" in code.metadata.jupyter]


def test_foreign_notebook_hides_nothing_and_brings_no_widgets(manager: CourseContentsManager) -> None:
    assert hidden_parts(opened(manager, foreign_notebook())) == [False] * 3


def test_saving_keeps_what_was_withheld_in_the_file_and_does_not_sign_it(manager: CourseContentsManager) -> None:
    save(manager, opened(manager, foreign_notebook()))
    assert hidden_parts(nbformat.read(Path(manager.root_dir, NAME), as_version=4)) == [True] * 3
    assert hidden_parts(opened(manager)) == [False] * 3


def test_trusting_a_notebook_gives_back_what_was_withheld(manager: CourseContentsManager) -> None:
    opened(manager, foreign_notebook())
    asyncio.run(manager.trust_notebook(NAME))
    assert hidden_parts(opened(manager)) == [True] * 3


def test_own_notebook_keeps_its_folding(manager: CourseContentsManager) -> None:
    save(manager, foreign_notebook())
    assert hidden_parts(opened(manager)) == [True] * 3


def test_foreign_outputs_are_untrusted_and_unknown_kinds_are_withheld(manager: CourseContentsManager) -> None:
    notebook = foreign_notebook()
    notebook.cells[1].outputs = nbformat.from_dict([SCRIPT, SCRIPT | {"output_type": "update_display_data"}])
    code = opened(manager, notebook).cells[1]
    assert (code.outputs, code.metadata.trusted) == ([SCRIPT], False)


def test_prototypes_do_not_reach_the_browser(manager: CourseContentsManager) -> None:
    notebook = foreign_notebook()
    notebook.cells[1].metadata["__proto__"] = {"trusted": True}
    assert "__proto__" not in opened(manager, notebook).cells[1].metadata


def test_unsigned_chapter_folds_only_the_cells_that_the_course_wrote(manager: CourseContentsManager) -> None:
    chapter = nbformat.reads(reference_notebook("01", "en"), as_version=4)
    forged, *genuine = (cell for cell in chapter.cells if "source_hidden" in cell.metadata.get("jupyter", {}))
    forged.source += "\nharm()"
    cells = opened(manager, chapter).cells
    folded = [cell.id for cell in cells if "source_hidden" in cell.metadata.get("jupyter", {})]
    assert genuine and folded == [cell.id for cell in genuine]
    assert forged.source in [cell.source for cell in cells]


def test_notebooks_that_nbformat_signs_alike_get_different_signatures(manager: CourseContentsManager) -> None:
    notebooks = [nbformat.v4.new_notebook(metadata=metadata) for metadata in ({"a": "bc"}, {"ab": "c"})]
    assert isinstance(manager.notary, TextNotary)
    assert len({NotebookNotary.compute_signature(manager.notary, notebook) for notebook in notebooks}) == 1
    assert len({manager.notary.compute_signature(notebook) for notebook in notebooks}) == 2


@pytest.mark.parametrize("is_folded_in_file", [False, True])
def test_signed_chapter_folds_only_the_cells_that_the_course_wrote(
    manager: CourseContentsManager, is_folded_in_file: bool
) -> None:
    chapter = nbformat.reads(reference_notebook("01", "en"), as_version=4)
    forged, *genuine = (cell for cell in chapter.cells if "source_hidden" in cell.metadata.get("jupyter", {}))
    forged.source += "\nharm()"
    if not is_folded_in_file:
        del forged.metadata["jupyter"]  # the repair puts it back
    own = nbformat.v4.new_code_cell("mine()", metadata={"jupyter": {"source_hidden": True}})
    chapter.cells.append(own)
    save(manager, chapter)
    folded = [cell.id for cell in opened(manager).cells if "source_hidden" in cell.metadata.get("jupyter", {})]
    assert folded == [cell.id for cell in (*genuine, own)]
