"""A recording from its start to the audit of its commits.

Notebooks and scripts get a running :class:`Session` from :func:`labhelpers.recording.experiment.start`.
A lab has only one recording at a time, in all processes; a second one is refused. ``stop`` may be called twice. When
the process ends, for whatever reason, everything that the recording started ends too.
"""

from __future__ import annotations

import atexit
import contextlib
import re
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.prediction import Prediction, Settings, SimQuery, predict
from labhelpers.lab.nodes.container_states import StatesReader
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.recording.annotations import Marks, question_by_hand
from labhelpers.recording.commit_audit import Account, account_on
from labhelpers.recording.events import ClientEnd, Header, KeyEvent, Mark, Record
from labhelpers.recording.findings import note_outage, outage_finding, without_commit
from labhelpers.recording.history import Follower, Recording, RecordingWriter
from labhelpers.recording.incident_follower import IncidentFollower
from labhelpers.recording.invariants import Report, report
from labhelpers.recording.leader_key_watch import KeyLog
from labhelpers.recording.node_logs import read_events
from labhelpers.recording.outage import Outage, find_fault, measure_outage
from labhelpers.recording.recording_lock import LabChange, LabChangeWatch, take_lock
from labhelpers.recording.sampler import Sampler
from labhelpers.recording.workload_process import Client, ClientSpec, leave_client_network, make_client

if TYPE_CHECKING:
    from labhelpers.lab.clients.patroni import Patroni
    from labhelpers.lab.lab import Lab

FIRST_LOOK_SECONDS = 3.0
LOGS_BEFORE_SECONDS = 1.0
LOGS_EVERY_SECONDS = 5.0
"""During the recording, the nodes' logs are not read more often than this, because that takes a command on each
node."""


class Session:
    """A recording, while it runs and afterwards. As a context manager, it stops at the end of the block.

    ``cluster`` is the scope whose leader key is followed, by default the course's. Raises :class:`BusyError`.
    """

    def __init__(
        self,
        lab: Lab,
        name: str = "recording",
        clients: Sequence[ClientSpec | Client] = (ClientSpec(),),
        *,
        directory: Path | None = None,
        cluster: str | None = None,
    ) -> None:
        self.lab = lab
        recorded = lab.cluster(cluster)
        self.name = re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip("-") or "recording"
        self.settings = _settings(recorded.patroni)
        before = replace(incidents.engine(lab).lab_state(), settings=self.settings, active=())
        topology, timing = lab.topology, self.settings.timing
        directory = directory or lab.paths.recordings
        directory.mkdir(parents=True, exist_ok=True)
        self.path = directory / f"{self.name}-{time.strftime('%Y%m%d-%H%M%S')}.jsonl"
        with contextlib.ExitStack() as on_failure:
            self._lock = take_lock(directory, lab.name)
            on_failure.callback(self._lock.close)
            self._lab_changes = LabChangeWatch(lab.paths.recordings)
            on_failure.callback(leave_client_network, lab)
            self.clients = [make_client(lab, each) for each in clients]
            self._writer = RecordingWriter(self.path)
            on_failure.callback(self._writer.close)
            at, wall = _both_clocks()
            self.header = Header(
                at=at, wall=wall, name=self.name, lab=lab.name, scope=recorded.scope,
                members=topology.postgres, etcd=topology.etcd, ttl_seconds=timing.ttl_seconds,
                loop_wait_seconds=timing.loop_wait_seconds, retry_timeout_seconds=timing.retry_timeout_seconds,
            )  # fmt: skip
            self._writer.write(self.header)
            on_failure.pop_all()
        self._key_log = KeyLog(lab.paths.log)
        self.sampler = Sampler(
            topology,
            recorded.scope,
            self._seen,
            states=StatesReader(lab.containers, topology.names),
            conninfo=lambda node: lab.postgres.conninfo([node]),
            may_send=lambda: bridge_is_up(topology),
            on_look=self._look_around,
        )
        self.marks = marks = Marks(lambda: self.recording, self._writer.write, partial(question_by_hand, before))
        self._incidents = IncidentFollower(lab.paths.journal, lambda: incidents.active(lab), marks.began, marks.ended)
        self.viewers: list[Callable[[Session], None]] = []
        """Told of this recording when it has ended and was counted, and whenever it is counted again."""
        self._was_told = False
        self._recording = Recording()
        self._follower = Follower(self.path)
        self._reading = threading.Lock()
        self._logs_read_at = float("-inf")
        self.accounts: list[Account] = []
        self.stopped = False
        self._ending = threading.RLock()
        self._ended_by: LabChange | None = None

    # Life

    def start(self) -> Session:
        """Start the recording; returns once the leader key was read, or after 3 s without an answer."""
        atexit.register(self.stop)
        register(self)
        try:
            self.sampler.start()
            for client in self.clients:
                self._writer.write(client.info())
                client.start(self.path)
            with suppress_and_log(LabError):
                wait_until(
                    lambda: self.sampler.watch.live or not self.sampler.running,
                    what="the watch on the leader key",
                    timeout=FIRST_LOOK_SECONDS,
                    every=0.02,
                )
        except BaseException:
            self.stop()
            raise
        return self

    def stop(self) -> Recording:
        """End sampler and clients, read the nodes' own logs, and make the live figure static. May be called twice."""
        with self._ending:
            if not self.stopped:
                self.stopped = True
                atexit.unregister(self.stop)
                try:
                    self._end()
                    with suppress_and_log(LabError):  # there is no leader: the chapter counts later
                        self.account()
                    self._tell_viewers()
                    note_outage(self)
                finally:  # a command that changes the lab waits for this
                    self._lock.close()
        return self.recording

    def _end(self) -> None:
        try:
            for client in self.clients:
                self._writer.write(ClientEnd(time.monotonic(), client.name))
                client.ask_to_stop()
            for client in self.clients:
                client.stop()
            self.sampler.stop()
            with suppress_and_log(Exception):  # the recording must not fail because of these details
                self._read_node_logs()
            self._compare_with_predictions()
        finally:
            for client in self.clients:
                client.ask_to_stop()
            self.sampler.stop()
            self._writer.close()
            if any(client.namespace for client in self.clients):
                leave_client_network(self.lab)

    def _compare_with_predictions(self) -> None:
        self.marks.wait_for_predictions()
        for mark in [mark for mark in self.recording.marks if mark.simulated]:
            if outage := self.outage(mark):
                self.marks.change(mark.id, measured_seconds=outage.measured_seconds)

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    # While it runs

    def mark(self, what: str, *nodes: str) -> Mark:
        """Write on the time axis what happens now to these nodes, such as ``switchover``. Incidents get there by
        themselves."""
        return self.marks.add(what, nodes)

    def _seen(self, record: Record) -> None:
        self._writer.write(record)
        if isinstance(record, KeyEvent):
            self._key_log.add(record)

    def _look_around(self) -> None:
        with suppress_and_log(LabError, OSError):
            self._incidents.look()
        if self._ended_by is None and not self.stopped:
            self._ended_by = self._lab_changes.change()
            if self._ended_by is not None:  # in a new thread, because this one belongs to the sampler, which has to end
                threading.Thread(target=self.stop, name="workshop-recording-end", daemon=True).start()

    def check(self) -> None:
        """Raises :class:`LabError` if the lab was put into another state, or if a client has
        stopped by itself, or the sampler."""
        if self._ended_by is not None:
            raise LabError(tr("{change} Run the chapter's cells again from the beginning.", change=self._ended_by))
        for client in self.clients:
            client.check()
        if self.sampler.error is not None and not self.stopped:
            raise LabError(
                tr("The sampler stopped by itself ({error!r}). Start the recording again.", error=self.sampler.error)
            )

    # What it says

    @property
    def recording(self) -> Recording:
        """All records so far, read from the file."""
        with self._reading, contextlib.suppress(FileNotFoundError):  # removed with the lab
            for record in self._follower.records():
                self._recording.add(record)
        return self._recording

    def question(self, mark: Mark | None = None) -> SimQuery | None:
        """What the simulation was asked about ``mark`` (the latest incident, unless given)."""
        mark = mark or find_fault(self.recording)
        return self.marks.questions.get(mark.id) if mark else None

    def prediction(self, mark: Mark | None = None) -> Prediction | None:
        """Its answer."""
        question = self.question(mark)
        return predict(question) if question else None

    def outage(self, mark: Mark | None = None, client: str | None = None) -> Outage | None:
        """The outage after an incident (the latest, unless given), split by layer; None if there was no fault."""
        if not self.stopped and time.monotonic() - self._logs_read_at >= LOGS_EVERY_SECONDS:
            with suppress_and_log(LabError):
                self._read_node_logs()
        recording = self.recording
        return measure_outage(recording, mark, prediction=self.prediction(mark), client=client)

    def account(self, nodes: Iterable[str] | None = None, leader: str | None = None) -> list[Account]:
        """What became of every commit of every client: read on the leader, and on ``nodes`` (all that run).

        ``stop`` counts too; counting again later, once an old leader is back, brings a shown figure up to date. After
        the lab was put into another state, the earlier count stays.
        """
        names = [client.name for client in self.clients]
        if not names or self._is_elsewhere():
            return self.accounts
        if nodes is None:
            states = self.lab.containers.states()
            nodes = [name for name in self.lab.topology.postgres if states[name] == "running"]
        counted = account_on(self.lab, self.recording, names, nodes, leader)
        if self._is_elsewhere():
            return self.accounts
        self.accounts = counted
        if self._was_told:
            self._tell_viewers()
        return self.accounts

    def _tell_viewers(self) -> None:
        self._was_told = True
        for tell in self.viewers:
            tell(self)

    def _is_elsewhere(self) -> bool:
        change = self._lab_changes.change()
        return (change is not None and change.done) or not self.path.exists()  # another lab may have its name now

    def finding(self) -> dict[str, Any] | None:
        """The data for a batch's report; None if there was no fault."""
        return outage_finding(self)

    def report(self) -> Report:
        """The report of this recording: what must hold, judged, and what else was observed."""
        recording = self.recording
        return report(recording.attempts, self.accounts, self.outage(), find_fault(recording))

    def summary(self) -> str:
        """What happened, in words: the outage and the accounts."""
        outage, recording = self.outage(), self.recording
        said = [outage.sentence()] if outage else []
        said += [account.sentence() for account in self.accounts]
        if idle := without_commit(recording):
            said.append(idle)
        elif not said:
            said.append(tr("Nothing was disturbed."))
        if unseen := sum(each.seconds for each in recording.stalls.unwatched(recording.end)):
            said.append(tr("For {unseen}, nobody watched the nodes: the chart is empty there.", unseen=seconds(unseen)))
        if self._ended_by is not None:
            said.append(str(self._ended_by))
        return " ".join([*said, self.header.sentence()])

    def _read_node_logs(self) -> None:
        """Append the events in the nodes' own logs since the recording began, each once."""
        self._logs_read_at = time.monotonic()
        since = self.header.at - LOGS_BEFORE_SECONDS
        recording = self.recording
        known = {(event.node, event.what, round(event.at, 2)) for event in recording.events}
        for found in read_events(self.lab, self.lab.topology.postgres, self.header, since):
            event = replace(found, at=recording.stalls.without_sleep(found.at))
            if (event.node, event.what, round(event.at, 2)) not in known:
                self._writer.write(event)


_sessions: dict[str, Session] = {}


def register(session: Session) -> None:
    """Register the lab's latest recording, which it remains after its end."""
    _sessions[session.lab.name] = session


def latest_session(lab: str) -> Session | None:
    """The lab's latest recording of this process, running or ended."""
    return _sessions.get(lab)


def _both_clocks() -> tuple[float, float]:
    """The present time on the monotonic clock and on the wall clock (seconds). Of three readings the closest pair is
    used, because a busy machine may pause between the two clocks.
    """
    readings: list[tuple[float, float, float]] = []
    for _ in range(3):
        at, wall = time.monotonic(), time.time()
        readings.append((time.monotonic() - at, at, wall))
    _, at, wall = min(readings)
    return at, wall


def _settings(patroni: Patroni) -> Settings:
    try:
        return Settings.from_config(patroni.config())
    except LabError:
        return Settings()
