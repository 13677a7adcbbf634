"""What leads a trainee to the right notebook: the "Next" links, the end of ``goto``, the address of ``start``."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from labhelpers.cli.start import _require_same_server
from labhelpers.common.errors import LabError
from labhelpers.course.authoring.catalogue import PATHS, chapter_files
from labhelpers.course.execution.start_states import what_to_open


def footer_on_path(number: str, path: str) -> str:
    """Return the "Next" paragraphs of a chapter that stay visible on a path."""
    [file] = [file for file in chapter_files() if file.number == number]
    lines = json.loads(file.notebook("en").read_text(encoding="utf-8"))["cells"][-1]["source"]
    return "".join(line for line in lines if re.search(f'workshop-on-{path}[ "]', line))


@pytest.mark.parametrize("path", PATHS)
def test_next_chapter_link_follows_the_learning_path_and_marks_its_end(path: str) -> None:
    *numbers, last = PATHS[path]
    targets = [re.findall(r"\((\d\d)_", footer_on_path(number, path)) for number in numbers]
    assert targets == [[number] for number in PATHS[path][1:]]
    assert "last chapter of the learning path" in footer_on_path(last, path)


def test_chapter_outside_the_path_leads_to_the_following_one() -> None:
    assert "(09_" in footer_on_path("08", "two-hours")


def test_chapter_outside_the_path_leads_back_to_it_rather_than_to_an_optional_chapter() -> None:
    assert re.findall(r"\((\d\d)_", footer_on_path("01", "two-hours")) == ["05"]


def test_goto_names_the_notebook_of_a_chapter_and_none_for_a_snapshot() -> None:
    assert "05_switchover.ipynb" in (what_to_open("5") or "")
    assert what_to_open("before-lunch") is None


@pytest.mark.parametrize(("folder", "port"), [("other-clone", None), ("clone", 8899)])
def test_start_refuses_a_running_server_that_is_not_the_requested_one(
    tmp_path: Path, folder: str, port: int | None
) -> None:
    server = {"root_dir": str(tmp_path / "clone"), "port": 8888}
    _require_same_server(server, tmp_path / "clone", None)
    _require_same_server(server, tmp_path / "clone", 8888)
    with pytest.raises(LabError, match=r"on port 8888, with the notebooks in .*/clone\."):
        _require_same_server(server, tmp_path / folder, port)
