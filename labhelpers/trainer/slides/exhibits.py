"""Renders the output of a cell for a slide: a chart, a table, a picture, or a command with what it printed."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from itertools import accumulate, chain
from typing import Any
from zlib import crc32

from markupsafe import Markup, escape

from labhelpers.recording.charts.embedding import PLOTLY_MIME, has_picture
from labhelpers.recording.charts.frame import HEADLINE_PIXELS, PADDING, TIME_AXIS_PIXELS
from labhelpers.recording.charts.incident import MARKERS_PIXELS
from labhelpers.recording.charts.svg import WIDTH, picture
from labhelpers.trainer.book.cells import is_status
from labhelpers.trainer.book.chapter import make_inert
from labhelpers.trainer.book.code_listing import Listing, listings
from labhelpers.trainer.book.outputs import PICTURES
from labhelpers.trainer.book.tables import split_columns
from labhelpers.trainer.policy import without_navigation

PAGE_WIDTH = 1160
"""Pixels between the margins of a slide that shows an output, as in ``deck.css``."""
CHART_SCALE = PAGE_WIDTH / WIDTH
"""It makes a chart's labels of 12 pixels half as large as the slide's text."""
LEAST_PLOT_SHARE = 0.62
"""At this share of a plot's usual height, the bands' headings just fit between them."""
TABLE_FONT_PIXELS = 19
CAPTION_LINE_PIXELS, CAPTION_CHARACTERS, ENTRY_GAP_CHARACTERS = 27, 105, 3
TERMINAL_FONT_PIXELS = range(26, 16, -1)
WRAPPED_COMMAND_PIXELS = 22
"""A long command shrinks the font to this size, and then wraps."""
CHARACTER_WIDTH, LINE_HEIGHT, TERMINAL_PADDING = 0.605, 1.3, 40
"""A monospace character's size, in font sizes, and the pixels around the text."""
NOISE = re.compile(r"\s*(\$ .*|\[[^]]*\d+(?:[.,]\d+)?\s?m?s\])?")
"""An empty line, a command's duration, and the line with which ``%watch`` repeats its command."""
LOG_LINE = re.compile(r"\b(INFO|WARNING|ERROR|CRITICAL|LOG|DETAIL|FATAL|PANIC):")


def exhibit(cell: Mapping[str, Any], height: int, options: Mapping[str, str]) -> str | None:
    """Return a cell's last chart, else its tables, else its last picture, else its command and text; or None.

    Args:
        height: The pixels that the slide's own text leaves.
        options: The slide's metadata. Its regular expressions ``lines`` and ``columns`` trim a text.
    """
    from bs4 import BeautifulSoup

    outputs = [output for output in reversed(cell["outputs"]) if not is_status(output)]
    forms = [output.get("data") or {"text/plain": output.get("text", "")} for output in outputs]
    charts = (_chart(form[PLOTLY_MIME], form.get("text/plain", ""), height) for form in forms if has_picture(form))
    pictures = (
        Markup('<p class="workshop-figure"><img alt="" src="data:{};base64,{}"></p>').format(mime, form[mime])
        for form in forms
        for mime in PICTURES
        if mime in form
    )
    source = re.sub(r"\A%%solution.*\n", "", cell["source"])
    commands = [listing for listing in listings(source) if not listing.is_python]
    texts = [form.get("text/plain", "") for form in reversed(forms)] or [""]
    html = (
        next(charts, None)
        or (None if commands else _tables([form.get("text/html", "") for form in reversed(forms)]))
        or next(pictures, None)
        or _terminal(commands, texts, height, options)
    )
    if html is None:
        return None
    soup = BeautifulSoup(str(html), "html.parser")
    make_inert(soup)
    # reveal.js opens frames for attributes such as data-background-iframe, and parses an <aside> again as notes.
    return re.sub(r"(?i)<(?=aside)|(?<=data)-", lambda match: f"&#{ord(match[0])};", without_navigation(str(soup)))


def _tables(outputs: Sequence[str]) -> str | None:
    """Return the tables of these HTML outputs in parts of the slide's width. ``deck.js`` continues them on others."""
    from bs4 import BeautifulSoup

    soups = [BeautifulSoup(html, "html.parser") for html in outputs]
    highlights = [style for soup in soups for style in soup.select("style:has(+ table[id^='T_'])")]  # of pandas
    tables = (table for soup in soups for table in soup.select("table") if not table.find_parent("table"))
    parts = [part for table in tables for part in split_columns(table, PAGE_WIDTH / TABLE_FONT_PIXELS)]
    return f'<div class="table">{"".join(map(str, [*highlights, *parts]))}</div>' if parts else None


def _chart(figure: Mapping[str, Any], summary: str, height: int) -> str:
    """Draw a chart at the slide's width. Its headline and legend become text, and its plot takes the height left.

    A plot that needs more height is drawn at a smaller scale.
    """
    layout = figure["layout"]
    blocks = [note for note in layout.get("annotations", ()) if note["xref"] == note["yref"] == "paper"]
    labels = [note for note in layout.get("annotations", ()) if note not in blocks]
    headline = " ".join(_phrases([note for note in blocks if note["font"]["size"] == HEADLINE_PIXELS]))
    entries = _phrases([note for note in blocks if note["y"] == 0])
    legend = " ".join(f'<span class="entry">{entry}</span>' for entry in entries)
    lines = _line_count(headline.split(), 1) + _line_count(entries, ENTRY_GAP_CHARACTERS)
    margin = {**layout["margin"], "t": 2 * MARKERS_PIXELS - 3 if labels else PADDING, "b": TIME_AXIS_PIXELS - 4}
    room, margins = max(height - lines * CAPTION_LINE_PIXELS, height / 3, 1), margin["t"] + margin["b"]
    usual = layout["height"] - layout["margin"]["t"] - layout["margin"]["b"]
    scale = min(CHART_SCALE, room / (LEAST_PLOT_SHARE * usual + margins))
    fitted = {
        **layout,
        "margin": margin,
        "annotations": labels,
        "height": round(min(2 * usual + margins, room / scale)),
    }
    svg = picture({**figure, "layout": fitted}, f"chart-{crc32(summary.encode())}", round(PAGE_WIDTH / scale))
    svg = svg.replace("<svg", f'<svg aria-label="{escape(summary)}"', 1)
    return f'<div class="chart"><p class="headline">{headline}</p>{svg}<p>{legend}</p></div>'


def _phrases(blocks: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the lines of a chart's texts as HTML; of its legend, the entries."""
    phrases = (phrase for block in blocks for phrase in re.split("<br>|\u00a0{4}", block["text"]))
    other_tag = r'<(?!/?b>|/span>|span style="color:#\w{6}">)'
    return [re.sub(other_tag, "&lt;", phrase) for phrase in phrases]


def _line_count(phrases: Sequence[str], gap_characters: int) -> int:
    """Estimate the lines of a caption that breaks only between these phrases."""
    count, room = 0, 0
    for phrase in phrases:
        length = len(re.sub("<[^>]*>", "", phrase))
        if length > room:
            count, room = count + 1, CAPTION_CHARACTERS
        room -= length + gap_characters
    return count


def _terminal(commands: Sequence[Listing], texts: Sequence[str], height: int, options: Mapping[str, str]) -> str | None:
    """Show a cell's commands and the chosen lines of their output."""
    first, *others = ([line.rstrip() for line in text.splitlines() if not NOISE.fullmatch(line)] for text in texts)
    if commands and sum(not line.startswith(" ") for line in first) == 1:  # one node, which the caption names
        first = [line[first[0].find(" ") + 1 :] for line in first]
    elif commands and "lines" in options:
        first = list(accumulate(first, _with_node))
    lines = list(chain(first, *others))
    shown = [line for line in lines if re.search(options.get("lines", ""), line)]
    if "columns" in options:
        shown = _with_columns(shown, options["columns"])
    if not shown:
        return None
    if len(shown) < len(lines):
        shown.append("…")
    typed = [line for listing in commands for line in ("…", *listing.body.splitlines())]  # a caption takes one row
    parts = [Markup("<small>{0.caption}</small>\n<b>{0.body}</b>").format(listing) for listing in commands]
    text = Markup().join(Markup("<span>{}\n</span>").format(row) for row in (*parts, *shown))  # for deck.js
    return Markup('<pre class="terminal" style="font-size:{}px">{}</pre>').format(
        _font_size(typed, shown, height), text
    )


def _with_node(above: str, line: str) -> str:
    """Repeat the node's name, which only the first line of its output has."""
    node = above.partition(" ")[0]
    return node + line[len(node) :] if line.startswith(" " * len(node)) else line


def _font_size(typed: Sequence[str], shown: Sequence[str], height: int) -> int:
    """Return the largest font at which the lines fit the height, and only commands and log messages wrap."""
    for size in TERMINAL_FONT_PIXELS:
        columns = (PAGE_WIDTH - TERMINAL_PADDING) // (size * CHARACTER_WIDTH)
        rows = sum(math.ceil(len(line) / columns) for line in (*typed, *shown))
        unbroken = [line for line in shown if not LOG_LINE.search(line)]
        if size > WRAPPED_COMMAND_PIXELS:
            unbroken += typed
        is_wrapped = any(len(line) > columns for line in unbroken)
        if rows * size * LINE_HEIGHT <= height - TERMINAL_PADDING and not is_wrapped:
            break
    return size


def _with_columns(lines: Sequence[str], pattern: str) -> list[str]:
    """Keep those columns of a table drawn with ``|`` whose heading matches, and mark the cut; empty if none does."""
    headings = next((line.split("|") for line in lines if line.startswith("|")), [])
    kept = [index for index, heading in enumerate(headings) if re.fullmatch(pattern, heading.strip())]
    if not kept:
        return []
    rows = (line.split("|") for line in lines)
    return ["|".join(["", *(row[index] for index in kept), " …"] if len(row) == len(headings) else row) for row in rows]
