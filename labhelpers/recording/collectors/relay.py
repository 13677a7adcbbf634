"""The process that runs a user's program, and records the commits that it prints.

Like ``workload.py``, it reads its settings from its standard input, writes records to its standard output, and ends
when its standard input is closed. It first ends the program and all its descendants, so none outlives a killed kernel.

The program writes to a pseudo-terminal. Most languages flush each line there, and would fill a buffer for a pipe.
"""

from __future__ import annotations

import ctypes
import io
import json
import os
import select
import signal
import subprocess
import time
import tty
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from labhelpers.recording.collectors.output import Output
from labhelpers.recording.records import ProgramEnd, Record, to_json
from labhelpers.recording.stalls import BEAT_SECONDS, Heartbeat

MOST_COMMITS = 2_000_000
"""The notebook's kernel keeps every commit in memory, at about 400 bytes each."""
GRACE_SECONDS = 1.0
"""The time between SIGTERM and SIGKILL, and the longest wait after that."""
CANNOT_START = 127
"""The status with which a shell reports a command that it cannot start."""
PR_SET_CHILD_SUBREAPER = 36
"""https://man7.org/linux/man-pages/man2/PR_SET_CHILD_SUBREAPER.2const.html"""


@dataclass(frozen=True, slots=True)
class RelaySettings:
    """The client's name in the records, and the program's command line, whole environment, patterns and umask."""

    client: str
    argv: list[str]
    environment: dict[str, str]
    pattern: str | None
    failed: str | None = None
    umask: int = -1

    def to_line(self) -> str:
        """Return the settings as one line of JSON, with its newline."""
        return json.dumps(asdict(self)) + "\n"


def emit(*records: Record) -> None:
    """Append records to the recording in one write, so that those of other processes do not come between."""
    os.write(1, "".join(f"{to_json(record)}\n" for record in records).encode())


class Relay:
    """One run of a program. The relay keeps both ends of its outputs open, so that reading them never fails."""

    def __init__(self, settings: RelaySettings) -> None:
        self._settings = settings
        self._heartbeat = Heartbeat(settings.client, emit)
        self._stdout, self._terminal = os.openpty()
        tty.setraw(self._terminal)
        self._stderr, self._stderr_end = os.pipe()
        self._output = Output(settings.client, settings.pattern, settings.failed)
        self._is_stopping = False

    def run(self) -> None:
        """Record the program until it exits or the standard input is closed, then end its descendants."""
        settings = self._settings
        try:
            process = subprocess.Popen(
                settings.argv,
                env=settings.environment,
                umask=settings.umask,
                stdin=subprocess.DEVNULL,
                stdout=self._terminal,
                stderr=self._stderr_end,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            emit(ProgramEnd(time.monotonic(), settings.client, CANNOT_START, str(error)))
        else:
            self._follow(process)
        while not self._is_stopping:  # without heartbeats, the rest of the recording would count as a stall
            self._poll(BEAT_SECONDS)
        self._heartbeat.flush()

    def _follow(self, process: subprocess.Popen[bytes]) -> None:
        output = self._output
        try:
            while (
                not (self._is_stopping or output.is_unreadable)
                and output.commit_count + output.failure_count < MOST_COMMITS
                and _reap(process)
                and process.returncode is None
            ):
                self._poll(BEAT_SECONDS)
            ended_at = time.monotonic()
            was_stopped = (self._is_stopping or output.is_unreadable) and process.returncode is None
        finally:  # also if the recording's disk is full
            self._end(process)
        deadline = time.monotonic() + GRACE_SECONDS
        while self._poll(0) and time.monotonic() < deadline:
            pass
        end = output.end(ended_at, None if was_stopped else process.returncode)
        if output.commit_count + output.failure_count >= MOST_COMMITS:
            reason = f"The recording stopped this program after {MOST_COMMITS:,} commits and failures."
            end = replace(end, stderr=f"{end.stderr}\n{reason}", error=reason)
        emit(end)

    def _end(self, process: subprocess.Popen[bytes]) -> None:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGTERM)
        kill_at = time.monotonic() + GRACE_SECONDS
        while _reap(process) and time.monotonic() < kill_at + GRACE_SECONDS:
            if time.monotonic() > kill_at:
                for child in _children():  # their own children then become this process's
                    with suppress(ProcessLookupError, PermissionError):
                        os.kill(child, signal.SIGKILL)
            with suppress(OSError):  # a failed write must not spare the program, and `_follow` meets it again
                self._poll(0.01)

    def _poll(self, timeout: float) -> bool:
        """Wait up to ``timeout`` seconds for output, and record it. Return whether there was any."""
        inputs = [self._stdout, self._stderr, *([] if self._is_stopping else [0])]
        if not any(select.select(inputs, [], [], 0)):
            self._output.caught_up()
        ready, _, _ = select.select(inputs, [], [], timeout)
        for source, stream in ((self._stdout, self._output.stdout), (self._stderr, self._output.stderr)):
            if source in ready:
                text = os.read(source, 1 << 16)
                emit(*self._output.attempts(stream, text, time.monotonic(), is_ending=self._is_stopping))
        if 0 in ready and not os.read(0, 4096):
            self._is_stopping = True
        self._heartbeat.beat()
        return bool(ready)


def _reap(process: subprocess.Popen[bytes]) -> bool:
    """Collect the children that have ended, among them perhaps the program. Return whether any still runs."""
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return False
        if not pid:
            return True
        if pid == process.pid:
            process.returncode = os.waitstatus_to_exitcode(status)


def _children() -> Iterator[int]:
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has just ended
            parent = (path / "stat").read_bytes().rpartition(b")")[2].split()[1]
            if int(parent) == os.getpid():
                yield int(path.name)


def main() -> None:
    """Run the program that the first line of the standard input describes."""
    # Without buffering, because the rest of the input belongs to the relay.
    settings = RelaySettings(**json.loads(io.FileIO(0, closefd=False).readline()))
    # A descendant that leaves the program's process group, as a daemon does, stays a descendant of this process.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    Relay(settings).run()


if __name__ == "__main__":
    main()
