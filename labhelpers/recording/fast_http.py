"""A small HTTP client for JSON, at a tenth of a full client's cost, because the sampler makes fifteen requests a
second.

It is only for the sampler's two requests, whose answers are small; everything else uses httpx.
"""

from __future__ import annotations

import asyncio
import json
from typing import Any
from urllib.parse import urlsplit

from labhelpers.lab.clients.access import Endpoint, Service

LARGEST_ANSWER_BYTES = 1 << 20


class NoAnswerError(Exception):
    """No connection, no answer in time, or an unreadable one."""


async def ask(service: Service, path: str, *, body: str | None = None, timeout: float) -> dict[str, Any]:
    """The JSON object answered to ``GET`` (``POST`` with a body), whatever its status.

    Raises :class:`NoAnswerError`, after ``timeout`` seconds at the latest, unless the service refuses: its
    configuration is then read before that.
    """
    endpoint = service.endpoint
    try:
        return await _ask(endpoint, path, body, timeout)
    except NoAnswerError as refusal:
        if not isinstance(refusal.__cause__, TimeoutError):
            await asyncio.to_thread(service.look_again, endpoint)
        raise


async def _ask(endpoint: Endpoint, path: str, body: str | None, timeout: float) -> dict[str, Any]:
    url, identity = urlsplit(endpoint.url), endpoint.identity
    writer: asyncio.StreamWriter | None = None
    try:
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection(
                url.hostname, url.port, limit=LARGEST_ANSWER_BYTES, ssl=identity.tls if url.scheme == "https" else None
            )
            headers = {"Host": url.netloc, **identity.headers}
            if body is not None:
                headers |= {"Content-Length": str(len(body)), "Content-Type": "application/json"}
            lines = [f"{'GET' if body is None else 'POST'} {path} HTTP/1.0", *(f"{k}: {v}" for k, v in headers.items())]
            writer.write("\r\n".join([*lines, "", body or ""]).encode())
            answer = await reader.read(-1)
        document = json.loads(answer.partition(b"\r\n\r\n")[2])
    except (OSError, TimeoutError, ValueError) as error:
        raise NoAnswerError(str(error)) from error
    finally:
        if writer is not None:
            writer.transport.abort()
    if not isinstance(document, dict):
        raise NoAnswerError("not an object")
    return document
