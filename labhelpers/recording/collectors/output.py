"""Divides the lines that a user's program prints into its commits and its log.

Threads that write a line in pieces, as Python's unbuffered ``print`` does, can mix their lines. A key may then hide in
a log line, and a log line's key may stand alone. Where that shows, the key is recorded with the outcome ``unknown``.
"""

from __future__ import annotations

import re
import signal
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from labhelpers.recording.records import FIRST_COMMITS, Attempt, ProgramEnd

LINE_BYTES = 1 << 16
KEY_CHARACTERS = 1000
TAIL_CHARACTERS = 2000
ERROR_CHARACTERS = 400
NEAR_LINES, NEAR_SECONDS = 8, 0.5
"""The pieces of one mixed line lie so close together."""
CURRENT_ERROR_SECONDS = 5.0
"""An error is out of date once the log has gone on for this long without another one."""
PATTERN_SECONDS, CHARACTER_SECONDS = 1.0, 1e-6
"""While output waits to be read, a pattern may use this much processor time, and that much more for each character."""

_UUID = r"[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"
_KEY = re.compile(f"(?P<key>{_UUID})")
_ONLY_KEYS = re.compile(rf"\s*(?:{_UUID}\s*)+")
_QUOTED_KEY = re.compile(rf"""(?<![^\s=(\[{{<'"`:,/#|_-])({_UUID})(?![^\s)\]}}>'"`:,.;/|&?!\\])""")
"""A key that is set off from the text around it, as in a message. Any other was written by another thread."""
_CUT = re.compile(r"^ (?! )| $")
"""A line that begins or ends between two arguments of ``print``."""
_WORD = re.compile(r"(?=.*\d)[\w.:-]+")
_MILLISECONDS = re.compile(r" *\d{1,9}(?:\.\d*)? *")
_COLOUR = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")
_ERROR = re.compile(r'(Error|Exception)\b|\b(ERROR|FATAL|cannot|could not|failed|refused)\b|\b(error|panic)[:"]')


class _Line(NamedTuple):
    """A recent line, with the keys that a mixed line nearby would put in doubt."""

    at: float
    keys: list[str]
    is_log: bool
    is_mixed: bool


class Stream:
    """Standard output or standard error.

    Attributes:
        tail: The end of its log lines.
        last_keys: The keys of its last line that are in doubt if an empty line follows.
    """

    def __init__(self) -> None:
        self.tail = ""
        self.last_keys: list[str] = []
        self._recent: deque[_Line] = deque(maxlen=NEAR_LINES)
        self._unfinished = b""

    def lines(self, output: bytes) -> list[str]:
        """Return the lines that this output completes, without colours."""
        *lines, unfinished = (self._unfinished + output).split(b"\n")
        self._unfinished = unfinished[:LINE_BYTES]
        return [_text(line[:LINE_BYTES]) for line in lines]

    def in_doubt(self, line: _Line) -> list[str]:
        """Add a line, and return the keys near it if they are now near both a mixed line and a log line."""
        self._recent.append(line)
        near = [other for other in self._recent if line.at - other.at <= NEAR_SECONDS]
        is_disturbed = any(other.is_mixed for other in near) and any(other.is_log for other in near)
        return [key for other in near for key in _take(other.keys)] if is_disturbed else []

    def last_characters(self) -> str:
        """Return the end of the log, with an unfinished line."""
        return (self.tail + _text(self._unfinished))[-TAIL_CHARACTERS:]


def _take(keys: list[str]) -> list[str]:
    """Empty a list, so that each key is reported once."""
    taken, keys[:] = keys[:], []
    return taken


def _text(line: bytes) -> str:
    return _COLOUR.sub("", line.decode(errors="replace")).removesuffix("\r")


@contextmanager
def _time_limit(seconds: float) -> Iterator[None]:
    """Raise ``TimeoutError`` in the block after so much processor time. Only a signal interrupts a search."""

    def expire(*_: object) -> None:
        raise TimeoutError

    signal.signal(signal.SIGVTALRM, expire)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


class Output:
    """What one program has printed.

    Args:
        client: The client's name in the records.
        pattern: The program's ``pattern``.
        failed: Its pattern for a failed attempt.
    """

    def __init__(self, client: str, pattern: str | None, failed: str | None = None) -> None:
        self.stdout, self.stderr = Stream(), Stream()
        self.commit_count = self.failure_count = 0
        self._client = client
        self._pattern = None if pattern is None else re.compile(pattern)
        self._failed = None if failed is None else re.compile(failed)
        self._pattern_seconds = PATTERN_SECONDS
        self._is_pattern_slow = False
        self._log_count = 0
        self._words: set[str] = set()
        self._error: tuple[str, float] | None = None

    @property
    def is_unreadable(self) -> bool:
        """Whether the pattern cannot keep up or, without one, the program evidently prints keys that are not UUIDs."""
        return self._is_pattern_slow or (not self.commit_count and len(self._words) >= FIRST_COMMITS)

    def attempts(self, stream: Stream, output: bytes, at: float, *, is_ending: bool = False) -> Iterator[Attempt]:
        """Yield the commits and the failures in the next part of a stream, and keep all but the commits as the log.

        Args:
            is_ending: Whether the program is being stopped, so that its errors are not those of the incident.
        """
        lines = stream.lines(output)
        for line, (matches, is_failure) in zip(lines, self._search(stream, lines), strict=True):
            for match in matches:
                self.commit_count += 1
                yield self._commit(match, at)
            if is_failure and not matches:
                self.failure_count += 1
                yield Attempt(at, at, self._client, 0, 1, "failed", error=line[:ERROR_CHARACTERS])
            for key in self._in_doubt(stream, line, [match["key"].strip() for match in matches], at):
                yield Attempt(at, at, self._client, 0, 1, "unknown", key=key[:KEY_CHARACTERS])
            if not matches and line.strip():
                self._log(stream, line)
                if not (is_ending or line[0].isspace()):  # every language indents the frames of a stack trace
                    self._note_error(line, at)

    def caught_up(self) -> None:
        """Note that no output waits to be read."""
        self._pattern_seconds = PATTERN_SECONDS

    def _commit(self, match: re.Match[str], at: float) -> Attempt:
        groups = match.groupdict()
        key, worker, ms = groups["key"].strip()[:KEY_CHARACTERS], groups.get("worker"), groups.get("ms")
        printed_ms = float(ms) if ms and _MILLISECONDS.fullmatch(ms) else None
        number = self.commit_count
        return Attempt(at, at, self._client, number, 1, "acknowledged", key=key, worker=worker, printed_ms=printed_ms)

    def _search(self, stream: Stream, lines: list[str]) -> list[tuple[list[re.Match[str]], bool]]:
        """Return the commits of each line, and whether it reports a failure; nothing once a pattern is too slow."""
        limit, began = self._pattern_seconds + CHARACTER_SECONDS * sum(map(len, lines)), time.thread_time()
        if limit > 0 and not self._is_pattern_slow:
            with suppress(TimeoutError), _time_limit(limit):
                found = [
                    (self._matches(stream, line), bool(self._failed and self._failed.search(line))) for line in lines
                ]
                self._pattern_seconds = min(limit - (time.thread_time() - began), PATTERN_SECONDS)
                return found
        self._is_pattern_slow = True
        return [([], False) for _ in lines]

    def _matches(self, stream: Stream, line: str) -> list[re.Match[str]]:
        if self._pattern is not None:
            return [match for match in self._pattern.finditer(line) if (match["key"] or "").strip()]
        return list(_KEY.finditer(line)) if stream is self.stdout and _ONLY_KEYS.fullmatch(line) else []

    def _in_doubt(self, stream: Stream, line: str, keys: list[str], at: float) -> list[str]:
        """Return the keys of which this line shows that they may be commits or not."""
        if not line:  # the newline of a line that was written into the one before
            return _take(stream.last_keys)
        is_log, glued = not keys and not line.isspace(), []
        if is_log and self._pattern is None and stream is self.stdout:
            quoted = _QUOTED_KEY.findall(line)
            glued = [key for key in _KEY.findall(line) if key not in quoted]
            keys = [key for key in quoted if line.startswith(key) or line.endswith(key)]
        stream.last_keys = keys if is_log or self._pattern is not None else []
        is_cut = _CUT.search(line) and (is_log or self._pattern is None)  # a pattern's own line may have any form
        return [*glued, *stream.in_doubt(_Line(at, keys, is_log, bool(glued or is_cut)))]

    def _log(self, stream: Stream, line: str) -> None:
        self._log_count += 1
        stream.tail = f"{stream.tail}{line}\n"[-TAIL_CHARACTERS:]
        if self._pattern is None and stream is self.stdout and not self.commit_count and _WORD.fullmatch(line):
            self._words.add(line)

    def _note_error(self, line: str, at: float) -> None:
        if _ERROR.search(line):
            self._error = line[:ERROR_CHARACTERS], at
        elif self._error is not None and at - self._error[1] > CURRENT_ERROR_SECONDS:
            self._error = None

    def end(self, at: float, status: int | None) -> ProgramEnd:
        """Return the record of the program's end."""
        error, error_at = self._error or (None, None)
        stderr, stdout = self.stderr.last_characters(), self.stdout.last_characters()
        return ProgramEnd(
            at, self._client, status, stderr, stdout, self._log_count, error, error_at, self._is_pattern_slow
        )
