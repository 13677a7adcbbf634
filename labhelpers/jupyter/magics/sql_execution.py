"""Executes SQL on nodes and returns one DataFrame with a column for the node, for ``%%sql`` (``sql_cell.py``)."""

from __future__ import annotations

import io
import re
import shlex
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import pandas as pd
import psycopg

from labhelpers.common.errors import LabError, PostgresUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import shortened
from labhelpers.jupyter.magics.errors import CellInterruptedError
from labhelpers.jupyter.widgets.output_display import MUTED, escape
from labhelpers.lab.clients.postgres import answer_within

_TAG = re.compile(r"[A-Z]+(?: [A-Z]+)*(?: \d+)*")
STATEMENT_TIMEOUT_SECONDS = 60.0
"""The time limit for a cell's statements. Connecting has the client's own, shorter limit."""

SHOWN_ROWS = 40
LONGEST_VALUE = 2_000
"""The number of characters that are shown of a value; the DataFrame has all of it."""


def shown(value: object) -> str:
    """Format a value as psql shows it.

    Args:
        value: A cell of a result.

    Returns:
        The text: empty for NULL, and shortened if it is very long.
    """
    return "" if value is None or value is pd.NA or value != value else shortened(str(value), LONGEST_VALUE)


class NodeFrame(pd.DataFrame):
    """A DataFrame that is shown without its index."""

    @property
    def _constructor(self) -> type[NodeFrame]:
        return NodeFrame

    def _repr_html_(self) -> str:
        frame = pd.DataFrame(self).head(SHOWN_ROWS)
        numeric = {name for name in frame.columns if pd.api.types.is_numeric_dtype(frame[name])}
        numeric -= {name for name in frame.columns if pd.api.types.is_bool_dtype(frame[name])}
        cell = "padding:2px 18px 2px 0;border:none;vertical-align:top;text-align:"
        line = "border-bottom:1px solid rgba(128,128,128,0.4)"

        def row(tag: str, values: Iterable[tuple[object, object]], style: str = "") -> str:
            cells = (
                f'<{tag} style="{cell}{"right" if name in numeric else "left"};{style}">{escape(shown(value))}</{tag}>'
                for name, value in values
            )
            return f'<tr style="background-color:transparent">{"".join(cells)}</tr>'

        head = row("th", ((name, name) for name in frame.columns), line)
        body = "".join(row("td", zip(frame.columns, values, strict=True)) for values in frame.itertuples(index=False))
        hidden_rows = len(self) - len(frame)
        rest = tr("… {more} rows more", more=hidden_rows)
        table = f'<table style="border:none;margin:2px 0"><thead>{head}</thead><tbody>{body}</tbody></table>'
        return table + (f'<div style="{MUTED}">{rest}</div>' if hidden_rows > 0 else "")

    def __repr__(self) -> str:
        return str(
            pd.DataFrame(self).to_string(index=False, max_rows=SHOWN_ROWS, max_colwidth=LONGEST_VALUE, na_rep="")
        )


@dataclass(frozen=True, slots=True)
class NodeRows:
    """One node's result of a statement.

    Attributes:
        node: The node's name.
        rows: The rows, or None if the statement failed.
        reason: Why the statement or the connection failed; None after a success.
    """

    node: str
    rows: pd.DataFrame | None
    reason: str | None = None


def first_sentence(error: BaseException) -> str:
    """Return an error's message in one line.

    Args:
        error: An error of psycopg, or any other.

    Returns:
        PostgreSQL's message with its detail and hint, if present; otherwise the last line of the error.
    """
    if isinstance(error, psycopg.Error) and error.diag.message_primary:
        parts = [error.diag.message_primary, error.diag.message_detail, error.diag.message_hint]
        return " — ".join(part for part in parts if part)
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    return lines[-1] if lines else type(error).__name__


def last_result(cursor: psycopg.Cursor[Any]) -> pd.DataFrame:
    """Fetch the last result set of a cursor.

    Args:
        cursor: A cursor that has executed one or more statements.

    Returns:
        The last result set, or one row with PostgreSQL's status message if there is none.
    """
    rows: pd.DataFrame | None = None
    while True:
        if cursor.description:
            rows = pd.DataFrame(cursor.fetchall(), columns=[column.name for column in cursor.description])
        status = cursor.statusmessage
        if not cursor.nextset():
            break
    return rows if rows is not None else pd.DataFrame({tr("done"): [status]})


def parse_psql(output: str) -> pd.DataFrame:
    """Parse the output of ``psql --csv``.

    A column of ``t`` and ``f`` becomes true and false, and a column of numbers becomes numeric if it would be printed
    the same: the name of a WAL file also consists of digits, and stays a string.

    Args:
        output: The standard output of psql.

    Returns:
        The rows, or one row with the tag of a statement without rows (``CREATE ROLE``).
    """
    text = output.strip("\n")
    if "\n" not in text and (not text or _TAG.fullmatch(text)):
        return pd.DataFrame({tr("done"): [text or tr("nothing to do")]})
    frame = pd.read_csv(io.StringIO(text), dtype=str, keep_default_na=False, na_values=[""])
    return frame.apply(_convert_column) if len(frame) else frame


def _convert_column(column: pd.Series[Any]) -> pd.Series[Any]:
    values = column.dropna()
    if column.isin(["t", "f"]).all():
        return column == "t"
    if len(values) and values.map(_is_printed_as(int)).all():
        return column.astype("Int64")
    if len(values) and values.map(_is_printed_as(float)).all():
        return column.astype(float)
    return column


def _is_printed_as(kind: type[int] | type[float]) -> Callable[[str], bool]:
    def same(text: str) -> bool:
        try:
            return str(kind(text)) == text and abs(kind(text)) < 2**63
        except ValueError:
            return False

    return same


def ask_over_tcp(lab: Any, node: str, sql: str, *, user: str, database: str, timeout: float) -> NodeRows:
    """Connect to a node as an application does, and execute SQL.

    Args:
        lab: The lab that has the node.
        node: The name of the PostgreSQL node.
        sql: One or more statements.
        user: The role that connects.
        database: The database to connect to.
        timeout: Seconds that the statements have.

    Returns:
        The last result. A failure is recorded in it, not raised.
    """
    try:
        with (
            lab.postgres.connect(node, user=user, dbname=database) as connection,
            answer_within(connection, node, timeout),
            connection.cursor() as cursor,
        ):
            cursor.execute(sql)
            return NodeRows(node, last_result(cursor))
    except PostgresUnreachableError as error:
        return NodeRows(node, None, error.reason)
    except (psycopg.Error, LabError) as error:
        return NodeRows(node, None, first_sentence(error))


def ask_all_over_tcp(
    lab: Any, nodes: Sequence[str], sql: str, *, user: str, database: str, timeout: float = STATEMENT_TIMEOUT_SECONDS
) -> list[NodeRows]:
    """Execute SQL on several nodes in parallel, so that one that does not answer does not delay the others.

    Args:
        lab: The lab that has the nodes.
        nodes: The names of the PostgreSQL nodes.
        sql: One or more statements.
        user: The role that connects.
        database: The database to connect to.
        timeout: Seconds that the statements have on each node.

    Returns:
        One result for each node, in order. A failure is recorded in it, not raised.

    Raises:
        CellInterruptedError: A person stopped the cell.
    """
    pool = ThreadPoolExecutor(len(nodes))
    try:
        return list(
            pool.map(lambda node: ask_over_tcp(lab, node, sql, user=user, database=database, timeout=timeout), nodes)
        )
    except KeyboardInterrupt:
        raise CellInterruptedError(nodes) from None
    finally:
        pool.shutdown(wait=False)


def ask_through_psql(
    lab: Any, nodes: Sequence[str], sql: str, *, database: str, timeout: float = STATEMENT_TIMEOUT_SECONDS
) -> list[NodeRows]:
    """Run ``psql`` on nodes as ``postgres``, which works even before connections from outside are allowed.

    Args:
        lab: The lab that has the nodes.
        nodes: The names of the PostgreSQL nodes.
        sql: One or more statements.
        database: The database to connect to.
        timeout: Seconds that each node has.

    Returns:
        One result for each node. A failure is recorded in it, not raised.
    """
    script = (
        f"psql -X --csv -v ON_ERROR_STOP=1 -v SHOW_ALL_RESULTS=off -v VERBOSITY=default "
        f"-d {shlex.quote(database)} -c {shlex.quote(sql)}"
    )
    answers = []
    for result in lab.nodes.try_run(nodes, script, user="postgres", timeout=timeout):
        if result.ok:
            answers.append(NodeRows(result.node, parse_psql(result.stdout)))
        else:
            stderr_lines = [line for line in result.stderr.splitlines() if line.strip()]
            errors = [re.sub(r"^(psql: )?(ERROR|error|FATAL):\s*", "", line) for line in stderr_lines]
            answers.append(NodeRows(result.node, None, errors[0] if errors else result.error or str(result.exited)))
    return answers


def assemble(answers: Sequence[NodeRows]) -> NodeFrame:
    """Combine the results of all nodes.

    Args:
        answers: One result for each node; at least one.

    Returns:
        One frame with the column ``node`` first. A failure is a row too.
    """
    frames = []
    for answer in answers:
        rows = answer.rows if answer.rows is not None else pd.DataFrame({tr("refused"): [answer.reason]})
        rows = rows.copy()
        rows.insert(0, "node", answer.node, allow_duplicates=True)
        frames.append(rows)
    return NodeFrame(pd.concat(frames, ignore_index=True) if len(frames) > 1 else frames[0])
