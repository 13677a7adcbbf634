"""Builds Plotly's layout shapes and annotations over a time axis.

Reference: https://plotly.com/python/reference/layout/shapes/ and https://plotly.com/python/reference/layout/annotations/
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labhelpers.recording.charts.text_layout import FONT_PIXELS

Span = tuple[float, float]


def rectangle(x: Span, y: Span, yref: str, colour: str, **style: Any) -> dict[str, Any]:
    """Build a filled rectangle, by default below the traces.

    Args:
        x: Its two ends on the time axis, in seconds.
        y: Its two ends on the vertical axis.
        yref: Plotly's name for that axis, such as ``y``, ``y3 domain`` or ``paper``.
        **style: Further properties of the shape.
    """
    return {
        "type": "rect",
        **_position(x, y, yref),
        "fillcolor": colour,
        "line": {"width": 0},
        "layer": "below",
    } | style


def line(x: Span, y: Span, yref: str, colour: str, width: float, **style: Any) -> dict[str, Any]:
    """Build a straight line below the traces.

    Args:
        x: Its two ends on the time axis, in seconds.
        y: Its two ends on the vertical axis.
        yref: Plotly's name for that axis.
        width: The line's width, in pixels.
        **style: Further properties of the line, such as ``dash``.
    """
    return {
        "type": "line",
        **_position(x, y, yref),
        "line": {"color": colour, "width": width, **style},
        "layer": "below",
    }


def annotation(x: float, y: float, yref: str, text: str, colour: str, **style: Any) -> dict[str, Any]:
    """Build a text, by default centred on its position.

    Args:
        x: The position on the time axis, in seconds.
        y: The position on the vertical axis.
        yref: Plotly's name for that axis.
        text: The text, with Plotly's subset of HTML.
        **style: Further properties of the annotation, such as ``xanchor``.
    """
    position = {"xref": "x", "x": round(x, 3), "yref": yref, "y": y, "xanchor": "center", "yanchor": "middle"}
    return {**position, "text": text, "showarrow": False, "font": {"size": FONT_PIXELS, "color": colour}, **style}


def text_block(
    lines: Sequence[str], colour: str, yref: str, y: float, shift: Span, font_pixels: int = FONT_PIXELS
) -> dict[str, Any]:
    """Build left-aligned lines of text at a fixed distance from the plot, whatever the figure's width.

    Args:
        lines: The lines, with Plotly's subset of HTML.
        yref: Plotly's name for the vertical axis.
        y: A position on that axis.
        shift: The pixels from that position on the plot's left edge to the text's top left corner, right and up.
        font_pixels: The size of the font.
    """
    anchors = {"xref": "paper", "xanchor": "left", "yanchor": "top", "align": "left", "borderpad": 0}
    font = {"size": font_pixels, "color": colour}
    return annotation(0, y, yref, "<br>".join(lines), colour, **anchors, xshift=shift[0], yshift=shift[1], font=font)


def _position(x: Span, y: Span, yref: str) -> dict[str, Any]:
    return {"xref": "x", "x0": round(x[0], 3), "x1": round(x[1], 3), "yref": yref, "y0": y[0], "y1": y[1]}
