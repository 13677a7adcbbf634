"""The direct probe of a PostgreSQL that stays silent, or fails late."""

from __future__ import annotations

import asyncio
import gc
import struct

import psycopg
import pytest

from labhelpers.recording.collectors.postgres import PostgresProbe

LOGIN = b"R" + struct.pack("!II", 8, 0) + b"K" + struct.pack("!III", 12, 1, 1) + b"Z" + struct.pack("!I", 5) + b"I"
"""AuthenticationOk, BackendKeyData and ReadyForQuery."""


@pytest.mark.slow
def test_probe_gives_up_without_asking_the_silent_server_to_cancel(caplog: pytest.LogCaptureFixture) -> None:
    connections: list[asyncio.StreamWriter] = []

    async def log_in(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(writer)
        await reader.read(1000)
        writer.write(LOGIN)

    async def sample() -> object:
        server = await asyncio.start_server(log_in, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        probe = PostgresProbe("pg-1", f"host=127.0.0.1 port={port} sslmode=disable gssencmode=disable")
        try:
            return await probe.sample(None, 0.8)
        finally:
            for closable in (server, *connections):
                closable.close()

    assert asyncio.run(sample()) is None
    assert len(connections) == 1 and not caplog.records


@pytest.mark.parametrize("iterations", range(6))
def test_query_that_fails_as_its_time_runs_out_prints_no_traceback(
    iterations: int, caplog: pytest.LogCaptureFixture
) -> None:
    class LateProbe(PostgresProbe):
        async def _query(self) -> None:
            for _ in range(iterations):  # of the event loop, which takes several to handle a timeout
                await asyncio.sleep(0)
            raise psycopg.OperationalError("the connection is lost")

    assert asyncio.run(LateProbe("pg-1", "").sample(None, 1e-9)) is None
    gc.collect(1)  # asyncio reports the error when its task is destroyed
    assert not caplog.records
