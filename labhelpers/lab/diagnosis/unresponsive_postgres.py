"""Detects a PostgreSQL server that does not answer new connections.

Patroni does not notice this: it keeps using its existing connection, and only new ones need the postmaster.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence

from labhelpers.common.i18n import tr
from labhelpers.common.waiting import extended
from labhelpers.lab.diagnosis.node_reports import SECONDS, Runs
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.network import may_send
from labhelpers.lab.nodes.topology import Topology

CONNECT_SECONDS = 1.0
ANSWER_SECONDS = 2.0
ENCRYPTION_REQUEST = b"\0\0\0\x08\x04\xd2\x16\x30"
"""GSSENCRequest. A server answers it with one byte, whoever asks, and does not log a client that then leaves:
https://www.postgresql.org/docs/current/protocol-flow.html"""


def connection_error(address: tuple[str, int]) -> OSError | None:
    """Test whether a TCP connection to a server can be made.

    Args:
        address: The server's host and port.

    Returns:
        The error, such as a timeout or a refusal; None if the connection was made.
    """
    try:
        socket.create_connection(address, timeout=extended(CONNECT_SECONDS)).close()
    except OSError as error:
        return error
    return None


def is_ignored(address: tuple[str, int], seconds: float) -> bool:
    """Test whether a server accepts a TCP connection but does not answer on it.

    Args:
        address: The server's host and port.
        seconds: The time to wait for the first byte.

    Returns:
        True if the wait timed out; False if the server answers, closes the connection or can't be reached.
    """
    try:
        connection = socket.create_connection(address, timeout=extended(CONNECT_SECONDS))
    except OSError:
        return False
    with connection:
        connection.settimeout(extended(seconds))
        try:
            connection.sendall(ENCRYPTION_REQUEST)
            connection.recv(1)
        except TimeoutError:
            return True
        except OSError:
            return False
    return False


def without_answer(nodes: Runs, running: Sequence[str], topology: Topology) -> list[Problem]:
    """Find the nodes whose PostgreSQL accepts new connections but does not answer them.

    Args:
        running: The names of the running PostgreSQL nodes.
    """
    if not may_send(topology):
        return []
    hanging = [node for node in running if is_ignored((topology.node(node).address, topology.port), ANSWER_SECONDS)]
    script = f'ps -o pid=,stat= -p "$(head -n 1 {topology.data_directory}/postmaster.pid)"'
    return [_problem(result.node, result.stdout) for result in nodes.try_run(hanging, script, timeout=SECONDS)]


def _problem(node: str, process: str) -> Problem:
    pid, _, state = process.strip().partition(" ")
    if state.strip().startswith("T"):
        return Problem(
            "postgres-hangs",
            node,
            tr(
                "its PostgreSQL is suspended (process {pid}): new connections get no answer, while the old ones go on",
                pid=pid,
            ),
            remedy=f"kill -CONT {pid}",
            endangers_failover=True,
        )
    return Problem(
        "postgres-hangs",
        node,
        tr("its PostgreSQL does not answer new connections, though Patroni's existing connection may still work"),
        remedy="systemctl status 'patroni@*'; uptime; df -h",
        endangers_failover=True,
    )
