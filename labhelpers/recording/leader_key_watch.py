"""Follows the leader key through a watch on etcd, which reports each change at once.

Reading the key four times a second would only be exact to a quarter of a second, but an outage's layers need a tenth. A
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

import httpx

from labhelpers.common.i18n import tr
from labhelpers.incidents.eventlog import say
from labhelpers.lab.clients.access import Identity, Service
from labhelpers.lab.clients.etcd import encode, patroni_key
from labhelpers.recording.events import KeyEvent

CONNECT_TIMEOUT_SECONDS = 1.0
REOPEN_SECONDS = 0.25

KEEPALIVE: list[tuple[int, int, int]] = [
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 3),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
]
"""A node whose power is cut sends nothing, so its stream must end by itself. (A frozen node's kernel answers
these.)
"""


@dataclass(frozen=True, slots=True)
class WatchMessage:
    """One line of the stream: the store's revision, and the changes as (revision, holder or None)."""

    revision: int | None
    created: bool
    compacted: bool
    changes: tuple[tuple[int, str | None], ...]


def parse_message(line: str) -> WatchMessage | None:
    """Parse one line of the stream; None for an error or a line that is not JSON."""
    try:
        result = json.loads(line).get("result")
    except (ValueError, AttributeError):
        return None
    if not isinstance(result, dict):
        return None
    changes = []
    for event in result.get("events", ()):
        kv: Mapping[str, Any] = event.get("kv", {})
        deleted = event.get("type") == "DELETE"
        holder = None if deleted else base64.b64decode(kv.get("value", "")).decode("utf-8", "replace")
        changes.append((int(kv.get("mod_revision", 0)), holder))
    revision = result.get("header", {}).get("revision")
    return WatchMessage(
        int(revision) if revision is not None else None,
        bool(result.get("created")),
        bool(result.get("canceled") or result.get("compact_revision")),
        tuple(changes),
    )


def _client(identity: Identity) -> httpx.AsyncClient:
    limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
    transport = httpx.AsyncHTTPTransport(verify=identity.tls, socket_options=KEEPALIVE, limits=limits)
    timeout = httpx.Timeout(CONNECT_TIMEOUT_SECONDS, read=None)
    return httpx.AsyncClient(transport=transport, headers=identity.headers, timeout=timeout, trust_env=False)


class KeyWatch:
    """Watches the leader key through every etcd node (``services``); ``tell`` is called once for each change.

    ``run`` only ends when it is cancelled. ``known`` is the last reported state, None before the first reading.
    """

    def __init__(self, services: Mapping[str, Service], scope: str, tell: Callable[[KeyEvent], None]) -> None:
        self._services = dict(services)
        self._key = encode(patroni_key(scope, "leader"))
        self._tell = tell
        self._seen_revision = 0
        self.known: KeyEvent | None = None
        self.live: set[str] = set()  # the nodes through which a stream is open

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for node, service in self._services.items():
                group.create_task(self._watch_through(node, service))

    async def _watch_through(self, node: str, service: Service) -> None:
        while True:
            endpoint = service.endpoint
            try:
                async with _client(endpoint.identity) as http:
                    await self._read_once(http, node, endpoint.url)
                    await self._follow(http, node, endpoint.url)
            except httpx.TimeoutException:
                pass  # the member is silent, not moved: reopen the watch at the same endpoint
            except (httpx.HTTPError, OSError, ValueError, KeyError):
                await asyncio.to_thread(service.look_again, endpoint)
            finally:
                self.live.discard(node)
            await asyncio.sleep(REOPEN_SECONDS)

    async def _read_once(self, http: httpx.AsyncClient, node: str, base: str) -> None:
        """Read the key and the store's revision, from which the watch continues."""
        if self._seen_revision:
            return
        answer = await http.post(f"{base}/v3/kv/range", json={"key": self._key}, timeout=CONNECT_TIMEOUT_SECONDS)
        body = answer.raise_for_status().json()
        revision = int(body["header"]["revision"])
        if self._seen_revision:
            return  # another stream was faster
        self._seen_revision = revision
        values = [base64.b64decode(kv["value"]).decode("utf-8", "replace") for kv in body.get("kvs", ())]
        self._say(values[0] if values else None, revision, node, exact=False)

    async def _follow(self, http: httpx.AsyncClient, node: str, base: str) -> None:
        request = {"create_request": {"key": self._key, "start_revision": str(self._seen_revision + 1)}}
        opened_at_revision: int | None = None
        async with http.stream("POST", f"{base}/v3/watch", json=request) as stream:
            stream.raise_for_status()
            async for line in stream.aiter_lines():
                message = parse_message(line)
                if message is None:
                    continue
                if message.compacted:  # the revisions in between were compacted: read the key again
                    self._seen_revision = 0
                    return
                if message.created:
                    opened_at_revision = message.revision
                    self.live.add(node)
                for revision, holder in message.changes:
                    if revision > self._seen_revision:
                        self._seen_revision = revision
                        happened_before = opened_at_revision is not None and revision <= opened_at_revision
                        self._say(holder, revision, node, exact=not happened_before)

    def _say(self, holder: str | None, revision: int, node: str, *, exact: bool) -> None:
        event = KeyEvent(time.monotonic(), "held" if holder else "absent", holder, revision, via=node, exact=exact)
        before, self.known = self.known, event
        if before is None or (before.state, before.holder) != (event.state, event.holder):
            self._tell(event)


class KeyLog:
    """Logs who takes the key, and when nobody has it. Changes that were only learnt later (``exact`` is False) are left
    out."""

    def __init__(self, log_directory: Path) -> None:
        self._log_directory = log_directory
        self._holder: str | None = None

    def add(self, event: KeyEvent) -> None:
        if event.state == "unknown":
            return
        before, self._holder = self._holder, event.holder
        if not event.exact or event.holder == before:
            return
        if event.holder is None:
            say(self._log_directory, tr("leader key gone"))
        else:
            say(self._log_directory, tr("{holder} takes the leader key", holder=event.holder))
