"""Samples the whole lab four times a second, all nodes in parallel, and reports the samples as records.

One thread runs an event loop with a task for each observed service, so a silent node delays only itself. No
process is started: LXC's state is read from the kernel's own files, Patroni and etcd are asked over HTTP,
PostgreSQL through Patroni or, if Patroni does not answer on a running node, directly.

The samples are for *drawing*, not for measuring. Times that must be exact to a tenth of a second come from the watch on
the leader key (``leader_key.py``), from the nodes' own logs (``node_logs.py``) and from the
clients. Two things are sampled faster, because that is cheap: LXC's states, which are the only record of a plain
``lxc-freeze`` in a terminal, and the Patroni of a member that has taken the key, until it reports itself as leader.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import httpx2

from labhelpers.common.pressure import read_pressure
from labhelpers.common.waiting import sampling_factor
from labhelpers.lab.clients.etcd import REFUSED_LOGIN
from labhelpers.lab.clients.transport import Service, etcd_service, patroni_service
from labhelpers.lab.nodes.cgroups import StatesReader, lab_cgroup
from labhelpers.lab.nodes.network import may_send
from labhelpers.recording import records
from labhelpers.recording.collectors.addresses import AddressProbe
from labhelpers.recording.collectors.leader_key import KeyWatch
from labhelpers.recording.collectors.lease import read_lease
from labhelpers.recording.collectors.postgres import PostgresProbe
from labhelpers.recording.records import (
    Awake,
    EtcdSample,
    KeyEvent,
    LeaseSample,
    MemberSample,
    NodeChange,
    NodeState,
    Record,
    Role,
)
from labhelpers.recording.stalls import BEAT_SECONDS, SAMPLER, Heartbeat

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.lab.nodes.topology import Topology

SAMPLE_SECONDS = 0.25
STATES_SECONDS = 0.05
ETCD_SECONDS = 1.0
LEASE_SECONDS = 0.5
PROMOTION_SAMPLE_SECONDS = 0.05
PROMOTION_WATCHED_SECONDS = 15.0
ANSWER_TIMEOUT_SECONDS = 0.8
ETCD_STATUS = "v3/maintenance/status"
REQUEST_THREADS = 32
"""Enough that no request waits for a thread. On two cores, asyncio has six, which silent nodes would occupy."""
LEADER_POSITION_FRESH_SECONDS = 2.0
NOT_RUNNING: frozenset[str] = frozenset({"frozen", "stopped", "absent"})

RecordCallback = Callable[[Record], None]

SILENT_SAMPLES = 2
"""An etcd member counts as unreachable after this many failed samples; a busy machine may cause a single one."""


class Sampler:
    """A background thread that samples a lab until it is stopped.

    Args:
        on_record: Receives each record, normally on the sampler's thread.
        states: Returns the LXC state of every node, without starting a process.
        conninfo: Returns the connection string for querying a node's PostgreSQL directly; None if that is not possible,
            because the lab has no cluster yet.
        may_send: Returns whether requests may be sent. Otherwise nodes are recorded as not answering.
        every: Seconds between two samples of a PostgreSQL node.
        on_poll: Called on the sampler's thread after each poll of the LXC states.
        address_probe: Finds the holders of the virtual IP addresses, if there are any.

    Attributes:
        watch: The watch on the leader key.
        error: The exception that ended the thread, if any.
    """

    def __init__(
        self,
        topology: Topology,
        scope: str,
        on_record: RecordCallback,
        *,
        states: Callable[[], Mapping[str, str]],
        conninfo: Callable[[str], str] | None = None,
        may_send: Callable[[], bool] = lambda: True,
        every: float = SAMPLE_SECONDS,
        on_poll: Callable[[], None] = lambda: None,
        address_probe: AddressProbe | None = None,
    ) -> None:
        self._scope, self._address_probe = scope, address_probe
        self._topology = topology
        self._read_states = states
        self._may_send = may_send
        self._on_record = on_record
        self._on_poll = on_poll
        self._factor = sampling_factor()
        self._every, self._timeout = every * self._factor, ANSWER_TIMEOUT_SECONDS * self._factor
        self._states: dict[str, NodeState] = {}
        self._leader_position: tuple[float, int | None, int] | None = None  # at, timeline, location
        self._promoting: dict[str, float] = {}
        self._probes = {name: PostgresProbe(name, conninfo(name)) for name in topology.postgres} if conninfo else {}
        services = {name: etcd_service(topology, name) for name in topology.etcd}
        self.watch = KeyWatch(services, scope, self._key_changed, may_send)
        self._quorum = QuorumJudge(topology.etcd)
        self._thread: threading.Thread | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._main: asyncio.Task[None] | None = None
        self._stopping = threading.Event()
        self.error: BaseException | None = None

    @classmethod
    def of_lab(
        cls,
        lab: Lab,
        scope: str,
        on_record: RecordCallback,
        *,
        on_poll: Callable[[], None],
        every: float = SAMPLE_SECONDS,
        addresses: Mapping[str, str] | None = None,
    ) -> Sampler:
        """Create the sampler of a real lab, which sends no request while the lab's bridge is down.

        Args:
            on_record: Receives each record, normally on the sampler's thread.
            on_poll: Called on the sampler's thread after each poll of the LXC states.
            every: Seconds between two samples of a PostgreSQL node.
            addresses: The virtual IP addresses to follow, by the name of the client that connects to each.

        Returns:
            A sampler that has not started yet.
        """
        topology = lab.topology
        return cls(
            topology,
            scope,
            on_record,
            states=StatesReader(lab.containers, topology.names),
            conninfo=lambda node: lab.postgres.conninfo([node]),
            may_send=lambda: may_send(topology),
            every=every,
            on_poll=on_poll,
            address_probe=AddressProbe(addresses, lab.containers.pid) if addresses else None,
        )

    # Starting and stopping

    def start(self) -> None:
        """Record the containers' states, and start the sampler's thread."""
        self._poll_states()
        self._thread = threading.Thread(target=self._thread_main, name="workshop-sampler", daemon=True)
        self._thread.start()

    def stop(self, timeout: float = 5.0) -> None:
        """Stop sampling. May be called twice.

        Args:
            timeout: Seconds to wait for the thread to exit.
        """
        self._stopping.set()
        loop, main = self._loop, self._main
        if loop is not None and main is not None:
            with contextlib.suppress(RuntimeError):  # the loop has just closed
                loop.call_soon_threadsafe(main.cancel)
        if self._thread is not None:
            self._thread.join(timeout)

    @property
    def running(self) -> bool:
        """True while the sampler's thread is alive."""
        return self._thread is not None and self._thread.is_alive()

    def _thread_main(self) -> None:
        try:
            asyncio.run(self._run())
        except BaseException as error:
            self.error = error

    async def _run(self) -> None:
        self._loop, self._main = asyncio.get_running_loop(), asyncio.current_task()
        if self._stopping.is_set():  # stopped before there was anything to cancel
            return
        self._loop.set_default_executor(ThreadPoolExecutor(REQUEST_THREADS, "workshop-request"))
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self.watch.run())
                group.create_task(self._keep_beating())
                group.create_task(self._follow_states())
                group.create_task(self._follow_lease())
                if self._address_probe is not None:
                    group.create_task(self._follow_addresses(self._address_probe))
                for name in self._topology.postgres:
                    group.create_task(self._follow_member(name))
                for name in self._topology.etcd:
                    group.create_task(self._follow_etcd(name))
        except asyncio.CancelledError:
            pass  # this is how the sampler is stopped
        finally:
            for probe in self._probes.values():
                probe.close()

    async def _keep_beating(self) -> None:
        pressure_file = lab_cgroup(self._topology.lab) / "cpu.pressure"

        def record_with_pressure(awake: Awake) -> None:
            microseconds = read_pressure(pressure_file).get("total")
            self._on_record(replace(awake, pressure_seconds=None if microseconds is None else microseconds / 1e6))

        heartbeat = Heartbeat(SAMPLER, record_with_pressure)
        try:
            while True:
                await asyncio.sleep(BEAT_SECONDS)
                heartbeat.beat()
        finally:
            heartbeat.flush()

    # LXC

    async def _follow_states(self) -> None:
        while True:
            await asyncio.sleep(STATES_SECONDS * self._factor)
            self._poll_states()
            self._on_poll()

    def _poll_states(self) -> None:
        now = time.monotonic()
        try:
            states = self._read_states()
        except OSError:
            return
        for node, state in states.items():
            if state != self._states.get(node):
                self._states[node] = cast(NodeState, state)
                self._on_record(NodeChange(now, node, cast(NodeState, state)))
                self._update_quorum(node, answers=None)

    async def _follow_addresses(self, probe: AddressProbe) -> None:
        while True:
            for sample in await asyncio.to_thread(probe.samples, dict(self._states)):
                self._on_record(sample)
            await asyncio.sleep(self._every)

    # etcd

    def _key_changed(self, event: KeyEvent) -> None:
        self._on_record(event)
        if event.state == "held" and event.holder is not None:
            self._promoting[event.holder] = event.at + PROMOTION_WATCHED_SECONDS

    def _update_quorum(self, node: str, answers: bool | None) -> None:
        """Update the quorum after an etcd member's state or answer changed, and record its loss or return."""
        if node not in self._quorum.nodes:
            return
        had_majority = self._quorum.has_majority
        self._quorum.note(node, gone=self._states.get(node) in NOT_RUNNING, answers=answers)
        now = time.monotonic()
        if had_majority and not self._quorum.has_majority:
            self._on_record(KeyEvent(now, "unknown", via=node))
        elif not had_majority and self._quorum.has_majority and self.watch.last_event is not None:
            self._on_record(replace(self.watch.last_event, at=now, via=node, exact=False))

    async def _follow_etcd(self, name: str) -> None:
        etcd = etcd_service(self._topology, name)
        while True:
            sample = EtcdSample(time.monotonic(), name, answered=False)
            if self._states.get(name) not in NOT_RUNNING and self._may_send():
                with contextlib.suppress(httpx2.HTTPError, OSError, ValueError, KeyError):  # recorded as not answered
                    body = await request_json(etcd, "POST", ETCD_STATUS, json={}, timeout=self._timeout)
                    sample = read_etcd_status(body, name, time.monotonic())
            self._on_record(sample)
            self._update_quorum(name, answers=sample.answered and sample.has_leader is not False)
            await asyncio.sleep(ETCD_SECONDS * self._factor)

    async def _follow_lease(self) -> None:
        members = deque(self._topology.etcd)
        while True:
            self._on_record(await self._sample_lease(members))
            await asyncio.sleep(LEASE_SECONDS * self._factor)

    async def _sample_lease(self, members: deque[str]) -> LeaseSample:
        """Ask the etcd members in turn. The one that answers stays the first, for the next sample."""

        async def post(path: str, body: dict[str, str]) -> dict[str, Any]:
            etcd = etcd_service(self._topology, members[0])
            return await request_json(etcd, "POST", path, json=body, timeout=self._timeout)

        for _ in range(len(members)):
            if self._quorum.has_majority and self._states.get(members[0]) not in NOT_RUNNING and self._may_send():
                with contextlib.suppress(httpx2.HTTPError, OSError, ValueError):  # recorded as unknown if all fail
                    return await read_lease(post, self._scope)
            members.rotate(-1)
        return LeaseSample(time.monotonic())

    # PostgreSQL, through Patroni or directly

    async def _follow_member(self, name: str) -> None:
        patroni = patroni_service(self._topology, name, self._topology.scope)
        due = time.monotonic()
        while True:
            sample = self._with_lag(await self._sample_member(patroni, name))
            self._on_record(sample)
            self._note_promotion(sample)
            every = PROMOTION_SAMPLE_SECONDS * self._factor if name in self._promoting else self._every
            now = time.monotonic()
            due = max(due + every, now)
            await asyncio.sleep(max(due - now, 0.005))

    async def _sample_member(self, patroni: Service, name: str) -> MemberSample:
        state = self._states.get(name)
        begin = time.monotonic()
        unanswered = MemberSample(begin, name, node_state=state, answered=False)
        if state in NOT_RUNNING or not self._may_send():
            return unanswered
        try:
            body = await request_json(patroni, "GET", "patroni", timeout=self._timeout)
            now = time.monotonic()
            return read_answer(body, at=now, member=name, node_state=state, took_seconds=now - begin)
        except (httpx2.HTTPError, OSError, ValueError):
            pass  # ask PostgreSQL directly, or record that the member did not answer
        state = self._states.get(name)
        probe = self._probes.get(name)
        direct_sample = await probe.sample(state, self._timeout) if probe and state not in NOT_RUNNING else None
        return direct_sample or replace(unanswered, at=time.monotonic(), node_state=state)

    def _with_lag(self, sample: MemberSample) -> MemberSample:
        """Add a replica's lag to its sample, or remember the position in a leader's sample."""
        if sample.role == "leader" and sample.location is not None:
            position = self._leader_position
            if position is not None and sample.at - position[0] > LEADER_POSITION_FRESH_SECONDS:
                position = None  # after a goto, the leader may be on an earlier timeline
            if position is None or (sample.timeline or 0) >= (position[1] or 0):
                self._leader_position = (sample.at, sample.timeline, sample.location)
            return sample
        lag = lag_behind(self._leader_position, sample)
        return sample if lag is None else replace(sample, lag_bytes=lag)

    def _note_promotion(self, sample: MemberSample) -> None:
        until = self._promoting.get(sample.member)
        if until is None:
            return
        if sample.role == "leader":
            source = f"{sample.source} api" if sample.source == "patroni" else "postgres"
            self._on_record(records.NodeEvent(sample.at, sample.member, "leads", sample.timeline, source=source))
        if sample.role == "leader" or sample.at > until:
            del self._promoting[sample.member]


async def request_json(service: Service, method: str, path: str, *, timeout: float, **request: Any) -> dict[str, Any]:
    """Send a request without blocking the event loop.

    Args:
        timeout: Seconds for the whole request. The timeout of httpx2 alone applies to each phase separately.
        **request: Further arguments for httpx2.

    Returns:
        The JSON object in the response, whatever its HTTP status.

    Raises:
        httpx2.HTTPError: The request failed.
        TimeoutError: There was no response in time.
        ValueError: The response is not a JSON object.
    """
    async with asyncio.timeout(timeout):
        response = await asyncio.to_thread(service.ask, method, path, timeout=timeout, **request)
    document = response.json()
    if not isinstance(document, dict):
        raise ValueError("not a JSON object")
    return document


def lag_behind(leader: tuple[float, int | None, int] | None, sample: MemberSample) -> int | None:
    """Return the lag of a replica behind the leader's last known position.

    Positions on different timelines are not comparable: a diverged leader is not "0 bytes behind".

    Args:
        leader: The time in monotonic seconds, the timeline and the WAL position in bytes of the leader's last sample.

    Returns:
        The bytes not yet replayed; None if a position is unknown, stale or on another timeline.
    """
    if leader is None or sample.replayed is None or sample.role == "leader":
        return None
    at, timeline, location = leader
    if sample.at - at > LEADER_POSITION_FRESH_SECONDS or timeline != sample.timeline:
        return None
    return max(location - sample.replayed, 0)


def read_etcd_status(body: Mapping[str, object], node: str, at: float) -> EtcdSample:
    """Convert etcd's response to ``POST /v3/maintenance/status`` into a sample.

    Format: https://etcd.io/docs/v3.5/dev-guide/api_reference_v3/, Maintenance. A refusal of this user is an answer too,
    whose leader is unknown.

    Args:
        at: The time of the response, in monotonic seconds.

    Raises:
        KeyError: The response has no header.
        ValueError: The header is malformed.
    """
    if REFUSED_LOGIN.search(str(body.get("message", ""))):
        return EtcdSample(at, node, answered=True)
    header = body["header"]
    if not isinstance(header, Mapping):
        raise ValueError("no header")
    leader = str(body.get("leader", "0"))
    is_leader, has_leader = leader == str(header.get("member_id")), leader not in ("0", "")
    revision = int(str(header["revision"])) if "revision" in header else None
    return EtcdSample(at, node, answered=True, is_leader=is_leader, has_leader=has_leader, revision=revision)


class QuorumJudge:
    """A tracker of the etcd members that run and answer. A member without any sample counts as running."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)
        self._gone: set[str] = set()
        self._silent: dict[str, int] = dict.fromkeys(self.nodes, 0)

    def note(self, node: str, *, gone: bool, answers: bool | None) -> None:
        """Record an observation of an etcd member.

        Args:
            gone: Whether LXC reports it as frozen, stopped or absent.
            answers: Whether it answered; None if it was not queried.
        """
        if gone:
            self._gone.add(node)
        elif node in self._gone:
            self._gone.discard(node)
            self._silent[node] = SILENT_SAMPLES  # back, but counted only when it answers
        if answers is not None:
            self._silent[node] = 0 if answers else self._silent[node] + 1

    @property
    def has_majority(self) -> bool:
        """True if more than half of the members run and answer."""
        healthy = [node for node in self.nodes if node not in self._gone and self._silent[node] < SILENT_SAMPLES]
        return len(healthy) > len(self.nodes) // 2


_ROLES: dict[str, Role] = {
    **dict.fromkeys(("primary", "leader"), "leader"),
    **dict.fromkeys(("replica", "sync_standby", "quorum_standby"), "replica"),
    "standby_leader": "standby_leader",
}


def _integer(value: Any) -> int | None:
    return int(value) if isinstance(value, int | float) and not isinstance(value, bool) else None


def read_answer(
    body: Mapping[str, Any], *, at: float, member: str, node_state: NodeState | None, took_seconds: float
) -> MemberSample:
    """Convert Patroni's response to ``GET /patroni`` into a sample.

    Args:
        at: The time of the response, in monotonic seconds.
        node_state: The container's state, if known.
        took_seconds: The duration of the request.

    Returns:
        The sample. Values missing from the response are unknown, and a stopped PostgreSQL has no role.
    """
    xlog = body.get("xlog")
    positions: Mapping[str, Any] = xlog if isinstance(xlog, Mapping) else {}
    state = body.get("state")
    is_running = bool(positions) or state in ("running", "streaming", "in archive recovery")
    role = _ROLES.get(str(body.get("role"))) if is_running else None
    paused = positions.get("paused")
    return MemberSample(
        at=at,
        member=member,
        node_state=node_state,
        answered=True,
        source="patroni",
        role=role,
        state=str(state) if state is not None else None,
        timeline=_integer(body.get("timeline")) if is_running else None,
        in_recovery=None if role is None else role != "leader",
        location=_integer(positions.get("location")),
        replayed=_integer(positions.get("replayed_location")),
        replay_paused=bool(paused) if paused is not None else None,
        sync_standby=True if body.get("sync_standby") or body.get("quorum_standby") else None,
        pending_restart=bool(body.get("pending_restart", False)),
        cluster_paused=bool(body.get("pause", False)),
        took_seconds=took_seconds,
    )
