"""Builds the book in a temporary directory and then moves its files into place. A user's files there stay.

The book's files are:

    book/index.html            chooses the language
    book/en/index.html         the table of contents
    book/en/05_switchover.html
    book/en/handout.html       all chapters on one page, for printing
    book/en/runbook-switchover.html
    book/en/tutorial-experiment.html
    book/assets/               scripts, plotly.js, and a search index for each language
    book/monitoring/           the files that chapter 23 links to
    book/production/           the configuration that chapter 27 links to, and the runbooks' functions
    book/drivers/              the programs that the page on drivers links to
    book/book.json             the files of this build, and the notebook state that each page was made from
"""

from __future__ import annotations

import glob
import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.processes import Owner
from labhelpers.common.state_files import StateFileDamagedError, read, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.authoring.catalogue import linked_files
from labhelpers.course.authoring.errors import ForeignFileError
from labhelpers.course.authoring.user_files import has_link
from labhelpers.trainer.batch.charts import plotly_js
from labhelpers.trainer.book.appendices import render_appendices
from labhelpers.trainer.book.chapter import render_chapter, terms_of
from labhelpers.trainer.book.pages import ASSETS, HANDOUT, Pages, first_page, search_index
from labhelpers.trainer.selection import Material, Selection, Translation, collect

MARK = "book.json"
KIND = "Patroni Workshop: reading edition"


@dataclass(frozen=True, slots=True)
class Book:
    """A finished book.

    Attributes:
        directory: The absolute path of the book.
        material: The chapters in it, and their runs.
    """

    directory: Path
    material: Material


def build_book(
    selection: Selection,
    sources: Sequence[Path],
    output: Path,
    *,
    on_page: Callable[[Translation, int, int], None] = lambda translation, position, total: None,
) -> Book:
    """Build the book from executed notebooks.

    Args:
        sources: The directories that are searched for executed notebooks, at any depth.
        output: The book's directory. The files of an earlier build there are replaced.
        on_page: Called as each page begins, with its translation, its number from 1, and the total.

    Raises:
        UsageError: No selected chapter was executed, or ``output`` contains something other than a book of
            this course, or a user's file where the book needs one, or it cannot be written.
    """
    output = output.absolute()
    _require_ours(output)
    material = collect(selection, sources)
    if not any(translation.executed_at for translation in material.translations):
        language = [f"--language {selection.languages[0]}"] if len(selection.languages) == 1 else []
        listed, run = ", ".join(map(str, sources)), command_hint(" ".join(["run", *selection.chapters, *language]))
        message = tr(
            "No run of these chapters is in {listed}. Execute them first: {run}. After a run with "
            "--output DIR, name that directory: --from DIR",
            listed=listed,
            run=run,
        )
        raise UsageError(message)
    staging = output.with_name(f".{output.name}.{os.getpid()}")
    try:
        _remove_abandoned(output)
        staging.mkdir(parents=True)
        try:
            write(staging / MARK, {"kind": KIND})
            _write(staging, selection, material, on_page)
            _put(staging, output, _mark(material.translations))
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    except OSError as error:
        raise _not_writable(output, error) from error
    return Book(output, material)


def _require_ours(output: Path) -> None:
    try:
        is_replaceable = not output.is_symlink() and _is_absent_or_ours(output)
    except OSError as error:
        raise _not_writable(output, error) from error
    if not is_replaceable:
        message = tr(
            "{directory} exists and is not a book of this course, so it stays as it is. Name an empty or new "
            "directory: --output DIR",
            directory=output,
        )
        raise UsageError(message)


def _is_absent_or_ours(output: Path) -> bool:
    if not output.is_dir():
        return not output.exists()
    try:
        return not any(output.iterdir()) or read(output / MARK, dict).get("kind") == KIND
    except (FileNotFoundError, StateFileDamagedError):
        return False


def _remove_abandoned(output: Path) -> None:
    """Remove the temporary directories of builds that were killed. In a container, one may have had our process ID."""
    for path in output.parent.glob(f".{glob.escape(output.name)}.*"):
        pid = path.name.removeprefix(f".{output.name}.")
        if pid.isdecimal() and (int(pid) == os.getpid() or Owner.of(int(pid)) is None):
            with suppress(PermissionError):  # those of other users stay
                if _is_absent_or_ours(path):
                    shutil.rmtree(path, ignore_errors=True)


def _write(
    directory: Path,
    selection: Selection,
    material: Material,
    on_page: Callable[[Translation, int, int], None],
) -> None:
    assets = directory / "assets"
    shutil.copytree(ASSETS, assets, ignore=shutil.ignore_patterns("*.css"))  # each page contains its styles
    for name, path in linked_files().items():
        (directory / name).parent.mkdir(exist_ok=True)
        shutil.copy(path, directory / name)
    (assets / "plotly.min.js").write_text(plotly_js(), encoding="utf-8")
    for language in selection.languages:
        appendices = render_appendices(selection.notebooks, selection.edition, language)
        titles = {name: appendix.sections[0].title for name, appendix in appendices.items()}
        pages = Pages(selection, material.in_language(language), titles)
        glossary = next((other for other in pages.translations if other.chapter.slug == "glossary"), None)
        terms, glossary_page = (terms_of(glossary.notebook), glossary.page) if glossary else ({}, "")
        chapters = {}
        for translation in pages.translations:
            on_page(translation, material.translations.index(translation) + 1, len(material.translations))
            chapter = render_chapter(translation.notebook, language, translation.page, terms, glossary_page)
            chapters[translation] = pages.without_broken_links(chapter)
        texts = {translation.page: pages.chapter(translation, chapter) for translation, chapter in chapters.items()}
        texts |= {name: pages.appendix(name, pages.without_broken_links(page)) for name, page in appendices.items()}
        texts |= {"index.html": pages.front(), HANDOUT: pages.handout(chapters)}
        (directory / language).mkdir()
        for name, html in texts.items():
            (directory / language / name).write_text(html, encoding="utf-8")
        searchable = [(run.page, f"{run.chapter.number} {run.title}", chapter) for run, chapter in chapters.items()]
        searchable += [(name, titles[name], appendix) for name, appendix in appendices.items()]
        (assets / f"index-{language}.js").write_text(search_index(searchable), encoding="utf-8")
    (directory / "index.html").write_text(first_page(selection), encoding="utf-8")


def _mark(all_translations: Sequence[Translation]) -> dict[str, object]:
    pages = [
        {
            "chapter": translation.chapter.name,
            "language": translation.language,
            "state": translation.state,
            "executed_at": translation.executed_at,
        }
        for translation in all_translations
    ]
    return {"kind": KIND, "pages": pages}


def _put(staging: Path, output: Path, mark: dict[str, object]) -> None:
    """Move the new files into place, and remove the rest of the earlier build. A later build completes this."""
    new_names = _file_names(staging) - {MARK}
    old_mark = read(output / MARK, dict) if (output / MARK).exists() else {}
    recorded_names = old_mark.get("files", ())
    old_names = {name for name in _file_names(output) if name in recorded_names}
    for name in sorted(new_names - old_names):
        if (output / name).exists() or has_link(output, Path(name)):
            raise ForeignFileError(output / name)
    write(output / MARK, mark | {"files": sorted(old_names | new_names)})
    for name in new_names:
        (output / name).parent.mkdir(parents=True, exist_ok=True)
        (staging / name).replace(output / name)
    for name in old_names - new_names:
        (output / name).unlink()
        with suppress(OSError):  # unless it is empty, the folder stays
            (output / name).parent.rmdir()
    write(output / MARK, mark | {"files": sorted(new_names)})


def _file_names(directory: Path) -> set[str]:
    """Return the relative paths of the files below a directory. Links are neither listed nor followed."""
    paths = (Path(folder, name) for folder, _, names in os.walk(directory) for name in names)
    return {path.relative_to(directory).as_posix() for path in paths if not path.is_symlink()}


def _not_writable(directory: Path, error: OSError) -> UsageError:
    why = error.strerror or str(error)
    return UsageError(
        tr("{directory} can't be written ({why}). Name another directory: --output DIR", directory=directory, why=why)
    )
