"""Follows the leader key through a watch on etcd, which reports each change at once.

Reading the key four times a second would only be exact to a quarter of a second, but an outage's phases need a tenth. A
watch is a request that stays open: etcd answers when the key is written, deleted or expires.

The watch must survive the failure of an etcd node, so there is one through *every* etcd node at once. The first report
gives the time, and the key's revision identifies the repetitions by the others. A broken stream is opened again from
the revision after the last one seen; what it replays is marked as not exact.

Format: https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/#watch-keys (keys and values are base64; one JSON
a line).
"""

from __future__ import annotations

import asyncio
import base64
import json
import socket
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx2

from labhelpers.common.i18n import tr
from labhelpers.incidents.eventlog import say
from labhelpers.lab.clients.etcd import encode, patroni_key
from labhelpers.lab.clients.transport import Identity, Service
from labhelpers.recording.records import KeyEvent

CONNECT_TIMEOUT_SECONDS = 1.0
REOPEN_SECONDS = 0.25

KEEPALIVE: list[tuple[int, int, int]] = [
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 3),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
]
"""TCP keepalives, which end the stream from a node that has lost power. A frozen node's kernel answers them."""


@dataclass(frozen=True, slots=True)
class WatchMessage:
    """One line of etcd's watch stream.

    Attributes:
        revision: The store's revision, if the line has one.
        created: Whether the line confirms that the watch was created.
        compacted: Whether etcd cancelled the watch or has compacted the requested revision.
        changes: The revision and the new holder of each change; the holder is None for a deletion.
    """

    revision: int | None
    created: bool
    compacted: bool
    changes: tuple[tuple[int, str | None], ...]


def parse_message(line: str) -> WatchMessage | None:
    """Parse one line of etcd's watch stream.

    Returns:
        The message; None for an error response or a line that is not JSON.
    """
    try:
        result = json.loads(line).get("result")
    except (ValueError, AttributeError):
        return None
    if not isinstance(result, dict):
        return None
    changes = []
    for event in result.get("events", ()):
        kv: Mapping[str, Any] = event.get("kv", {})
        is_deleted = event.get("type") == "DELETE"
        holder = None if is_deleted else base64.b64decode(kv.get("value", "")).decode("utf-8", "replace")
        changes.append((int(kv.get("mod_revision", 0)), holder))
    revision = result.get("header", {}).get("revision")
    compacted = bool(result.get("canceled") or result.get("compact_revision"))
    return WatchMessage(
        None if revision is None else int(revision), bool(result.get("created")), compacted, tuple(changes)
    )


def _client(identity: Identity) -> httpx2.AsyncClient:
    limits = httpx2.Limits(max_connections=None, max_keepalive_connections=0)
    transport = httpx2.AsyncHTTPTransport(verify=identity.tls, socket_options=KEEPALIVE, limits=limits)
    timeout = httpx2.Timeout(CONNECT_TIMEOUT_SECONDS, read=None)
    return httpx2.AsyncClient(transport=transport, headers=identity.headers, timeout=timeout, trust_env=False)


class KeyWatch:
    """A watch on the leader key through every etcd member at once.

    Args:
        services: The etcd service of each member, by node name.
        on_change: Called once for each change of the key.
        may_send: Returns whether requests may be sent.

    Attributes:
        last_event: The last reported state; None before the first read.
        live: The members through which a stream is open.
    """

    def __init__(
        self,
        services: Mapping[str, Service],
        scope: str,
        on_change: Callable[[KeyEvent], None],
        may_send: Callable[[], bool] = lambda: True,
    ) -> None:
        self._services, self._may_send = dict(services), may_send
        self._key = encode(patroni_key(scope, "leader"))
        self._on_change = on_change
        self._last_revision = 0
        self.last_event: KeyEvent | None = None
        self.live: set[str] = set()  # the nodes through which a stream is open

    async def run(self) -> None:
        """Watch the key until the task is cancelled."""
        async with asyncio.TaskGroup() as group:
            for node, service in self._services.items():
                group.create_task(self._watch_through(node, service))

    async def _watch_through(self, node: str, service: Service) -> None:
        while True:
            while not self._may_send():
                await asyncio.sleep(REOPEN_SECONDS)
            endpoint = service.endpoint
            try:
                async with _client(endpoint.identity) as http:
                    await self._read_key(http, node, endpoint.url)
                    await self._follow(http, node, endpoint.url)
            except httpx2.TimeoutException:
                pass  # the member is silent, not moved: reopen the watch at the same endpoint
            except (httpx2.HTTPError, OSError, ValueError, KeyError):
                await asyncio.to_thread(service.look_again, endpoint)
            finally:
                self.live.discard(node)
            await asyncio.sleep(REOPEN_SECONDS)

    async def _read_key(self, http: httpx2.AsyncClient, node: str, base: str) -> None:
        """Read the key. The watch continues from there at first, and when etcd's data has been replaced."""
        known_revision = self._last_revision
        answer = await http.post(f"{base}/v3/kv/range", json={"key": self._key}, timeout=CONNECT_TIMEOUT_SECONDS)
        body = answer.raise_for_status().json()
        revision = int(body["header"]["revision"])
        if self._last_revision != known_revision:
            return  # another stream was faster
        key = next(iter(body.get("kvs", ())), None)
        holder = base64.b64decode(key["value"]).decode("utf-8", "replace") if key else None
        is_old_key = key is not None and int(key["mod_revision"]) <= known_revision
        has_other_history = is_old_key and self.last_event is not None and holder != self.last_event.holder
        if not known_revision or revision < known_revision or has_other_history:
            self._last_revision = revision
            self._report(holder, revision, node, exact=False)

    async def _follow(self, http: httpx2.AsyncClient, node: str, base: str) -> None:
        request = {"create_request": {"key": self._key, "start_revision": str(self._last_revision + 1)}}
        opened_at_revision: int | None = None
        async with http.stream("POST", f"{base}/v3/watch", json=request) as stream:
            stream.raise_for_status()
            async for line in stream.aiter_lines():
                message = parse_message(line)
                if message is None:
                    continue
                if message.compacted:  # the revisions in between were compacted: read the key again
                    self._last_revision = 0
                    return
                if message.created:
                    opened_at_revision = message.revision
                    self.live.add(node)
                for revision, holder in message.changes:
                    if revision > self._last_revision:
                        self._last_revision = revision
                        happened_before = opened_at_revision is not None and revision <= opened_at_revision
                        self._report(holder, revision, node, exact=not happened_before)

    def _report(self, holder: str | None, revision: int, node: str, *, exact: bool) -> None:
        event = KeyEvent(time.monotonic(), "held" if holder else "absent", holder, revision, via=node, exact=exact)
        previous, self.last_event = self.last_event, event
        if previous is None or (previous.state, previous.holder) != (event.state, event.holder):
            self._on_change(event)


class KeyLog:
    """A writer of leader key changes into the lab's event log."""

    def __init__(self, log_directory: Path) -> None:
        self._log_directory = log_directory
        self._holder: str | None = None

    def add(self, event: KeyEvent) -> None:
        """Log that a member has taken the leader key, or that the key is gone.

        Args:
            event: A change of the key. It is not logged if it is inexact, unknown, or leaves the holder unchanged.
        """
        if event.state == "unknown":
            return
        previous_holder, self._holder = self._holder, event.holder
        if not event.exact or event.holder == previous_holder:
            return
        if event.holder is None:
            say(self._log_directory, tr("leader key gone"))
        else:
            say(self._log_directory, tr("{holder} takes the leader key", holder=event.holder))
