"""Writes the slide decks: in each language an agenda, and one self-contained HTML file for each chapter."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import zip_longest
from pathlib import Path

from labhelpers.common.errors import HostError, UsageError
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.authoring.errors import ForeignFileError, InvalidSourcesError, SourceError
from labhelpers.trainer.npm import NpmPackage
from labhelpers.trainer.policy import POLICY, digest
from labhelpers.trainer.selection import Material, Selection, Translation, collect
from labhelpers.trainer.slides.deck import Slide, slides_of, typeset

ASSETS = Path(__file__).parent / "assets"
AGENDA = "index.html"
MARK = b"\n<!-- reveal.js: "
"""What tells our pages from a user's: the beginning of the licence in ``deck.html.j2``."""


@dataclass(frozen=True, slots=True)
class Decks:
    """The result of ``make_decks``.

    Attributes:
        directory: The absolute path of the directory with the decks.
        material: The selected chapters and their runs, also those without slides.
        translations: The chapter and language of each deck that was written.
        without_outputs: The decks that lack an output or an answer, because no run has it.
        empty_slides: The slides that show nothing of a cell that has run. Another run would not help them.
    """

    directory: Path
    material: Material
    translations: tuple[Translation, ...]
    without_outputs: tuple[Translation, ...]
    empty_slides: tuple[SourceError, ...]

    @property
    def left_out(self) -> tuple[str, ...]:
        """The numbers of the chapters that have no slides."""
        chapters = (translation.chapter for translation in self.material.translations)
        return tuple(dict.fromkeys(chapter.number for chapter in chapters if not chapter.slides))


def make_decks(selection: Selection, sources: Sequence[Path], output: Path) -> Decks:
    """Write the agenda and the decks of a class.

    Args:
        sources: The directories that are searched for executed notebooks, at any depth.
        output: The directory for the decks, which gets a subdirectory for each language.

    Returns:
        The decks that were written, and what is missing from them.

    Raises:
        UnknownChapterError: There is no such chapter.
        InvalidSourcesError: A chapter that was named has errors.
        UsageError: None of the chapters has slides, or another file has the name of a deck.
        HostError: reveal.js is not cached and cannot be downloaded.
        OSError: A deck cannot be written.
    """
    material = collect(selection, sources)
    decks, errors = _slides_by_deck(material)
    if errors and selection.chapters:
        raise InvalidSourcesError(errors)
    material = replace(material, errors=(*material.errors, *errors))
    if not decks:
        listed = " ".join(dict.fromkeys(translation.chapter.number for translation in material.translations))
        raise UsageError(
            tr("No slides are marked in {listed}. docs/own-chapter.md says how to mark them.", listed=listed)
        )
    for deck in decks:
        _require_ours(output / deck.language / AGENDA)
        _require_ours(output / deck.language / deck.page)
    reveal, incomplete = reveal_files(), []
    scripts = [reveal["dist/reveal.js"], reveal["dist/plugin/notes.js"], _asset("deck.js")]
    hashes = " ".join(f"'sha256-{digest(script)}'" for script in (*scripts, *_speaker_scripts(reveal)))
    values = {"selection": selection, "asset": _asset, "reveal": reveal, "agenda": AGENDA}
    values |= {"policy": POLICY, "scripts": scripts, "script_hashes": hashes}
    for language in selection.languages:
        translated = [deck for deck in decks if deck.language == language]
        jinja = environment(language, "labhelpers.trainer.slides", typeset=partial(typeset, language=language))
        agenda = jinja.get_template("agenda.html.j2").render(values, decks=translated, next=translated[0])
        write_text(output / language / AGENDA, agenda)
        for deck, following in zip_longest(translated, translated[1:]):
            slides = decks[deck]
            page = jinja.get_template("chapter.html.j2").render(values, deck=deck, slides=slides, next=following)
            write_text(output / language / deck.page, page)
            if any(slide.lacks_run for slide in slides):
                incomplete.append(deck)
    empty_slides = {str(slide.error): slide.error for slides in decks.values() for slide in slides if slide.error}
    return Decks(output.absolute(), material, tuple(decks), tuple(incomplete), tuple(empty_slides.values()))


def _require_ours(path: Path) -> None:
    if os.path.lexists(path) and (path.is_symlink() or not path.is_file() or MARK not in path.read_bytes()):
        raise ForeignFileError(path)


def _speaker_scripts(reveal: Mapping[str, str]) -> list[str]:
    """Return the scripts that notes.js writes into the speaker's view, from a JavaScript string."""
    literals = re.findall(r"<script>(.*?)<\\/script>", reveal["dist/plugin/notes.js"], re.DOTALL)
    return [literal.replace("\\\\", "\\") for literal in literals]


def _slides_by_deck(material: Material) -> tuple[dict[Translation, list[Slide]], list[SourceError]]:
    """Return the slides of each chapter that has some, and the errors of those whose tasks cannot be loaded."""
    decks, errors = {}, {}
    for deck in (translation for translation in material.translations if translation.chapter.slides):
        try:
            decks[deck] = slides_of(deck)
        except SourceError as error:
            errors[deck.chapter.number] = error
        except UsageError as error:
            errors[deck.chapter.number] = SourceError(deck.chapter.path, 1, str(error))
    return decks, list(errors.values())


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
    try:
        files = PACKAGE.read(*FILES)
    except HostError as error:
        message = tr(
            "{failure} The slides need it. Check the network and the proxy, or name your site's certificates in "
            "SSL_CERT_FILE, then run: {warmup}",
            failure=error,
            warmup=command_hint("warmup"),
        )
        raise HostError(message) from error
    return {path: content.decode() for path, content in files.items()}
