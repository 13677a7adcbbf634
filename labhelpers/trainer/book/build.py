"""Builds the book in a temporary directory and then moves it into place, so that an interruption leaves the old one.

book/index.html            asks for the language
book/en/05_switchover.html
book/en/simulator.html     the cluster in a browser
book/assets/               styles, scripts, plotly.js, and one index to search a language
book/book.json             what each page was made from
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LANGUAGES, tr
from labhelpers.common.state_files import StateFileDamagedError, read, write
from labhelpers.course.authoring.chapter_index import notebooks_directory, read_course
from labhelpers.trainer.batch.report_charts import plotly_js
from labhelpers.trainer.book import pyodide, simulator
from labhelpers.trainer.book.chapter import render_chapter, terms_of
from labhelpers.trainer.book.executed import Edition, editions, read_notebook
from labhelpers.trainer.book.pages import chapter_page, contents_page, first_page, search_index, simulator_page

ASSETS = Path(__file__).parent / "assets"
PYODIDE = "assets/pyodide"
MARK = "book.json"
KIND = "Patroni Workshop: reading edition"


@dataclass(frozen=True, slots=True)
class Book:
    """A finished book."""

    directory: Path
    editions: tuple[Edition, ...]
    unreadable: tuple[Path, ...]
    """Notebooks that were skipped because they can't be read."""

    @property
    def has_pyodide(self) -> bool:
        """Whether its simulator answers for any settings."""
        return (self.directory / PYODIDE).exists()


def build_book(
    sources: Sequence[Path],
    output: Path,
    *,
    notebooks: Path | None = None,
    with_simulator: bool = False,
    on_page: Callable[[Edition, int, int], None] = lambda edition, position, total: None,
) -> Book:
    """Makes the book in ``output`` from the executed notebooks below ``sources``.

    ``notebooks`` is another ``notebooks/`` than the clone's. ``on_page`` gets the number of each page as it begins,
    from 1, and their total.

    Raises:
        UsageError: no chapter was executed in either language, or ``output`` contains something else than our book.
        UsageError: ``output`` can't be made.
    """
    notebooks = notebooks or notebooks_directory()
    output = output.absolute()
    _require_ours(output)
    found, unreadable = editions(read_course(notebooks), sources, notebooks)
    if not any(edition.executed_at for edition in found):
        listed, run = ", ".join(str(directory) for directory in sources), command_hint("run")
        raise UsageError(
            tr(
                "No executed notebook of the course is in {listed}. Execute the course first: {run}",
                listed=listed,
                run=run,
            )
        )
    making = output.with_name(f".{output.name}.{os.getpid()}")
    try:
        making.mkdir(parents=True)
        try:
            _write(making, found, on_page, with_simulator)
            if with_simulator:
                _add_simulator(making, found)
            _put(making, output)
        finally:
            shutil.rmtree(making, ignore_errors=True)
    except OSError as error:
        raise _not_writable(output, error.strerror or str(error)) from error
    return Book(output, tuple(found), tuple(unreadable))


def _require_ours(output: Path) -> None:
    try:
        ours = _is_free(output) or _is_book(output)
    except OSError as error:
        raise _not_writable(output, error.strerror or str(error)) from error
    if not ours:
        raise UsageError(
            tr(
                "{directory} exists and is not a book of this course, so it stays as it is. Name an empty or new "
                "directory: --output DIR",
                directory=output,
            )
        )


def _is_free(output: Path) -> bool:
    if output.is_symlink():
        return False
    return not output.exists() or (output.is_dir() and not any(output.iterdir()))


def _is_book(output: Path) -> bool:
    if output.is_symlink() or not output.is_dir():
        return False
    try:
        return read(output / MARK, dict).get("kind") == KIND
    except (FileNotFoundError, StateFileDamagedError):
        return False


def _write(
    directory: Path, found: Sequence[Edition], on_page: Callable[[Edition, int, int], None], has_simulator: bool
) -> None:
    assets = directory / "assets"
    shutil.copytree(ASSETS, assets)
    (assets / "plotly.min.js").write_text(plotly_js(), encoding="utf-8")
    position = 0
    for language in LANGUAGES:
        mine = [edition for edition in found if edition.language == language]
        pages = directory / language
        pages.mkdir()
        # The glossary is the last chapter; the others link their new words to it.
        glossary = mine[-1]
        terms = terms_of(read_notebook(glossary.notebook))
        chapters = []
        for edition in mine:
            position += 1
            on_page(edition, position, len(found))
            notebook = read_notebook(edition.notebook)
            chapter = render_chapter(notebook, language, edition.page, terms, glossary.page)
            (pages / edition.page).write_text(
                chapter_page(edition, chapter, mine, has_simulator=has_simulator), encoding="utf-8"
            )
            chapters.append((edition, chapter))
        (pages / "index.html").write_text(contents_page(mine, has_simulator=has_simulator), encoding="utf-8")
        (assets / f"index-{language}.js").write_text(search_index(chapters), encoding="utf-8")
    (directory / "index.html").write_text(first_page(), encoding="utf-8")
    write(directory / MARK, _mark(found))


def _add_simulator(directory: Path, found: Sequence[Edition]) -> None:
    simulator.write_tables(directory / "assets")
    has_pyodide = pyodide.put_into(directory / PYODIDE)
    for language in LANGUAGES:
        page = simulator_page([each for each in found if each.language == language], has_pyodide=has_pyodide)
        (directory / language / simulator.PAGE).write_text(page, encoding="utf-8")


def _mark(found: Sequence[Edition]) -> dict[str, object]:
    made_of = [
        {
            "chapter": edition.chapter.name,
            "language": edition.language,
            "state": edition.state,
            "executed_at": edition.executed_at,
        }
        for edition in found
    ]
    return {"kind": KIND, "pages": made_of}


def _put(made: Path, output: Path) -> None:
    old = made.with_name(f"{made.name}.old")
    try:
        with suppress(FileNotFoundError):
            output.rename(old)
        made.rename(output)
    finally:
        if old.exists() and not output.exists():  # interrupted between the two renames: restore the old book
            old.rename(output)
        shutil.rmtree(old, ignore_errors=True)


def _not_writable(directory: Path, why: str) -> UsageError:
    return UsageError(
        tr("{directory} can't be written ({why}). Name another directory: --output DIR", directory=directory, why=why)
    )
