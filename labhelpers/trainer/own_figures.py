"""Prepares a user's own Plotly figure for the book and the report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from markupsafe import Markup

TOP_MARGIN = 40
"""Plotly's default leaves room for a title."""


def split_title(figure: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]]:
    """Return a figure's title as plain text, and the figure without it. A page wraps a text, which Plotly cuts off."""
    match figure:
        case {"layout": {"title": {"text": str(text), **title}, **layout}}:
            subtitle = title.get("subtitle", {}).get("text", "")
            words = Markup(f"{text} {subtitle}".replace("<br", " <br")).striptags()
            return words, {**figure, "layout": layout | {"margin": {"t": TOP_MARGIN, **layout.get("margin", {})}}}
    return "", figure
