"""Queries a node's PostgreSQL directly while its Patroni does not answer.

If Patroni is killed or frozen, its PostgreSQL stays writable. Without this probe, a chart would show one leader instead
of two.
"""

from __future__ import annotations

import asyncio
import time
from typing import Any

import psycopg

from labhelpers.recording.records import MemberSample, NodeState

QUERY = """
select pg_is_in_recovery(),
       case when pg_is_in_recovery() then null else (pg_current_wal_lsn() - '0/0')::bigint end,
       (pg_last_wal_replay_lsn() - '0/0')::bigint,
       case when pg_is_in_recovery() then pg_is_wal_replay_paused() end,
       case when pg_is_in_recovery() then (select received_tli from pg_stat_wal_receiver)
            else ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int end
"""
"""Without a WAL receiver, a replica's timeline is unknown: its last restartpoint may be on an earlier one."""


class PostgresProbe:
    """A connection to one node's PostgreSQL, opened at the first query and then kept."""

    def __init__(self, member: str, conninfo: str) -> None:
        self.member = member
        self._conninfo = conninfo
        self._connection: psycopg.AsyncConnection[tuple[Any, ...]] | None = None

    async def sample(self, node_state: NodeState | None, timeout: float) -> MemberSample | None:
        """Query the role, the timeline and the WAL positions.

        Args:
            node_state: The container's state, which is copied into the sample.
            timeout: Seconds to wait.

        Returns:
            The sample; None if PostgreSQL does not answer in time.
        """
        begin = time.monotonic()
        query = asyncio.create_task(self._query())
        try:
            row = await asyncio.wait_for(asyncio.shield(query), timeout)
        except (TimeoutError, psycopg.Error, OSError):
            self.close()
            return None
        finally:
            # After the close: psycopg would otherwise ask the silent server to cancel the query, and wait for that.
            if not query.done():
                self.close()
                query.cancel()
            await asyncio.gather(query, return_exceptions=True)  # it may have failed just as the time ran out
        if row is None:
            return None
        in_recovery, location, replayed, paused, timeline = row

        return MemberSample(
            at=time.monotonic(),
            member=self.member,
            node_state=node_state,
            answered=True,
            source="postgres",
            role="replica" if in_recovery else "leader",
            state="running",
            timeline=timeline,
            in_recovery=bool(in_recovery),
            location=location,
            replayed=replayed,
            replay_paused=None if paused is None else bool(paused),
            took_seconds=time.monotonic() - begin,
        )

    async def _query(self) -> tuple[Any, ...] | None:
        if self._connection is None:
            self._connection = await psycopg.AsyncConnection.connect(self._conninfo, autocommit=True)
        return await (await self._connection.execute(QUERY)).fetchone()

    def close(self) -> None:
        """Close the connection at once, without a message to the server, which may be frozen."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.pgconn.finish()
