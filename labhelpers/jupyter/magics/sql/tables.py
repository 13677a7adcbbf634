"""Combines the nodes' results of ``%%sql``: as a table that shows psql's texts, and as a DataFrame to compute with."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import zip_longest
from typing import Any

import pandas as pd
from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.common.output_buffer import shortened
from labhelpers.jupyter.magics.sql.execution import Column, NodeRows
from labhelpers.jupyter.widgets.display import markup

SHOWN_ROWS = 40
LONGEST_VALUE = 2_000
"""The number of characters that are shown of a value; the DataFrame has all of it."""
_NUMBER = re.compile(r"(-?(\d+(\.\d+)?(e[-+]\d+)?|Infinity|NaN))?")


class NodeFrame(pd.DataFrame):
    """A DataFrame that is shown as psql shows a result: without an index, and with nothing for NULL."""

    @property
    def _constructor(self) -> type[NodeFrame]:
        return NodeFrame

    def _texts(self) -> tuple[list[list[str]], list[bool], str]:
        """Return the header and the first rows, whether each column holds numbers, and a note on the other rows."""
        values = self.head(SHOWN_ROWS).itertuples(index=False, name=None)
        rows = [[_text(value) for value in row] for row in values]
        is_numeric = [all(_NUMBER.fullmatch(row[index]) for row in rows) for index in range(len(self.columns))]
        note = tr("… {more} more rows", more=len(self) - len(rows)) if len(self) > len(rows) else ""
        return [[str(name) for name in self.columns], *rows], is_numeric, note

    def _repr_html_(self) -> str:
        (header, *rows), is_numeric, note = self._texts()
        cell = "padding:2px 18px 2px 0;border:none;vertical-align:top;white-space:pre-wrap;text-align:"

        def row_html(tag: str, texts: Iterable[str], style: str = "") -> Markup:
            cells = (
                markup('<{tag} style="{};{}">{}</{tag}>', cell + ("right" if right else "left"), style, text, tag=tag)
                for text, right in zip(texts, is_numeric, strict=True)
            )
            return markup('<tr style="background-color:transparent">{}</tr>', Markup().join(cells))

        head = row_html("th", header, "border-bottom:1px solid rgba(128,128,128,0.4)")
        body = Markup().join(row_html("td", row) for row in rows)
        table = markup('<table style="border:none;margin:2px 0"><thead>{}</thead><tbody>{}</tbody></table>', head, body)
        return table + (note and markup('<div style="{MUTED}">{}</div>', note))

    def __repr__(self) -> str:
        rows, is_numeric, note = self._texts()
        lines = [line for row in rows for line in zip_longest(*(text.split("\n") for text in row), fillvalue="")]
        widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
        template = "  ".join(
            f"{{:{'>' if right else '<'}{width}}}" for right, width in zip(is_numeric, widths, strict=True)
        )
        return "\n".join([*(template.format(*line).rstrip() for line in lines), note]).rstrip("\n")


def _text(value: Any) -> str:
    return "" if pd.isna(value) is True else shortened(str(value), LONGEST_VALUE)


def text_frame(results: Sequence[NodeRows]) -> NodeFrame:
    """Combine the results of all nodes for display.

    Args:
        results: One result for each node; at least one.

    Returns:
        The values as PostgreSQL prints them, after a column that names the node. A failure is a row too.
    """
    (_, *names), columns = _combined(results, convert=False)
    return NodeFrame(zip(*columns, strict=True), columns=[tr("node"), *names], dtype=object)


def value_frame(results: Sequence[NodeRows]) -> pd.DataFrame:
    """Combine the results of all nodes for computing.

    Args:
        results: One result for each node; at least one.

    Returns:
        The rows of ``text_frame``, in which booleans and numbers have their types and NULL is a missing value.
    """
    names, columns = _combined(results, convert=True)
    series = [pd.Series(values, dtype=_dtype(values)) for values in columns]
    return pd.concat(series, axis="columns").set_axis(names, axis="columns")


def _dtype(values: Sequence[object]) -> Any:
    """Choose a column's dtype. By itself, pandas would round integers to floats beside a NULL."""
    kinds = {type(value) for value in values if value is not None}
    if kinds == {bool}:
        return "boolean" if None in values else bool
    if kinds == {int}:
        return "Int64" if None in values else "int64"
    return float if kinds == {float} else object


def _combined(results: Sequence[NodeRows], *, convert: bool) -> tuple[list[str], list[list[object]]]:
    """Return the names and values of all columns. Columns of the same name are matched by their order."""
    table: dict[tuple[str, int], list[object]] = {}
    row_count = 0
    for result in results:
        columns = result.columns if result.reason is None else [Column(tr("refused"), [result.reason])]
        nodes = Column("node", [result.node] * (len(columns[0].texts) if columns else 0))
        occurrences: Counter[str] = Counter()
        for column in (nodes, *columns):
            occurrences[column.name] += 1
            values = table.setdefault((column.name, occurrences[column.name]), [None] * row_count)
            values += [column.converter(text) if convert and text is not None else text for text in column.texts]
        row_count += len(nodes.texts)
        for values in table.values():
            values += [None] * (row_count - len(values))
    return [name for name, _ in table], list(table.values())
