"""Packs what ``class setup`` ships to the machines: this clone's course, the trainer's chapters, and the image.

The image is built once, on the trainer's machine. Otherwise thirty machines would each download Debian and build the
same one.
"""

from __future__ import annotations

import tarfile
from collections.abc import Iterable
from pathlib import Path

from labhelpers.common.errors import HostError
from labhelpers.common.git import git
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.figures import figure_files
from labhelpers.course.authoring.source import Chapter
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
        "edition": edition.name,
        "image": image.name,
        "image_archive": str(archive),
        "id_base": (image / "root").stat().st_uid,  # the nodes' first user id, to which the image's files belong
    }


def pack_chapters(chapters: Iterable[Chapter], archive: Path) -> Path:
    """Pack the trainer's chapters with their checks and figures. The rest of their folder may be confidential."""
    with tarfile.open(archive, "w", dereference=True) as packed:
        files = {
            str(path.relative_to(chapter.path.parent)): path
            for chapter in chapters
            for path in (chapter.path, chapter.path.with_suffix(".py"), *figure_files(chapter))
        }
        for name, path in sorted(files.items()):
            if path.exists():  # a chapter need not have checks
                packed.add(path, name)
    return archive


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
