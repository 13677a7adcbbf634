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
from collections.abc import Iterable, Iterator
from operator import attrgetter
from pathlib import Path

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.recording.records import (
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
    Reading,
    Record,
    from_json,
    to_json,
)
from labhelpers.recording.stalls import Stalls

LARGEST_READ_BYTES = 1 << 22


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
    return max(directory.glob(f"{safe_name(name)}-{'[0-9]' * 8}-{'[0-9]' * 6}.jsonl"), default=None)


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


class Follower:
    """An incremental reader of a recording that is still being written."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._offset = 0

    def records(self) -> Iterator[Record]:
        """Read the records appended since the last call. An incomplete line is left for the next call.

        Yields:
            The records in file order, without damaged lines and unknown kinds.
        """
        while True:
            with self.path.open("rb") as file:
                file.seek(self._offset)
                block = file.read(LARGEST_READ_BYTES)
            end = block.rfind(b"\n") + 1
            if not end:
                return
            self._offset += end
            for line in block[:end].splitlines():
                record = from_json(line.decode("utf-8", "replace"))
                if record is not None:
                    yield record


class Recording:
    """The records of one recording, grouped by kind. Lists are in order of writing."""

    def __init__(self, records: Iterable[Record] = ()) -> None:
        self.header: Header | None = None
        self.samples: list[MemberSample] = []
        self.node_changes: list[NodeChange] = []

        self.keys: list[KeyEvent] = []
        self.events: list[NodeEvent] = []
        self.clients: list[ClientInfo] = []
        self.client_ends: dict[str, float] = {}
        self.stalls = Stalls()
        self.attempts: list[Attempt] = []
        self.readings: list[Reading] = []
        self._marks: dict[str, Mark] = {}
        self.records: list[Record] = []
        for record in records:
            self.add(record)

    def add(self, record: Record) -> None:
        """Add a record to ``records`` and to the collection for its kind.

        Args:
            record: The next record. A mark replaces an earlier mark with the same id.
        """
        self.records.append(record)
        match record:
            case Header():
                self.header = self.header or record
            case MemberSample():
                self.samples.append(record)
            case NodeChange():
                self.node_changes.append(record)

            case KeyEvent():
                self.keys.append(record)
            case NodeEvent():
                self.events.append(record)
            case ClientInfo():
                self.clients.append(record)
            case ClientEnd():
                self.client_ends[record.client] = record.at
            case Awake():
                self.stalls.add(record)
            case Attempt():
                self.attempts.append(record)
            case Reading():
                self.readings.append(record)
            case Mark():
                self._marks[record.id] = record

    @property
    def marks(self) -> list[Mark]:
        """The incidents and other marks, each in its latest state, in order of their beginning."""
        return sorted(self._marks.values(), key=lambda mark: mark.at)

    @property
    def begin(self) -> float:
        """The start in monotonic seconds: the time of the header, or else of the earliest record."""
        if self.header is not None:
            return self.header.at
        return min((record.at for record in self.records), default=0.0)

    @property
    def end(self) -> float:
        """The last time stamp in the recording (monotonic seconds)."""
        last = max((record.at for record in self.records), default=0.0)
        return max([last, *(attempt.finished for attempt in self.attempts[-50:])])

    def attempts_of(self, client: str) -> list[Attempt]:
        """Return the attempts of one client.

        Returns:
            The attempts, sorted by the time at which they finished.
        """
        return sorted((attempt for attempt in self.attempts if attempt.client == client), key=attrgetter("finished"))

    @classmethod
    def load(cls, path: Path | str) -> Recording:
        """Read a recording, which may still be running.

        Args:
            path: The recording's ``.jsonl`` file.

        Raises:
            LabError: The file cannot be read, or has no header.
        """
        path = Path(path)
        try:
            recording = cls(Follower(path).records())
        except (OSError, ValueError) as error:  # no file can have such a name
            raise _not_a_recording(path) from error
        if recording.header is None:
            raise _not_a_recording(path)
        return recording


def _not_a_recording(path: Path) -> LabError:
    return LabError(
        tr("{path} is not a recording: it has no header line. Recordings are files named *.jsonl.", path=path)
    )
