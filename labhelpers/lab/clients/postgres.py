"""Connects to the databases as an application does: with libpq over the lab's network, as the role ``app`` of chapter
04."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Literal

from labhelpers.common.child_environment import LIBPQ, forget_libpq
from labhelpers.common.errors import LabError, PostgresUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.host import bridge_is_up
from labhelpers.lab.nodes.topology import Topology

if TYPE_CHECKING:
    from collections.abc import Callable

    import psycopg

CLIENT_ROLE = "app"
CLIENT_DATABASE = "app"
CONNECT_TIMEOUT = 2
"""Seconds; libpq allows no shorter limit (https://www.postgresql.org/docs/17/libpq-connect.html)."""

GRACE_SECONDS = 3.0
"""The time that a server gets to report that its ``statement_timeout`` has ended a statement."""

SessionAttributes = Literal["any", "read-write", "read-only", "primary", "standby", "prefer-standby"]


class SqlError(LabError):
    """PostgreSQL refused a statement; ``sqlstate`` is its code."""

    def __init__(self, node: str, message: str, sqlstate: str | None) -> None:
        self.node, self.sqlstate = node, sqlstate
        super().__init__(tr("{node}: {message}", node=node, message=message))


class Postgres:
    """The databases of a lab.

    >>> columns, rows = lab.postgres.query("pg-1", "select pg_is_in_recovery()")
    """

    def __init__(self, topology: Topology, secret: Callable[[str], str]) -> None:
        self._topology = topology
        self._secret = secret

    def conninfo(
        self, nodes: Sequence[str] | None = None, *, attributes: SessionAttributes = "any",
        user: str = CLIENT_ROLE, dbname: str = CLIENT_DATABASE,
    ) -> str:  # fmt: skip
        """The connection string for one of ``nodes`` (by default all database nodes). It contains a password.

        Each node in turn gets :data:`CONNECT_TIMEOUT`. Raises :class:`UnknownNodeError`.
        """
        from psycopg.conninfo import make_conninfo

        forget_libpq()
        hosts = [self._topology.node(name) for name in nodes or self._topology.postgres]
        return make_conninfo(
            host=",".join(host.name for host in hosts), hostaddr=",".join(host.address for host in hosts),
            port=self._topology.port, user=user, dbname=dbname, password=self._secret(user),
            connect_timeout=CONNECT_TIMEOUT, target_session_attrs=attributes, application_name="workshop", **LIBPQ,
        )  # fmt: skip

    def connect(
        self, *nodes: str, attributes: SessionAttributes = "any", user: str = CLIENT_ROLE,
        dbname: str = CLIENT_DATABASE,
    ) -> psycopg.Connection[Any]:  # fmt: skip
        """A connection to one of ``nodes``, in autocommit mode. Raises :class:`PostgresUnreachableError`."""
        import psycopg

        asked, lab = ", ".join(nodes or self._topology.postgres), self._topology.lab
        if not bridge_is_up(self._topology):
            raise PostgresUnreachableError(asked, tr("the lab's network is down"), lab)
        try:
            return psycopg.connect(
                self.conninfo(nodes, attributes=attributes, user=user, dbname=dbname), autocommit=True
            )
        except psycopg.OperationalError as error:
            raise PostgresUnreachableError(asked, " ".join(str(error).split()), lab) from error

    def query(
        self, node: str, sql: str, *, user: str = CLIENT_ROLE, dbname: str = CLIENT_DATABASE, timeout: float = 20
    ) -> tuple[list[str], list[tuple[Any, ...]]]:
        """Run statements on one node: returns the columns and rows of the last one that has any.

        They may take ``timeout`` seconds. Raises :class:`PostgresUnreachableError` and :class:`SqlError`.
        """
        import psycopg

        with self.connect(node, user=user, dbname=dbname) as connection:
            try:
                with answer_within(connection, node, timeout):
                    cursor = connection.execute(sql)
                    columns, rows = _rows(cursor)
                    while cursor.nextset():
                        if cursor.description:
                            columns, rows = _rows(cursor)
            except psycopg.Error as error:
                raise SqlError(node, error.diag.message_primary or str(error), error.sqlstate) from error
        return columns, rows

    def is_in_recovery(self, node: str) -> bool:
        """Whether the node's instance is read-only. Raises :class:`PostgresUnreachableError`."""
        _, rows = self.query(node, "select pg_is_in_recovery()")
        return bool(rows[0][0])


@contextmanager
def answer_within(connection: psycopg.Connection[Any], node: str, timeout: float) -> Iterator[None]:
    """Limit the wait for answers in this block to ``timeout`` seconds; then :class:`PostgresUnreachableError` is
    raised.

    The server has the same limit, but a node that freezes can't end its statement, and its kernel still acknowledges
    TCP packets. So the socket is shut down from here, which libpq reports as a lost connection.
    """
    import psycopg

    ours = socket.socket(fileno=os.dup(connection.fileno()))
    late = threading.Event()

    def cut() -> None:
        late.set()
        with suppress(OSError):  # the other side closed it first
            ours.shutdown(socket.SHUT_RDWR)

    timer = threading.Timer(timeout + GRACE_SECONDS, cut)
    timer.daemon = True
    timer.start()
    try:
        connection.execute(f"set statement_timeout = {int(timeout * 1000)}")
        yield
    except psycopg.Error as error:
        if not late.is_set():
            raise
        connection.close()
        seconds = f"{timeout + GRACE_SECONDS:g}"
        raise PostgresUnreachableError(node, tr("no answer within {seconds} s", seconds=seconds)) from error
    finally:
        timer.cancel()
        timer.join()
        ours.close()


def _rows(cursor: psycopg.Cursor[Any]) -> tuple[list[str], list[tuple[Any, ...]]]:
    if not cursor.description:
        return [], []
    return [column.name for column in cursor.description], cursor.fetchall()
