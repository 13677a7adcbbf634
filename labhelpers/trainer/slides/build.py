"""Writes the slide decks, one self-contained HTML file for each chapter and language."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import HostError, UsageError
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.authoring.catalogue import chapter_files, choose, notebooks_directory, read_course
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.trainer.book.notebooks import Translation, read_notebook, translations
from labhelpers.trainer.npm import NpmPackage
from labhelpers.trainer.slides.deck import slides_of

ASSETS = Path(__file__).parent / "assets"


@dataclass(frozen=True, slots=True)
class Decks:
    """The result of ``make_decks``.

    Attributes:
        directory: The absolute path of the directory with the decks.
        translations: The chapter and language of each deck that was written.
        without_outputs: The decks that lack a chart or a table, because the chapter was not executed.
        left_out: The numbers of the chapters that have no slides.
    """

    directory: Path
    translations: tuple[Translation, ...]
    without_outputs: tuple[Translation, ...]
    left_out: tuple[str, ...]


def make_decks(
    chapters: Sequence[str],
    sources: Sequence[Path],
    output: Path,
    *,
    notebooks: Path | None = None,
    edition: Edition = DEFAULT_EDITION,
) -> Decks:
    """Write the decks of several chapters, in both languages.

    Args:
        chapters: The chapters to include; empty for all.
        sources: The directories that are searched for executed notebooks, at any depth. The newest complete one is
            used.
        output: The directory for the decks, which gets a subdirectory for each language.
        notebooks: A ``notebooks/`` directory to use instead of the clone's.
        edition: The versions. Notebooks that were executed with others are ignored.

    Returns:
        The decks that were written, and what is missing from them.

    Raises:
        UnknownChapterError: There is no such chapter.
        UsageError: None of the chapters has slides.
        HostError: reveal.js is not cached and cannot be downloaded.
        OSError: A deck cannot be written.
    """
    notebooks = notebooks or notebooks_directory()
    names = {file.name for file in choose(chapters, chapter_files(notebooks))}
    course = [chapter for chapter in read_course(notebooks, edition) if chapter.name in names]
    decks, _ = translations([chapter for chapter in course if chapter.slides], sources, notebooks, edition)
    if not decks:
        listed = " ".join(chapter.number for chapter in course)
        raise UsageError(
            tr(
                "No slides are marked in {listed}. docs/contributing/publishing.md says how to mark them.",
                listed=listed,
            )
        )
    reveal = reveal_files()
    incomplete = [translation for translation in decks if _write(translation, output, reveal)]
    left_out = tuple(chapter.number for chapter in course if not chapter.slides)
    return Decks(output.absolute(), tuple(decks), tuple(incomplete), left_out)


def _write(translation: Translation, output: Path, reveal: dict[str, str]) -> bool:
    """Write a deck, and return whether a slide lacks its chart."""
    slides = list(slides_of(translation.chapter, translation.language, read_notebook(translation.notebook)))
    template = environment(translation.language, "labhelpers.trainer.slides").get_template("deck.html.j2")
    page = template.render(translation=translation, slides=slides, asset=_asset, reveal=reveal)
    write_text(output / translation.language / translation.page, page)
    return any(slide.lacks_output for slide in slides)


def _asset(name: str) -> str:
    return (ASSETS / name).read_text(encoding="utf-8")


PACKAGE = NpmPackage(
    "reveal.js", "6.0.2", "JYIg5D9aoxoaLeb84O+OvAwsKWdIavVgEDScxtYEXFCT6t6TQrhNtSgogcjdCpdLsWglhJn3zyE3fUOwiH5KEg=="
)
FILES = ("LICENSE", "dist/reveal.css", "dist/reveal.js", "dist/plugin/notes.js")


def reveal_files() -> dict[str, str]:
    """Read the files of reveal.js. Only the first call in an environment needs a network.

    Returns:
        The text of each of ``FILES``.

    Raises:
        HostError: The package is not cached and cannot be downloaded.
    """
    files = PACKAGE.read(*FILES)
    if files is None:
        message = tr(
            "The slides need reveal.js, which could not be downloaded. Connect to a network, then run: {warmup}",
            warmup=command_hint("warmup"),
        )
        raise HostError(message)
    return {path: content.decode() for path, content in files.items()}
