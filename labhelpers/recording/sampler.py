"""Samples the whole lab four times a second, all nodes in parallel, and reports the samples as records.

One thread runs an event loop with a task for each observed service, so a silent node delays only itself. No
process is started: LXC's state is read from the kernel's own files, Patroni and etcd are asked over HTTP,
PostgreSQL through Patroni or, if Patroni does not answer on a running node, directly.

The samples are for *drawing*, not for measuring. Times that must be exact to a tenth of a second come from the watch on
the leader key (``leader_key_watch.py``), from the nodes' own logs (``node_logs.py``) and from the clients. Two things
are sampled faster, because that is cheap: LXC's states, which are the only record of a plain ``lxc-freeze`` in a
terminal, and the Patroni of a member that has taken the key, until it reports itself as leader.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import httpx

from labhelpers.lab.clients.access import Service, etcd_service, patroni_service
from labhelpers.recording.events import (
    EtcdSample,
    KeyEvent,
    MemberSample,
    NodeChange,
    NodeEvent,
    NodeState,
    Record,
)
from labhelpers.recording.leader_key_watch import KeyWatch
from labhelpers.recording.patroni_sample import read_answer
from labhelpers.recording.postgres_probe import PostgresProbe
from labhelpers.recording.stalls import BEAT_SECONDS, SAMPLER, Heartbeat

if TYPE_CHECKING:
    from labhelpers.lab.nodes.topology import Topology

SAMPLE_SECONDS = 0.25
STATES_SECONDS = 0.05
ETCD_SECONDS = 1.0
PROMOTION_LOOK_SECONDS = 0.05
PROMOTION_WATCHED_SECONDS = 15.0
ANSWER_TIMEOUT_SECONDS = 0.8
ETCD_STATUS = "v3/maintenance/status"
REQUEST_THREADS = 32
"""Enough that no request waits for a thread. On two cores, asyncio has six, which silent nodes would occupy."""
LEADER_POSITION_FRESH_SECONDS = 2.0
GONE: frozenset[str] = frozenset({"frozen", "stopped", "absent"})

Tell = Callable[[Record], None]

SILENT_LOOKS = 2
"""A node counts as silent after so many failed samples; a single one may come from a busy machine."""


class Sampler:
    """Samples a lab each ``every`` seconds until it is stopped; ``tell`` receives each record, on a thread of its own.

    It follows the leader key of the cluster ``scope``.

    ``states`` reads LXC's state of every node without starting a process. ``conninfo`` gives the connection
    string for asking one PostgreSQL directly, or is None if that is not possible (the lab has no cluster yet).
    """

    def __init__(
        self,
        topology: Topology,
        scope: str,
        tell: Tell,
        *,
        states: Callable[[], Mapping[str, str]],
        conninfo: Callable[[str], str] | None = None,
        may_send: Callable[[], bool] = lambda: True,
        every: float = SAMPLE_SECONDS,
        on_look: Callable[[], None] = lambda: None,
    ) -> None:
        self._topology = topology
        self._tell = tell
        self._read_states = states
        self._may_send = may_send
        self._every = every
        self._on_look = on_look
        self._states: dict[str, NodeState] = {}
        self._leader_seen: tuple[float, int | None, int] | None = None  # at, timeline, location
        self._promoting: dict[str, float] = {}
        self._probes = {name: PostgresProbe(name, conninfo(name)) for name in topology.postgres} if conninfo else {}
        self.watch = KeyWatch({name: etcd_service(topology, name) for name in topology.etcd}, scope, self._key_changed)
        self._quorum = QuorumJudge(topology.etcd)
        self._thread: threading.Thread | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._main: asyncio.Task[None] | None = None
        self._stopping = threading.Event()
        self.error: BaseException | None = None

    # -- life
    # ---------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Begin, on a thread of its own."""
        self._look_at_states()
        self._thread = threading.Thread(target=self._thread_main, name="workshop-sampler", daemon=True)
        self._thread.start()

    def stop(self, timeout: float = 5.0) -> None:
        """End it, and wait for that ``timeout`` seconds at most; may be called twice."""
        self._stopping.set()
        loop, main = self._loop, self._main
        if loop is not None and main is not None:
            with contextlib.suppress(RuntimeError):  # the loop has just closed
                loop.call_soon_threadsafe(main.cancel)
        if self._thread is not None:
            self._thread.join(timeout)

    @property
    def running(self) -> bool:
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
                for name in self._topology.postgres:
                    group.create_task(self._follow_member(name))
                for name in self._topology.etcd:
                    group.create_task(self._follow_etcd(name))
        except asyncio.CancelledError:
            pass  # this is how the sampler is stopped
        finally:
            for probe in self._probes.values():
                probe.forget()

    async def _keep_beating(self) -> None:
        heart = Heartbeat(SAMPLER, self._tell)
        try:
            while True:
                await asyncio.sleep(BEAT_SECONDS)
                heart.beat()
        finally:
            heart.tell()

    # -- LXC
    # ----------------------------------------------------------------------------------------------------

    async def _follow_states(self) -> None:
        while True:
            await asyncio.sleep(STATES_SECONDS)
            self._look_at_states()
            self._on_look()

    def _look_at_states(self) -> None:
        now = time.monotonic()
        try:
            states = self._read_states()
        except OSError:
            return
        for node, state in states.items():
            if state != self._states.get(node):
                self._states[node] = cast(NodeState, state)
                self._tell(NodeChange(now, node, cast(NodeState, state)))
                self._judge(node, answers=None)

    # -- etcd
    # ---------------------------------------------------------------------------------------------------

    def _key_changed(self, event: KeyEvent) -> None:
        self._tell(event)
        if event.state == "held" and event.holder is not None:
            self._promoting[event.holder] = event.at + PROMOTION_WATCHED_SECONDS

    def _judge(self, node: str, answers: bool | None) -> None:
        """After a change of an etcd node's state or answer, judge again whether there is a majority."""
        if node not in self._quorum.nodes:
            return
        before = self._quorum.has_majority
        self._quorum.note(node, gone=self._states.get(node) in GONE, answers=answers)
        now = time.monotonic()
        if before and not self._quorum.has_majority:
            self._tell(KeyEvent(now, "unknown", via=node))
        elif not before and self._quorum.has_majority and self.watch.known is not None:
            known = self.watch.known
            self._tell(replace(known, at=now, via=node, exact=False))

    async def _follow_etcd(self, name: str) -> None:
        etcd = etcd_service(self._topology, name)
        while True:
            sample = EtcdSample(time.monotonic(), name, answered=False)
            if self._states.get(name) not in GONE and self._may_send():
                with contextlib.suppress(httpx.HTTPError, OSError, ValueError, KeyError):  # recorded as not answered
                    body = await request_json(etcd, "POST", ETCD_STATUS, json={}, timeout=ANSWER_TIMEOUT_SECONDS)
                    sample = read_etcd_status(body, name, time.monotonic())
            self._tell(sample)
            self._judge(name, answers=sample.answered and sample.has_leader is not False)
            await asyncio.sleep(ETCD_SECONDS)

    # -- PostgreSQL, through Patroni or directly
    # -----------------------------------------------------------------

    async def _follow_member(self, name: str) -> None:
        patroni = patroni_service(self._topology, name, self._topology.scope)
        due = time.monotonic()
        while True:
            sample = self._with_lag(await self._look_at_member(patroni, name))
            self._tell(sample)
            self._note_promotion(sample)
            every = PROMOTION_LOOK_SECONDS if name in self._promoting else self._every
            now = time.monotonic()
            due = max(due + every, now)
            await asyncio.sleep(max(due - now, 0.005))

    async def _look_at_member(self, patroni: Service, name: str) -> MemberSample:
        state = self._states.get(name)
        begin = time.monotonic()
        nothing = MemberSample(begin, name, node_state=state, answered=False)
        if state in GONE or not self._may_send():
            return nothing
        try:
            body = await request_json(patroni, "GET", "patroni", timeout=ANSWER_TIMEOUT_SECONDS)
            now = time.monotonic()
            return read_answer(body, at=now, member=name, node_state=state, took_seconds=now - begin)
        except (httpx.HTTPError, OSError, ValueError):
            pass  # ask PostgreSQL directly, or record that the member did not answer
        state = self._states.get(name)
        probe = self._probes.get(name)
        direct = await probe.look(state) if probe is not None and state not in GONE else None
        return direct or replace(nothing, at=time.monotonic(), node_state=state)

    def _with_lag(self, sample: MemberSample) -> MemberSample:
        """The sample with the replica's lag behind the leader's last known position, if both are on the same
        timeline."""
        if sample.role == "leader" and sample.location is not None:
            seen = self._leader_seen
            if seen is None or (sample.timeline or 0) >= (seen[1] or 0):
                self._leader_seen = (sample.at, sample.timeline, sample.location)
            return sample
        lag = lag_behind(self._leader_seen, sample)
        return sample if lag is None else replace(sample, lag_bytes=lag)

    def _note_promotion(self, sample: MemberSample) -> None:
        until = self._promoting.get(sample.member)
        if until is None:
            return
        if sample.role == "leader":
            source = f"{sample.source} api" if sample.source == "patroni" else "postgres"
            self._tell(NodeEvent(sample.at, sample.member, "leads", sample.timeline, source=source))
        if sample.role == "leader" or sample.at > until:
            del self._promoting[sample.member]


async def request_json(service: Service, method: str, path: str, *, timeout: float, **request: Any) -> dict[str, Any]:
    """Send a request without blocking the event loop.

    Args:
        service: Patroni or etcd on one node.
        method: The HTTP method.
        path: The path, without a leading slash.
        timeout: Seconds for the whole request. The timeout of httpx alone applies to each phase separately.
        **request: Further arguments for httpx.

    Returns:
        The JSON object in the response, whatever its HTTP status.

    Raises:
        httpx.HTTPError: The request failed.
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
    """Bytes between the leader's last known position and what the replica has replayed; None if it is unknown.

    Positions on different timelines are not comparable: a forked leader is not "0 bytes behind".
    """
    if leader is None or sample.replayed is None or sample.role == "leader":
        return None
    at, timeline, location = leader
    if sample.at - at > LEADER_POSITION_FRESH_SECONDS or timeline != sample.timeline:
        return None
    return max(location - sample.replayed, 0)


def read_etcd_status(body: Mapping[str, object], node: str, at: float) -> EtcdSample:
    """The sample from the answer to ``POST /v3/maintenance/status``
    (https://etcd.io/docs/v3.5/dev-guide/api_reference_v3/, Maintenance), at ``at`` in monotonic seconds.

    Raises ``KeyError`` and ``ValueError`` if the answer has another form.
    """
    header = body["header"]
    if not isinstance(header, Mapping):
        raise ValueError("no header")
    leader = str(body.get("leader", "0"))
    return EtcdSample(
        at,
        node,
        answered=True,
        is_leader=leader == str(header.get("member_id")),
        has_leader=leader not in ("0", ""),
        revision=int(str(header["revision"])) if "revision" in header else None,
    )


class QuorumJudge:
    """Counts the etcd nodes that run and answer. A node without any sample counts as running."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)
        self._gone: set[str] = set()
        self._silent: dict[str, int] = dict.fromkeys(self.nodes, 0)

    def note(self, node: str, *, gone: bool, answers: bool | None) -> None:
        """``gone``: frozen, stopped or absent according to LXC. ``answers``: None if it was not asked."""
        if gone:
            self._gone.add(node)
        elif node in self._gone:
            self._gone.discard(node)
            self._silent[node] = SILENT_LOOKS  # back, but counted only when it answers
        if answers is not None:
            self._silent[node] = 0 if answers else self._silent[node] + 1

    @property
    def has_majority(self) -> bool:
        well = [n for n in self.nodes if n not in self._gone and self._silent[n] < SILENT_LOOKS]
        return len(well) > len(self.nodes) // 2
