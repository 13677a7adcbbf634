"""Copies the notebooks into a user's own folder, and later updates them.

**Invariant.** A notebook that the user has edited is never overwritten. The subfolder ``.delivered`` keeps each
notebook as it was delivered; a notebook that still equals that copy has not been edited. Nothing is written or
removed through a symbolic link below the user's folder.
"""

from __future__ import annotations

import os
import shutil
import stat
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LANGUAGES, tr
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.catalogue import (
    LINKED_FOLDERS,
    TUTORIAL,
    notebooks_directory,
    own_folder,
    read_headers,
    read_valid_chapters,
)
from labhelpers.course.authoring.errors import OWN_NUMBERS
from labhelpers.course.authoring.generator import generate, notebook_json
from labhelpers.course.authoring.own_chapters import chapters_folder, is_own
from labhelpers.course.authoring.runbook_pages import RUNBOOKS, course_pages
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.authoring.user_files import DELIVERED, has_link, is_replaceable
from labhelpers.lab.edition import DEFAULT_EDITION, Edition


def edition_folder(edition: Edition) -> Path:
    """Return the folder in which the user works on an edition's notebooks, with a subfolder for each language.

    Args:
        edition: The versions. Each has a folder of its own, so that their labs can be used side by side.
    """
    return own_folder() if edition == DEFAULT_EDITION else own_folder() / f"postgres-{edition.name}"


def install(edition: Edition, own_chapters: Sequence[Chapter] = ()) -> list[str]:
    """Install or update an edition's notebooks in its ``edition_folder``.

    Args:
        edition: The versions. The default's notebooks are committed; the others are generated.
        own_chapters: The trainer's chapters, whose notebooks are generated too.

    Returns:
        The edited notebooks that were kept although there is a newer version.

    Raises:
        OSError: A file cannot be read or written.
        UsageError: The edition's folder is a link.
    """
    course, folder = notebooks_directory(), edition_folder(edition)
    own_notebooks = {
        Path(language, f"{chapter.name}.ipynb"): notebook_json(chapter, language, read_headers(chapter))
        for chapter in own_chapters
        for language in LANGUAGES
    }
    if edition == DEFAULT_EDITION:
        return deliver(course, folder, own_notebooks)
    if folder.is_symlink():
        raise UsageError(
            tr("{folder} is a link, which the course does not follow. Replace it by a folder.", folder=folder)
        )
    if not os.path.lexists(folder / "runs"):  # JupyterLab shows nothing above the edition's folder
        folder.mkdir(parents=True, exist_ok=True)
        (own_folder() / "runs").mkdir(exist_ok=True)
        (folder / "runs").symlink_to("../runs")
    with tempfile.TemporaryDirectory() as temporary:
        chapters, _ = read_valid_chapters(course, edition)
        generate([chapter for chapter in chapters if not is_own(chapter.path)], Path(temporary))
        for path, text in course_pages(course, edition).items():
            write_text(temporary / path, text)
        for linked in (*LINKED_FOLDERS, TUTORIAL):
            shutil.copytree(linked, Path(temporary, linked.name))
        return deliver(Path(temporary), folder, own_notebooks)


def deliver(notebooks: Path, own: Path, texts: Mapping[Path, str] | None = None) -> list[str]:
    """Install or update the notebooks of both languages, and the files that they link to. A deleted one is restored.

    A file that the course has withdrawn is removed, unless the user has edited it.

    Args:
        notebooks: The course's ``notebooks/`` directory.
        texts: Further notebooks, by their path in the user's folder.

    Returns:
        The edited notebooks that were kept although there is a newer version, such as ``en/05_switchover.ipynb``.

    Raises:
        OSError: A file cannot be read or written.
    """
    outdated_names = []
    files = {name: (text.encode(), False) for name, text in (texts or {}).items()}
    for name in _deliverable_names(notebooks):
        files[name] = (notebooks / name).read_bytes(), _is_executable(notebooks / name)
    for name, (content, is_script) in sorted(files.items()):
        user_copy = own / name
        delivered_copy = own / DELIVERED / name
        if is_replaceable(own, name):
            _put(user_copy, content, is_script)
        elif not _holds(delivered_copy, content) and not _holds(user_copy, content):
            outdated_names.append(str(name))
        if not has_link(own, DELIVERED / name):
            _put(delivered_copy, content, is_script)
    for name in _deliverable_names(own / DELIVERED) - files.keys():
        # A second `start`, from a terminal without the variable, must not take a chapter from the running JupyterLab.
        if has_link(own, DELIVERED / name) or (name.name[:2] in OWN_NUMBERS and not chapters_folder()):
            continue
        if is_replaceable(own, name):
            (own / name).unlink(missing_ok=True)
        (own / DELIVERED / name).unlink()
    return outdated_names


def _deliverable_names(folder: Path) -> set[Path]:
    patterns = [f"{language}/{files}" for language in LANGUAGES for files in ("*.ipynb", f"{RUNBOOKS}/*.md")]
    patterns += [f"{linked.name}/[!.]*" for linked in (*LINKED_FOLDERS, TUTORIAL)]
    return {path.relative_to(folder) for pattern in patterns for path in folder.glob(pattern) if path.is_file()}


def _holds(path: Path, content: bytes) -> bool:
    return path.is_file() and path.read_bytes() == content


def _is_executable(path: Path) -> bool:
    return bool(path.stat().st_mode & stat.S_IXUSR)


def _put(path: Path, content: bytes, is_script: bool) -> None:
    """Write a file unless it has this content and run bit. An interrupted copy leaves the old file."""
    if not _holds(path, content) or (is_script and not _is_executable(path)):
        write_text(path, content, mode=0o755 if is_script else 0o644)
