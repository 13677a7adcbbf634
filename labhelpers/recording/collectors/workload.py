"""The client process that commits rows as an application does: ``python -m labhelpers.recording.collectors.workload``.

It is a separate process so that a busy notebook does not disturb its pace, so that it can run in its own network
namespace, and so that it can be killed without harm.

It reads its settings as one line of JSON from its standard input (so that the password is not on a command line),
writes a line of JSON for each attempt to its standard output, and ends when its standard input is closed, so it never
outlives the process that started it.

There are two kinds of client. The ordinary one gives libpq all hosts and ``target_session_attrs=read-write``, and
abandons an attempt once its server has been silent for a timeout. A server that answers the client's reads on a second
connection is not silent, so a commit may wait for a slow disk or a standby for any time. The pinned client keeps one
connection to one node, without any timeout: after a freeze it is still connected, and accepts the acknowledgements of
the thawed server.

An attempt is *refused* only if it is certain that nothing was committed; it is then tried again under the same number.
If the statement was sent and no answer came, the attempt is *unknown*, and the next commit gets a new number.
"""

from __future__ import annotations

import io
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
from typing import Any, NamedTuple

import psycopg
from psycopg import pq
from psycopg.conninfo import make_conninfo
from psycopg.errors import DuplicateObject, DuplicateTable, UniqueViolation

from labhelpers.recording.records import NO_ANSWER, TABLE, Attempt, Reading, Record, to_json
from labhelpers.recording.stalls import BEAT_SECONDS, Heartbeat

CREATE_TABLE = (
    f"create table if not exists {TABLE} (client text not null, sequence bigint not null, "
    "at timestamptz not null default clock_timestamp(), primary key (client, sequence))"
)
GRACE_SECONDS = 2.5
"""Seconds that the current attempt may take after the request to stop."""
IN_DOUBT = frozenset({"57P01", "57P02", "40003", "08006", "08007"})
"""The SQLSTATEs with which the server closes the connection, possibly after it has committed.

https://www.postgresql.org/docs/current/errcodes-appendix.html
"""
UNDEFINED_TABLE = "42P01"
NOT_REPLICATED = "might not have been replicated"
"""The server's warning with a COMMIT whose wait for the synchronous standby was cancelled
(https://github.com/postgres/postgres/blob/REL_17_STABLE/src/backend/replication/syncrep.c).
"""
READ_EVERY_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class ClientSettings:
    """The settings that a client process reads from its standard input.

    Attributes:
        client: The client's name, which it writes into each row.
        conninfo: The libpq connection string.
        nodes: The names of the PostgreSQL nodes, by IP address.
        pinned_to: The only node that the client connects to; None for an ordinary client.
        rate: Commits a second; None for as many as possible.
        statement_timeout_seconds: The time to wait for a silent server; None (a pinned client) waits forever.
        is_direct: False behind a proxy or a virtual IP address, where another server may answer the reads. They then
            do not extend the wait for a commit.
        retry_pause_seconds: The pause after a refused attempt, which equals the sampler's interval. Each refused
            attempt is a login at every replica, which costs processor time.
    """

    client: str
    conninfo: str
    nodes: Mapping[str, str]
    pinned_to: str | None = None
    rate: float | None = 20.0
    statement_timeout_seconds: float | None = 1.5
    is_direct: bool = True
    retry_pause_seconds: float = 0.25

    def to_line(self) -> str:
        """Return the settings as one line of JSON, with its newline."""
        return json.dumps(asdict(self)) + "\n"

    @classmethod
    def from_line(cls, line: str) -> ClientSettings:
        """Parse settings from JSON.

        Args:
            line: The output of ``to_line``.
        """
        return cls(**json.loads(line))


class Server(NamedTuple):
    """One of the hosts of a connection string, as libpq's parameters."""

    host: str
    hostaddr: str
    port: int


class NoReplyError(Exception):
    """The server did not answer in time, or the client was asked to stop first."""


class CommitError(Exception):
    """A commit was not acknowledged.

    Args:
        sqlstate: The error's SQLSTATE; None if the server sent none.
    """

    def __init__(self, message: str, sqlstate: str | None) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate


class RefusedError(CommitError):
    """The server has certainly refused the commit."""


class CommitCancelledError(Exception):
    """The leader has committed, but its wait for the synchronous standby was cancelled."""


class InDoubtError(Exception):
    """The server's response does not show whether it has committed.

    Args:
        sqlstate: The error's SQLSTATE; None if the server sent none.
    """

    def __init__(self, message: str, sqlstate: str | None) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate


def one_line(error: BaseException | str, longest: int = 160) -> str:
    """Shorten an error message to one line.

    Args:
        longest: The maximum length, in characters.

    Returns:
        The last line that is not empty, or else the name of the error's type.
    """
    lines = [line.strip(" -\t") for line in str(error).splitlines() if line.strip(" -\t")]
    return (lines[-1] if lines else type(error).__name__)[:longest]


def classify(sqlstate: str | None, message: str) -> Exception:
    """Decide what a server's error means for the commit.

    Args:
        sqlstate: The error's SQLSTATE; None if the server sent none.

    Returns:
        An ``InDoubtError`` if the server may have committed, otherwise a ``RefusedError``.
    """
    if sqlstate is None or sqlstate in IN_DOUBT:
        return InDoubtError(message, sqlstate)
    return RefusedError(message, sqlstate)


class Pace:
    """A schedule of commits at a fixed rate. After a delay there is no burst to catch up.

    Args:
        rate: Commits a second; None for no limit.
    """

    def __init__(self, rate: float | None) -> None:
        self._period = 1 / rate if rate else 0.0
        self._due = time.monotonic()

    def wait_seconds(self) -> float:
        """Return the seconds until the next commit is due, and advance the schedule by one commit."""
        now = time.monotonic()
        wait = self._due - now
        if wait < -self._period:
            self._due, wait = now, 0.0
        self._due += self._period
        return max(wait, 0.0)


class Writer:
    """The loop that commits one row after another.

    Args:
        emit: Receives each finished attempt.
        stopping: Ends the loop when it is set.

    Attributes:
        server: The server to which it is connected; None while it has no connection.
        read_at: The monotonic time at which each server last answered the client's reader.
    """

    def __init__(self, settings: ClientSettings, emit: Callable[[Attempt], None], stopping: threading.Event) -> None:
        self.settings = settings
        self.server: Server | None = None
        self.read_at: dict[Server | None, float] = {}
        self._emit = emit
        self._stopping = stopping
        self._connection: psycopg.Connection[Any] | None = None
        self._warning: str | None = None
        self._insert = (
            f"insert into {TABLE} (client, sequence) values ($1, $2) "
            "returning host(inet_server_addr()), pg_walfile_name(pg_current_wal_lsn())"
        ).encode()

    def run(self) -> None:
        """Commit rows until ``stopping`` is set, retrying a refused commit under the same sequence number."""
        pace = Pace(self.settings.rate)
        sequence, attempt = 1, 1
        while not self._stopping.wait(pace.wait_seconds()):
            result = self.attempt(sequence, attempt)
            if result is None:
                break
            self._emit(result)
            if result.outcome == "refused":
                attempt += 1
                self._stopping.wait(self.settings.retry_pause_seconds)
            else:
                sequence, attempt = sequence + 1, 1
        self.drop()

    def attempt(self, sequence: int, attempt: int = 1) -> Attempt | None:
        """Try once to commit a row, and create the table if it does not exist.

        Args:
            attempt: The number of this attempt for that row, from 1.

        Returns:
            The attempt with its outcome; None if the client was asked to stop before anything was sent.
        """
        begin = time.monotonic()

        def ended(outcome: Any, **fields: Any) -> Attempt:
            return Attempt(begin, time.monotonic(), self.settings.client, sequence, attempt, outcome, **fields)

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
                with suppress(UniqueViolation, DuplicateObject, DuplicateTable):  # another client was quicker
                    connection.execute(CREATE_TABLE)
                address, walfile = self._commit(connection, sequence)
        except RefusedError as refused:
            if self.settings.pinned_to is None:
                self.drop()  # another host may accept it
            return ended("refused", node=node, error=str(refused), sqlstate=refused.sqlstate)
        except CommitCancelledError as cancelled:
            return ended("cancelled", node=node, error=str(cancelled))
        except InDoubtError as error:
            self.drop()
            return ended("unknown", node=node, error=str(error), sqlstate=error.sqlstate)
        except NoReplyError:
            self.drop()
            return ended("unknown", node=node, error=NO_ANSWER)
        except psycopg.Error as error:
            self.drop()
            return ended("unknown", node=node, error=one_line(error), sqlstate=error.sqlstate)
        name = self.settings.nodes.get(address)  # a virtual IP address does not tell which node has answered
        return ended("acknowledged", node=name, timeline=int(walfile[:8], 16))

    def connect(self) -> psycopg.Connection[Any]:
        """Open a connection unless there is one.

        Raises:
            psycopg.Error: No suitable server accepted the connection.
        """
        if self._connection is None:
            self._connection = psycopg.connect(self.settings.conninfo, autocommit=True)
            self._connection.add_notice_handler(self._on_notice)
            info = self._connection.info
            self.server = Server(info.host, info.hostaddr, info.port)
        return self._connection

    def _on_notice(self, notice: psycopg.errors.Diagnostic) -> None:
        if NOT_REPLICATED in (notice.message_detail or ""):
            self._warning = notice.message_primary or NOT_REPLICATED

    def drop(self) -> None:
        """Close the connection at once, without a message to the server, which may be frozen."""
        connection, self._connection, self.server = self._connection, None, None
        if connection is not None:
            connection.pgconn.finish()

    def _commit(self, connection: psycopg.Connection[Any], sequence: int) -> tuple[str, str]:
        """Commit one row in one transaction. Returns once the server has acknowledged it (ReadyForQuery)."""
        pgconn, self._warning = connection.pgconn, None
        sent_at = time.monotonic()
        pgconn.send_query_params(self._insert, [self.settings.client.encode(), str(sequence).encode()])
        while pgconn.flush():
            self._wait(pgconn, sent_at, for_writing=True)
        answer: tuple[str, str] | None = None
        problem: Exception | None = None
        while True:
            while pgconn.is_busy():
                self._wait(pgconn, sent_at)
                pgconn.consume_input()
            result = pgconn.get_result()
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
        if answer is None or pgconn.status != pq.ConnStatus.OK:
            raise InDoubtError("the connection broke before the answer", None)
        if self._warning is not None:
            raise CommitCancelledError(self._warning)
        return answer

    def _wait(self, pgconn: pq.abc.PGconn, sent_at: float, *, for_writing: bool = False) -> None:
        socket, timeout = pgconn.socket, self.settings.statement_timeout_seconds
        while not self._stopping.is_set():
            alive_at = max(sent_at, self.read_at.get(self.server, sent_at)) if self.settings.is_direct else sent_at
            wait_seconds = 0.2 if timeout is None else max(min(0.2, alive_at + timeout - time.monotonic()), 0.0)
            reading, writing = ([], [socket]) if for_writing else ([socket], [])
            # Also after the timeout, because this process may be late.
            if any(select.select(reading, writing, [], wait_seconds)):
                return
            if not wait_seconds:
                break
        raise NoReplyError


class Reader:
    """The loop that reads the client's latest committed row, over a separate connection to the same server.

    Args:
        emit: Receives each reading.
        stopping: Ends the loop when it is set.
    """

    def __init__(self, settings: ClientSettings, emit: Callable[[Reading], None], stopping: threading.Event) -> None:
        self._settings = settings
        self._emit = emit
        self._stopping = stopping
        self._query = (
            f"select sequence, host(inet_server_addr()) from {TABLE} where client = %s order by sequence desc limit 1"
        )

    def run(self, writer: Writer) -> None:
        """Read from the writer's server until ``stopping`` is set. Failed attempts are repeated and not recorded.

        Each server gets a thread, because a read from a frozen one does not return.

        Args:
            writer: The client's writer. The reader connects only while the writer is connected.
        """
        threads: dict[Server, threading.Thread] = {}
        while not self._stopping.wait(self._settings.retry_pause_seconds):
            if (server := writer.server) and not (server in threads and threads[server].is_alive()):
                threads[server] = threading.Thread(target=self._read, args=(server, writer), daemon=True)
                threads[server].start()

    def _read(self, server: Server, writer: Writer) -> None:
        """Read until the writer has moved on. A demotion ends this session, and a replica refuses a new one."""
        conninfo = make_conninfo(self._settings.conninfo, **server._asdict())
        # Errors are expected during an outage, which the writer records.
        with suppress(psycopg.Error), psycopg.connect(conninfo, autocommit=True) as connection:
            while writer.server in (server, None) and not self._stopping.is_set():
                row = connection.execute(self._query, [self._settings.client]).fetchone()
                now = writer.read_at[server] = time.monotonic()
                if row is not None:
                    self._emit(Reading(now, self._settings.client, row[0], self._settings.nodes.get(row[1], row[1])))
                self._stopping.wait(READ_EVERY_SECONDS)


def keep_beating(heartbeat: Heartbeat, stopping: threading.Event) -> None:
    """Record that this process is running, until it is asked to stop.

    Args:
        stopping: Ends the loop when it is set.
    """
    while not stopping.wait(BEAT_SECONDS):
        heartbeat.beat()
    heartbeat.flush()


def _watch_parent(stopping: threading.Event) -> None:
    """Stop when the standard input is closed, and end the process if it does not stop by itself."""
    while os.read(0, 4096):
        pass
    stopping.set()
    time.sleep(GRACE_SECONDS)
    os._exit(0)


def main() -> int:
    """Run a client until its standard input is closed or it receives SIGTERM.

    Returns:
        The exit status, always 0.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is meant for the notebook
    # Without buffering, because the rest of the input belongs to `_watch_parent`.
    settings = ClientSettings.from_line(io.FileIO(0, closefd=False).readline().decode())
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    threading.Thread(target=_watch_parent, args=(stopping,), daemon=True).start()

    def emit(record: Record) -> None:
        os.write(1, (to_json(record) + "\n").encode())

    writer = Writer(settings, emit, stopping)
    threading.Thread(target=Reader(settings, emit, stopping).run, args=(writer,), daemon=True).start()
    heartbeat = Heartbeat(settings.client, emit)
    heartbeat_thread = threading.Thread(target=keep_beating, args=(heartbeat, stopping), daemon=True)
    heartbeat_thread.start()
    writer.run()
    heartbeat_thread.join()
    return 0


if __name__ == "__main__":
    sys.exit(main())
