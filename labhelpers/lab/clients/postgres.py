"""Connects to the PostgreSQL nodes as an application does.

It uses libpq over the lab's network, by default as the role ``app`` of chapter 04.
"""

from __future__ import annotations

import math
import os
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Literal

from labhelpers.common.environment import LIBPQ, forget_libpq
from labhelpers.common.errors import LabError, PostgresUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import extended
from labhelpers.lab.nodes.network import may_send
from labhelpers.lab.nodes.topology import Topology

if TYPE_CHECKING:
    import psycopg

CLIENT_ROLE = "app"
CLIENT_DATABASE = "app"
CONNECT_TIMEOUT = 2
"""Seconds; libpq allows no shorter limit (https://www.postgresql.org/docs/current/libpq-connect.html)."""

GRACE_SECONDS = 3.0
"""The time that a server gets to report that its ``statement_timeout`` has ended a statement."""

SessionAttributes = Literal["any", "read-write", "read-only", "primary", "standby", "prefer-standby"]


class SqlError(LabError):
    """PostgreSQL refused a statement.

    Attributes:
        node: The node that ran it.
        message: PostgreSQL's message, without the node's name.
        sqlstate: The SQLSTATE code, or None if the error has none.
    """

    def __init__(self, node: str, message: str, sqlstate: str | None) -> None:
        self.node, self.message, self.sqlstate = node, message, sqlstate
        super().__init__(tr("{node}: {message}", node=node, message=message))


class Postgres:
    """A client for the PostgreSQL nodes of a lab.

    Example::

        columns, rows = lab.postgres.query("pg-1", "select pg_is_in_recovery()")

    Args:
        topology: The lab's topology.
        secret: Returns the password of a role, given its name.
    """

    def __init__(self, topology: Topology, secret: Callable[[str], str]) -> None:
        self._topology = topology
        self._secret = secret

    def conninfo(
        self,
        nodes: Sequence[str] | None = None,
        *,
        attributes: SessionAttributes = "any",
        user: str = CLIENT_ROLE,
        dbname: str = CLIENT_DATABASE,
    ) -> str:
        """Build a libpq connection string.

        libpq tries the nodes in turn, for ``CONNECT_TIMEOUT`` seconds each.

        Args:
            nodes: The nodes' names; by default all PostgreSQL nodes.
            attributes: The value of ``target_session_attrs``.
            user: The role to log in as.
            dbname: The database to connect to.

        Returns:
            The connection string, which contains the password.

        Raises:
            UnknownNodeError: The lab lacks one of the nodes.
        """
        from psycopg.conninfo import make_conninfo

        forget_libpq()
        hosts = [self._topology.node(name) for name in nodes or self._topology.postgres]
        return make_conninfo(
            host=",".join(host.name for host in hosts),
            hostaddr=",".join(host.address for host in hosts),
            port=self._topology.port,
            user=user,
            dbname=dbname,
            password=self._secret(user),
            connect_timeout=math.ceil(extended(CONNECT_TIMEOUT)),
            target_session_attrs=attributes,
            application_name="workshop",
            **LIBPQ,
        )

    def connect(
        self, *nodes: str, attributes: SessionAttributes = "any", user: str = CLIENT_ROLE, dbname: str = CLIENT_DATABASE
    ) -> psycopg.Connection[Any]:
        """Connect to the first of several nodes that is suitable.

        Args:
            *nodes: The nodes' names; by default all PostgreSQL nodes.
            attributes: The value of ``target_session_attrs``.
            user: The role to log in as.
            dbname: The database to connect to.

        Returns:
            A connection in autocommit mode, which the caller closes.

        Raises:
            PostgresUnreachableError: No node accepts the connection.
        """
        import psycopg

        node_list, lab = ", ".join(nodes or self._topology.postgres), self._topology.lab
        if not may_send(self._topology):
            raise PostgresUnreachableError(node_list, tr("the lab's network is down"), lab)
        conninfo = self.conninfo(nodes, attributes=attributes, user=user, dbname=dbname)
        try:
            return psycopg.connect(conninfo, autocommit=True)
        except psycopg.OperationalError as error:
            raise PostgresUnreachableError(node_list, " ".join(str(error).split()), lab) from error

    def query(
        self, node: str, sql: str, *, user: str = CLIENT_ROLE, dbname: str = CLIENT_DATABASE, timeout: float = 20
    ) -> tuple[list[str], list[tuple[Any, ...]]]:
        """Run SQL on one node, in a new connection.

        Args:
            node: The name of a PostgreSQL node.
            sql: One or more statements.
            user: The role to log in as.
            dbname: The database to connect to.
            timeout: Seconds that the statements may take.

        Returns:
            The column names and rows of the last statement that returns a result set; two empty lists if none does.

        Raises:
            PostgresUnreachableError: The node refuses the connection, or stops answering.
            SqlError: A statement failed or reached ``statement_timeout``.
        """
        import psycopg

        with self.connect(node, user=user, dbname=dbname) as connection:
            try:
                with answer_within(connection, node, extended(timeout)):
                    cursor = connection.execute(sql)
                    columns, rows = _rows(cursor)
                    while cursor.nextset():
                        if cursor.description:
                            columns, rows = _rows(cursor)
            except psycopg.Error as error:
                raise SqlError(node, error.diag.message_primary or str(error), error.sqlstate) from error
        return columns, rows

    def value(self, node: str, sql: str) -> Any:
        """Run a query that returns a single value, as the role ``app``.

        Args:
            node: The name of a PostgreSQL node.
            sql: A query with one row and one column, such as ``show work_mem``.

        Returns:
            The value, in psycopg's Python type for it; None for NULL.

        Raises:
            PostgresUnreachableError: The node refuses the connection, or stops answering.
            SqlError: The query failed, or did not return exactly one row and one column.
        """
        columns, rows = self.query(node, sql)
        if len(rows) != 1 or len(columns) != 1:
            raise SqlError(node, tr("the query did not return a single value: {sql}", sql=sql), None)
        [(value,)] = rows
        return value

    def values(self, sql: str) -> list[Any]:
        """Run a query that returns a single value on each PostgreSQL node, as the role ``app``.

        Args:
            sql: A query with one row and one column, such as ``show work_mem``.

        Returns:
            Each node's value, in node order.

        Raises:
            PostgresUnreachableError: A node refuses the connection, or stops answering.
            SqlError: The query failed on a node, or did not return exactly one row and one column.
        """
        return [self.value(node, sql) for node in self._topology.postgres]

    def is_in_recovery(self, node: str) -> bool:
        """Query ``pg_is_in_recovery()``.

        Args:
            node: The name of a PostgreSQL node.

        Returns:
            True if its instance is in recovery, and so read-only.

        Raises:
            PostgresUnreachableError: The node refuses the connection, or stops answering.
        """
        return bool(self.value(node, "select pg_is_in_recovery()"))

    def primaries(self) -> list[str]:
        """Ask each PostgreSQL node whether it is a primary, whatever Patroni says.

        Returns:
            The names of the nodes that are not in recovery, in node order; more than one in a split brain.

        Raises:
            PostgresUnreachableError: A node refuses the connection, or stops answering, so its role is unknown.
        """
        return [node for node in self._topology.postgres if not self.is_in_recovery(node)]


@contextmanager
def answer_within(connection: psycopg.Connection[Any], node: str, timeout: float) -> Iterator[None]:
    """Limit the wait for a server's answers in a ``with`` block.

    The server gets the limit as ``statement_timeout``. But a frozen node can't end its statement, and its kernel still
    acknowledges TCP packets. So ``GRACE_SECONDS`` later the socket is shut down from here, which libpq reports as a
    lost connection.

    Args:
        connection: The open connection that the block uses.
        node: The server's name, for the error message.
        timeout: The limit in seconds, which is not extended: it becomes the session's ``statement_timeout``.

    Yields:
        Nothing, once the limit is set.

    Raises:
        PostgresUnreachableError: The server did not answer in time. The connection is then closed.
    """
    import psycopg

    own_socket = socket.socket(fileno=os.dup(connection.fileno()))
    timed_out = threading.Event()

    def shut_down() -> None:
        timed_out.set()
        with suppress(OSError):  # the other side closed it first
            own_socket.shutdown(socket.SHUT_RDWR)

    timer = threading.Timer(timeout + GRACE_SECONDS, shut_down)
    timer.daemon = True
    timer.start()
    try:
        connection.execute(f"set statement_timeout = {int(timeout * 1000)}")
        yield
    except psycopg.Error as error:
        if not timed_out.is_set():
            raise
        connection.close()
        seconds = f"{timeout + GRACE_SECONDS:g}"
        raise PostgresUnreachableError(node, tr("no answer within {seconds} s", seconds=seconds)) from error
    finally:
        timer.cancel()
        timer.join()
        own_socket.close()


def _rows(cursor: psycopg.Cursor[Any]) -> tuple[list[str], list[tuple[Any, ...]]]:
    if not cursor.description:
        return [], []
    return [column.name for column in cursor.description], cursor.fetchall()
