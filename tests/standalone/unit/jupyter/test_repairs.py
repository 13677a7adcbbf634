"""A chapter that another tool or a crash has changed opens as the chapter, with all that the trainee has typed."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from tornado.web import HTTPError

from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.provenance import has_tag
from labhelpers.course.authoring.repairs import Json
from labhelpers.course.authoring.user_files import DELIVERED
from labhelpers.jupyter.contents import CourseContentsManager

NAME = "fr/05_switchover.ipynb"
TEXT = (notebooks_directory() / NAME).read_text(encoding="utf-8")


@pytest.fixture
def own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("JUPYTER_DATA_DIR", str(tmp_path / "data"))
    for path in (tmp_path / NAME, tmp_path / DELIVERED / NAME):
        path.parent.mkdir(parents=True)
        path.write_text(TEXT, encoding="utf-8")
    return tmp_path


def opened(own: Path, content: bytes, name: str = NAME) -> Any:
    (own / name).write_bytes(content)
    return asyncio.run(CourseContentsManager(root_dir=str(own)).get(name))["content"]


def begun() -> Json:
    notebook: Json = json.loads(TEXT)
    next(cell for cell in notebook["cells"] if has_tag(cell, "exercise"))["source"].append("\nmy answer")
    notebook["cells"].insert(1, {"id": "0123abcd", "cell_type": "markdown", "metadata": {}, "source": ["my note"]})
    return notebook


def renumber(notebook: Json) -> None:
    for number, cell in enumerate(notebook["cells"]):
        cell["id"] = str(number)


def drop_ids(notebook: Json) -> None:
    notebook["nbformat_minor"] = 4
    for cell in notebook["cells"]:
        del cell["id"]


def strip_metadata(notebook: Json) -> None:
    for part in (notebook, *notebook["cells"]):
        part["metadata"] = {}


@pytest.mark.parametrize("changes", [[renumber], [drop_ids], [strip_metadata], [renumber, strip_metadata]])
def test_changed_chapter_gets_its_identity_back(own: Path, changes: list[Callable[[Json], None]]) -> None:
    notebook, reference = begun(), json.loads(TEXT)
    for change in changes:
        change(notebook)
    result = opened(own, json.dumps(notebook).encode())
    assert [cell.source for cell in result.cells] == ["".join(cell["source"]) for cell in notebook["cells"]]
    del result.cells[1]
    assert [(cell.id, cell.metadata.get("tags")) for cell in result.cells] == [
        (cell["id"], cell["metadata"].get("tags")) for cell in reference["cells"]
    ]
    assert result.metadata == reference["metadata"]


def test_checksum_does_not_hide_a_strangers_text(own: Path) -> None:
    notebook = begun()
    renumber(notebook)
    next(cell for cell in notebook["cells"] if has_tag(cell, "solution"))["source"] = "harm()"
    [cell] = [cell for cell in opened(own, json.dumps(notebook).encode()).cells if cell.source == "harm()"]
    assert "source_hidden" not in cell.metadata.jupyter


def test_other_notebook_under_a_chapters_name_stays_as_it_is(own: Path) -> None:
    cell = {"id": "a", "cell_type": "markdown", "metadata": {}, "source": "mine"}
    notebook = {"nbformat": 4, "nbformat_minor": 5, "metadata": {}, "cells": [cell]}
    assert opened(own, json.dumps(notebook).encode()) == notebook


@pytest.mark.parametrize("content", [b"\xff", b"[]", b"<<<<<<< HEAD\n{}", TEXT[:5000].encode()], ids=len)
def test_file_that_is_no_notebook_is_kept_and_replaced(own: Path, content: bytes) -> None:
    (own / "fr/05_switchover-damaged.txt").write_text("an earlier one")
    note, *cells = opened(own, content).cells
    assert [cell.id for cell in cells] == [cell["id"] for cell in json.loads(TEXT)["cells"]]
    assert "(05_switchover-damaged-2.txt)" in note.source
    assert (own / "fr/05_switchover-damaged-2.txt").read_bytes() == content


@pytest.mark.parametrize("content", [b"", b"\0" * 99, b"\n", TEXT[:50].encode()], ids=len)
@pytest.mark.parametrize("checkpoint", [None, "", TEXT, json.dumps(begun())], ids=["none", "empty", "new", "begun"])
def test_note_links_to_each_file_that_has_something_and_to_no_other(
    own: Path, content: bytes, checkpoint: str | None
) -> None:
    if checkpoint is not None:
        (own / "fr/.ipynb_checkpoints").mkdir()
        (own / "fr/.ipynb_checkpoints/05_switchover-checkpoint.ipynb").write_text(checkpoint, encoding="utf-8")
    links = re.findall(r"\]\((.*?)\)", opened(own, content).cells[0].source)
    wanted = [content] if b"{" in content else []
    if checkpoint and "my answer" in checkpoint:
        wanted.append(checkpoint.encode())
    assert [(own / "fr" / link).read_bytes() for link in links] == wanted
    assert {path.name for path in own.glob("fr/05_switchover-*")} == set(links)


def test_users_own_unreadable_file_is_left_alone(own: Path) -> None:
    with pytest.raises(HTTPError, match="Unreadable"):
        opened(own, b"{", "fr/mine.ipynb")
    assert (own / "fr/mine.ipynb").read_bytes() == b"{"
