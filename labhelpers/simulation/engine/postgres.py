"""PostgreSQL as Patroni sees it: a postmaster, a few commands, a few statements, three files.

**Invariant.** It answers only what Patroni asks. A command or a statement that it does not know is an error of the
simulation, also where Patroni would survive it. There are no rows and no pages: its WAL is a position on a timeline.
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
"""What a commit, or a checkpoint, adds to the WAL."""
START_LSN = 1 << 40
WAL_SENDER_TIMEOUT_SECONDS = 60.0
"""https://www.postgresql.org/docs/17/runtime-config-replication.html"""
STATUS_SECONDS = 10.0
"""``wal_receiver_status_interval``, on the same page: a standby that receives nothing reports so often."""
START_SECONDS = (0.2, 0.8)
RECOVERY_SECONDS = (1.0, 3.5)
"""After a crash. Measured on the lab: it is the machine's, not Patroni's."""
STOP_SECONDS = (0.1, 0.4)
CHECKPOINT_SECONDS = 0.1
PROMOTE_SECONDS = (0.1, 0.5)
REWIND_SECONDS = 2.0
COPY_SECONDS = 5.0
ANSWER_SECONDS = 3.0
"""How long Patroni, and pg_isready, wait for a PostgreSQL that hangs."""

Said = tuple[int, str, str]
"""What a command returns: its status, its output, its errors."""
Line = tuple[int, int, str]
"""One line of a timeline's history: the timeline before, where it ended, and why."""


class ConnectionLostError(Exception):
    """``psycopg.OperationalError``"""

    diag = SimpleNamespace(sqlstate="08006")


class Server:
    """One data directory and its postmaster, if it runs. ``lsn``: the end of its WAL, in bytes."""

    def __init__(self, kernel: Scheduler, network: Network, name: str, process: Process) -> None:
        self.kernel, self.network, self.name, self.process = kernel, network, name, process
        self.servers: Mapping[str, Server] = {}
        """All of the cluster, by their member's name."""
        self.runs = self.accepts = self.stops = self.empty = False
        self.state = "shut down"
        """As ``pg_controldata`` names it."""
        self.standby = True
        self.follows = ""
        self.timeline, self.lsn = 1, START_LSN
        self.history: tuple[Line, ...] = ()
        self.standby_names = ""
        self.senders: dict[str, tuple[int, float]] = {}
        """By standby: the position that it confirmed, and when."""
        self.starts = 0
        self._checkpoint_timeline = 1
        # What is wrong with it
        self.bytes_per_second: int | None = None
        """How much WAL arrives from the server that it follows, if the link is slow."""
        self.bytes_behind = 0
        """How far it stays behind that server."""
        self.writes_per_second = 0
        """How many bytes of WAL it writes beside its clients' commits, while it is a primary."""
        self.replays = True
        self.copy_may_end = True
        self.logs_in = True
        """Whether the other members let it in, as Patroni needs before it rewinds it."""
        self._received_at = 0.0

    def become(self, timeline: int, of: int, bytes_behind: int = 0) -> None:
        """Put it on a timeline of a cluster that is on the timeline ``of``. On an older one, it has diverged."""
        forks = [START_LSN - RECORD_BYTES * (of - each) for each in range(of)]
        self.history = tuple((each, forks[each], "no recovery target specified") for each in range(1, timeline))
        self.timeline = self._checkpoint_timeline = timeline
        self.lsn, self.bytes_behind = START_LSN - bytes_behind, bytes_behind

    # The postmaster

    @property
    def up(self) -> bool:
        """Whether it answers now."""
        return self.runs and self.accepts and self.process.runs and self.name not in self.network.off

    @property
    def writable(self) -> bool:
        return self.up and not self.standby and self.state == "in production"

    def _later(self, seconds: float, call: Callable[[], None]) -> None:
        """Unless it is stopped, or its machine is frozen or off."""
        start = self.starts

        def work() -> None:
            self.kernel.sleep(seconds)
            if self.runs and self.starts == start:
                call()

        self.process.spawn(work)

    def start(self) -> None:
        seconds = self.kernel.random.uniform(*START_SECONDS)
        if self.state in ("in production", "in archive recovery"):
            seconds += self.kernel.random.uniform(*RECOVERY_SECONDS)
        self.runs, self.accepts, self.stops, self.starts = True, False, False, self.starts + 1
        self._later(seconds, self._accept)

    def _accept(self) -> None:
        self.accepts = True
        self.state = "in archive recovery" if self.standby else "in production"

    def stop(self, mode: str) -> None:
        """As ``pg_ctl stop``. A primary first delivers its last WAL, and waits for standbys that do not answer."""
        self.accepts, self.stops = False, True
        if mode == "immediate":
            return self._later(0.05, self.crash)
        if not self.standby:
            self.lsn += RECORD_BYTES  # the shutdown checkpoint
            self._checkpoint_timeline = self.timeline
            self._deliver()
        self.state = "shut down in recovery" if self.standby else "shut down"
        return self._later(self.kernel.random.uniform(*STOP_SECONDS) + 1, self._end)

    def _end(self) -> None:
        self._drop_lost()
        if any(confirmed < self.lsn for confirmed, _ in self.senders.values()):
            return self._later(0.5, self._end)
        return self.crash()

    def crash(self) -> None:
        """Also ``kill -9``: pg_control keeps the state of a running server."""
        self.runs = self.accepts = self.stops = False
        self.senders.clear()

    def promote(self) -> None:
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
        """The text of a file in its data directory; None: there is none."""
        name = path.rpartition("/")[2]
        if self.empty:
            return None
        if name == "PG_VERSION":
            return str(VERSION // 10000)
        if name == f"{self.timeline:08X}.history":
            return self._history()
        return "" if name == "pg_control" else None

    def _history(self) -> str:
        return "\n".join(f"{timeline}\t{_written(lsn)}\t{why}" for timeline, lsn, why in self.history)

    def command(self, command: Sequence[str]) -> Said:
        """Run one of PostgreSQL's commands. A person's own script succeeds at once, and does nothing."""
        name, *arguments = command[0].rpartition("/")[2], *command[1:]
        known = {
            "pg_isready": self._is_ready, "pg_ctl": self._control, "pg_controldata": self._control_data,
            "pg_waldump": self._dump, "pg_rewind": self._rewind, "pg_basebackup": self._copy, "postgres": self._single,
        }  # fmt: skip
        if name not in known and name.startswith("pg_"):
            self._unknown(" ".join(command))
        return known.get(name, lambda _: (0, "", ""))(arguments)

    def _unknown(self, asked: str) -> None:
        self.kernel.problems.append(f"the simulated PostgreSQL does not know: {asked}")

    def _is_ready(self, _: Sequence[str]) -> Said:
        if not self.process.runs:
            self.kernel.sleep(ANSWER_SECONDS)
        return (0 if self.accepts else 1) if self.runs and self.process.runs else 2, "", ""

    def _control(self, arguments: Sequence[str]) -> Said:
        if arguments[0] == "promote":
            self._later(self.kernel.random.uniform(*PROMOTE_SECONDS), self.promote)
        return 0, "", ""

    def _control_data(self, _: Sequence[str]) -> Said:
        begins = self.lsn - RECORD_BYTES * (self.state == "shut down")  # the shutdown checkpoint is the last record
        location = _written(begins)
        return 0, "\n".join([
            f"Database system identifier: {SYSTEM}",
            f"Database cluster state: {self.state}",
            f"Latest checkpoint location: {location}",
            f"Latest checkpoint's TimeLineID: {self._checkpoint_timeline}",
            f"Minimum recovery ending location: {location}",
            f"Min recovery ending loc's timeline: {self.timeline}",
            "wal_log_hints setting: on",
        ]), ""  # fmt: skip

    def _dump(self, arguments: Sequence[str]) -> Said:
        """``pg_waldump`` from the shutdown checkpoint, which is the last record."""
        start, count = (arguments[arguments.index(option) + 1] for option in ("-s", "-n"))
        high, low = start.split("/")
        end = f"{high}/{int(low, 16) + RECORD_BYTES:X}"
        where = f"lsn: {high}/{low:0>8}, prev {high}/{low:0>8}"
        record = f"rmgr: XLOG len (rec/tot): 114/ 114, tx: 0, {where}, desc: CHECKPOINT_SHUTDOWN"
        error = f"error in WAL record at {start}: invalid record length at {end}: expected at least 24, got 0"
        return 0, record, "" if count == "1" else f"pg_waldump: error: {error}"

    def _single(self, arguments: Sequence[str]) -> Said:
        if "--single" in arguments:  # recovers and ends
            self.kernel.sleep(self.kernel.random.uniform(*RECOVERY_SECONDS))
            self.state, self._checkpoint_timeline = "shut down", self.timeline
        return 0, "", ""

    def _source(self, arguments: Sequence[str]) -> Server:
        [host] = re.findall(r"host=(\S+)", " ".join(arguments))
        return self.servers[self.network.names[host]]

    def _rewind(self, arguments: Sequence[str]) -> Said:
        if "--help" in arguments:
            return 0, "", ""
        return self._take_over(self._source(arguments), REWIND_SECONDS)

    def _copy(self, arguments: Sequence[str]) -> Said:
        source = self._source(arguments)
        while not self.copy_may_end and self._hears(source):
            self.kernel.sleep(1.0)
        return self._take_over(source, COPY_SECONDS)

    def _hears(self, source: Server) -> bool:
        return source.up and self.network.hears(self.name, source.name)

    def _take_over(self, source: Server, seconds: float) -> Said:
        """Get the source's data, which takes a while and fails if it is lost."""
        ends = self.kernel.now + seconds
        while self._hears(source):
            if self.kernel.now >= ends:
                self.timeline, self.lsn, self.history = source.timeline, source.lsn, source.history
                self.state, self.empty = "shut down in recovery", False
                return 0, "", ""
            self.kernel.sleep(min(1.0, ends - self.kernel.now))
        return 1, "", f"lost the connection to {source.name}"

    def wipe(self) -> None:
        """Delete the data directory."""
        self.empty = True

    # Replication

    def _receive(self, source: Server, ends: bool = False) -> None:
        """Get the WAL that is missing, if it may and can. ``ends``: the source sends its last WAL."""
        sends = source.runs and (source.accepts or ends) and source.process.runs
        if not (
            self.up and self.standby and self.follows == source.name and sends
            and self.network.hears(self.name, source.name)
        ):  # fmt: skip
            return
        if self.diverged(source):
            return
        elapsed, self._received_at = self.kernel.now - self._received_at, self.kernel.now
        missing = max(source.lsn - self.bytes_behind - self.lsn, 0)
        if self.bytes_per_second is not None:
            missing = min(missing, int(elapsed * self.bytes_per_second))
        self.lsn += missing
        self.timeline, self.history = source.timeline, source.history
        source.senders[self.name] = self.lsn, self.kernel.now

    def diverged(self, source: Server) -> bool:
        """Whether it has WAL that the source does not have."""
        ends = {timeline: lsn for timeline, lsn, _ in source.history} | {source.timeline: source.lsn}
        return self.lsn > ends.get(self.timeline, 0)

    def _deliver(self) -> None:
        for other in self.servers.values():
            if other is not self:
                other._receive(self, ends=True)

    def replicate(self) -> None:
        """Deliver to all standbys, and drop the connections that are gone."""
        for other in self.servers.values():
            if other is not self:
                other._receive(self)
        self._drop_lost()

    def _drop_lost(self) -> None:
        for name, (_, heard) in list(self.senders.items()):
            other = self.servers[name]
            gone = not other.runs or other.follows != self.name
            overdue = self.kernel.now - heard - WAL_SENDER_TIMEOUT_SECONDS
            if overdue > 0 and other.up and self.network.only_arrives(name, self.name):
                overdue -= self._last_report_seconds
            if (gone and self.network.hears(self.name, name)) or overdue > 0:
                del self.senders[name]

    @cached_property
    def _last_report_seconds(self) -> float:
        """How long after a cut in one direction it still hears a standby. One more report gets through, unless TCP is
        already repeating the one before."""
        return self.kernel.random.choice((0.0, STATUS_SECONDS))

    def commit(self) -> int:
        """The position of a commit that is acknowledged at once; 0: none is."""
        if not self.writable:
            return 0
        self.lsn += RECORD_BYTES
        self.replicate()
        return self.lsn if self._confirmed() else 0

    def _confirmed(self) -> bool:
        """Whether enough synchronous standbys have everything."""
        if not self.standby_names:
            return True
        wanted = _parsed(self.standby_names)
        names = [name for name in self.senders if wanted.has_star or name in wanted.members]
        return sum(self.senders[name][0] >= self.lsn for name in names) >= wanted.num

    # Connections

    def connect(self, host: str | None = None, **_: Any) -> Connection:
        """``psycopg.connect``, from this server's node. Raises :class:`ConnectionLostError`."""
        return Connection(self, self.servers[self.network.names[host]] if host else self)

    def answer(self, sql: str, start: int) -> list[tuple[Any, ...]]:
        """Rows, for a connection that was opened when the server had been started so often."""
        if not self.accepts or self.starts != start:
            raise ConnectionLostError("server closed the connection unexpectedly")
        if "pg_is_in_recovery() THEN 0" in sql:
            return [self._row(sql)]
        if sql == "CHECKPOINT":
            self.kernel.sleep(CHECKPOINT_SECONDS)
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
        """What Patroni's two large queries ask for, by the words of :data:`_COLUMNS`."""
        source = self.servers.get(self.follows)
        streams = self.standby and source is not None and self.name in source.senders
        wanted = _parsed(self.standby_names)
        senders = [
            {
                "pid": 1000 + number, "application_name": name, "write_lsn": lsn, "flush_lsn": lsn, "replay_lsn": lsn,
                "sync_state": _sync_state(name, wanted),
            }
            for number, (name, (lsn, _)) in enumerate(sorted(self.senders.items()))
        ]  # fmt: skip
        return {
            "started": str(self.starts), "senders": senders, "timeline": 0 if self.standby else self.timeline,
            "written": 0 if self.standby else self.lsn, "received": self.lsn, "paused": not self.replays,
            "received timeline": self.timeline if streams else None, "status": "streaming" if streams else None,
            "standby names": self.standby_names, "on": "on", "": "", "0": 0, "null": None,
        }  # fmt: skip


def _written(lsn: int) -> str:
    """``0/2FAF080``"""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


_COLUMNS = {
    "json_agg(r": "senders", "json_agg(s": "null", "array_to_json": "null", "pg_postmaster_start_time": "started",
    "pg_walfile_name": "timeline", "pg_current_wal": "written", "pg_last_wal_re": "received", "written_lsn": "received",
    "received_tli": "received timeline", "latest_end_lsn": "received", "pg_is_wal_replay_paused": "paused",
    "synchronous_commit": "on", "synchronous_standby_names": "standby names", "status": "status", "'on'": "on",
    "''": "", "0": "0", "restore_command": "null", "timestamp": "null", "slot_name": "null", "conninfo": "null",
    "NULL": "null",
}  # fmt: skip
"""What a column of Patroni's queries is, by the first of these texts in it. The queries differ between versions."""


@cache
def _columns(sql: str) -> tuple[str, ...]:
    """What a query asks for. Raises :class:`LookupError` for a column that is not known."""
    columns, depth = [""], 0
    for character in sql.removeprefix("SELECT "):
        depth += (character == "(") - (character == ")")
        if character == "," and not depth:
            columns.append("")
        elif not depth and columns[-1].endswith(" FROM"):
            break
        else:
            columns[-1] += character
    known = [next((name for text, name in _COLUMNS.items() if text in column), None) for column in columns]
    if None in known:
        raise LookupError(f"a new column: {columns[known.index(None)]}")
    return tuple(name for name in known if name is not None)


@cache
def _parsed(standby_names: str) -> Any:
    from simulated_patroni.postgresql.sync import parse_sync_standby_names

    return parse_sync_standby_names(standby_names)


def _sync_state(name: str, wanted: Any) -> str:
    if wanted.sync_type == "off" or not (wanted.has_star or name in wanted.members):
        return "async"
    return "quorum" if wanted.sync_type == "quorum" else "sync"


class Connection:
    """A connection to this node's PostgreSQL, or to another node's."""

    def __init__(self, source: Server, server: Server) -> None:
        self.closed = 0
        self.autocommit = True
        self.pgconn = SimpleNamespace(server_version=VERSION)
        self._source, self._server = source, server
        self._start = self._ask(self._accepted)

    def _accepted(self) -> int:
        if self._server.stops:  # nobody takes the connection any more, and nobody refuses it yet
            self._server.kernel.sleep(ANSWER_SECONDS)
            raise ConnectionLostError("timeout expired")
        if not self._server.accepts:
            raise ConnectionLostError("connection refused")
        if self._server is not self._source and not self._source.logs_in:
            raise ConnectionLostError("no password supplied")
        return self._server.starts

    def _ask(self, answer: Callable[[], Any]) -> Any:
        source, server = self._source, self._server
        if server is source and server.process.runs:
            return answer()
        try:
            return server.network.request(
                source.name, server.process, server.name, answer, ANSWER_SECONDS, ANSWER_SECONDS
            )
        except OSError as error:
            raise ConnectionLostError(str(error)) from error

    @contextmanager
    def cursor(self) -> Iterator[Cursor]:
        yield Cursor(self)

    def execute(self, sql: str) -> list[tuple[Any, ...]]:
        while self._server is self._source and self._server.process.frozen:  # it hangs, and nobody gives up
            self._server.kernel.sleep(0.1)
        return self._ask(lambda: self._server.answer(sql, self._start))

    def close(self) -> None:
        self.closed = 1


class Cursor:
    """The rows of one statement."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._rows: list[tuple[Any, ...]] = []

    def execute(self, sql: str | bytes, _: Any = None) -> None:
        self._rows = self.connection.execute(sql if isinstance(sql, str) else sql.decode())

    @property
    def rowcount(self) -> int:
        return len(self._rows)

    def fetchall(self) -> list[tuple[Any, ...]]:
        return self._rows

    def fetchone(self) -> tuple[Any, ...] | None:
        return self._rows[0] if self._rows else None
