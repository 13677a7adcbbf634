"""Runs one recording, from its start to the audit of its commits.

Notebooks and scripts get a running ``Session`` from ``labhelpers.experiment.start``. A lab has only one recording at a
time, across all processes; a second one is refused. A normal exit of the process stops the recording. If the process is
killed, its clients exit when their standard input closes.
"""

from __future__ import annotations

import atexit
import contextlib
import sys
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers import incidents
from labhelpers.common.activity import activity
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.catalogue import DISTANCE
from labhelpers.incidents.prediction import Prediction, Settings, SimQuery, predict
from labhelpers.recording import tables
from labhelpers.recording.analysis.audit import Account, account_on
from labhelpers.recording.analysis.invariants import Report, report
from labhelpers.recording.analysis.outage import find_fault, measure_outage
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.summary import summary_sentences
from labhelpers.recording.analysis.timeline import Timeline
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.archive import save_audit
from labhelpers.recording.collectors.journal import IncidentFollower
from labhelpers.recording.collectors.leader_key import KeyLog
from labhelpers.recording.collectors.node_logs import read_events
from labhelpers.recording.collectors.program import Program, ProgramClient
from labhelpers.recording.collectors.sampler import Sampler
from labhelpers.recording.collectors.workload_launcher import (
    Client,
    ClientProcess,
    ClientSpec,
    leave_client_network,
    make_client,
    power_cut_of,
)
from labhelpers.recording.findings import note_outage, outage_finding
from labhelpers.recording.lock import LabChange, LabChangeWatch, take_lock
from labhelpers.recording.marks import Marks, question_by_hand
from labhelpers.recording.parameters import read_settings, slot_limit
from labhelpers.recording.pressure import busy_sentences, pressure_percents
from labhelpers.recording.records import ClientEnd, Header, KeyEvent, Mark, Record
from labhelpers.recording.storage import Follower, Recording, RecordingWriter, safe_name

if TYPE_CHECKING:
    import pandas as pd

    from labhelpers.lab.lab import Lab

WATCH_TIMEOUT_SECONDS = 3.0
LOGS_BEFORE_SECONDS = 1.0
LOGS_EVERY_SECONDS = 5.0
"""The minimum interval between reads of the nodes' logs while recording; a read runs a command on each node."""


class Session:
    """A recording, while it runs and afterwards. As a context manager, it stops at the end of the block.

    Args:
        lab: The lab to record.
        name: The recording's name in tables. In its file name, unusual characters become hyphens.
        clients: The clients that write during the recording.
        directory: The directory of the recording's file; by default the lab's directory of recordings.
        cluster: The scope whose leader key is watched; by default the course's cluster.

    Attributes:
        path: The recording's file.
        header: The recording's first record.
        settings: Patroni's settings when the recording began.
        marks: The marks on the time axis.
        accounts: The latest commit audit of each client whose commits could be counted; empty until then.
        stopped: Whether ``stop`` has been called.

    Raises:
        BusyError: Another recording of this lab is running.
        UsageError: Two programs have the same name, or a client names a site that the lab does not have.
        LabError: A client's site has no power.
    """

    def __init__(
        self,
        lab: Lab,
        name: str = "recording",
        clients: Sequence[ClientSpec | Client | Program] = (ClientSpec(),),
        *,
        directory: Path | None = None,
        cluster: str | None = None,
    ) -> None:
        self.lab = lab
        programs = [spec for spec in clients if isinstance(spec, Program)]
        if len({program.name for program in programs}) < len(programs):
            raise UsageError(tr("Two programs have the same name. Give each its own, with name=."))
        recorded_cluster = lab.cluster(cluster)
        self.name = name
        settings = read_settings(recorded_cluster.patroni)
        self.settings = settings or Settings()
        self._known_timing = settings.timing if settings else None
        state = incidents.engine(lab).lab_state()
        distances = tuple(entry for entry in state.active if entry.kind == DISTANCE)
        initial_state = replace(state, settings=self.settings, active=distances)
        topology, timing = lab.topology, self.settings.timing
        directory = directory or lab.paths.recordings
        directory.mkdir(parents=True, exist_ok=True)
        self.path = directory / f"{safe_name(name)}-{time.strftime('%Y%m%d-%H%M%S')}.jsonl"
        with contextlib.ExitStack() as on_failure:
            self._lock = take_lock(directory, lab.name, self.name)
            on_failure.callback(self._lock.close)
            self._lab_changes = LabChangeWatch(lab.paths.recordings)
            on_failure.callback(leave_client_network, lab)
            self._built_in = [make_client(lab, spec) for spec in clients if not isinstance(spec, Program)]
            self.programs = [ProgramClient(lab, program) for program in programs]
            self.clients = [*self._built_in, *self.programs]
            self._writer = RecordingWriter(self.path)
            on_failure.callback(self._writer.close)
            timings = (timing.ttl_seconds, timing.loop_wait_seconds, timing.retry_timeout_seconds)
            nodes = (topology.postgres, topology.etcd)
            header = Header(*_both_clocks(), self.name, lab.name, recorded_cluster.scope, *nodes, *timings)
            header = replace(header, sites=topology.sites or None)
            self.header = replace(header, max_slot_wal_keep_size=slot_limit(settings) if settings else None)
            self._writer.write(self.header)
            save_audit(self.path, self.settings, [])  # the settings outlive a killed kernel
            on_failure.pop_all()
        self._key_log = KeyLog(lab.paths.log)
        addresses = {client.name: client.virtual_ip for client in self.clients if client.virtual_ip}
        self.sampler = Sampler.of_lab(
            lab, recorded_cluster.scope, self._on_record, on_poll=self._poll_changes, addresses=addresses
        )
        self.marks = marks = Marks(lambda: self.recording, self._writer.write, partial(question_by_hand, initial_state))
        self._incidents = IncidentFollower(lab.paths.journal, lambda: incidents.active(lab), marks.began, marks.ended)
        self.viewers: list[Callable[[Session], None]] = []
        """Called with this session once it has stopped and was audited, and after each later audit."""
        self._viewers_notified = False
        self._recording = Recording()
        self._follower = Follower(self.path)
        self._reading = threading.Lock()
        self._logs_read_at = float("-inf")
        self.accounts: list[Account] = []
        self._uncounted: dict[str, str] = {}
        self.stopped = False
        self._ending = threading.RLock()
        self._ended_by: LabChange | None = None
        self._noting_death = threading.Lock()

    # Starting and stopping

    def start(self) -> Session:
        """Start the sampler and the clients, and wait up to 3 seconds for the watch on the leader key.

        Returns:
            This session.
        """
        atexit.register(self.stop)
        register(self)
        try:
            self.sampler.start()
            for client in self.clients:
                self._writer.write(client.info())
                client.start(self.path)
            with suppress_and_log(LabError):
                sampler, goal = self.sampler, "the watch on the leader key"
                wait_until(
                    lambda: sampler.watch.live or not sampler.running,
                    goal=goal,
                    timeout=WATCH_TIMEOUT_SECONDS,
                    every=0.02,
                )
        except BaseException:
            self.stop()
            raise
        return self

    @activity(LazyText("Stopping the clients and checking their commits"))
    def stop(self) -> Recording:
        """Stop the sampler and the clients, read the nodes' logs, audit the commits and make the chart static.

        May be called twice.

        Returns:
            The complete recording.
        """
        with self._ending:
            if not self.stopped:
                self.stopped = True
                atexit.unregister(self.stop)
                try:
                    self._end()
                    with suppress_and_log(LabError):  # there is no leader: the chapter counts later
                        self.account()
                    self._notify_viewers()
                    note_outage(self)
                finally:  # a command that changes the lab waits for this
                    self._lock.close()
        return self.recording

    def _end(self) -> None:
        try:
            for client in self.clients:
                self._note_death(client)
                self._writer.write(ClientEnd(time.monotonic(), client.name))
                client.ask_to_stop()
            for client in self.clients:
                client.stop()
            self.sampler.stop()
            with suppress_and_log(Exception):  # the recording must not fail because of these details
                self._read_node_logs()
            self.marks.wait_for_predictions()
        finally:
            for client in self.clients:
                client.ask_to_stop()
            self.sampler.stop()
            self._writer.close()
            if any(client.namespace for client in self.clients):
                leave_client_network(self.lab)

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    # While it runs

    def mark(self, kind: str, *nodes: str) -> Mark:
        """Mark a manual operation on the time axis, at the current time. Incidents are marked automatically.

        Args:
            kind: The operation, such as ``switchover``.
            *nodes: The names of the affected nodes.

        Returns:
            The new mark.
        """
        return self.marks.add(kind, nodes)

    def _on_record(self, record: Record) -> None:
        self._writer.write(record)
        if isinstance(record, KeyEvent):
            self._key_log.add(record)

    def _poll_changes(self) -> None:
        with suppress_and_log(LabError, OSError):
            self._incidents.poll()
            for client in self.clients:
                self._note_death(client)
        if self._ended_by is None and not self.stopped:
            self._ended_by = self._lab_changes.change()
            if self._ended_by is not None:  # in a new thread, because this one belongs to the sampler, which has to end
                threading.Thread(target=self.stop, name="workshop-recording-end", daemon=True).start()

    def _note_death(self, client: ClientProcess) -> None:
        """Record the end of a client that has died with its site. An incident is in the journal before it acts."""
        with self._noting_death:
            if client.site and client.has_died and (cut := power_cut_of(self.lab, client.site)):
                self._writer.write(ClientEnd(cut.since_monotonic, client.name, client.site))
                client.ask_to_stop()

    def check(self) -> None:
        """Verify that the recording has not ended unexpectedly.

        Raises:
            LabError: A command has changed the lab, or a client or the sampler has exited by itself.
        """
        if self._ended_by is not None:
            raise LabError(tr("{change} Start the chapter again.", change=self._ended_by))
        for client in self.clients:
            if client.has_died:
                self._note_death(client)
                client.check()
        if self.sampler.error is not None and not self.stopped:
            raise LabError(
                tr("The sampler stopped unexpectedly ({error!r}). Start the recording again.", error=self.sampler.error)
            )

    # Results

    @property
    def recording(self) -> Recording:
        """All records so far, read from the file."""
        with self._reading, contextlib.suppress(FileNotFoundError):  # removed with the lab
            for record in self._follower.lines():
                self._recording.add(record)
        return self._recording

    def question(self, mark: Mark | None = None) -> SimQuery | None:
        """Return the query that was sent to the simulator for an incident.

        Args:
            mark: The incident's mark; by default the latest incident.

        Returns:
            The query; None if there is no incident or it has no query.
        """
        mark = mark or find_fault(self.recording)
        return self.marks.questions.get(mark.id) if mark else None

    def prediction(self, mark: Mark | None = None) -> Prediction | None:
        """Return the simulator's prediction for an incident.

        Args:
            mark: The incident's mark; by default the latest incident.

        Returns:
            The prediction; None if there is no incident or it has no query.
        """
        question = self.question(mark)
        return predict(question) if question else None

    def outage(self, mark: Mark | None = None, client: str | None = None) -> Outage | None:
        """Measure the outage after an incident.

        Args:
            mark: The incident's mark; by default the latest incident.
            client: The client's name, as in ``results``; by default the first built-in one that is not pinned.

        Returns:
            The outage with its phases; None if there was no fault.

        Raises:
            UsageError: The recording has no such client.
        """
        if not self.stopped and time.monotonic() - self._logs_read_at >= LOGS_EVERY_SECONDS:
            with suppress_and_log(LabError):
                self._read_node_logs()
        recording = self.recording
        return measure_outage(recording, mark, prediction=self.prediction(mark), client=client)

    @activity(LazyText("Checking the clients' commits"))
    def account(self, nodes: Iterable[str] | None = None, leader: str | None = None) -> list[Account]:
        """Audit the commits of every client against the table on the leader.

        ``stop`` audits too. A later audit, for example once the old leader is back, updates the displayed figure. After
        the lab was put into another state, the earlier audit is kept. A program whose keys cannot be audited gets no
        audit, and the reason is printed on stderr.

        Args:
            nodes: Further nodes on which to look for lost commits; by default all running PostgreSQL nodes.
            leader: The node that decides whether a commit is lost; by default the current leader.

        Returns:
            One audit for each client, also stored in ``accounts``.

        Raises:
            LabError: There is no leader, or it does not answer.
        """
        names = [client.name for client in self._built_in]
        if not names or self._lab_has_changed():
            return self.accounts
        if nodes is None:
            states = self.lab.containers.states()
            nodes = [name for name in self.lab.topology.postgres if states[name] == "running"]
        accounts = account_on(self.lab, self.recording, names, nodes, leader)
        accounts += self._program_accounts(accounts[0].counted_on)
        if self._lab_has_changed():
            return self.accounts
        self.accounts = accounts
        save_audit(self.path, self.settings, accounts)
        if self._viewers_notified:
            self._notify_viewers()
        return self.accounts

    def _program_accounts(self, leader: str) -> list[Account]:
        accounts, uncounted = [], {}
        for client in self.programs:
            try:
                accounts.append(client.account(self.recording, leader))
            except LabError as error:
                uncounted[client.name] = str(error)
                if self._uncounted.get(client.name) != str(error):
                    print(error, file=sys.stderr)
        self._uncounted = uncounted
        return list(filter(None, accounts))

    def _notify_viewers(self) -> None:
        self._viewers_notified = True
        for viewer in self.viewers:
            viewer(self)

    def _lab_has_changed(self) -> bool:
        change = self._lab_changes.change()
        return (change is not None and change.done) or not self.path.exists()  # another lab may have its name now

    def commits(self) -> pd.DataFrame:
        """Return a pandas table with a row for each attempt of each client. The reference lists its columns."""
        return tables.commits(self.recording, self.accounts)

    def members(self) -> pd.DataFrame:
        """Return a pandas table with a row for each sample of each member. The reference lists its columns."""
        return tables.members(self.recording)

    def finding(self) -> dict[str, Any] | None:
        """Return the outage's data for the report of a batch run; None without a fault or a distance."""
        return outage_finding(self, self._known_timing)

    def report(self) -> Report:
        """Return the report on this recording: the checked invariants and further observations."""
        return report(results_of(self.recording, self.accounts), self.accounts)

    def summary(self) -> str:
        """Return a translated summary of the latest incident's outage and of the commit audits."""
        sentences = [*summary_sentences(self), *self._uncounted.values()]
        sentences += busy_sentences(pressure_percents(self.recording, Timeline(self.recording).rows))
        if self._ended_by is not None:
            sentences.append(str(self._ended_by))
        return " ".join([*sentences, self.header.sentence()])

    def _read_node_logs(self) -> None:
        """Append the events in the nodes' own logs since the recording began, each once."""
        self._logs_read_at = time.monotonic()
        since = self.header.at - LOGS_BEFORE_SECONDS
        recording = self.recording
        recorded_events = {(event.node, event.what, round(event.at, 2)) for event in recording.events}
        for logged_event in read_events(self.lab, self.lab.topology.postgres, self.header, since):
            event = replace(logged_event, at=recording.stalls.without_sleep(logged_event.at))
            if (event.node, event.what, round(event.at, 2)) not in recorded_events:
                self._writer.write(event)


_sessions: dict[str, Session] = {}


def register(session: Session) -> None:
    """Register a session as its lab's latest recording in this process.

    Args:
        session: The session. It stays registered after it has stopped.
    """
    _sessions[session.lab.name] = session


def latest_session(lab: str) -> Session | None:
    """Look up a lab's latest recording in this process.

    Args:
        lab: The lab's name.

    Returns:
        The running or stopped session; None if there is none.
    """
    return _sessions.get(lab)


def _both_clocks() -> tuple[float, float]:
    """Return the current time on the monotonic clock and on the wall clock, in seconds.

    The closest pair of three readings is used, because a busy machine may pause between the two clocks.
    """
    readings = [(time.monotonic(), time.time(), time.monotonic()) for _ in range(3)]
    at, wall, _ = min(readings, key=lambda reading: reading[2] - reading[0])
    return at, wall
