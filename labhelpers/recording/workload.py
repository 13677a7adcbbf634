"""A client that writes as an application does, in a process of its own: ``python -m
labhelpers.recording.workload``.

It is a separate process so that a busy notebook does not disturb its pace, so that it can run in its own network
namespace, and so that it can be killed without harm.

It reads its settings as one line of JSON from its standard input (so that the password is not on a command line),
writes a line of JSON for each attempt to its standard output, and ends when its standard input is closed, so it never
outlives the process that started it.

Two kinds. The ordinary one gives libpq all hosts and ``target_session_attrs=read-write`` and gives up an
attempt on a silent server after a time-out, as applications are told to. The pinned one stays with one node,
on one connection, without any time-out: after a freeze it is still connected, and believes what the thawed server
acknowledges.

An attempt is *refused* only if it is certain that nothing was committed; it is then tried again under the same number.
If the statement was sent and no answer came, the attempt is *unknown*, and the next commit gets a new number.
"""

from __future__ import annotations

import json
import os
import select
import signal
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Any

import psycopg
from psycopg import pq

from labhelpers.recording.events import TABLE, Attempt, Reading, Record, to_json
from labhelpers.recording.stalls import BEAT_SECONDS, Heartbeat

CREATE_TABLE = (
    f"create table if not exists {TABLE} (client text not null, sequence bigint not null, "
    "at timestamptz not null default clock_timestamp(), primary key (client, sequence))"
)
GRACE_SECONDS = 2.5
"""How long the current attempt may take after the order to stop."""
IN_DOUBT = frozenset({"57P01", "57P02", "40003", "08006", "08007"})
"""The server closed the connection: it may have committed before
(https://www.postgresql.org/docs/17/errcodes-appendix.html).
"""
UNDEFINED_TABLE = "42P01"
NOT_REPLICATED = "might not have been replicated"
"""The server's warning with a COMMIT whose wait for the synchronous standby was cancelled
(https://github.com/postgres/postgres/blob/REL_17_STABLE/src/backend/replication/syncrep.c).
"""
READ_EVERY_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class ClientSettings:
    """What a client is told to do. ``statement_timeout_seconds`` None: wait forever (the pinned client)."""

    client: str
    conninfo: str
    nodes: Mapping[str, str]  # address -> name
    pinned_to: str | None = None
    rate: float | None = 20.0
    statement_timeout_seconds: float | None = 1.5
    retry_pause_seconds: float = 0.25
    """The pace of the sampler. A refused attempt is a login at each replica, which costs processor time."""

    def to_line(self) -> str:
        return json.dumps(asdict(self)) + "\n"

    @classmethod
    def from_line(cls, line: str) -> ClientSettings:
        return cls(**json.loads(line))


class NoReplyError(Exception):
    """The server did not answer in time, or the order to stop came first."""


class RefusedError(Exception):
    """The server has certainly refused the commit."""

    def __init__(self, message: str, sqlstate: str | None) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate


class CommitCancelledError(Exception):
    """Committed on the leader, but the wait for the standby was cancelled."""


class InDoubtError(Exception):
    """The server's answer does not tell whether it has committed."""

    def __init__(self, message: str, sqlstate: str | None) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate


def one_line(error: BaseException | str, longest: int = 160) -> str:
    """The last line that is not empty, shortened."""
    lines = [line.strip(" -\t") for line in str(error).splitlines() if line.strip(" -\t")]
    return (lines[-1] if lines else type(error).__name__)[:longest]


def classify(sqlstate: str | None, message: str) -> Exception:
    """The meaning of a server's error for the commit."""
    if sqlstate is None or sqlstate in IN_DOUBT:
        return InDoubtError(message, sqlstate)
    return RefusedError(message, sqlstate)


class Pace:
    """Determines when the next commit is due. After a delay there is no burst to catch up."""

    def __init__(self, rate: float | None) -> None:
        self._period = 1 / rate if rate else 0.0
        self._due = time.monotonic()

    def wait_seconds(self) -> float:
        now = time.monotonic()
        wait = self._due - now
        if wait < -self._period:
            self._due, wait = now, 0.0
        self._due += self._period
        return max(wait, 0.0)


class Writer:
    """Commits rows, one after the other, until ``stopping`` is set."""

    def __init__(self, settings: ClientSettings, say: Callable[[Attempt], None], stopping: threading.Event) -> None:
        self.settings = settings
        self._say = say
        self._stopping = stopping
        self._connection: psycopg.Connection[Any] | None = None
        self._warning: str | None = None
        self._insert = (
            f"insert into {TABLE} (client, sequence) values ($1, $2) "
            "returning host(inet_server_addr()), pg_walfile_name(pg_current_wal_lsn())"
        ).encode()

    def run(self) -> None:
        pace = Pace(self.settings.rate)
        sequence, attempt = 1, 1
        while not self._stopping.wait(pace.wait_seconds()):
            done = self.attempt(sequence, attempt)
            if done is None:
                break
            self._say(done)
            if done.outcome == "refused":
                attempt += 1
                self._stopping.wait(self.settings.retry_pause_seconds)
            else:
                sequence, attempt = sequence + 1, 1
        self.drop()

    def attempt(self, sequence: int, attempt: int = 1) -> Attempt | None:
        """Make one attempt; None if the order to stop came before anything was sent."""
        begin = time.monotonic()

        def ended(outcome: Any, **more: Any) -> Attempt:
            return Attempt(begin, time.monotonic(), self.settings.client, sequence, attempt, outcome, **more)

        node = self.settings.pinned_to
        try:
            connection = self.connect()
        except psycopg.Error as error:
            self.drop()
            if self._stopping.is_set():
                return None
            return ended("refused", node=node, error=one_line(error), sqlstate=error.sqlstate)
        try:
            try:
                address, walfile = self._commit(connection, sequence)
            except RefusedError as refused:
                if refused.sqlstate != UNDEFINED_TABLE:
                    raise
                connection.execute(CREATE_TABLE)
                address, walfile = self._commit(connection, sequence)
        except RefusedError as refused:
            if self.settings.pinned_to is None:
                self.drop()  # another host may accept it
            return ended("refused", node=node, error=str(refused), sqlstate=refused.sqlstate)
        except CommitCancelledError as cancelled:
            return ended("cancelled", node=node, error=str(cancelled))
        except InDoubtError as doubt:
            self.drop()
            return ended("unknown", node=node, error=str(doubt), sqlstate=doubt.sqlstate)
        except NoReplyError:
            self.drop()
            return ended("unknown", node=node, error="no answer in time")
        except psycopg.Error as error:
            self.drop()
            return ended("unknown", node=node, error=one_line(error), sqlstate=error.sqlstate)
        name = self.settings.nodes.get(address, address)
        return ended("acknowledged", node=name, timeline=int(walfile[:8], 16))

    def is_connected(self) -> bool:
        return self._connection is not None

    def connect(self) -> psycopg.Connection[Any]:
        """The connection, opened if there is none. Raises :class:`psycopg.Error`."""
        if self._connection is None:
            self._connection = psycopg.connect(self.settings.conninfo, autocommit=True)
            self._connection.add_notice_handler(self._warned)
        return self._connection

    def _warned(self, notice: psycopg.errors.Diagnostic) -> None:
        if NOT_REPLICATED in (notice.message_detail or ""):
            self._warning = notice.message_primary or NOT_REPLICATED

    def drop(self) -> None:
        """Close the connection at once, without a message to the server, which may be frozen."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.pgconn.finish()

    def _commit(self, connection: psycopg.Connection[Any], sequence: int) -> tuple[str, str]:
        """Commit one row in one transaction. Returns once the server has acknowledged it (ReadyForQuery)."""
        link, self._warning = connection.pgconn, None
        timeout = self.settings.statement_timeout_seconds
        deadline = None if timeout is None else time.monotonic() + timeout
        link.send_query_params(self._insert, [self.settings.client.encode(), str(sequence).encode()])
        while link.flush():
            self._wait(link, deadline, for_writing=True)
        answer: tuple[str, str] | None = None
        problem: Exception | None = None
        while True:
            while link.is_busy():
                self._wait(link, deadline)
                link.consume_input()
            result = link.get_result()
            if result is None:
                break
            if result.status == pq.ExecStatus.TUPLES_OK:
                answer = ((result.get_value(0, 0) or b"").decode(), (result.get_value(0, 1) or b"").decode())
            else:
                state = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode() or None
                primary = result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b""
                problem = classify(state, primary.decode("utf-8", "replace") or one_line(result.get_error_message()))
        if problem is not None:
            raise problem
        if answer is None or link.status != pq.ConnStatus.OK:
            raise InDoubtError("the connection broke before the answer", None)
        if self._warning is not None:
            raise CommitCancelledError(self._warning)
        return answer

    def _wait(self, link: pq.abc.PGconn, deadline: float | None, *, for_writing: bool = False) -> None:
        socket = link.socket
        while not self._stopping.is_set():
            left = 0.2 if deadline is None else max(min(0.2, deadline - time.monotonic()), 0.0)
            reading, writing = ([], [socket]) if for_writing else ([socket], [])
            if any(select.select(reading, writing, [], left)):  # also after the time-out: this process may be late
                return
            if not left:
                break
        raise NoReplyError


class Reader:
    """Reads what its client has committed, over a separate connection to the same server."""

    def __init__(self, settings: ClientSettings, say: Callable[[Reading], None], stopping: threading.Event) -> None:
        self._settings, self._say, self._stopping = settings, say, stopping
        self._query = (
            f"select sequence, host(inet_server_addr()) from {TABLE} where client = %s order by sequence desc limit 1"
        )

    def run(self, writer: Writer) -> None:
        """Read until ``stopping`` is set. Failed attempts are repeated and not recorded.

        The search for a server is left to the writer. A second search would double the logins at the replicas, just
        while one of them is promoted.
        """
        while not self._stopping.is_set():
            if writer.is_connected():
                # Errors are expected during an outage, which the writer records.
                with suppress(psycopg.Error), psycopg.connect(self._settings.conninfo, autocommit=True) as connection:
                    self._read(connection)
            self._stopping.wait(self._settings.retry_pause_seconds)

    def _read(self, connection: psycopg.Connection[Any]) -> None:
        while not self._stopping.wait(READ_EVERY_SECONDS):
            row = connection.execute(self._query, [self._settings.client]).fetchone()
            if row is not None:
                node = self._settings.nodes.get(row[1], row[1])
                self._say(Reading(time.monotonic(), self._settings.client, row[0], node))


def keep_beating(heart: Heartbeat, stopping: threading.Event) -> None:
    """Record when this process runs, until ``stopping`` is set."""
    while not stopping.wait(BEAT_SECONDS):
        heart.beat()
    heart.tell()


def _watch_parent(stopping: threading.Event) -> None:
    """Stop when the standard input is closed, and end the process if it does not stop by itself."""
    while os.read(0, 4096):
        pass
    stopping.set()
    time.sleep(GRACE_SECONDS)
    os._exit(0)


def main() -> int:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is meant for the notebook
    settings = ClientSettings.from_line(_first_line())
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    threading.Thread(target=_watch_parent, args=(stopping,), daemon=True).start()

    def say(record: Record) -> None:
        os.write(1, (to_json(record) + "\n").encode())

    writer = Writer(settings, say, stopping)
    threading.Thread(target=Reader(settings, say, stopping).run, args=(writer,), daemon=True).start()
    beating = threading.Thread(target=keep_beating, args=(Heartbeat(settings.client, say), stopping), daemon=True)
    beating.start()
    writer.run()
    beating.join()
    return 0


def _first_line() -> str:
    """Read the settings without buffering, because the rest of the input belongs to ``_watch_parent``."""
    line = bytearray()
    while not line.endswith(b"\n"):
        byte = os.read(0, 1)
        if not byte:
            break
        line += byte
    return line.decode()


if __name__ == "__main__":
    sys.exit(main())
