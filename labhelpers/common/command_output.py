"""Collects a command's output, however long it is, in bounded memory and linear time.

Nobody knows beforehand whether a cell prints ten lines or one of 30 MB. So a line is passed on up to a maximum length,
and only the end of a text is kept once its lines were passed on.
"""

from __future__ import annotations

import codecs
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from labhelpers.common.i18n import tr

CHUNK = 1 << 16
"""Bytes that are read at once."""

LONGEST_LINE = 1 << 20
"""So many characters of a line are passed on, from its beginning."""

KEPT_END = 1 << 20
"""So many characters are kept at the end of a text whose lines were passed on, for an error to quote."""

KEPT_BEFORE = 1 << 12
"""So many characters are kept of what comes before the output."""


def decoded(read: Callable[[int], bytes]) -> Iterator[str]:
    """What ``read`` returns, piece by piece as it comes; a character that is split between two pieces stays whole."""
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    while data := read(CHUNK):
        yield decoder.decode(data)
    yield decoder.decode(b"", final=True)


def shortened(text: str, longest: int) -> str:
    """The text; a longer one is cut after ``longest`` characters, and the rest is counted."""
    more = len(text) - longest
    return text if more <= 0 else text[:longest] + tr("… (characters left out: {more})", more=more)


class OutputStream:
    """One stream of a command's output. At its end, ``text`` holds it.

    With ``on_line``, each line is passed on as soon as it is complete, without its line feed. With ``after``, the
    output begins behind that mark; ``before`` has the end of what came before it.
    """

    encoding = "utf-8"

    def __init__(self, on_line: Callable[[str], None] | None = None, *, after: str = "") -> None:
        self.before = ""
        self._mark = after
        self._on_line = on_line
        self._kept: list[str] = []
        self._kept_length = 0
        self._line: list[str] = []
        self._line_length = 0
        self._line_is_full = False

    @property
    def text(self) -> str:
        return "".join(self._kept)

    @property
    def has_begun(self) -> bool:
        return not self._mark

    def write(self, text: str) -> int:
        written = len(text)
        if self._mark:
            self.before, mark, text = (self.before + text).partition(self._mark)
            if not mark:
                self.before = self.before[-KEPT_BEFORE:]
                return written
            self._mark = ""
        self._kept.append(text)
        if self._on_line is None:
            return written
        self._kept_length += len(text)
        if self._kept_length > 2 * KEPT_END:
            self._kept = [self.text[-KEPT_END:]]
            self._kept_length = KEPT_END
        *ends, beginning = text.split("\n")
        for end in ends:
            self._extend_line(end)
            self._hand_on()
        self._extend_line(beginning)
        return written

    def flush(self) -> None:
        """Pass on what has come; only an incomplete line is held back."""

    def end(self) -> None:
        """The command has ended: a last line may have no line feed."""
        if self._line_length:
            self._hand_on()

    def _extend_line(self, part: str) -> None:
        if self._line_is_full or not part or self._on_line is None:
            return
        self._line.append(part)
        self._line_length += len(part)
        if self._line_length > LONGEST_LINE:
            line = _last_drawing("".join(self._line))[:LONGEST_LINE]
            self._line, self._line_length = [line], len(line)
            self._line_is_full = len(line) > LONGEST_LINE // 2

    def _hand_on(self) -> None:
        line = "".join(self._line)
        self._line, self._line_length, self._line_is_full = [], 0, False
        if self._on_line is not None:
            self._on_line(line)


def _last_drawing(line: str) -> str:
    """The final state of a line that is redrawn by carriage returns, as a progress bar is."""
    return line[line.rstrip("\r").rfind("\r") + 1 :]


@dataclass(frozen=True, slots=True)
class CommandResult:
    """What a command did on one node.

    ``exited`` is its exit status; ``None`` if it did not run or did not end, and ``error`` says why. If lines were
    passed on (``on_line``), ``stdout`` and ``stderr`` have only the end.
    """

    node: str
    command: str
    exited: int | None
    stdout: str
    stderr: str
    seconds: float
    error: str | None = None

    @property
    def ok(self) -> bool:
        return self.exited == 0

    @property
    def failed(self) -> bool:
        return not self.ok
