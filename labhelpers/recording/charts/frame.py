"""Lays out what all figures share: the paper, the headline above the plot, and the legend below it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Any

from labhelpers.recording.charts.headline import Headline
from labhelpers.recording.charts.palette import CLEAR, FAINT, PAPER, TEXT
from labhelpers.recording.charts.shapes import text_block
from labhelpers.recording.charts.text_layout import FONT, FONT_PIXELS, LINE_HEIGHT, wrap

NARROWEST_PIXELS = 440
"""A static figure stretches to its pane. Its texts are wrapped for a notebook beside the panel, at 1024 px."""
PADDING = 6
RIGHT_MARGIN = 18
TIME_AXIS_PIXELS = 44
HEADLINE_PIXELS = 16


@dataclass(frozen=True, slots=True)
class Frame:
    """The texts around a plot, wrapped into lines.

    Attributes:
        headline: The headline, as it was before wrapping.
        findings: The lines in large type.
        details: The lines in small type.
        legend: The lines below the time axis.
    """

    headline: Headline
    findings: Sequence[str]
    details: Sequence[str]
    legend: Sequence[str]

    @classmethod
    def wrapped(cls, headline: Headline, legend: Sequence[str], width: float) -> Frame:
        """Wrap the texts of a figure.

        Args:
            legend: The entries of the legend, with Plotly's subset of HTML.
            width: The width of the figure, in pixels.
        """
        pixels = width - 2 * PADDING
        findings, details = (
            [escape(text, quote=False) for text in part] for part in (headline.findings, headline.details)
        )
        legend_lines = wrap(legend, pixels - PADDING, separator="\u00a0" * 4)
        return cls(headline, wrap(findings, pixels, HEADLINE_PIXELS), wrap(details, pixels), legend_lines)

    @property
    def top(self) -> int:
        """The height of the headline, in pixels."""
        return 2 * PADDING + _height(self.findings, HEADLINE_PIXELS) + _height(self.details)

    @property
    def bottom(self) -> int:
        """The height of the time axis and the legend, in pixels."""
        return TIME_AXIS_PIXELS + _height(self.legend) + PADDING

    def layout(self, left: int, gap: int, plot_height: float, annotations: Sequence[dict[str, Any]]) -> dict[str, Any]:
        """Build a Plotly layout without its axes.

        Args:
            left: The margin for the labels of the vertical axes, in pixels.
            gap: The pixels between the headline and the plot.
            plot_height: The height of the plot, in pixels.

        Returns:
            The layout. Its ``meta`` is the headline as plain text.
        """
        x, top = PADDING - left, self.top + gap
        below_findings = top - PADDING - _height(self.findings, HEADLINE_PIXELS) - 2
        blocks = [
            text_block(self.findings, TEXT, "paper", 1, (x, top - PADDING), HEADLINE_PIXELS),
            text_block(self.details, FAINT, "paper", 1, (x, below_findings)),
            text_block(self.legend, TEXT, "paper", 0, (x, -TIME_AXIS_PIXELS)),
        ]
        return {
            "autosize": True, "height": round(top + plot_height + self.bottom), "showlegend": False,
            "paper_bgcolor": PAPER, "plot_bgcolor": CLEAR, "font": {"family": FONT, "size": FONT_PIXELS, "color": TEXT},
            "margin": {"l": left, "r": RIGHT_MARGIN, "t": top, "b": self.bottom, "pad": 3, "autoexpand": False},
            "annotations": [*(block for block in blocks if block["text"]), *annotations],
            "hovermode": "closest", "meta": str(self.headline),
        }  # fmt: skip


def horizontal_axis(begin: float, end: float, ticks: dict[float, str], title: str) -> dict[str, Any]:
    """Build the layout of a time axis.

    Args:
        begin: The position of its left end.
        end: The position of its right end.
        ticks: The labels, by position.
        title: The text below the ticks.

    Returns:
        Plotly's ``xaxis``.
    """
    return {
        "range": [begin, end], "tickvals": list(ticks), "ticktext": list(ticks.values()), "tickangle": 0,
        "tickfont": {"color": FAINT}, "showgrid": False, "zeroline": False,
        "title": {"text": title, "font": {"size": FONT_PIXELS, "color": FAINT}, "standoff": 4},
    }  # fmt: skip


def row_axis(labels: Sequence[str]) -> dict[str, Any]:
    """Build the layout of a vertical axis with named rows.

    Args:
        labels: The names of the rows from the top, which are at the positions 0, 1, 2, …

    Returns:
        Plotly's ``yaxis``.
    """
    ticks = {"tickvals": list(range(len(labels))), "ticktext": list(labels)}
    return {**ticks, "range": [len(labels) - 0.5, -0.5], "showgrid": False, "zeroline": False, "fixedrange": True}


def _height(lines: Sequence[str], font_pixels: int = FONT_PIXELS) -> int:
    return round(len(lines) * font_pixels * LINE_HEIGHT)
