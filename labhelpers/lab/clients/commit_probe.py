"""Makes a test commit on a PostgreSQL server, within a time limit and without changing any data.

A commit waits for synchronous standbys only if its transaction has an id and has written WAL
(``RecordTransactionCommit`` in src/backend/access/transam/xact.c). So the test writes a logical message, and rolls it
back to a savepoint: logical consumers get no change. What remains is some 200 bytes of WAL and two used transaction
ids, which are noted so that ``next_xid_without_test_commits`` can leave them out.
"""

from __future__ import annotations

import threading
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import extended
from labhelpers.lab.clients.postgres import CONNECT_TIMEOUT
from labhelpers.lab.nodes.ssh import TIMED_OUT, Node
from labhelpers.lab.nodes.topology import Topology

if TYPE_CHECKING:
    import psycopg

APPLICATION_NAME = "workshop-test-commit"
SERVER_START = "extract(epoch from pg_postmaster_start_time())::text"
"""An SQL expression that identifies one run of a server. After a restore, the same transaction ids are used again."""
XIDS_PER_COMMIT = 2
"""One for the transaction, and one for its savepoint."""

_BEGIN = f"""\
set application_name = '{APPLICATION_NAME}';
begin; savepoint test;
do $$ begin perform pg_logical_emit_message(true, '{APPLICATION_NAME}', ''); end $$;
rollback to test;
"""
_IDENTIFY = f"select {SERVER_START}, pg_current_xact_id()::text, pg_current_wal_insert_lsn() - '0/0'"
_WRITTEN = "select pg_current_wal_lsn() - '0/0'"


@dataclass(frozen=True, slots=True)
class UsedXids:
    """The latest consecutive transaction ids that only test commits have used.

    Attributes:
        server_start: The value of ``SERVER_START`` on the server.
        first: The first of these ids.
        end: The id after the last one.
    """

    server_start: str
    first: int
    end: int


def commit_as_client(connection: psycopg.Connection[Any], topology: Topology, timeout: float) -> int | None:
    """Make a test commit in a client's session.

    ``statement_timeout`` does not end a commit's wait for a standby, nor does closing the connection. So the wait is
    cancelled.

    Args:
        connection: A connection to a primary, in autocommit mode.
        timeout: Seconds that the commit may take.

    Returns:
        The WAL position, in bytes, up to which a replica must replay to have the commit; None after the timeout.

    Raises:
        psycopg.Error: A statement failed.
    """
    import psycopg

    connection.execute(_BEGIN)
    [(server_start, xid, position)] = connection.execute(_IDENTIFY).fetchall()
    note_test_commit(topology, server_start, int(xid))
    timed_out = threading.Event()

    def cancel() -> None:
        timed_out.set()
        with suppress_and_log(psycopg.Error):  # the diagnosis then terminates the backend
            connection.cancel_safe(timeout=CONNECT_TIMEOUT)

    timer = threading.Timer(extended(timeout), cancel)
    timer.start()
    try:
        connection.execute("commit")  # it also succeeds if its wait is cancelled
    finally:
        timer.cancel()
        timer.join()
    if timed_out.is_set():
        return None
    [(written,)] = connection.execute(_WRITTEN).fetchall()
    return _commit_position(int(position), int(written))


def commit_as_superuser(node: Node, topology: Topology, timeout: float) -> int | None:
    """Make a test commit with ``psql`` on the node itself, for a cluster that has no client role yet.

    Args:
        timeout: Seconds that ``psql`` may take. It then gets SIGINT, at which it cancels the commit's wait.

    Returns:
        The WAL position, in bytes, up to which a replica must replay to have the commit; None after the timeout.

    Raises:
        LabError: A statement failed, or the node does not answer.
    """
    psql = f"timeout -s INT {extended(timeout):g} psql -p {topology.port} -XAtq -F ' ' -v ON_ERROR_STOP=1"
    result = node.try_run(psql, user="postgres", input=f"{_BEGIN}{_IDENTIFY}; commit; {_WRITTEN};", timeout=timeout + 5)
    values = result.stdout.split()
    if len(values) > 1:
        note_test_commit(topology, values[0], int(values[1]))
    if result.exited == TIMED_OUT:
        return None
    if result.failed:
        raise LabError(result.error or " ".join(result.stderr.split()))
    return _commit_position(int(values[2]), int(values[3]))


def _commit_position(before_commit: int, written: int) -> int:
    """Return the position to replay. With ``synchronous_commit = off``, the commit may not be written yet."""
    return max(before_commit + 1, written)


def _xids_file(topology: Topology) -> Path:
    return LabPaths(topology.lab).root / f"test-commits-{topology.instance}.json"


def note_test_commit(topology: Topology, server_start: str, xid: int) -> None:
    """Record the transaction ids of a test commit. If that fails, the lab merely counts as changed.

    Args:
        server_start: The value of ``SERVER_START`` on the server.
    """
    path = _xids_file(topology)
    with suppress_and_log(OSError):
        used = UsedXids(server_start, next_xid_without_test_commits(topology, server_start, xid), xid + XIDS_PER_COMMIT)
        state_files.write(path, used)


def next_xid_without_test_commits(topology: Topology, server_start: str, next_xid: int) -> int:
    """Return the next transaction id as it was before the latest test commits.

    Args:
        server_start: The value of ``SERVER_START`` on the server.

    Returns:
        A number that test commits leave the same, and that any other writing transaction increases.
    """
    used = state_files.try_read(_xids_file(topology), UsedXids)
    return used.first if used and (used.server_start, used.end) == (server_start, next_xid) else next_xid
