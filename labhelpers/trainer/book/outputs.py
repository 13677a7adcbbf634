"""Renders a cell's output for a page that has no kernel and no network.

**Invariant.** No output disappears silently: where it cannot be shown, a notice takes its place.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.recording.charts.embedding import CONFIG, PLOTLY_MIME, script_json, with_inline_picture
from labhelpers.recording.charts.text_layout import with_joined_units
from labhelpers.trainer.own_figures import split_title

PICTURES = ("image/png", "image/jpeg", "image/gif")
PLAIN_FIGURE = '<figure class="chart plain">'
"""The beginning of a figure without a picture, which only plotly.js can show."""
ACTIVE = "script:not([type='application/json']), iframe, object, embed, audio, video, img[src^='http']"
"""What a page's policy keeps from running or loading."""
SVG_TRACES = {"scattergl": "scatter", "scatterpolargl": "scatterpolar"}
"""Plotly Express switches to WebGL above 1,000 points, and a page's policy refuses the code that WebGL compiles."""
UNAVAILABLE_TRACES = frozenset({
    "scatter3d", "surface", "mesh3d", "cone", "streamtube", "volume", "isosurface", "parcoords", "splom",
    "scattergeo", "scattermap", "scattermapbox", "densitymap", "densitymapbox", "choropleth", "choroplethmap",
    "choroplethmapbox",
})  # fmt: skip
"""These need WebGL, or maps from the network."""


def best_form(data: Mapping[str, Any]) -> str:
    """Render a cell's output in the richest form that the page can show. For a widget, that is its static picture.

    Args:
        data: The output's forms, by MIME type.
    """
    from bs4 import BeautifulSoup
    from nbconvert.filters import ansi2html, markdown2html

    text, html = _joined(data.get("text/plain", "")), _joined(data.get("text/html", ""))
    if PLOTLY_MIME in data:
        return _chart(data[PLOTLY_MIME], html, text)
    if "text/html" in data:
        return f'<div class="html">{html}</div>{_notice() if BeautifulSoup(html, "html.parser").select(ACTIVE) else ""}'
    if "text/markdown" in data:
        return f'<div class="html">{markdown2html(_joined(data["text/markdown"]))}</div>'
    if "image/svg+xml" in data:
        return f'<div class="html">{_joined(data["image/svg+xml"])}</div>'
    for mime in PICTURES:
        if mime in data:
            return str(Markup('<img alt="{}" src="data:{};base64,{}">').format(text, mime, _joined(data[mime]).strip()))
    shown = f'<pre class="text">{ansi2html(text)}</pre>' if text else ""
    return f"{shown}{_notice()}" if data.keys() - {"text/plain"} else shown


def error_text(output: Mapping[str, Any]) -> str:
    """Return the text of an error output.

    Args:
        output: An output of the type ``error``, in nbformat's structure.

    Returns:
        The traceback or, for the workshop's own errors, the name and the message.
    """
    return "\n".join(output["traceback"]) or f"{output['ename']}: {output['evalue']}"


def _notice() -> Markup:
    text = tr("This page can't show this output in full. Open the notebook in JupyterLab to see it.")
    return Markup('<p class="notice">{}</p>').format(text)


def _chart(figure: Mapping[str, Any], html: str, summary: str) -> str:
    """Render a figure for charts.js. Ours comes with a picture; a ``plain`` one has a notice until it is drawn."""
    from bs4 import BeautifulSoup

    title, figure = split_title(figure)
    if still := BeautifulSoup(with_inline_picture(html), "html.parser").select_one(".still"):
        still["aria-hidden"] = "true"  # the caption has the same text
        classes, picture = "chart", Markup(still)
    else:
        traces = [{**trace, "type": trace.get("type", "scatter")} for trace in figure.get("data", ())]
        if any(trace["type"] in UNAVAILABLE_TRACES for trace in traces):
            return _notice()
        traces = [{**trace, "type": SVG_TRACES.get(trace["type"], trace["type"])} for trace in traces]
        figure = {**figure, "data": traces, "config": CONFIG}  # Plotly's own toolbar offers to upload the data
        classes, picture = "chart plain", Markup('<div class="still">{}</div>').format(_notice())
    return Markup(
        '<figure class="{}"><p class="title">{}</p><div class="canvas"><div class="drawn"></div>{}</div>'
        '<figcaption>{}</figcaption><script type="application/json">{}</script></figure>'
    ).format(classes, title, picture, with_joined_units(summary), script_json(figure))


def _joined(value: Any) -> str:
    return "".join(value) if isinstance(value, list) else str(value)
