"""Splits a table that is too wide for a slide or for paper, where nothing scrolls."""

from __future__ import annotations

import re
from copy import copy
from itertools import groupby, takewhile, zip_longest
from typing import TYPE_CHECKING

from markupsafe import escape

from labhelpers.recording.charts.text_layout import text_width

if TYPE_CHECKING:
    from bs4 import Tag

PADDING_EMS, WIDEST_CELL_EMS = 1, 40
"""As in ``book.css`` and ``deck.css``."""
CELL_LINES = 6
"""A column is wide enough for its longest text to take about this many lines."""
WIDEST_SPAN = 1000
"""Browsers have the same limit."""
ROW_NUMBER = re.compile(r"\d*|\.\.\.")
"""A cell of pandas' default index: its empty heading, a number, or the mark of omitted rows."""


def split_columns(table: Tag, width_ems: float) -> list[Tag]:
    """Return copies of a table that share out its columns. Each repeats the columns that name the rows.

    These are the index, and the first column of data if the index only numbers the rows. A cell that spans rows is
    repeated in each of them, so that a copy can continue after any row.
    """
    grid = _grid(table)
    columns = [[cell for cell in column if cell] for column in zip_longest(*grid)]
    widths = [max(map(_width, column)) for column in columns]
    index_size = sum(1 for _ in takewhile(lambda column: column[-1].name == "th", columns))
    if all(ROW_NUMBER.fullmatch(cell.get_text(strip=True)) for column in columns[:index_size] for cell in column):
        index_size = min(index_size + 1, len(columns))
    repeated = [number for number in range(index_size) if sum(widths[: number + 1]) < width_ems / 3]
    parts = [[*repeated]]
    for number in range(len(repeated), len(columns)):
        if parts[-1] != repeated and sum(widths[column] for column in (*parts[-1], number)) > width_ems:
            parts.append([*repeated])
        parts[-1].append(number)
    return [
        _with_cells(table, [[row[number] for number in part if number < len(row)] for row in grid]) for part in parts
    ]


def _rows(table: Tag) -> list[Tag]:
    return [row for row in table.select("tr") if row.find_parent("table") is table]


def _grid(table: Tag) -> list[list[Tag]]:
    """Return the cell at each position. One that spans several positions is at each of them."""
    rows = _rows(table)
    grid: list[dict[int, Tag]] = [{} for _ in rows]
    for number, row in enumerate(rows):
        column = 0
        for cell in row.find_all(["th", "td"], recursive=False):
            while column in grid[number]:
                column += 1
            for cells in grid[number : number + _span(cell, "rowspan")]:
                cells |= dict.fromkeys(range(column, column + _span(cell, "colspan")), cell)
    return [[cells[column] for column in sorted(cells)] for cells in grid]


def _span(cell: Tag, attribute: str) -> int:
    digits = re.match(r"[1-9][0-9]{0,3}", str(cell.get(attribute, "")))
    return min(int(digits[0]), WIDEST_SPAN) if digits else 1


def _width(cell: Tag) -> float:
    """Estimate the ems that a cell needs of each of its columns, so that no word is broken."""
    words = [text_width(escape(word), 1) for word in re.split("[ \n\u200b]", cell.get_text(" "))]
    boldness = 1.1 if cell.name == "th" else 1
    return min(boldness * max(*words, sum(words) / CELL_LINES) / _span(cell, "colspan"), WIDEST_CELL_EMS) + PADDING_EMS


def _with_cells(table: Tag, grid: list[list[Tag]]) -> Tag:
    part = copy(table)
    for row, cells in zip(_rows(part), grid, strict=True):
        row.clear()
        for _, positions in groupby(cells, id):
            cell, *others = positions
            cell = copy(cell)
            del cell["rowspan"], cell["colspan"]
            if others:
                cell["colspan"] = str(len(others) + 1)
            row.extend([cell, "\n"])
    return part
