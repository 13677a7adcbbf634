"""A simulated PostgreSQL server, as Patroni sees it: a postmaster, a few commands and statements, and three files.

**Invariant.** It implements only what Patroni uses. An unknown command or statement is an error of the simulation, even
where Patroni would survive it. There are no rows and no pages: the WAL is a position on a timeline.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache, cached_property
from types import SimpleNamespace
from typing import Any

from labhelpers.simulation.engine.network import Network
from labhelpers.simulation.engine.scheduler import Process, Scheduler

VERSION = 170000
DATA = "/data"
"""The data directory, on each node."""
SYSTEM = "7000000000000000001"
RECORD_BYTES = 200
"""The amount of WAL that a commit or a checkpoint writes."""
START_LSN = 1 << 40
WAL_SENDER_TIMEOUT_SECONDS = 60.0
"""https://www.postgresql.org/docs/17/runtime-config-replication.html"""
STATUS_SECONDS = 10.0
"""``wal_receiver_status_interval``, on the same page: the interval between an idle standby's reports."""
START_SECONDS = (0.2, 0.8)
RECOVERY_SECONDS = (1.0, 3.5)
"""The range of the time for crash recovery, measured on the lab. It depends on the machine, not on Patroni."""
STOP_SECONDS = (0.1, 0.4)
CHECKPOINT_SECONDS = 0.1
PROMOTE_SECONDS = (0.1, 0.5)
REWIND_SECONDS = 2.0
COPY_SECONDS = 5.0
RESPONSE_TIMEOUT_SECONDS = 3.0
"""The time for which Patroni and pg_isready wait for a PostgreSQL that hangs."""

CommandResult = tuple[int, str, str]
"""A command's exit status, standard output and standard error."""
HistoryEntry = tuple[int, int, str]
"""One line of a timeline history file: the parent timeline, the LSN at which it ended, and the reason."""


class ConnectionLostError(Exception):
    """A stub for ``psycopg.OperationalError``."""

    diag = SimpleNamespace(sqlstate="08006")


class Server:
    """One data directory and its postmaster, if it runs.

    Args:
        scheduler: The scheduler of the run.
        network: The network that carries replication and remote connections.
        name: The member's name.
        process: The simulated process in which the server runs.

    Attributes:
        lsn: The end of the server's WAL, in bytes.
    """

    def __init__(self, scheduler: Scheduler, network: Network, name: str, process: Process) -> None:
        self.scheduler, self.network, self.name, self.process = scheduler, network, name, process
        self.servers: Mapping[str, Server] = {}
        """All servers of the cluster, by member name."""
        self.runs = self.accepts = self.stops = self.empty = False
        self.state = "shut down"
        """The cluster state, as ``pg_controldata`` prints it."""
        self.standby = True
        self.follows = ""
        self.timeline, self.lsn = 1, START_LSN
        self.history: tuple[HistoryEntry, ...] = ()
        self.standby_names = ""
        self.senders: dict[str, tuple[int, float]] = {}
        """The last LSN that each standby confirmed, and the time of that confirmation."""
        self.starts = 0
        self._checkpoint_timeline = 1
        # The effects of faults
        self.bytes_per_second: int | None = None
        """The rate at which WAL arrives from the upstream server, if the link is slow."""
        self.bytes_behind = 0
        """The constant lag behind the upstream server."""
        self.writes_per_second = 0
        """The bytes of WAL per second that a primary writes in addition to its clients' commits."""
        self.replays = True
        self.copy_may_end = True
        self.can_log_in = True
        """True if this member can log in to the others, which Patroni needs for a rewind."""
        self._received_at = 0.0

    def become(self, timeline: int, of: int, bytes_behind: int = 0) -> None:
        """Set the server's initial timeline, history and position.

        Args:
            timeline: The server's timeline. If it is older than the cluster's, the server has diverged.
            of: The cluster's timeline.
            bytes_behind: The constant lag behind the upstream server.
        """
        forks = [START_LSN - RECORD_BYTES * (of - number) for number in range(of)]
        self.history = tuple((number, forks[number], "no recovery target specified") for number in range(1, timeline))
        self.timeline = self._checkpoint_timeline = timeline
        self.lsn, self.bytes_behind = START_LSN - bytes_behind, bytes_behind

    # The postmaster

    @property
    def up(self) -> bool:
        """True if the server responds now."""
        return self.runs and self.accepts and self.process.runs and self.name not in self.network.off

    @property
    def writable(self) -> bool:
        """True if the server is a primary that responds."""
        return self.up and not self.standby and self.state == "in production"

    def _later(self, seconds: float, call: Callable[[], None]) -> None:
        """Schedule a call, which is dropped if the server stops or restarts, and delayed while it is frozen."""
        start = self.starts

        def work() -> None:
            self.scheduler.sleep(seconds)
            if self.runs and self.starts == start:
                call()

        self.process.spawn(work)

    def start(self) -> None:
        """Start the postmaster, which accepts connections after a delay that includes any crash recovery."""
        seconds = self.scheduler.random.uniform(*START_SECONDS)
        if self.state in ("in production", "in archive recovery"):
            seconds += self.scheduler.random.uniform(*RECOVERY_SECONDS)
        self.runs, self.accepts, self.stops, self.starts = True, False, False, self.starts + 1
        self._later(seconds, self._accept)

    def _accept(self) -> None:
        self.accepts = True
        self.state = "in archive recovery" if self.standby else "in production"

    def stop(self, mode: str) -> None:
        """Stop like ``pg_ctl stop``. A primary first sends its last WAL, and waits for unresponsive standbys.

        Args:
            mode: The shutdown mode. ``immediate`` acts like a crash; any other is a clean shutdown.
        """
        self.accepts, self.stops = False, True
        if mode == "immediate":
            return self._later(0.05, self.crash)
        if not self.standby:
            self.lsn += RECORD_BYTES  # the shutdown checkpoint
            self._checkpoint_timeline = self.timeline
            self._deliver()
        self.state = "shut down in recovery" if self.standby else "shut down"
        return self._later(self.scheduler.random.uniform(*STOP_SECONDS) + 1, self._end)

    def _end(self) -> None:
        self._drop_lost()
        if any(confirmed < self.lsn for confirmed, _ in self.senders.values()):
            return self._later(0.5, self._end)
        return self.crash()

    def crash(self) -> None:
        """End the postmaster at once, like ``kill -9``: pg_control keeps its state."""
        self.runs = self.accepts = self.stops = False
        self.senders.clear()

    def promote(self) -> None:
        """End recovery and switch to a new timeline, as soon as replay is not paused."""
        if not self.replays:  # the process that would end the recovery is stopped
            return self._later(0.5, self.promote)
        if self.standby:
            self.history = (*self.history, (self.timeline, self.lsn, "no recovery target specified"))
            self.timeline += 1
            self.standby, self.state, self.follows = False, "in production", ""
            self.senders.clear()
        return None

    # Files and commands

    def file(self, path: str) -> str | None:
        """Return the text of a file in the data directory, or None if it does not exist.

        Args:
            path: The file's path, of which only the last component counts.
        """
        name = path.rpartition("/")[2]
        if self.empty:
            return None
        if name == "PG_VERSION":
            return str(VERSION // 10000)
        if name == f"{self.timeline:08X}.history":
            return self._history()
        return "" if name == "pg_control" else None

    def _history(self) -> str:
        return "\n".join(f"{timeline}\t{_lsn_text(lsn)}\t{reason}" for timeline, lsn, reason in self.history)

    def command(self, command: Sequence[str]) -> CommandResult:
        """Run one of PostgreSQL's programs. A user's own script succeeds at once and does nothing.

        Args:
            command: The program's path and its arguments.

        Returns:
            The exit status, standard output and standard error.
        """
        name, *arguments = command[0].rpartition("/")[2], *command[1:]
        handlers = {
            "pg_isready": self._is_ready, "pg_ctl": self._control, "pg_controldata": self._control_data,
            "pg_waldump": self._dump, "pg_rewind": self._rewind, "pg_basebackup": self._copy, "postgres": self._single,
        }  # fmt: skip
        if name not in handlers and name.startswith("pg_"):
            self._unknown(" ".join(command))
        return handlers.get(name, lambda _: (0, "", ""))(arguments)

    def _unknown(self, request: str) -> None:
        self.scheduler.errors.append(f"the simulated PostgreSQL does not know: {request}")

    def _is_ready(self, _: Sequence[str]) -> CommandResult:
        if not self.process.runs:
            self.scheduler.sleep(RESPONSE_TIMEOUT_SECONDS)
        return (0 if self.accepts else 1) if self.runs and self.process.runs else 2, "", ""

    def _control(self, arguments: Sequence[str]) -> CommandResult:
        if arguments[0] == "promote":
            self._later(self.scheduler.random.uniform(*PROMOTE_SECONDS), self.promote)
        return 0, "", ""

    def _control_data(self, _: Sequence[str]) -> CommandResult:
        is_clean = self.state == "shut down"  # then the shutdown checkpoint is the last record
        location = _lsn_text(self.lsn - RECORD_BYTES * is_clean)
        lines = [
            f"Database system identifier: {SYSTEM}",
            f"Database cluster state: {self.state}",
            f"Latest checkpoint location: {location}",
            f"Latest checkpoint's TimeLineID: {self._checkpoint_timeline}",
            f"Minimum recovery ending location: {location}",
            f"Min recovery ending loc's timeline: {self.timeline}",
            "wal_log_hints setting: on",
        ]
        return 0, "\n".join(lines), ""

    def _dump(self, arguments: Sequence[str]) -> CommandResult:
        """Imitate ``pg_waldump`` from the shutdown checkpoint, which is the last record."""
        start, count = (arguments[arguments.index(option) + 1] for option in ("-s", "-n"))
        high, low = start.split("/")
        end = f"{high}/{int(low, 16) + RECORD_BYTES:X}"
        position = f"lsn: {high}/{low:0>8}, prev {high}/{low:0>8}"
        record = f"rmgr: XLOG len (rec/tot): 114/ 114, tx: 0, {position}, desc: CHECKPOINT_SHUTDOWN"
        error = f"error in WAL record at {start}: invalid record length at {end}: expected at least 24, got 0"
        return 0, record, "" if count == "1" else f"pg_waldump: error: {error}"

    def _single(self, arguments: Sequence[str]) -> CommandResult:
        if "--single" in arguments:  # recovers and exits
            self.scheduler.sleep(self.scheduler.random.uniform(*RECOVERY_SECONDS))
            self.state, self._checkpoint_timeline = "shut down", self.timeline
        return 0, "", ""

    def _source(self, arguments: Sequence[str]) -> Server:
        [host] = re.findall(r"host=(\S+)", " ".join(arguments))
        return self.servers[self.network.names[host]]

    def _rewind(self, arguments: Sequence[str]) -> CommandResult:
        if "--help" in arguments:
            return 0, "", ""
        return self._copy_data_from(self._source(arguments), REWIND_SECONDS)

    def _copy(self, arguments: Sequence[str]) -> CommandResult:
        source = self._source(arguments)
        while not self.copy_may_end and self._reaches(source):
            self.scheduler.sleep(1.0)
        return self._copy_data_from(source, COPY_SECONDS)

    def _reaches(self, source: Server) -> bool:
        return source.up and self.network.connects(self.name, source.name)

    def _copy_data_from(self, source: Server, seconds: float) -> CommandResult:
        """Copy the source's data, which takes ``seconds`` and fails if the connection is lost."""
        finish_at = self.scheduler.now + seconds
        while self._reaches(source):
            if self.scheduler.now >= finish_at:
                self.timeline, self.lsn, self.history = source.timeline, source.lsn, source.history
                self.state, self.empty = "shut down in recovery", False
                return 0, "", ""
            self.scheduler.sleep(min(1.0, finish_at - self.scheduler.now))
        return 1, "", f"lost the connection to {source.name}"

    def wipe(self) -> None:
        """Delete the data directory."""
        self.empty = True

    # Replication

    def _receive(self, source: Server, ends: bool = False) -> None:
        """Receive the missing WAL from the source, if possible. ``ends``: the source is sending its last WAL."""
        sends = source.runs and (source.accepts or ends) and source.process.runs
        if not (
            self.up
            and self.standby
            and self.follows == source.name
            and sends
            and self.network.connects(self.name, source.name)
        ):
            return
        if self.diverged(source):
            return
        elapsed, self._received_at = self.scheduler.now - self._received_at, self.scheduler.now
        missing_bytes = max(source.lsn - self.bytes_behind - self.lsn, 0)
        if self.bytes_per_second is not None:
            missing_bytes = min(missing_bytes, int(elapsed * self.bytes_per_second))
        self.lsn += missing_bytes
        self.timeline, self.history = source.timeline, source.history
        source.senders[self.name] = self.lsn, self.scheduler.now

    def diverged(self, source: Server) -> bool:
        """Return whether this server has WAL that another one does not have.

        Args:
            source: The server to follow.
        """
        return self.lsn > source.timeline_ends.get(self.timeline, 0)

    @property
    def timeline_ends(self) -> dict[int, int]:
        """The last LSN that the server has on each timeline."""
        return {timeline: lsn for timeline, lsn, _ in self.history} | {self.timeline: self.lsn}

    def _deliver(self) -> None:
        for other in self.servers.values():
            if other is not self:
                other._receive(self, ends=True)

    def replicate(self) -> None:
        """Send WAL to all standbys, and drop the replication connections that are lost."""
        for other in self.servers.values():
            if other is not self:
                other._receive(self)
        self._drop_lost()

    def _drop_lost(self) -> None:
        for name, (_, confirmed_at) in list(self.senders.items()):
            standby = self.servers[name]
            is_gone = not standby.runs or standby.follows != self.name
            overdue = self.scheduler.now - confirmed_at - WAL_SENDER_TIMEOUT_SECONDS
            if overdue > 0 and standby.up and self.network.only_arrives(name, self.name):
                overdue -= self._last_report_seconds
            if (is_gone and self.network.connects(self.name, name)) or overdue > 0:
                del self.senders[name]

    @cached_property
    def _last_report_seconds(self) -> float:
        """The time for which a standby is still heard after a one-way network partition.

        One more status report gets through, unless TCP is already retransmitting the previous one.
        """
        return self.scheduler.random.choice((0.0, STATUS_SECONDS))

    def commit(self) -> int:
        """Return the LSN of a new commit, or 0 if the server does not acknowledge it at once."""
        if not self.writable:
            return 0
        self.lsn += RECORD_BYTES
        self.replicate()
        return self.lsn if self._confirmed() else 0

    def _confirmed(self) -> bool:
        """Return whether enough synchronous standbys have confirmed all WAL."""
        if not self.standby_names:
            return True
        sync_config = _parse_standby_names(self.standby_names)
        names = [name for name in self.senders if sync_config.has_star or name in sync_config.members]
        return sum(self.senders[name][0] >= self.lsn for name in names) >= sync_config.num

    # Connections

    def connect(self, host: str | None = None, **_: Any) -> Connection:
        """Stand in for ``psycopg.connect`` on this server's node; raise ``ConnectionLostError`` on failure."""
        return Connection(self, self.servers[self.network.names[host]] if host else self)

    def answer(self, sql: str, start: int) -> list[tuple[Any, ...]]:
        """Execute a statement.

        Args:
            sql: One of the statements that Patroni sends.
            start: The value of ``starts`` when the connection was opened.

        Returns:
            The rows of the result.

        Raises:
            ConnectionLostError: The server has stopped or restarted since then.
        """
        if not self.accepts or self.starts != start:
            raise ConnectionLostError("server closed the connection unexpectedly")
        if "pg_is_in_recovery() THEN 0" in sql:
            return [self._row(sql)]
        if sql == "CHECKPOINT":
            self.scheduler.sleep(CHECKPOINT_SECONDS)
            self._checkpoint_timeline = self.timeline
        elif sql == "SELECT pg_catalog.pg_is_in_recovery()":
            return [(self.standby,)]
        elif sql == "IDENTIFY_SYSTEM":
            return [(SYSTEM, self.timeline, "", None)]
        elif sql.startswith("TIMELINE_HISTORY"):
            return [("", self._history())]
        elif not sql.startswith(("SELECT 1", "SET ", "DO $$", "SELECT pg_catalog.pg_wal_replay_resume()")):
            self._unknown(sql)
        return []

    def _row(self, sql: str) -> tuple[Any, ...]:
        try:
            columns = _columns(sql)
        except LookupError as error:
            self._unknown(str(error))
            raise
        values = self._values()
        return tuple(values[column] for column in columns)

    def _values(self) -> dict[str, Any]:
        """Return the values for Patroni's two large queries, keyed by the values of ``_COLUMNS``."""
        source = self.servers.get(self.follows)
        streams = self.standby and source is not None and self.name in source.senders
        sync_config = _parse_standby_names(self.standby_names)
        senders = [
            {
                "pid": 1000 + number,
                "application_name": name,
                "write_lsn": lsn,
                "flush_lsn": lsn,
                "replay_lsn": lsn,
                "sync_state": _sync_state(name, sync_config),
            }
            for number, (name, (lsn, _)) in enumerate(sorted(self.senders.items()))
        ]
        return {
            "started": str(self.starts), "senders": senders, "timeline": 0 if self.standby else self.timeline,
            "written": 0 if self.standby else self.lsn, "received": self.lsn, "paused": not self.replays,
            "received timeline": self.timeline if streams else None, "status": "streaming" if streams else None,
            "standby names": self.standby_names, "on": "on", "": "", "0": 0, "null": None,
        }  # fmt: skip


def _lsn_text(lsn: int) -> str:
    """Return an LSN in PostgreSQL's notation, such as ``0/2FAF080``."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


_COLUMNS = {
    "json_agg(r": "senders", "json_agg(s": "null", "array_to_json": "null", "pg_postmaster_start_time": "started",
    "pg_walfile_name": "timeline", "pg_current_wal": "written", "pg_last_wal_re": "received", "written_lsn": "received",
    "received_tli": "received timeline", "latest_end_lsn": "received", "pg_is_wal_replay_paused": "paused",
    "synchronous_commit": "on", "synchronous_standby_names": "standby names", "status": "status", "'on'": "on",
    "''": "", "0": "0", "restore_command": "null", "timestamp": "null", "slot_name": "null", "conninfo": "null",
    "NULL": "null",
}  # fmt: skip
"""The value for a column of Patroni's queries, chosen by the first key that it contains. Queries vary by version."""


@cache
def _columns(sql: str) -> tuple[str, ...]:
    """Return the names of the values that a query selects; raise ``LookupError`` for an unknown column."""
    columns, depth = [""], 0
    for character in sql.removeprefix("SELECT "):
        depth += (character == "(") - (character == ")")
        if character == "," and not depth:
            columns.append("")
        elif not depth and columns[-1].endswith(" FROM"):
            break
        else:
            columns[-1] += character
    names = [next((name for text, name in _COLUMNS.items() if text in column), None) for column in columns]
    if None in names:
        raise LookupError(f"a new column: {columns[names.index(None)]}")
    return tuple(name for name in names if name is not None)


@cache
def _parse_standby_names(standby_names: str) -> Any:
    from simulated_patroni.postgresql.sync import parse_sync_standby_names

    return parse_sync_standby_names(standby_names)


def _sync_state(name: str, sync_config: Any) -> str:
    if sync_config.sync_type == "off" or not (sync_config.has_star or name in sync_config.members):
        return "async"
    return "quorum" if sync_config.sync_type == "quorum" else "sync"


class Connection:
    """A stub for ``psycopg.Connection``, to the local PostgreSQL or to another node's.

    Args:
        source: The server on the client's node.
        server: The server to connect to.

    Raises:
        ConnectionLostError: The connection is refused or times out, or the login fails.
    """

    def __init__(self, source: Server, server: Server) -> None:
        self.closed = 0
        self.autocommit = True
        self.pgconn = SimpleNamespace(server_version=VERSION)
        self._source, self._server = source, server
        self._start = self._request(self._accepted)

    def _accepted(self) -> int:
        if self._server.stops:  # during shutdown, the connection is neither accepted nor refused
            self._server.scheduler.sleep(RESPONSE_TIMEOUT_SECONDS)
            raise ConnectionLostError("timeout expired")
        if not self._server.accepts:
            raise ConnectionLostError("connection refused")
        if self._server is not self._source and not self._source.can_log_in:
            raise ConnectionLostError("no password supplied")
        return self._server.starts

    def _request(self, answer: Callable[[], Any]) -> Any:
        source, server = self._source, self._server
        if server is source and server.process.runs:
            return answer()
        try:
            return server.network.request(
                source.name, server.process, server.name, answer, RESPONSE_TIMEOUT_SECONDS, RESPONSE_TIMEOUT_SECONDS
            )
        except OSError as error:
            raise ConnectionLostError(str(error)) from error

    @contextmanager
    def cursor(self) -> Iterator[Cursor]:
        """Stand in for ``psycopg.Connection.cursor``."""
        yield Cursor(self)

    def execute(self, sql: str) -> list[tuple[Any, ...]]:
        """Stand in for ``psycopg.Connection.execute``, but return the rows."""
        while self._server is self._source and self._server.process.frozen:  # a local query hangs without timeout
            self._server.scheduler.sleep(0.1)
        return self._request(lambda: self._server.answer(sql, self._start))

    def close(self) -> None:
        """Stand in for ``psycopg.Connection.close``."""
        self.closed = 1


class Cursor:
    """A stub for ``psycopg.Cursor``, which holds the rows of one statement."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._rows: list[tuple[Any, ...]] = []

    def execute(self, sql: str | bytes, _: Any = None) -> None:
        """Stand in for ``psycopg.Cursor.execute``."""
        self._rows = self.connection.execute(sql if isinstance(sql, str) else sql.decode())

    @property
    def rowcount(self) -> int:
        """The stand-in for ``psycopg.Cursor.rowcount``."""
        return len(self._rows)

    def fetchall(self) -> list[tuple[Any, ...]]:
        """Stand in for ``psycopg.Cursor.fetchall``."""
        return self._rows

    def fetchone(self) -> tuple[Any, ...] | None:
        """Stand in for ``psycopg.Cursor.fetchone``."""
        return self._rows[0] if self._rows else None
