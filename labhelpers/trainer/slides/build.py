"""Writes the decks: ``slides/en/07_loss_of_the_primary.html``. Each file has everything that it needs inside."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.errors import UsageError
from labhelpers.common.html_pages import environment
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.course.authoring.chapter_index import chapter_files, choose, notebooks_directory, read_course
from labhelpers.trainer.book.executed import Edition, editions, read_notebook
from labhelpers.trainer.slides.deck import slides_of
from labhelpers.trainer.slides.reveal import reveal_files

ASSETS = Path(__file__).parent / "assets"


@dataclass(frozen=True, slots=True)
class Decks:
    """What was made, and what was not."""

    directory: Path
    made: tuple[Edition, ...]
    without_outputs: tuple[Edition, ...]
    """Decks that lack a chart or a table, because the chapter was not executed."""
    left_out: tuple[str, ...]
    """The numbers of the chapters that have no slides."""


def make_decks(
    chapters: Sequence[str], sources: Sequence[Path], output: Path, *, notebooks: Path | None = None
) -> Decks:
    """Makes the decks of those chapters, or of all, in both languages.

    ``sources`` are searched for executed notebooks, at any depth; the newest complete one is taken. ``notebooks`` is
    another ``notebooks/`` than the clone's.

    Raises:
        UnknownChapterError: there is no such chapter.
        UsageError: none of the chapters has slides.
        HostError: reveal.js is not cached and cannot be downloaded.
        OSError: a deck can't be written.
    """
    notebooks = notebooks or notebooks_directory()
    names = {file.name for file in choose(chapters, chapter_files(notebooks))}
    course = [chapter for chapter in read_course(notebooks) if chapter.name in names]
    found, _ = editions([chapter for chapter in course if chapter.slides], sources, notebooks)
    if not found:
        raise UsageError(
            tr(
                "No slides are marked in {listed}. CONTRIBUTING.md says how to mark them.",
                listed=" ".join([chapter.number for chapter in course]),
            )
        )
    reveal = reveal_files()
    lacking = [edition for edition in found if _write(edition, output, reveal)]
    left_out = tuple(chapter.number for chapter in course if not chapter.slides)
    return Decks(output.absolute(), tuple(found), tuple(lacking), left_out)


def _write(edition: Edition, output: Path, reveal: dict[str, str]) -> bool:
    """Write the deck; returns whether a slide lacks its chart."""
    slides = list(slides_of(edition.chapter, edition.language, read_notebook(edition.notebook)))
    template = environment(edition.language, "labhelpers.trainer.slides").get_template("deck.html.j2")
    page = template.render(edition=edition, slides=slides, asset=_asset, reveal=reveal)
    write_text(output / edition.language / edition.page, page)
    return any(slide.lacks_output for slide in slides)


def _asset(name: str) -> str:
    return (ASSETS / name).read_text(encoding="utf-8")
