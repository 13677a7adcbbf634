"""Puts the commands that a source has once into the prose of both languages.

* A ``%%solution`` cell is hidden, so the task's "Solution" section gets a terminal block with its commands.
  ``{terminal}`` blocks above the cell replace that block.
* ``{terminal}`` blocks above any other code cell go into a folded "In a terminal" section at the end of the last text.
  If the text already ends in such a section, they are added to it. After a solution, or a visible cell without
  blocks, the section is a cell of its own, so that the commands keep their order.
* ``{terminal}`` blocks between two texts are shown where they stand. The text after them continues the same notebook
  cell, unless it begins a section (``#``, ``##``) or has options of its own.
* ``${{ same_block }}`` in a French text repeats the fenced block at that position in the English one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal

from labhelpers.common.i18n import LANGUAGES, Language, LazyText
from labhelpers.course.authoring.errors import InvalidSourcesError, SourceError
from labhelpers.course.authoring.template import SAME_BLOCK
from labhelpers.course.authoring.terminal import LEXERS, Block, derived_block, written_block
from labhelpers.lab.nodes.topology import Topology

IN_A_TERMINAL = LazyText("In a terminal")
SOLUTION = "<details><summary>Solution</summary>"
END = "</details>"
FENCE = re.compile(r"^(?P<ticks>`{3,})(?P<info>[^`\n]*)\n(?P<body>.*?)\n?^(?P=ticks)$", re.M | re.S)
TERMINAL = "{terminal}"
SECTION = re.compile(r"##? ")

CellKind = Literal["markdown", "code"]


@dataclass(frozen=True, slots=True)
class SourceCell:
    """A cell that has neither been validated nor given an ID.

    Attributes:
        kind: ``markdown`` or ``code``.
        text: The cell's text.
        metadata: The cell's options, with its language as ``lang``.
        line: The line at which the cell begins, from 1.
    """

    kind: CellKind
    text: str
    metadata: dict[str, Any]
    line: int


@dataclass(frozen=True, slots=True)
class Written:
    """A ``{terminal}`` block of the source.

    Attributes:
        block: The commands and their shell.
        line: The line at which it begins, from 1.
    """

    block: Block
    line: int


def split_off_blocks(path: Path, cell: SourceCell, topology: Topology) -> Iterator[SourceCell | Written]:
    """Yield a cell without the ``{terminal}`` blocks at its end, unless nothing is left of it, and then those blocks.

    Args:
        cell: A cell as jupytext reads it, for which a ``{terminal}`` block is part of the prose above.

    Raises:
        InvalidSourcesError: A block names no shell, or stands inside a text.
    """
    fences = list(FENCE.finditer(cell.text)) if cell.kind == "markdown" else []
    start = next((fence.start() for fence in fences if fence["info"].startswith(TERMINAL)), None)
    if start is None:
        yield cell
        return

    def line_at(position: int) -> int:
        return cell.line + cell.text.count("\n", 0, position)

    if cell.metadata.get("lang") == "en":
        raise _error(path, line_at(start), "a terminal block stands once, after the French text")
    if stray := re.compile(r"\S").search(FENCE.sub(lambda fence: " " * len(fence[0]), cell.text), start):
        reason = 'prose after a terminal block: put a line +++ {"lang": "en"} before it, and its French after it'
        raise _error(path, line_at(stray.start()), reason)
    blocks: list[Written] = []
    for fence in (fence for fence in fences if fence.start() >= start):
        if not fence["info"].startswith(TERMINAL):
            block = blocks[-1].block
            blocks[-1] = replace(blocks[-1], block=replace(block, listing=f"{block.listing}\n\n{fence[0]}".strip()))
            continue
        try:
            block = written_block(fence["info"].removeprefix(TERMINAL), fence["body"], topology)
        except ValueError as error:
            raise _error(path, line_at(fence.start()), str(error)) from None
        blocks.append(Written(block, line_at(fence.start())))
    if start:
        yield replace(cell, text=cell.text[:start].rstrip())
    yield from blocks


def with_commands(path: Path, parts: Sequence[SourceCell | Written], topology: Topology) -> list[SourceCell]:
    """Return a chapter's cells, with the terminal blocks in the prose of both languages.

    Args:
        parts: The cells and the written blocks, in order, without the slides.

    Raises:
        InvalidSourcesError: Commands have no text above them, or no caption can be made for a cell.
    """
    cells = _Cells(path)
    written: list[Written] = []
    for part in parts:
        if isinstance(part, Written):
            written.append(part)
            continue
        if part.kind == "markdown":
            cells.add_prose(part, written)
        else:
            cells.add_code(part, written, topology)
        written = []
    return cells.finish(written)


class _Cells:
    """The cells so far, and the blocks that wait for the folded section of the last text."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.cells: list[SourceCell] = []
        self.last_text: dict[Language, int] = {}
        self.folded: list[Block] = []
        self.continued: set[Language] = set()
        self.continued_at = 0
        self.is_after_command = False

    def add_prose(self, cell: SourceCell, written: Sequence[Written]) -> None:
        self._end_run(written)
        self.is_after_command = False
        language = cell.metadata.get("lang")
        if written and language == "en" and len(cell.metadata) == 1 and not SECTION.match(cell.text):
            self.continued, self.continued_at = set(LANGUAGES), cell.line
        if language in self.continued:
            self.continued.remove(language)
            self._append(language, cell.text)
            return
        self._check_continuation()
        if language in LANGUAGES:
            self.last_text[language] = len(self.cells)
        self.cells.append(cell)

    def add_code(self, cell: SourceCell, written: Sequence[Written], topology: Topology) -> None:
        self._check_continuation()
        is_solution, code = cell.text.startswith("%%solution"), cell.text.partition("\n")[2]
        blocks = [entry.block for entry in written]
        if is_solution and not blocks:
            try:
                blocks = [block] if (block := derived_block(code, topology)) else []
            except ValueError as error:
                raise _error(self.path, cell.line, f"{error}; write one above this cell") from None
        if blocks and is_solution and not (self.cells and self.cells[-1].text.startswith(SOLUTION)):
            self._add_fold(dict.fromkeys(LANGUAGES, SOLUTION), cell.line)
        elif blocks and not is_solution and self.is_after_command:
            self._add_fold({language: _terminal_opening(language) for language in LANGUAGES}, cell.line)
        if blocks and not self.last_text:
            raise _error(self.path, cell.line, "commands need a text above them, which gets their terminal blocks")
        self.folded += blocks
        self.cells.append(cell)
        is_visible_command = cell.text.startswith(tuple(LEXERS)) and "tags" not in cell.metadata
        self.is_after_command |= is_solution or (is_visible_command and not self.folded)

    def _add_fold(self, openings: dict[Language, str], line: int) -> None:
        for language, opening in openings.items():
            self.add_prose(SourceCell("markdown", f"{opening}\n{END}", {"lang": language}, line), ())

    def finish(self, written: Sequence[Written]) -> list[SourceCell]:
        self._check_continuation()
        self._end_run(written)
        return self.cells

    def _check_continuation(self) -> None:
        if self.continued:
            raise _error(self.path, self.continued_at, "this English text has no French neighbour")

    def _end_run(self, written: Sequence[Written]) -> None:
        """Give the last text its folded section, or the written blocks that no code cell follows."""
        if written and not (self.cells and self.cells[-1].kind == "markdown"):
            raise _error(self.path, written[0].line, "a terminal block stands after a text, or above a code cell")
        for language in self.last_text:
            if self.folded:
                self._fold(language)
            for entry in written:
                self._append(language, entry.block.markdown(language))
        self.folded = []

    def _fold(self, language: Language) -> None:
        index = self.last_text[language]
        text = self.cells[index].text
        opening = _terminal_opening(language)
        if text.endswith(END) and text[text.rfind("<details") :].startswith((opening, SOLUTION)):
            self.cells[index] = replace(self.cells[index], text=text.removesuffix(END).rstrip())
        else:
            self._append(language, opening)
        for block in self.folded:
            self._append(language, block.markdown(language))
        self._append(language, END)

    def _append(self, language: Language, text: str) -> None:
        cell = self.cells[self.last_text[language]]
        separator = "\n" if text.startswith(END) else "\n\n"
        self.cells[self.last_text[language]] = replace(cell, text=f"{cell.text}{separator}{text}")


def _terminal_opening(language: Language) -> str:
    return f"<details><summary>{IN_A_TERMINAL.translate(language)}</summary>"


def with_same_blocks(path: Path, cells: Sequence[SourceCell]) -> Iterator[SourceCell]:
    """Yield the cells, with the English text's fenced block in place of each ``${{ same_block }}`` of a French text.

    Args:
        cells: The cells or the slides of a chapter, in order.

    Raises:
        InvalidSourcesError: Such a French text has more or fewer blocks than the English one before it.
    """
    block_or_mark = re.compile(f"{FENCE.pattern}|^{re.escape(SAME_BLOCK)}$", FENCE.flags)
    for index, cell in enumerate(cells):
        if SAME_BLOCK not in cell.text:
            yield cell
            continue
        is_french = index > 0 and cell.metadata.get("lang") == "fr"
        english = list(FENCE.finditer(cells[index - 1].text)) if is_french else []
        french = list(block_or_mark.finditer(cell.text))
        if len(french) != len(english) or SAME_BLOCK in block_or_mark.sub("", cell.text):
            reason = f"{SAME_BLOCK} is a line of a French text that has as many fenced blocks as the English one"
            raise _error(path, cell.line, reason)
        text = cell.text
        for original, block in reversed(list(zip(english, french, strict=True))):
            if block[0] == SAME_BLOCK:
                text = text[: block.start()] + original[0] + text[block.end() :]
        yield replace(cell, text=text)


def _error(path: Path, line: int, reason: str) -> InvalidSourcesError:
    return InvalidSourcesError([SourceError(path, line, reason)])
