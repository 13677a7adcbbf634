"""Extracts the charts of an executed notebook, for a page with its own plotly.js."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labhelpers.recording.charts.embedding import PLOTLY_MIME, has_picture, script_json
from labhelpers.recording.charts.svg import picture


@dataclass(frozen=True, slots=True)
class Chart:
    """One figure of an executed notebook.

    Attributes:
        data: Plotly's JSON, escaped for a script element.
        still: The same figure as SVG, for printing and for browsers that run no script; empty for a user's own figure.
        caption: The figure's plain-text form.
    """

    data: str
    still: str
    caption: str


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
    outputs = [output for cell in cells for output in cell.get("outputs", []) if PLOTLY_MIME in output.get("data", {})]
    charts = []
    for position, output in enumerate(outputs, start=1):
        figure, caption = output["data"][PLOTLY_MIME], output["data"].get("text/plain", "")
        still = picture(figure, f"{notebook.stem}-{position}") if has_picture(output["data"]) else ""
        charts.append(Chart(script_json(figure), still, caption if isinstance(caption, str) else "".join(caption)))
    return tuple(charts)


def plotly_js() -> str:
    """Return the source of plotly.js (5 MB), which a page includes once for all its charts."""
    from plotly.offline import get_plotlyjs

    return str(get_plotlyjs())
