"""Puts a static figure into the notebook, so that it can be read later without a kernel.

Three forms in one output: Plotly's data (which JupyterLab draws), HTML (drawn by plotly.js if the page has it, else a
picture with the summary), and the summary as plain text. A widget would be empty when reopened, and would add
megabytes.
"""

from __future__ import annotations

import hashlib
import json
import re
from base64 import b64decode, b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.recording.charts.svg import WIDTH, picture

if TYPE_CHECKING:
    from plotly.graph_objects import Figure

PLOTLY_MIME = "application/vnd.plotly.v1+json"
LARGEST_BYTES = 300_000
"""The limit for all forms of one figure together. Tests check it, also for an hour's recording."""
CONFIG = {"responsive": True, "displaylogo": False, "displayModeBar": False}

_OWN_COLOURS = ' style="background:#fff;color:#222"'
"""An image does not inherit the page's colours, and must be legible on a dark one."""
_BASE64 = "(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?"
_IMAGE = re.compile(rf'<img src="data:image/svg\+xml;base64,({_BASE64})"[^>]*><small>[^<]*</small>')
_DRAW = Path(__file__).with_suffix(".js").read_text(encoding="utf-8")
"""Replaces the picture of the figure FIGURE_ID with a chart, if the page has plotly.js."""


def bundle(figure: Figure, summary: str) -> dict[str, Any]:
    """Build the MIME bundle of a static figure, which is smaller than ``LARGEST_BYTES`` for our figures.

    Args:
        figure: The Plotly figure.
        summary: The text for the caption and for the plain-text form.

    Returns:
        Plotly's data, HTML and plain text, by MIME type.
    """
    document = {**json.loads(figure.to_json()), "config": CONFIG}
    document["layout"].pop("template", None)
    embedded = script_json(document)
    identity = "workshop-" + hashlib.sha256(embedded.encode()).hexdigest()[:12]
    html = Markup(
        '<figure id="{identity}" style="margin:0"><div class="drawn"></div><div class="still">{image}</div>'
        '<figcaption>{summary}</figcaption><script type="application/json">{embedded}</script>'
        "<script>{script}</script></figure>"
    ).format(
        identity=identity,
        image=_image(picture(document, identity), summary),
        summary=summary,
        embedded=embedded,
        script=Markup(_DRAW.replace("FIGURE_ID", identity)),
    )
    return {PLOTLY_MIME: document, "text/html": html, "text/plain": summary}


def script_json(figure: Mapping[str, Any]) -> Markup:
    """Return a figure as JSON that cannot close its script element."""
    from jinja2.utils import htmlsafe_json_dumps

    return htmlsafe_json_dumps(figure, separators=(",", ":"), ensure_ascii=False)


def has_picture(forms: Mapping[str, Any]) -> bool:
    """Return whether an output comes from ``bundle``. Other Plotly figures are beyond what ``svg.py`` can draw."""
    return PLOTLY_MIME in forms and 'class="still"' in "".join(forms.get("text/html", ""))


def _image(svg: str, summary: str) -> Markup:
    """Return a picture as an ``<img>``. In an untrusted notebook, JupyterLab removes an inline ``<svg>``."""
    data = b64encode(svg.replace("<svg", f"<svg{_OWN_COLOURS}", 1).encode()).decode()
    hint = tr("For an interactive chart, run “Trust Notebook” (Ctrl+Shift+C in JupyterLab) if you trust this file.")
    return Markup(
        '<img src="data:image/svg+xml;base64,{}" alt="{}" width="{:g}" style="display:block;max-width:100%"/>'
        "<small>{}</small>"
    ).format(data, summary, WIDTH, hint)


def with_inline_picture(html: str) -> str:
    """Return a figure's HTML with its picture as an ``<svg>``, which takes the colours of the book or the slides.

    Args:
        html: The HTML form of a notebook's output. The result is no more trustworthy than that.
    """
    return _IMAGE.sub(lambda image: b64decode(image[1]).decode(errors="replace").replace(_OWN_COLOURS, "", 1), html)


def show_frozen(
    figure: Figure, summary: str, display_id: str | None = None, *, report: Mapping[str, Any] | None = None
) -> None:
    """Display a static figure or, outside a notebook, print its summary.

    Args:
        figure: The Plotly figure.
        summary: The text for the caption and for the plain-text form.
        display_id: The id of an existing output to replace; None for a new output.
        report: Data for the report of a batch run, which is stored in the output's metadata (see
            ``labhelpers.course.execution.executor.findings``).
    """
    from IPython.core.getipython import get_ipython
    from IPython.display import display, update_display

    metadata = {"workshop": dict(report)} if report else None
    if get_ipython() is None:
        print(summary)
    elif display_id is not None:
        update_display(bundle(figure, summary), raw=True, display_id=display_id, metadata=metadata)
    else:
        display(bundle(figure, summary), raw=True, metadata=metadata)
