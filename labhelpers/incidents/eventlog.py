"""The log of a lab's incidents, written by notebooks, commands and the automatic undo."""

from __future__ import annotations

import os
from datetime import UTC, datetime
from pathlib import Path

from labhelpers.common.i18n import time_of_day
from labhelpers.common.logs import suppress_and_log

FILE = "incidents.log"
_TAIL_BYTES = 64 * 1024


def say(log_directory: Path, sentence: str) -> None:
    """Append a line to the incident log, with the time.

    It is a single write, so that lines never mix. With a full disk, only this line is lost.

    Args:
        log_directory: The lab's log directory, created if necessary.
        sentence: The message; line breaks become spaces.
    """
    with suppress_and_log(OSError):
        log_directory.mkdir(parents=True, exist_ok=True)
        line = f"{datetime.now(UTC).isoformat(timespec='seconds')} {' '.join(sentence.split())}\n"
        with (log_directory / FILE).open("a", encoding="utf-8") as file:
            file.write(line)


def tail(log_directory: Path, lines: int = 6) -> list[str]:
    """Return the end of the incident log.

    Args:
        lines: The largest number of lines to return.

    Returns:
        The last lines, each with its time of day; empty if the log can't be read.
    """
    try:
        with (log_directory / FILE).open("rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - _TAIL_BYTES))
            text = file.read().decode("utf-8", errors="replace")
    except OSError:
        return []
    return [_without_date(line) for line in text.splitlines()[-lines:]]


def _without_date(line: str) -> str:
    stamp, _, rest = line.partition(" ")
    try:
        return f"{time_of_day(datetime.fromisoformat(stamp))} {rest}"
    except ValueError:
        return line
