"""Collects a command's output, however long it is, in bounded memory and linear time.

A cell may print ten lines or a single line of 30 MB. Therefore a line is passed on only up to a maximum length,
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
"""Maximum number of characters that are passed on from the beginning of a line."""

KEPT_END = 1 << 20
"""Number of characters kept from the end of a text whose lines were passed on, for an error to quote."""

KEPT_BEFORE = 1 << 12
"""Number of characters kept from the text that precedes the start marker."""


def decoded(read: Callable[[int], bytes]) -> Iterator[str]:
    """Decode a byte stream as UTF-8 while it arrives.

    Args:
        read: Returns at most the requested number of bytes, and no bytes at the end of the stream.

    Yields:
        The text of each chunk. A character that is split between two chunks stays whole.
    """
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    while data := read(CHUNK):
        yield decoder.decode(data)
    yield decoder.decode(b"", final=True)


def shortened(text: str, longest: int) -> str:
    """Truncate a long text, and say how much was left out.

    Args:
        longest: The maximum number of characters to keep.

    Returns:
        The text itself if it fits, else its beginning and the number of omitted characters.
    """
    excess = len(text) - longest
    return text if excess <= 0 else text[:longest] + tr("… (characters left out: {more})", more=excess)


class OutputStream:
    """A file-like collector for the stdout or stderr of a command.

    Args:
        on_line: Called with each line as soon as it is complete, without its line feed.
        after: A marker after which the output begins; empty if it begins at once.

    Attributes:
        before: The end of the text that preceded the marker.
    """

    encoding = "utf-8"

    def __init__(self, on_line: Callable[[str], None] | None = None, *, after: str = "") -> None:
        self.before = ""
        self._mark = after
        self._on_line = on_line
        self._chunks: list[str] = []
        self._chunks_length = 0
        self._line: list[str] = []
        self._line_length = 0
        self._line_is_full = False

    @property
    def text(self) -> str:
        """The output so far; only its end if the output is long and lines are passed to ``on_line``."""
        return "".join(self._chunks)

    @property
    def has_begun(self) -> bool:
        """True once the start marker has arrived, or if there is none."""
        return not self._mark

    def write(self, text: str) -> int:
        """Add text to the output, and pass on each line that it completes.

        Args:
            text: The next chunk, which may end in the middle of a line.

        Returns:
            The number of characters in the chunk.
        """
        length = len(text)
        if self._mark:
            self.before, mark, text = (self.before + text).partition(self._mark)
            if not mark:
                self.before = self.before[-KEPT_BEFORE:]
                return length
            self._mark = ""
        self._chunks.append(text)
        if self._on_line is None:
            return length
        self._chunks_length += len(text)
        if self._chunks_length > 2 * KEPT_END:
            self._chunks = [self.text[-KEPT_END:]]
            self._chunks_length = KEPT_END
        *line_ends, partial_line = text.split("\n")
        for line_end in line_ends:
            self._extend_line(line_end)
            self._emit_line()
        self._extend_line(partial_line)
        return length

    def flush(self) -> None:
        """Do nothing: complete lines are already passed on, and an incomplete line is held back."""

    def end(self) -> None:
        """Pass on a last line that has no line feed. Call this when the command has ended."""
        if self._line_length:
            self._emit_line()

    def _extend_line(self, part: str) -> None:
        if self._line_is_full or not part or self._on_line is None:
            return
        self._line.append(part)
        self._line_length += len(part)
        if self._line_length > LONGEST_LINE:
            line = _after_last_redraw("".join(self._line))[:LONGEST_LINE]
            self._line, self._line_length = [line], len(line)
            self._line_is_full = len(line) > LONGEST_LINE // 2

    def _emit_line(self) -> None:
        line = "".join(self._line)
        self._line = []
        self._line_length = 0
        self._line_is_full = False
        if self._on_line is not None:
            self._on_line(line)


def _after_last_redraw(line: str) -> str:
    """Return the final state of a line that is redrawn by carriage returns, as a progress bar is."""
    return line[line.rstrip("\r").rfind("\r") + 1 :]


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a command on one node.

    Attributes:
        node: The node's name.
        command: The command that was run.
        exited: The exit status; None if the command did not run or did not end.
        stdout: The standard output; only its end if the output is long and lines were passed to ``on_line``.
        stderr: The standard error, limited in the same way.
        seconds: How long the command took.
        error: The reason why there is no exit status.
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
        """True if the command exited with status 0."""
        return self.exited == 0

    @property
    def failed(self) -> bool:
        """True if the command exited with another status than 0, or has no exit status."""
        return not self.ok
