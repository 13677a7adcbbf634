"""Extracts the charts of an executed notebook, for a page with its own plotly.js."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labhelpers.recording.charts.embedding import CONFIG, PLOTLY_MIME, has_picture, script_json
from labhelpers.recording.charts.svg import picture
from labhelpers.recording.charts.text_layout import with_joined_units
from labhelpers.trainer.own_figures import split_title

HEADING = re.compile(r"^```.*?^```|^##+ ([^\n]+)", re.M | re.S)
"""A heading below the chapter's. The first alternative skips the comments in a block of commands."""


@dataclass(frozen=True, slots=True)
class Chart:
    """One figure of an executed notebook.

    Attributes:
        data: Plotly's JSON, escaped for a script element.
        still: The same figure as SVG, for printing and for browsers that run no script; empty for a user's own figure.
        caption: The figure's plain-text form.
        heading: The heading of its section; empty if there is none.
        title: The title that a user gave it; empty if there is none.
    """

    data: str
    still: str
    caption: str
    heading: str
    title: str


def charts_of(notebook: Path) -> tuple[Chart, ...]:
    """Extract the charts of a notebook.

    Returns:
        The charts in order; none if the file does not exist.
    """
    if not notebook.exists():
        return ()
    stat = notebook.stat()
    return _read(notebook, stat.st_mtime_ns, stat.st_size)


@lru_cache(maxsize=64)
def _read(notebook: Path, changed_ns: int, size: int) -> tuple[Chart, ...]:
    cells = json.loads(notebook.read_text(encoding="utf-8"))["cells"]
    charts: list[Chart] = []
    heading = ""
    for cell in cells:
        if cell["cell_type"] == "markdown":
            heading = [heading, *filter(None, HEADING.findall("".join(cell["source"])))][-1].replace("`", "")
        for forms in (output.get("data", {}) for output in cell.get("outputs", [])):
            if figure := forms.get(PLOTLY_MIME):
                still = picture(figure, f"{notebook.stem}-{len(charts) + 1}") if has_picture(forms) else ""
                caption = with_joined_units("".join(forms.get("text/plain", "")))
                title, figure = split_title(figure)
                charts.append(Chart(script_json({**figure, "config": CONFIG}), still, caption, heading, title))
    return tuple(charts)


def plotly_js() -> str:
    """Return the source of plotly.js (5 MB), which a page includes once for all its charts."""
    from plotly.offline import get_plotlyjs

    return str(get_plotlyjs())
