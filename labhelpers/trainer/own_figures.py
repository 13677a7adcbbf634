"""Prepares a user's own Plotly figure for the book and the report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from markupsafe import Markup

TOP_MARGIN = 40
"""Plotly's default leaves room for a title."""


def split_title(figure: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]]:
    """Return a figure's title as plain text, and the figure without it. A page wraps a text, which Plotly cuts off."""
    layout = dict(figure.get("layout", {}))
    title = layout.pop("title", None)
    if not isinstance(title, dict) or not title.get("text"):
        return "", figure
    text = f"{title['text']} {title.get('subtitle', {}).get('text', '')}"
    layout["margin"] = {"t": TOP_MARGIN, **layout.get("margin", {})}
    return Markup(text.replace("<br", " <br")).striptags(), {**figure, "layout": layout}
