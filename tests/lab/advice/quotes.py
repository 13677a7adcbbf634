"""The words of a chapter that a test proves. ``static/test_advice_quotes.py`` fails when the chapter loses them."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

import pytest

from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring import source
from labhelpers.course.authoring.catalogue import chapter_files, choose
from tests.support.instance import EDITION

proves = pytest.mark.proves


@dataclass(frozen=True)
class Sentence:
    """Words of a chapter's English text."""

    chapter: str
    text: str

    def is_in_chapter(self) -> bool:
        return any(self.text in cell.text for cell in _read(self.chapter).cells_in("en"))


class Command(Sentence):
    """A command or an option that the text has in both languages. The test executes ``text``."""

    def is_in_chapter(self) -> bool:
        chapter = _read(self.chapter)
        return all(any(self.text in cell.text for cell in chapter.cells_in(language)) for language in LANGUAGES)


class Cell(Sentence):
    """Words that exactly one code cell has. The test executes them, or the whole ``script``."""

    def is_in_chapter(self) -> bool:
        return len(self._cells()) == 1

    @property
    def script(self) -> str:
        """The cell without its magics."""
        [cell] = self._cells()
        return "".join(f"{line}\n" for line in cell.splitlines() if not line.startswith("%"))

    def _cells(self) -> list[str]:
        return [cell.text for cell in _read(self.chapter).cells if cell.kind == "code" and self.text in cell.text]


@cache
def _read(chapter: str) -> source.Chapter:
    [file] = choose([chapter], chapter_files())
    return source.read_chapter(file.source, EDITION)
