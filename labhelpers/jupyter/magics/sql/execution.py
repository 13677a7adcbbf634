"""Executes SQL on nodes for ``%%sql``: over the network, or through psql on the node.

Both ways return each value as the text that PostgreSQL sent, which is what psql prints. Python's types can't hold every
value (``infinity``, ``24:00:00``), and psycopg can't parse every ``DateStyle`` and ``IntervalStyle``.
"""

from __future__ import annotations

import re
import secrets
import shlex
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from decimal import Decimal
from typing import Any

import psycopg

from labhelpers.common.errors import LabError, PostgresUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import CommandResult
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.magics.interruption import CANCEL_SECONDS, run_interruptibly
from labhelpers.lab.clients.postgres import GRACE_SECONDS, answer_within

STATEMENT_TIMEOUT_SECONDS = 60.0
"""The time limit for a cell's statements. Connecting has the client's own, shorter limit."""

Converter = Callable[[str], object]


def _boolean(text: str) -> bool:
    return text == "t"


_CONVERTERS: dict[int, Converter] = {
    psycopg.postgres.types["bool"].oid: _boolean,
    psycopg.postgres.types["numeric"].oid: Decimal,
    **{psycopg.postgres.types[name].oid: int for name in ("int2", "int4", "int8", "oid")},
    **{psycopg.postgres.types[name].oid: float for name in ("float4", "float8")},
}

_MESSAGE_START = re.compile(r"^(\S+):  [0-9A-Z]{5}: ", re.MULTILINE)
_FIELD_START = re.compile(r"\n(DETAIL|HINT|QUERY|CONTEXT|LOCATION|[A-Z]+ NAME|LINE \d+): +")
"""With ``VERBOSITY=verbose``, a message begins with its severity and SQLSTATE, and each further field with a label
(https://github.com/postgres/postgres/blob/REL_17_STABLE/src/interfaces/libpq/fe-protocol3.c).
"""


@dataclass(frozen=True, slots=True)
class Column:
    """One column of a result.

    Attributes:
        name: The column's name, which need not be unique.
        texts: Its values as PostgreSQL prints them; None for NULL.
        converter: Converts such a text to the value for a DataFrame.
    """

    name: str
    texts: Sequence[str | None]
    converter: Converter = str


@dataclass(frozen=True, slots=True)
class NodeRows:
    """One node's result of a cell.

    Attributes:
        node: The node's name.
        columns: The last result set or, if there is none, one column with the statements' command tags.
        reason: Why the statement or the connection failed; None after a success.
        notices: The server's notices and warnings, each with its severity.
    """

    node: str
    columns: Sequence[Column] = ()
    reason: str | None = None
    notices: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Markers:
    """The strings with which psql structures its output.

    CSV would not do: it distinguishes neither NULL from an empty string, nor a command tag from a row.

    Attributes:
        title: Precedes each result set.
        recordsep: Follows the title, the header and each row.
        fieldsep: Separates the values of a row.
        null: Stands for NULL.
    """

    title: str
    recordsep: str
    fieldsep: str
    null: str

    @classmethod
    def random(cls) -> Markers:
        """Return markers that no value will contain."""
        return cls(*(f"<{secrets.token_hex(6)}>" for _ in range(4)))


def ask_all_over_tcp(
    lab: Any, nodes: Sequence[str], sql: str, *, user: str, database: str, timeout: float = STATEMENT_TIMEOUT_SECONDS
) -> list[NodeRows]:
    """Connect to nodes as an application does, and execute SQL on all of them in parallel.

    Args:
        timeout: Seconds that the statements have on each node.

    Returns:
        One result for each node, in order. A failure is recorded in it, not raised.

    Raises:
        CellInterruptedError: A person stopped the cell.
    """
    connections: dict[str, psycopg.Connection[Any]] = {}
    interrupted = threading.Event()

    def execute(node: str) -> NodeRows:
        notices: list[str] = []
        try:
            with (
                lab.postgres.connect(node, user=user, dbname=database) as connection,
                answer_within(connection, node, timeout),
            ):
                connections[node] = connection
                if interrupted.is_set():
                    return NodeRows(node, reason=tr("the statement was not sent"))
                connection.add_notice_handler(lambda notice: notices.append(f"{notice.severity}: {_message(notice)}"))
                return NodeRows(node, _last_result(connection.execute(sql)), notices=notices)
        except (psycopg.Error, LabError) as error:
            return NodeRows(node, reason=_reason(error), notices=notices)

    pool = ThreadPoolExecutor(len(nodes))
    runs = {node: pool.submit(execute, node) for node in nodes}
    pool.shutdown(wait=False)
    try:
        return [run.result() for run in runs.values()]
    except KeyboardInterrupt:
        interrupted.set()
        _cancel(runs, connections)
        raise _interruption(nodes, [run.result() for run in runs.values() if run.done()]) from None


def _cancel(runs: Mapping[str, Future[NodeRows]], connections: Mapping[str, psycopg.Connection[Any]]) -> None:
    """Send cancel requests until the statements end. A server ignores a request that arrives before the statement."""
    deadline = time.monotonic() + CANCEL_SECONDS
    while True:
        for node, run in runs.items():
            if node in connections and not run.done():
                with suppress(psycopg.Error):  # the outcome on that node is then reported as unknown
                    connections[node].cancel_safe(timeout=CANCEL_SECONDS)
        if not wait(runs.values(), timeout=0.2).not_done or time.monotonic() > deadline:
            return


def _interruption(nodes: Sequence[str], results: Sequence[NodeRows]) -> CellInterruptedError:
    """Return the error for a stopped cell, with each server's answer."""
    answers = dict.fromkeys(nodes, tr("the outcome is unknown: the statement may still run, or have been committed"))
    for result in results:
        answers[result.node] = " ".join([result.reason or tr("the statement was completed"), *result.notices[-1:]])
    details = "; ".join(answer if len(nodes) == 1 else f"{node}: {answer}" for node, answer in answers.items())
    return CellInterruptedError(nodes, tr("Result of the cancel request: {details}", details=details))


def _last_result(cursor: psycopg.Cursor[Any]) -> list[Column]:
    encoding = cursor.connection.info.encoding
    result, tags = None, []
    while True:
        if cursor.pgresult is not None and cursor.pgresult.status == psycopg.pq.ExecStatus.TUPLES_OK:
            result = cursor.pgresult
        elif cursor.statusmessage:
            tags.append(cursor.statusmessage)
        if not cursor.nextset():
            break
    if result is None:
        return _tags_column(tags)
    columns = []
    for index in range(result.nfields):
        values = (result.get_value(row, index) for row in range(result.ntuples))
        texts = [None if value is None else value.decode(encoding, "replace") for value in values]
        name = (result.fname(index) or b"").decode(encoding, "replace")
        columns.append(Column(name, texts, _CONVERTERS.get(result.ftype(index), str)))
    return columns


def _tags_column(tags: Sequence[str]) -> list[Column]:
    return [Column(tr("done"), tags or [tr("nothing to do")])]


def _reason(error: Exception) -> str:
    if isinstance(error, PostgresUnreachableError):
        return error.reason
    if isinstance(error, psycopg.Error) and error.diag.message_primary:
        return _message(error.diag)
    return " ".join(str(error).split()) or type(error).__name__


def _message(diagnostic: psycopg.errors.Diagnostic) -> str:
    return _joined(diagnostic.message_primary, diagnostic.message_detail, diagnostic.message_hint)


def _joined(primary: str | None, detail: str | None, hint: str | None) -> str:
    return " — ".join(filter(None, [primary, detail and f"DETAIL: {detail}", hint and f"HINT: {hint}"]))


def ask_through_psql(
    lab: Any, nodes: Sequence[str], sql: str, *, database: str, timeout: float = STATEMENT_TIMEOUT_SECONDS
) -> list[NodeRows]:
    """Run ``psql`` on nodes as ``postgres``, which works even before connections from outside are allowed.

    Args:
        timeout: Seconds that each node has.

    Returns:
        One result for each node. A failure is recorded in it, not raised.

    Raises:
        CellInterruptedError: A person stopped the cell.
    """
    markers = Markers.random()
    argv = ["psql", "-X", "--no-align", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose", "-d", database, "-c", sql]
    argv += [f"--pset={name}={marker}" for name, marker in asdict(markers).items()]
    script = f"LC_ALL=C PGCLIENTENCODING=UTF8 {shlex.join(argv)}"  # libpq would translate the labels of the fields
    # The server enforces the limit: it would continue a statement whose client was terminated.
    script = f"PGOPTIONS='-c statement_timeout={int(timeout * 1000)}' {script}"
    try:
        results = run_interruptibly(lab, nodes, script, user="postgres", timeout=timeout + GRACE_SECONDS)
    except CellInterruptedError as error:
        # psql's exit status is lost with its shell, so only an error from the server proves an outcome.
        failures = [replace(result, exited=1) for result in error.results if "\nERROR:  " in f"\n{result.stderr}"]
        raise _interruption(nodes, [_read_psql(result, markers) for result in failures]) from None
    return [_read_psql(result, markers) for result in results]


def _read_psql(result: CommandResult, markers: Markers) -> NodeRows:
    _, *parts = _MESSAGE_START.split(result.stderr)
    messages = []
    for severity, text in zip(parts[::2], parts[1::2], strict=True):
        primary, *labelled = _FIELD_START.split(text.rstrip("\n"))
        fields = dict(zip(labelled[::2], labelled[1::2], strict=True))
        messages.append((severity, _joined(primary, fields.get("DETAIL"), fields.get("HINT"))))
    columns, reason = [], None
    if result.ok:
        columns = parse_psql(result.stdout, markers)
    elif messages and (result.exited == 1 or messages[-1][0] in ("FATAL", "PANIC")):  # an error ends the statements
        _, reason = messages.pop()
    else:  # the connection failed, which libpq reports after the server's last message
        own_text = re.split(r"\nLOCATION: .*", result.stderr)[-1].removeprefix("psql: error: ")
        reason = result.error or " ".join(own_text.split()) or tr("exit status {exited}", exited=result.exited)
    return NodeRows(result.node, columns, reason, [f"{severity}: {text}" for severity, text in messages])


def parse_psql(output: str, markers: Markers) -> list[Column]:
    """Parse the output of ``psql --no-align``.

    psql does not print types. So a column of ``t`` and ``f`` counts as boolean, and a column of numbers as numeric if
    Python would print them the same: the name of a WAL file also consists of digits, and stays a string.

    Args:
        markers: The strings that psql was given.

    Returns:
        The last result set or, if there is none, one column with the command tags (``CREATE ROLE``).
    """
    _, title, result = output.rpartition(markers.title + markers.recordsep)
    if not title:
        return _tags_column(output.splitlines())
    header, *records, _footer = result.split(markers.recordsep)
    rows = [[None if text == markers.null else text for text in record.split(markers.fieldsep)] for record in records]
    columns = []
    for index, name in enumerate(header.split(markers.fieldsep) if header else ()):
        texts = [row[index] for row in rows]
        columns.append(Column(name, texts, _guess_converter({text for text in texts if text is not None})))
    return columns


def _guess_converter(texts: set[str]) -> Converter:
    if texts <= {"t", "f"}:
        return _boolean
    for number in (int, float):
        with suppress(ValueError):
            if all(str(number(text)) == text and abs(number(text)) < 2**63 for text in texts):
                return number
    return str
