"""A simulated PostgreSQL server, as Patroni sees it: a postmaster, a few commands and statements, and three files.

**Invariant.** It implements only what Patroni uses. An unknown command or statement is an error of the simulation, even
where Patroni would survive it. There are no rows and no pages: the WAL is a position on a timeline.
"""

from __future__ import annotations

import itertools
import random
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache, cached_property
from types import SimpleNamespace
from typing import Any

from labhelpers.simulation.engine.network import RTO_SECONDS, Network, retransmission_after
from labhelpers.simulation.engine.replication import (
    ReplicationSettings,
    parse_standby_names,
    sync_states,
)
from labhelpers.simulation.engine.scheduler import Process, Scheduler
from labhelpers.simulation.model import Durations

VERSION = 170000
DATA = "/data"
"""The data directory, on each node."""
SYSTEM = "7000000000000000001"
RECORD_BYTES = 200
"""The amount of WAL that a commit or a checkpoint writes."""
START_LSN = 1 << 40
STATUS_SECONDS = 10.0
"""The default ``wal_receiver_status_interval``: the interval between an idle standby's reports."""
RECONNECT_SECONDS = (0.0, 5.0)
"""The range of the time until a standby whose connection timed out tries again (``wal_retrieve_retry_interval``)."""
START_SECONDS = (0.2, 0.8)
EXIT_SECONDS = 1.4
"""The last part of a shutdown, at most, which follows the shutdown checkpoint. Measured on the lab."""
CHECKPOINT_SECONDS = 0.1
REWIND_SECONDS = 2.0
COPY_SECONDS = 5.0
RESPONSE_TIMEOUT_SECONDS = 3.0
"""The time for which Patroni and pg_isready wait for a PostgreSQL that hangs."""

CommandResult = tuple[int, str, str]
"""A command's exit status, standard output and standard error."""
HistoryEntry = tuple[int, int, str]
"""One line of a timeline history file: the parent timeline, the LSN at which it ended, and the reason."""
Branch = tuple[int, str, float]
"""The identity of a timeline: its number, and the member and time of the promotion that began it. The number is not
enough, since two members that are promoted without knowing of each other choose the same one."""


class ConnectionLostError(Exception):
    """A stub for ``psycopg.OperationalError``."""

    diag = SimpleNamespace(sqlstate="08006")


@dataclass(slots=True)
class WalSender:
    """A primary's knowledge of one connected standby.

    Attributes:
        slot: The index of the WAL sender in shared memory; a new one takes the lowest that is free.
        received: The last LSN that the standby has confirmed as written and flushed.
        replayed: The last LSN that it has confirmed as replayed.
        confirmed_at: The virtual time of that confirmation.
    """

    slot: int
    received: int
    replayed: int
    confirmed_at: float


class Server:
    """One data directory and its postmaster, if it runs.

    Attributes:
        lsn: The end of the server's WAL, in bytes.
        replay_backlog: The bytes of WAL that a standby has received and not yet replayed.
        unflushed_commits: The number of acknowledged commits that crashes have lost, with ``synchronous_commit = off``.
    """

    def __init__(self, scheduler: Scheduler, network: Network, name: str, process: Process) -> None:
        self.scheduler = scheduler
        self.network = network
        self.name = name
        self.process = process
        self.servers: Mapping[str, Server] = {}
        """All servers of the cluster, by member name."""
        self.runs = self.accepts = self.stops = self.empty = False
        self.state = "shut down"
        """The cluster state, as ``pg_controldata`` prints it."""
        self.standby = True
        self.follows = ""
        self.timeline, self.lsn = 1, START_LSN
        self.history: tuple[HistoryEntry, ...] = ()
        self.branches: tuple[Branch, ...] = ((1, "", 0.0),)
        """The identity of each timeline in ``history``, and last that of the current one."""
        self.standby_names = ""
        self.senders: dict[str, WalSender] = {}
        """The connected standbys by name, in the order of their slots."""
        self.settings, self.durations = ReplicationSettings(), Durations()
        self.replay_backlog = self.unflushed_commits = 0
        self.is_promoting = False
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
        self.replay_bytes_per_second: int | None = None
        self.copy_may_end = self.start_may_end = self.stop_may_end = self.can_start = True
        self.can_log_in = True
        """True if this member can log in to the others, which Patroni needs for a rewind."""
        self._received_at = self._replayed_at = 0.0
        self._cut_at = 0.0
        """The last time at which the upstream server was out of reach."""
        self._upstream = ""
        self._reconnects_at: float | None = None
        self._releases_commits_at = self._single_user_until = 0.0

    def become(self, timeline: int, of: int, bytes_behind: int = 0) -> None:
        """Set the server's initial timeline, history and position.

        Args:
            timeline: The server's timeline. If it is older than the cluster's, the server has diverged.
            of: The cluster's timeline.
            bytes_behind: The constant lag behind the upstream server.
        """
        forks = [START_LSN - RECORD_BYTES * (of - number) for number in range(of)]
        self.history = tuple((number, forks[number], "no recovery target specified") for number in range(1, timeline))
        self.branches = tuple((number, "", 0.0) for number in range(1, timeline + 1))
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

    @property
    def is_in_transition(self) -> bool:
        """True while a start, a crash recovery, a shutdown or a promotion is in progress."""
        if self.scheduler.now < self._single_user_until:
            return True
        return self.runs and self.process.runs and (not self.accepts or (self.is_promoting and self.replays))

    def _later(self, seconds: float, call: Callable[[], None]) -> None:
        """Schedule a call, which is dropped if the server stops or restarts, and delayed while it is frozen."""
        start = self.starts

        def work() -> None:
            self.scheduler.sleep(seconds)
            if self.runs and self.starts == start:
                call()

        self.process.spawn_pooled(work)

    def start(self) -> None:
        """Start the postmaster, which accepts connections after a delay that includes any crash recovery."""
        seconds = self.scheduler.random.uniform(*START_SECONDS)
        if self.state in ("in production", "in archive recovery"):
            seconds += self.scheduler.random.uniform(*self.durations.crash_recovery)
        self.runs = True
        self.accepts = False
        self.stops = False
        self.starts = self.starts + 1
        self._later(*((seconds, self._accept) if self.can_start else (START_SECONDS[0], self.crash)))

    def _accept(self) -> None:
        if not self.start_may_end:
            self._later(0.5, self._accept)
        elif not self.stops:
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
        seconds = self.scheduler.random.uniform(*self.durations.shutdown)
        return self._finish_checkpoint(self.scheduler.now + seconds - EXIT_SECONDS, min(seconds, EXIT_SECONDS))

    def _finish_checkpoint(self, not_before: float, exit_seconds: float) -> None:
        if not self.stop_may_end or self.scheduler.now < not_before:
            self._deliver()  # the WAL senders are the last processes to exit
            return self._later(0.25, lambda: self._finish_checkpoint(not_before, exit_seconds))
        if not self.standby:
            self.lsn += RECORD_BYTES
            self._checkpoint_timeline = self.timeline
            self._deliver()
        self.state = "shut down in recovery" if self.standby else "shut down"
        return self._later(exit_seconds, self._end)

    def _end(self) -> None:
        self._drop_lost()
        if any(sender.received < self.lsn for sender in self.senders.values()):
            return self._later(0.5, self._end)
        return self.crash()

    def crash(self) -> None:
        """End the postmaster at once, like ``kill -9``: pg_control keeps its state."""
        if self.accepts and not self.standby and self.settings.synchronous_commit == "off":
            self.unflushed_commits += 1
        self.runs = self.accepts = self.stops = self.is_promoting = False
        self.senders.clear()

    def power_off(self) -> None:
        """Kill the server's process, and lose the WAL that a standby has confirmed without flushing it."""
        source = self.servers.get(self.follows, self)
        if self.up and self.standby and source.settings.synchronous_commit == "remote_write":
            self.lsn -= RECORD_BYTES
        self.process.kill()

    def promote(self) -> None:
        """End recovery and switch to a new timeline, as soon as all received WAL is replayed."""
        self._replay()
        if not self.replays or self.replay_backlog:
            return self._later(0.5, self.promote)
        self.is_promoting = False
        if self.standby:
            self.history = (*self.history, (self.timeline, self.lsn, "no recovery target specified"))
            self.timeline += 1
            self.branches = (*self.branches, (self.timeline, self.name, self.scheduler.now))
            self.standby = False
            self.state = "in production"
            self.follows = ""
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
            self.is_promoting = True
            self._later(self.scheduler.random.uniform(*self.durations.promotion), self.promote)
        return 0, "", ""

    def _control_data(self, _: Sequence[str]) -> CommandResult:
        is_clean = self.state == "shut down"  # then the shutdown checkpoint is the last record
        location = _lsn_text(self.lsn - RECORD_BYTES if is_clean else self.lsn)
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
            seconds = self.scheduler.random.uniform(*self.durations.crash_recovery)
            self._single_user_until = self.scheduler.now + seconds
            self.scheduler.sleep(seconds)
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
                self.timeline = source.timeline
                self.lsn = source.lsn
                self.history = source.history
                self.branches = source.branches
                self.state = "shut down in recovery"
                self.empty = False
                self.replay_backlog = 0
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
        if not self.network.connects(self.name, source.name):
            self._cut_at = self.scheduler.now
            return
        can_stream = sends and self.standby and self.up and not self.diverged(source)
        if not can_stream or self._waits_to_reconnect(source) or self._waits_for_retransmission(source):
            return
        elapsed, self._received_at = self.scheduler.now - self._received_at, self.scheduler.now
        missing_bytes = max(source.lsn - self.bytes_behind - self.lsn, 0)
        if self.bytes_per_second is not None:
            missing_bytes = min(missing_bytes, int(elapsed * self.bytes_per_second))
        self.lsn += missing_bytes
        self.replay_backlog += missing_bytes
        self._replay()
        self.timeline = source.timeline
        self.history = source.history
        self._upstream = source.name
        self.branches = source.branches
        source._confirm(self)

    def _waits_to_reconnect(self, source: Server) -> bool:
        """Return whether the connection to the source has timed out at either end, and is not yet made again."""
        timeout = min(self.settings.receiver_timeout_seconds, source.settings.sender_timeout_seconds)
        if self._upstream != source.name or self.scheduler.now - self._received_at <= timeout:
            self._reconnects_at = None
            return False
        if self._reconnects_at is None:
            self._reconnects_at = self.scheduler.now + self.scheduler.random.uniform(*RECONNECT_SECONDS)
            source.senders.pop(self.name, None)
        return self.scheduler.now < self._reconnects_at

    def _waits_for_retransmission(self, source: Server) -> bool:
        """Return whether the connection has outlasted a network partition, and TCP has not tried again since."""
        if self._cut_at <= self._received_at or self._upstream != source.name or self.name not in source.senders:
            return False
        due_at = retransmission_after(self._cut_at - self._received_at, self._rto_seconds) + self._received_at
        return self.scheduler.now < due_at

    @cached_property
    def _rto_seconds(self) -> float:
        """The first timeout of the replication connection. A shared generator would change Patroni's own jitter."""
        return random.Random(f"{self.scheduler.seed} {self.name}").uniform(*RTO_SECONDS)

    def _confirm(self, standby: Server) -> None:
        """Record a standby's positions, in a new WAL sender if it has none."""
        if standby.name not in self.senders:
            used_slots = {sender.slot for sender in self.senders.values()}
            slot = next(slot for slot in itertools.count() if slot not in used_slots)
            senders = {**self.senders, standby.name: WalSender(slot, 0, 0, 0.0)}
            self.senders = dict(sorted(senders.items(), key=lambda item: item[1].slot))
        sender = self.senders[standby.name]
        sender.received, sender.replayed = standby.lsn, standby.lsn - standby.replay_backlog
        sender.confirmed_at = self.scheduler.now

    def _replay(self) -> None:
        """Replay as much WAL as the time since the last call allows."""
        elapsed, self._replayed_at = self.scheduler.now - self._replayed_at, self.scheduler.now
        if self.replays:
            rate = self.replay_bytes_per_second
            self.replay_backlog = max(self.replay_backlog - int(elapsed * rate), 0) if rate else 0

    def diverged(self, source: Server) -> bool:
        """Return whether this server has WAL that another one does not have."""
        branch = self.branches[-1]
        return self.lsn > (source.lsn if branch == source.branches[-1] else source.branch_ends.get(branch, 0))

    @property
    def branch_ends(self) -> dict[Branch, int]:
        """The last LSN that the server has on each timeline."""
        return dict(zip(self.branches, (*(lsn for _, lsn, _ in self.history), self.lsn), strict=True))

    def _deliver(self) -> None:
        for other in self.servers.values():
            if other.follows == self.name:
                other._receive(self, ends=True)

    def replicate(self, order: Sequence[str] = ()) -> None:
        """Send WAL to all standbys, and drop the replication connections that are lost.

        Args:
            order: The standbys in the order in which they connect. By default, that of their names.
        """
        if self.replay_backlog:
            self._replay()
        for name in order or self.servers:
            if self.servers[name].follows == self.name:
                self.servers[name]._receive(self)
        if self.senders:
            self._drop_lost()

    def _drop_lost(self) -> None:
        for name, sender in list(self.senders.items()):
            standby = self.servers[name]
            is_gone = not standby.runs or standby.follows != self.name
            overdue = self.scheduler.now - sender.confirmed_at - self.settings.sender_timeout_seconds
            if overdue > 0 and standby.up and self.network.only_arrives(name, self.name):
                overdue -= self._last_report_seconds if self.settings.sender_timeout_seconds > STATUS_SECONDS else 0
            if (is_gone and self.network.connects(self.name, name)) or overdue > 0:
                if self.sync_states.get(name) == "sync" and "potential" in self.sync_states.values():
                    self._wait_for_next_report()
                del self.senders[name]

    def _wait_for_next_report(self) -> None:
        """Keep commits waiting until the standby that takes over reports again (``SyncRepReleaseWaiters``).

        It does so on new WAL, at its status interval, or when asked after half of ``wal_sender_timeout``.
        """
        longest = min(STATUS_SECONDS, self.settings.sender_timeout_seconds / 2)
        self._releases_commits_at = self.scheduler.now + self.scheduler.random.uniform(0, longest)

    @property
    def streams(self) -> bool:
        """True if this is a standby whose replication connection has not ended or timed out at either end."""
        source = self.servers.get(self.follows)
        is_recent = self.scheduler.now - self._received_at <= self.settings.receiver_timeout_seconds
        return self.standby and source is not None and self.name in source.senders and is_recent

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
        return self.lsn if self.is_confirmed else 0

    @property
    def waits_for_standbys(self) -> bool:
        """True if a commit is acknowledged only when standbys have confirmed it."""
        return bool(self.standby_names) and self.settings.synchronous_commit not in ("off", "local")

    @property
    def sync_states(self) -> Mapping[str, str]:
        """The ``sync_state`` of each connected standby that is not asynchronous, by priority."""
        return sync_states(self.standby_names, tuple(self.senders))

    @property
    def is_confirmed(self) -> bool:
        """True if enough synchronous standbys have confirmed all WAL, or none has to."""
        if not self.waits_for_standbys:
            return True
        if self.scheduler.now < self._releases_commits_at:
            return False
        needs_replay = self.settings.synchronous_commit == "remote_apply"
        confirmations = 0
        for name, state in self.sync_states.items():
            sender = self.senders[name]
            confirmations += state != "potential" and (sender.replayed if needs_replay else sender.received) >= self.lsn
        return confirmations >= parse_standby_names(self.standby_names).num

    # Connections

    def connect(self, host: str | None = None, **_: Any) -> Connection:
        """Stand in for ``psycopg.connect`` on this server's node; raise ``ConnectionLostError`` on failure."""
        return Connection(self, self.servers[self.network.names[host]] if host else self)

    def answer(self, sql: str, start: int) -> list[tuple[Any, ...]]:
        """Execute a statement.

        Args:
            start: The value of ``starts`` when the connection was opened.

        Raises:
            ConnectionLostError: The server has stopped or restarted since then.
        """
        if not self.accepts or self.starts != start:
            raise ConnectionLostError("server closed the connection unexpectedly")
        if "pg_is_in_recovery() THEN 0" in sql:
            return [self._row(sql)]
        # With these three, Patroni 5.0 verifies that a reload has reached the checkpointer. Here it does so at once.
        if sql.startswith("SELECT pg_catalog.pg_conf_load_time(),"):
            return [] if self.standby else [(0, self.starts, True)]
        if sql.startswith("SELECT pg_catalog.pg_conf_load_time() <>"):
            return [(True,)]
        if sql.startswith("SELECT pg_catalog.pg_postmaster_start_time() ="):
            return [(not self.standby and bool(self.standby_names),)]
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
        streams = self.streams
        senders = [
            {
                "pid": 1000 + sender.slot,
                "application_name": name,
                "write_lsn": sender.received,
                "flush_lsn": sender.received,
                "replay_lsn": sender.replayed,
                "sync_state": self.sync_states.get(name, "async"),
            }
            for name, sender in self.senders.items()
        ]
        return {
            "started": str(self.starts), "senders": senders, "timeline": 0 if self.standby else self.timeline,
            "written": 0 if self.standby else self.lsn, "received": self.lsn, "paused": not self.replays,
            "received timeline": self.timeline if streams else None, "status": "streaming" if streams else None,
            "replayed": self.lsn - self.replay_backlog, "synchronous commit": self.settings.synchronous_commit,
            "standby names": self.standby_names, "on": "on", "": "", "0": 0, "null": None,
        }  # fmt: skip


def _lsn_text(lsn: int) -> str:
    """Return an LSN in PostgreSQL's notation, such as ``0/2FAF080``."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


_COLUMNS = {
    "json_agg(r": "senders", "json_agg(s": "null", "array_to_json": "null", "pg_postmaster_start_time": "started",
    "pg_walfile_name": "timeline", "pg_current_wal": "written", "pg_last_wal_receive": "received",
    "pg_last_wal_replay": "replayed", "written_lsn": "received", "received_tli": "received timeline",
    "latest_end_lsn": "received", "pg_is_wal_replay_paused": "paused", "synchronous_commit": "synchronous commit",
    "synchronous_standby_names": "standby names", "status": "status", "'on'": "on", "''": "", "0": "0",
    "restore_command": "null", "timestamp": "null", "slot_name": "null", "conninfo": "null", "NULL": "null",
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


class Connection:
    """A stub for ``psycopg.Connection``, to the local PostgreSQL or to another node's.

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
