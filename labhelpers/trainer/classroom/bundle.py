"""Packs what ``class setup`` ships to the machines: this clone's course, the trainer's chapters, and the image.

The image is built once, on the trainer's machine. Otherwise thirty machines would each download Debian and build the
same one.
"""

from __future__ import annotations

import os
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path

from labhelpers.common.errors import HostError
from labhelpers.common.git import git
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.errors import CHAPTERS, SourceError
from labhelpers.course.authoring.figures import figure_files
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.validation import usable_own_chapters
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.lab.nodes.host import as_root
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress, warm_up

PACK_TIMEOUT_SECONDS = 600


def prepare(
    directory: Path, report: ProgressCallback = no_progress, edition: Edition = DEFAULT_EDITION
) -> dict[str, str | int]:
    """Create the Git bundle of the course and the archive of the image. An existing archive is reused.

    Args:
        directory: The directory for both files, created if necessary.

    Returns:
        The variables for ``setup.yml``.

    Raises:
        HostError: The course is not a complete Git clone, or the image cannot be built or packed.
    """
    directory.mkdir(parents=True, exist_ok=True)
    commit = course_commit()
    if _git("rev-parse", "--is-shallow-repository") == "true":
        raise HostError(
            tr(
                "This is a shallow clone, so it can't be copied to the machines. Fetch its history: git fetch "
                "--unshallow"
            )
        )
    bundle = directory / "course.bundle"
    _git("bundle", "create", "--quiet", str(bundle), "HEAD")
    image = warm_up(report, edition)
    archive = directory / f"image-{image.name}.tar.gz"
    if not archive.exists():
        report(tr("Packing the image"), {})
        _pack(image, archive)
    return {
        "bundle": str(bundle),
        "commit": commit,
        "edition": edition.option,
        "image": image.name,
        "image_archive": str(archive),
        "id_base": (image / "root").stat().st_uid,  # the nodes' first user id, to which the image's files belong
    }


def pack_chapters(chapters: Sequence[Chapter], archive: Path) -> list[SourceError]:
    """Pack the trainer's chapters with their checks and figures. The rest of their folder may be confidential.

    Returns:
        The errors of the chapters that were left out, because they need a file that is not shipped.
    """
    files, errors = {}, []
    for chapter in chapters:
        try:
            files[chapter.name] = _files_of(chapter)
        except SourceError as error:
            errors.append(error)
    while True:  # a chapter may build on one that has just been left out
        with tarfile.open(archive, "w", dereference=True) as packed:
            for name, path in sorted({pair for pairs in files.values() for pair in pairs}):
                packed.add(path, name)
        if not files or not (faults := _unpacked_errors(archive, chapters[0].path.parent, chapters[0].edition)):
            return errors
        errors += faults
        for stem in {fault.path.stem for fault in faults}:
            del files[stem]


def _files_of(chapter: Chapter) -> list[tuple[str, Path]]:
    """Return a chapter's files, each with its name in the archive. Raises ``SourceError`` if one is elsewhere."""
    folder = chapter.path.parent
    candidates = (chapter.path, chapter.path.with_suffix(".py"), *sorted(figure_files(chapter)))
    paths = [path for path in candidates if path.exists()]  # a chapter need not have checks
    for path in paths:
        if not path.resolve().is_relative_to(folder.resolve()):
            reason = f"a link leads to {path.resolve()}, outside the chapters' folder: replace the link by a copy"
            raise SourceError(path, 1, reason)
    return [(str(path.relative_to(folder)), path) for path in paths]


def _unpacked_errors(archive: Path, folder: Path, edition: Edition) -> list[SourceError]:
    """Return the errors that the machines would find in an archive, with the paths of the trainer's folder."""
    with tempfile.TemporaryDirectory() as unpacked, tarfile.open(archive) as packed:
        packed.extractall(unpacked, filter="data")
        os.environ[CHAPTERS] = unpacked
        try:
            _, errors = usable_own_chapters(edition)
        finally:
            os.environ[CHAPTERS] = str(folder)
    note = "in the copy for the class, which has only the texts, checks and pictures of usable chapters"
    return [
        SourceError(folder / error.path.name, error.line, f"{error.why.replace(unpacked, str(folder))} ({note})")
        for error in errors
    ]


def course_commit() -> str:
    """Return the commit of this clone.

    Raises:
        HostError: Git is missing, or the course is not a Git clone.
    """
    return _git("rev-parse", "HEAD")


def _git(*arguments: str) -> str:
    return git(clone_root(), *arguments).decode().strip()


def _pack(image: Path, archive: Path) -> None:
    """Pack the image as root, who alone can read it, with gzip, because a fresh Debian has nothing better."""
    part = archive.with_suffix(".part")
    part.unlink(missing_ok=True)
    options = ["--numeric-owner", "--xattrs", "--xattrs-include=*", "-I", "gzip -1"]
    argv = ["tar", "-C", str(image.parent), *options, "-cf", "-", image.name]
    with part.open("xb") as packed:
        as_root(argv, output=packed, timeout=PACK_TIMEOUT_SECONDS)
    part.replace(archive)
