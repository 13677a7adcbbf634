"""A save or a reload loses no typed text. ``tests/browser/extension/test_two_tabs.py`` tries it in JupyterLab."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from labhelpers.jupyter.contents import CourseContentsManager
from labhelpers.jupyter.reference import reference_notebook

NAME = "05 [mine].ipynb"
CHAPTER = reference_notebook("05", "en")


@pytest.fixture
def manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CourseContentsManager:
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path / "data"))
    (tmp_path / NAME).write_text(CHAPTER, encoding="utf-8")
    return CourseContentsManager(root_dir=str(tmp_path))


def version(text: str, place: str = "cell") -> Any:
    notebook = json.loads(CHAPTER)
    cell = next(cell for cell in notebook["cells"] if "exercise" in cell["metadata"].get("tags", ()))
    if place == "cell":
        cell["source"] = text
    else:
        cell["metadata"]["workshop_submission"] = {"text": text}
    return notebook


async def save(manager: CourseContentsManager, notebook: Any) -> Any:
    """Save from a page that has only seen the new chapter, and return the copy's name."""
    model = {"type": "notebook", "content": notebook, "workshop_seen": json.loads(CHAPTER)}
    return (await manager.save(model, NAME))["workshop_copy"]


@pytest.mark.parametrize("place", ["cell", "card"])
def test_saves_at_the_same_moment_lose_no_text(manager: CourseContentsManager, tmp_path: Path, place: str) -> None:
    async def save_all() -> list[str]:
        return await asyncio.gather(*(save(manager, version(f"tab {number}", place)) for number in range(3)))

    none, *copies = asyncio.run(save_all())
    assert none is None
    for number, name in enumerate([*copies, NAME]):
        assert f"tab {number}" in (tmp_path / name).read_text(encoding="utf-8")


def test_overwritten_tab_that_reloads_is_shown_the_same_copy(manager: CourseContentsManager) -> None:
    asyncio.run(save(manager, version("first")))
    copy = asyncio.run(save(manager, version("second")))
    assert copy and asyncio.run(manager.keep_page_version(json.dumps(version("first")).encode(), NAME)) == copy


def test_reload_of_an_untouched_chapter_makes_no_copy(manager: CourseContentsManager) -> None:
    asyncio.run(save(manager, version("first")))
    assert asyncio.run(manager.keep_page_version(CHAPTER.encode(), NAME)) is None


def test_overwritten_file_that_is_no_notebook_is_kept(manager: CourseContentsManager, tmp_path: Path) -> None:
    (tmp_path / NAME).write_text("<<<<<<< my answer")
    assert (tmp_path / asyncio.run(save(manager, version("first")))).read_text() == "<<<<<<< my answer"
