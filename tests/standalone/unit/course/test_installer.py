"""Notebooks in the user's own folder: an update installs new ones and preserves edited ones."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from labhelpers.common.errors import UsageError
from labhelpers.course.authoring.installer import deliver, edition_folder, install
from labhelpers.lab.edition import NEXT_EDITION


def generated(title: str) -> str:
    return json.dumps({"metadata": {"workshop": {"title": title}}, "cells": []})


@pytest.fixture
def course(tmp_path: Path) -> Path:
    course = tmp_path / "course"
    for language in ("en", "fr"):
        (course / language).mkdir(parents=True)
        for name in ("01_one", "02_two"):
            (course / language / f"{name}.ipynb").write_text(generated(name))
    return course


@pytest.fixture
def own(tmp_path: Path, course: Path) -> Path:
    own = tmp_path / "own"
    assert deliver(course, own) == []
    return own


def publish(course: Path, name: str) -> None:
    (course / name).write_text(generated("second"))


def test_update_replaces_what_nobody_has_edited_and_leaves_the_rest(course: Path, own: Path) -> None:
    (own / "en/01_one.ipynb").write_text("my answers")
    publish(course, "en/01_one.ipynb")
    publish(course, "en/02_two.ipynb")
    publish(course, "en/03_three.ipynb")
    assert deliver(course, own) == ["en/01_one.ipynb"]
    assert (own / "en/01_one.ipynb").read_text() == "my answers"
    assert (own / "en/02_two.ipynb").read_text() == (own / "en/03_three.ipynb").read_text() == generated("second")


def test_edited_notebook_is_reported_once_and_stays_through_later_updates(course: Path, own: Path) -> None:
    (own / "en/01_one.ipynb").write_text("my answers")
    publish(course, "en/01_one.ipynb")
    assert [deliver(course, own), deliver(course, own)] == [["en/01_one.ipynb"], []]
    (course / "en/01_one.ipynb").write_text(generated("third"))
    assert deliver(course, own) == ["en/01_one.ipynb"]
    assert (own / "en/01_one.ipynb").read_text() == "my answers"


def test_edited_notebook_without_a_newer_version_is_not_mentioned(course: Path, own: Path) -> None:
    (own / "en/01_one.ipynb").write_text("my answers")
    assert deliver(course, own) == []
    assert (own / "en/01_one.ipynb").read_text() == "my answers"


def test_renamed_notebook_is_replaced_by_the_new_version(course: Path, own: Path) -> None:
    (own / "en/01_one.ipynb").rename(own / "en/mine.ipynb")
    assert deliver(course, own) == []
    assert (own / "en/01_one.ipynb").read_text() == (own / "en/mine.ipynb").read_text()


def test_interrupted_notebook_installation_resumes(course: Path, own: Path) -> None:
    """Between a notebook and its copy in ``.delivered``."""
    publish(course, "fr/02_two.ipynb")
    (own / "fr/02_two.ipynb").write_text(generated("second"))
    assert deliver(course, own) == []
    (course / "fr/02_two.ipynb").write_text(generated("third"))
    assert deliver(course, own) == []
    assert (own / "fr/02_two.ipynb").read_text() == generated("third")


def test_files_that_the_notebooks_link_to_are_delivered(course: Path, tmp_path: Path) -> None:
    (course / "monitoring").mkdir()
    (course / "monitoring" / "rules.yml").write_text("groups: []")
    deliver(course, tmp_path / "own")
    assert (tmp_path / "own" / "monitoring" / "rules.yml").read_text() == "groups: []"


def test_work_that_was_delivered_from_an_edited_clone_is_not_overwritten(course: Path, own: Path) -> None:
    (course / "en/01_one.ipynb").write_text("my answers")
    deliver(course, own)
    publish(course, "en/01_one.ipynb")
    deliver(course, own)
    assert (own / "en/01_one.ipynb").read_text() == "my answers"


def test_withdrawn_file_is_removed_unless_it_was_edited(course: Path, own: Path) -> None:
    (own / "fr/01_one.ipynb").write_text("my answers")
    (own / "en/notes.ipynb").write_text(generated("never delivered"))
    for language in ("en", "fr"):
        (course / language / "01_one.ipynb").rename(course / language / "01_first.ipynb")
    deliver(course, own)
    assert {path.stem for path in (own / "en").iterdir()} == {"01_first", "02_two", "notes"}
    assert (own / "fr/01_one.ipynb").read_text() == "my answers"


def test_script_keeps_its_run_bit(course: Path, own: Path) -> None:
    script = course / "monitoring" / "probe"
    script.parent.mkdir()
    script.write_text("#!/bin/sh")
    deliver(course, own)
    script.chmod(0o755)
    deliver(course, own)
    assert (own / "monitoring" / "probe").stat().st_mode & 0o100


def test_chapter_that_is_a_link_to_an_absent_disk_stays(course: Path, own: Path, tmp_path: Path) -> None:
    (own / "en/01_one.ipynb").unlink()
    (own / "en/01_one.ipynb").symlink_to(tmp_path / "usb/01_one.ipynb")
    deliver(course, own)
    assert (own / "en/01_one.ipynb").is_symlink()


@pytest.mark.parametrize("link", [".delivered", ".delivered/en", "en", "en/.01_one.ipynb.new"])
def test_nothing_is_written_or_removed_through_a_link(course: Path, own: Path, tmp_path: Path, link: str) -> None:
    outside = tmp_path / "outside"
    (outside / "en").mkdir(parents=True)
    files = {outside / name: "mine" for name in ("thesis.ipynb", "01_one.ipynb", "en/thesis.ipynb")}
    for path, text in files.items():
        path.write_text(text)
    shutil.rmtree(own / link, ignore_errors=True)
    (own / link).symlink_to(outside / "thesis.ipynb" if link.endswith(".new") else outside)
    publish(course, "en/01_one.ipynb")
    deliver(course, own)
    assert {path: path.read_text() for path in outside.rglob("*") if path.is_file()} == files


def test_folder_of_an_edition_that_is_a_link_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_NOTEBOOKS", str(tmp_path))
    (tmp_path / "outside").mkdir()
    edition_folder(NEXT_EDITION).symlink_to(tmp_path / "outside")
    with pytest.raises(UsageError, match="is a link"):
        install(NEXT_EDITION)
    assert not any((tmp_path / "outside").iterdir())
