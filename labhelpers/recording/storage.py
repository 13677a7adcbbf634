"""Reads and writes recording files, which hold one record a line and can be read while they are written.

The file also connects the processes: the sampler and every client *append* to it (one ``write`` a line, on a descriptor
opened for appending, so that lines of several processes never mix), and the figure *follows* it. A crash of the kernel,
of a client or of the figure loses no earlier record, and memory stays bounded.

    RecordingWriter(path).write(header)
    recording = Recording.load(path)
"""

from __future__ import annotations

import os
import re
import sys
from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from operator import attrgetter
from pathlib import Path
from typing import Any

import msgspec

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.state_files import StateFileTooNewError
from labhelpers.lab.nodes.sites import Sites
from labhelpers.recording.primaries import Primaries
from labhelpers.recording.records import (
    FORMAT,
    Attempt,
    Awake,
    ClientEnd,
    ClientInfo,
    Header,
    KeyEvent,
    Mark,
    MemberSample,
    NodeChange,
    NodeEvent,
    ProgramEnd,
    Reading,
    Record,
    client_label,
    from_json,
    to_json,
)
from labhelpers.recording.stalls import Stalls

AT, FINISHED = attrgetter("at"), attrgetter("finished")


def between[T](records: Sequence[T], begin: float, end: float, key: Callable[[T], float] = AT) -> Sequence[T]:
    """Return the records from ``begin`` to ``end``, both included, of a sequence that is sorted by ``key``."""
    return records[bisect_left(records, begin, key=key) : bisect_right(records, end, key=key)]


def safe_name(name: str) -> str:
    """Return a recording's name as it stands in its file name: unusual characters become hyphens."""
    return re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-") or "recording"


def latest_file(directory: Path, name: str) -> Path | None:
    """Find the latest recording with exactly this name.

    Args:
        directory: The directory of a lab's recordings, whose files are named ``NAME-YYYYMMDD-HHMMSS.jsonl``.

    Returns:
        The recording's file; None if there is none.
    """
    paths = sorted(directory.glob(f"{safe_name(name)}-{'[0-9]' * 8}-{'[0-9]' * 6}.jsonl"), reverse=True)
    return next((path for path in paths if not _has_similar_name(path, name)), None)


def _has_similar_name(path: Path, name: str) -> bool:
    """Return whether a recording has another name with the same file name. Up to 1.3.0, it kept only the latter."""
    with suppress(OSError):  # `Recording.load` reports it
        if path.is_file() and isinstance(header := next(Follower(path).lines(), None), Header):
            return header.name not in (name, safe_name(name)) and safe_name(header.name) == safe_name(name)
    return False


class RecordingWriter:
    """An unbuffered writer that appends records to a file. Several writers and processes may share the file.

    Args:
        path: The recording's file. It is created, with its directory, if necessary.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        path.parent.mkdir(parents=True, exist_ok=True)
        self.descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)

    def write(self, record: Record) -> None:
        """Append a record; do nothing if the writer is closed."""
        if self.descriptor >= 0:
            os.write(self.descriptor, (to_json(record) + "\n").encode())

    def close(self) -> None:
        """Close the file. May be called twice."""
        descriptor, self.descriptor = self.descriptor, -1
        if descriptor >= 0:
            os.close(descriptor)


@dataclass(frozen=True, slots=True)
class Damage:
    """A line that cannot be read. It may have held any records, and any number of them."""


class NoRecordingError(LabError):
    """A file cannot be read as a recording."""


class _Format(msgspec.Struct):
    """The part of the first line that every format has."""

    version: int


class Follower:
    """An incremental reader of a recording that is still being written."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._offset = 0

    def lines(self, *, is_whole: bool = False) -> Iterator[Record | Damage]:
        """Read the lines appended since the last call, in file order.

        Args:
            is_whole: Whether nothing more is expected. Otherwise an incomplete line is left for the next call.

        Raises:
            StateFileTooNewError: The recording has a later format.
        """
        with self.path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)  # a fast writer must not keep the reader here
            file.seek(self._offset)
            for line in file:
                if self._offset >= size or not (is_whole or line.endswith(b"\n")):
                    return
                if not self._offset:
                    self._check_format(line)
                self._offset += len(line)
                if line.strip():
                    yield from_json(line) or Damage()

    def records(self) -> Iterator[Record]:
        """Read the records appended since the last call, without the damaged lines."""
        return (line for line in self.lines() if not isinstance(line, Damage))

    def _check_format(self, first_line: bytes) -> None:
        with suppress(msgspec.DecodeError, UnicodeDecodeError):  # not a header, which `Recording.load` reports
            if (version := msgspec.json.decode(first_line.decode("utf-8-sig"), type=_Format).version) > FORMAT:
                raise StateFileTooNewError(self.path, version, FORMAT)


class Recording:
    """The records of one recording, grouped by kind.

    What an outage is measured from is kept in time order, so that an incident costs only its own records.

    Attributes:
        records: All records, in order of writing; likewise ``samples``, ``attempts`` and ``readings``.
        commits: Each client's acknowledged attempts, by the time at which they finished.
        failures: Its other attempts, likewise.
        client_ends: The time at which each client was asked to stop, or died with its site.
        deaths: The end of each client that died with its site.
        pressure: The sampler's heartbeats that have the lab's processor pressure, in time order.
        primaries: The promotions and the demotions.
        marks: The incidents and other marks, each in its latest state, in order of their beginning.
        faults: Those marks that are incidents.
        end: The last time stamp, in monotonic seconds.
        damage: The start and the end of each period whose records may be missing, in monotonic seconds.
    """

    def __init__(self, records: Iterable[Record | Damage] = ()) -> None:
        self.header: Header | None = None
        self.samples: list[MemberSample] = []
        self.node_changes: list[NodeChange] = []
        self.keys: list[KeyEvent] = []
        self.events: list[NodeEvent] = []
        self._clients: dict[str, ClientInfo] = {}
        self.client_ends: dict[str, float] = {}
        self.deaths: dict[str, ClientEnd] = {}
        self.program_ends: dict[str, ProgramEnd] = {}
        self.stalls = Stalls()
        self.pressure: list[Awake] = []
        self.attempts: list[Attempt] = []
        self.commits: dict[str, list[Attempt]] = {}
        self.failures: dict[str, list[Attempt]] = {}
        self.primaries = Primaries()
        self.readings: list[Reading] = []
        self._marks: dict[str, Mark] = {}
        self.marks: list[Mark] = []
        self.faults: list[Mark] = []
        self.records: list[Record] = []
        self.end = 0.0
        self.damage: list[tuple[float, float]] = []
        for record in records:
            self.add(record)

    def add(self, record: Record | Damage) -> None:
        """Add a record to ``records`` and to the collection for its kind.

        Args:
            record: The next record. A mark replaces an earlier mark with the same id.
        """
        is_in_damage = bool(self.damage) and self.damage[-1][1] == float("inf")
        if isinstance(record, Damage):
            if not is_in_damage:
                self.damage.append((self.end, float("inf")))
            return
        self.records.append(record)
        at = record.finished if isinstance(record, Attempt) else record.at
        if is_in_damage and at >= self.end:  # marks and the nodes' events are written after their time
            self.damage[-1] = self.damage[-1][0], at
        self.end = max(self.end, at)
        match record:
            case Attempt():
                self.attempts.append(record)
                if record.client not in self._clients:
                    self._clients[record.client] = ClientInfo(record.at, record.client)
                attempts = self.commits if record.outcome == "acknowledged" else self.failures
                _insert(attempts.setdefault(record.client, []), record, FINISHED)
            case MemberSample():
                self.samples.append(record)
                self.primaries.add(record)
            case Header():
                self.header = self.header or record
            case NodeChange():
                _insert(self.node_changes, record)
            case KeyEvent():
                _insert(self.keys, record)
            case NodeEvent():
                _insert(self.events, record)
            case ClientInfo():
                self._clients[record.client] = record
            case ClientEnd():
                self._end_client(record)
            case ProgramEnd():
                self.program_ends[record.client] = record
            case Awake():
                self.stalls.add(record)
                if record.pressure_seconds is not None:
                    _insert(self.pressure, record)
            case Reading():
                self.readings.append(record)
            case Mark():
                self._marks[record.id] = record
                self.marks = sorted(self._marks.values(), key=AT)
                self.faults = [mark for mark in self.marks if mark.is_incident]

    def _end_client(self, end: ClientEnd) -> None:
        self.client_ends.setdefault(end.client, end.at)
        exit_ = self.program_ends.get(end.client)
        if end.died_with_site and not (exit_ and exit_.at < end.at):
            self.deaths[end.client] = end
            if exit_:  # the relay has outlived its program by an instant
                self.program_ends[end.client] = replace(exit_, status=None)

    @property
    def begin(self) -> float:
        """The start in monotonic seconds: the time of the header, or else of the earliest record."""
        if self.header is not None:
            return self.header.at
        return min((record.at for record in self.records), default=0.0)

    @property
    def sites(self) -> Sites:
        """The lab's sites when the recording began; false if it had none."""
        return (self.header and self.header.sites) or Sites()

    @property
    def clients(self) -> list[ClientInfo]:
        """The clients, in the order in which they started."""
        return list(self._clients.values())

    @property
    def main_client(self) -> ClientInfo | None:
        """The client whose outage is the recording's: the first built-in one that is not pinned, else the first."""
        return min(self.clients, key=attrgetter("precedence"), default=None)

    @property
    def client_names(self) -> dict[str, str]:
        """The name of each client in the tables, by its name in the records. Equal labels get a number."""
        names, counts = {}, Counter[str]()
        for info in sorted(self.clients, key=lambda info: not info.is_program):  # a program keeps its exact name
            label = client_label(info.client, "en")
            counts[label] += 1
            names[info.client] = label if counts[label] == 1 else f"{label} ({counts[label]})"
        return names

    def client_named(self, name: str) -> ClientInfo:
        """Find a client by its name in the tables or in the records.

        Raises:
            UsageError: The recording has no such client.
        """
        names = self.client_names
        client = next((client for client, label in names.items() if label == name), name)
        if client not in self._clients:
            known = ", ".join(map(repr, names.values()))
            raise UsageError(tr("The recording has no client {name!r}. Its clients: {known}.", name=name, known=known))
        return self._clients[client]

    def attempts_of(self, client: str) -> list[Attempt]:
        """Return the attempts of one client.

        Returns:
            The attempts, sorted by the time at which they finished.
        """
        return sorted((attempt for attempt in self.attempts if attempt.client == client), key=FINISHED)

    def is_damaged(self, begin: float, end: float) -> bool:
        """Return whether records between these two times, in monotonic seconds, may be missing."""
        position = bisect_left(self.damage, begin, key=lambda period: period[1])
        return position < len(self.damage) and self.damage[position][0] <= end

    @classmethod
    def load(cls, path: Path | str) -> Recording:
        """Read a recording, which may still be running. Damage is reported on stderr.

        Args:
            path: The recording's ``.jsonl`` file.

        Raises:
            StateFileTooNewError: A later release has written it.
            NoRecordingError: The file cannot be read, or has no header.
        """
        path = Path(path)
        try:
            if path.exists() and not path.is_file():  # a device may never end
                raise _not_a_recording(path)
            recording = cls(Follower(path).lines(is_whole=True))
        except OSError as error:
            message = tr("The recording {path} cannot be read: {reason}.", path=path, reason=error.strerror)
            raise NoRecordingError(message) from error
        except ValueError as error:  # no file can have such a name
            raise _not_a_recording(path) from error
        if recording.header is None:
            raise _not_a_recording(path)
        if recording.damage:
            report_damage(path)
        return recording


def report_damage(path: Path) -> None:
    """Say on stderr that a recording is damaged."""
    message = tr(
        "{path} is damaged. The figures that depend on the missing records are left out: record the incident again.",
        path=path,
    )
    print(message, file=sys.stderr)


def _insert(records: list[Any], record: Record, key: Callable[[Any], float] = AT) -> None:
    if records and key(record) < key(records[-1]):
        insort(records, record, key=key)
    else:
        records.append(record)


def _not_a_recording(path: Path) -> LabError:
    return NoRecordingError(
        tr("{path} is not a recording: it has no header line. Recordings are files named *.jsonl.", path=path)
    )
