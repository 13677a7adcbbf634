"""Splits the logs of PostgreSQL and Patroni into messages with their times, whatever their format.

The formats: https://www.postgresql.org/docs/current/runtime-config-logging.html, and ``log`` in
https://patroni.readthedocs.io/en/latest/yaml_configuration.html#log
"""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime

type Entry = tuple[float | None, str]
"""A message with its time in seconds since the epoch, or None if the time can't be read."""

_STAMP = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?:[.,](\d+))?(?: ([A-Za-z]+|[+-]\d+))?")
_EPOCH = re.compile(r"\b\d{10}\.\d{3}\b")
_OFFSET = re.compile(r"([+-])(\d\d):?(\d\d)?")
_SEVERITY = re.compile(
    r"(DEBUG|LOG|INFO|NOTICE|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT|QUERY|CONTEXT|LOCATION|STATEMENT):  "
    r"(?:[0-9A-Z]{5}: )?"  # the SQLSTATE of log_error_verbosity = verbose
)
_CSV_RECORD = re.compile(r"^(?=\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ \S+,)", re.MULTILINE)
_CSV_SEVERITY, _CSV_MESSAGE = 11, 13


def server_message(line: str) -> str | None:
    """Keep a log line only if it is about the server, because a client can have any text quoted in the log.

    Returns:
        The line without its SQLSTATE. None for a statement, its error, or the details of a message.
    """
    match = _SEVERITY.search(line)
    if match is None or line.startswith("pg_"):  # pg_basebackup and pg_rewind quote the server's errors
        return line
    message = line[match.end() :]
    if message.startswith("stderr=pg_rewind: "):  # Patroni's own line only looks like the server's
        return line
    if match[1] not in ("LOG", "WARNING", "FATAL", "PANIC") or message.startswith(
        ("statement:", "duration:", "execute ")
    ):
        return None
    return f"{line[: match.start()]}{match[1]}:  {message}"


def postgres_entries(destination: str, lines: Sequence[str], zones: Mapping[str, str]) -> Iterator[Entry]:
    """Read a log file of PostgreSQL.

    Args:
        destination: The file's format: ``stderr``, ``csvlog`` or ``jsonlog``.
        lines: The end of the file.
        zones: The offsets from UTC, such as ``+0100``, by the abbreviation of the time zone.

    Yields:
        The first line of each message, with its severity.
    """
    if destination == "stderr":
        for line in lines:
            if not line.startswith("\t") and (match := _SEVERITY.search(line)):
                yield _time_in(line[: match.start()], zones), line
        return
    for stamp, severity, message in _csv_records(lines) if destination == "csvlog" else _json_records(lines):
        first_line = message.partition("\n")[0]
        yield _time_in(stamp, zones), f"{stamp} {severity}:  {first_line}"


def _csv_records(lines: Sequence[str]) -> Iterator[tuple[str, str, str]]:
    for record in _CSV_RECORD.split("\n".join(lines))[1:]:
        with suppress(csv.Error, IndexError):  # the last record may be incomplete
            fields = next(csv.reader(record.splitlines(keepends=True)))
            yield fields[0], fields[_CSV_SEVERITY], fields[_CSV_MESSAGE]


def _json_records(lines: Sequence[str]) -> Iterator[tuple[str, str, str]]:
    for line in lines:
        with suppress(ValueError, KeyError, TypeError):  # the last record may be incomplete
            record = json.loads(line)
            yield str(record["timestamp"]), str(record["error_severity"]), str(record["message"])


def patroni_entries(lines: Sequence[str], local_offset: str) -> Iterator[Entry]:
    """Read Patroni's own log file.

    Args:
        lines: The end of the file.
        local_offset: The offset of the node's local time from UTC, such as ``+0100``.

    Yields:
        Each line. One without a time, as in a traceback, has the time of the line before it.
    """
    written_at = None
    for line in lines:
        if stamp := _STAMP.search(line):
            written_at = _seconds(stamp, local_offset)
        yield from ((written_at, text) for text in patroni_lines(line))


def patroni_lines(line: str) -> list[str]:
    """Convert a record of Patroni's JSON log to the lines of its plain log.

    Returns:
        The message and the lines of its traceback; the line itself if it is not such a record.
    """
    try:
        record = json.loads(line)
        message = f"{record.get('asctime', '')} {record.get('levelname', '')}: {record['message']}"
    except (ValueError, KeyError, AttributeError):
        return [line]
    return [message, *str(record.get("exc_info", "")).splitlines()]


def _time_in(prefix: str, zones: Mapping[str, str]) -> float | None:
    """Return the latest time in a log line prefix, which may also have the start of the session (``%s``)."""
    times = [_seconds(stamp, zones.get(stamp[4] or "", stamp[4] or "")) for stamp in _STAMP.finditer(prefix)]
    return max(filter(None, (*times, *map(float, _EPOCH.findall(prefix)))), default=None)


def _seconds(stamp: re.Match[str], offset: str) -> float | None:
    match = _OFFSET.fullmatch(offset)
    if match is None:
        return None
    try:
        as_utc = datetime.fromisoformat(f"{stamp[1]} {stamp[2]}.{stamp[3] or 0}").replace(tzinfo=UTC).timestamp()
    except ValueError:
        return None
    return as_utc - int(f"{match[1]}1") * (3600 * int(match[2]) + 60 * int(match[3] or 0))
