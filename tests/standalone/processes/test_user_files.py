"""In a real clone, neither the generator nor the move to ``notebooks/mine`` loses a user's file."""

from __future__ import annotations

import subprocess
from pathlib import Path

import nbformat
import pytest

from labhelpers.course.authoring.generator import notebook_texts, write_outdated
from labhelpers.course.authoring.installer import deliver
from labhelpers.course.authoring.user_files import GENERATED
from tests.support.course_files import read_course

CHAPTER = "en/05_small.ipynb"
SOURCE = '---\ntitle: {en: Small, fr: Petit}\n---\n+++ {"lang": "en"}\nTEXT\n\n+++ {"lang": "fr"}\nTEXT\n'


def git(directory: Path, *arguments: str) -> str:
    argv = ["git", "-c", "user.name=Ada", "-c", "user.email=ada@example.org", "-C", str(directory), *arguments]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def regenerate(notebooks: Path, text: str) -> list[Path]:
    """Generate the chapter and a page with this text, and return the copies that were kept."""
    write(notebooks / "src/05_small.md", SOURCE.replace("TEXT", text))
    texts = notebook_texts(read_course(notebooks), notebooks) | {notebooks / "en/runbooks/page.md": text}
    return [copy for copy in write_outdated(texts, notebooks).values() if copy]


def add_note(path: Path, note: str) -> None:
    notebook = nbformat.read(path, 4) if path.exists() else nbformat.v4.new_notebook()
    notebook.cells.append(nbformat.v4.new_markdown_cell(note))
    nbformat.write(notebook, path)


@pytest.fixture
def notebooks(tmp_path: Path) -> Path:
    """The ``notebooks/`` directory of a fresh clone."""
    notebooks = tmp_path / "notebooks"
    regenerate(notebooks, "first")
    (notebooks / "mine" / GENERATED).unlink()
    write(notebooks / "mine/.gitignore", "*")
    write(notebooks / "production/patroni.yml", "ttl: 30")
    for arguments in (["init"], ["add", "."], ["commit", "-m", "first"]):
        git(tmp_path, *arguments)
    return notebooks


def test_regenerating_and_checking_out_make_no_copies(notebooks: Path) -> None:
    assert regenerate(notebooks, "second") == regenerate(notebooks, "third") == []
    git(notebooks, "checkout", ".")
    assert regenerate(notebooks, "fourth") == []


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize("name", [CHAPTER, "en/demo.ipynb"])
def test_generator_keeps_a_users_notebook_beside_other_work(notebooks: Path, name: str, is_committed: bool) -> None:
    add_note(notebooks / name, "my note")
    write(notebooks / "mine" / name, "other work")
    if is_committed:
        git(notebooks, "add", ".")
        git(notebooks, "commit", "-m", "mine")
    [copy] = regenerate(notebooks, "second")
    assert "my note" in copy.read_text()
    assert (notebooks / "mine" / name).read_text() == "other work"


def test_copy_of_an_edited_page_survives_the_next_start(notebooks: Path) -> None:
    write(notebooks / "en/runbooks/page.md", "my note")
    deliver(notebooks, notebooks / "mine")
    [copy] = regenerate(notebooks, "second")
    deliver(notebooks, notebooks / "mine")
    assert copy.read_text() == "my note"
