"""Estimates the width of texts, and wraps them into lines: Plotly does neither."""

from __future__ import annotations

import re
from collections.abc import Iterable
from html import unescape

FONT = "system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', sans-serif"
FONT_PIXELS = 12
LINE_HEIGHT = 1.3
"""Plotly's distance between two lines, as a multiple of the font's size."""

_BEFORE_UNIT = re.compile(r"(?<=\d) (?=(?:m?s|min|h|[kMGT]?[Bo]|%)(?![\w'’]))")
_BREAK = re.compile(rf"(?!{_BEFORE_UNIT.pattern}) (?![^<]*>)")
"""A space that is neither between a number and its unit nor in a tag."""
_EMS = {
    **dict.fromkeys(" \u00a0\u202f.,:;·'’ijlI", 0.33),
    **dict.fromkeys("-()frt", 0.42),
    **dict.fromkeys("mwMW…—%", 1.0),
}
"""Upper bounds for DejaVu Sans, the widest of the usual system fonts. Other capitals need 0.75, the rest 0.64."""


def text_width(text: str, font_pixels: float = FONT_PIXELS) -> float:
    """Estimate the width of a line of text; the result is rather too large than too small.

    Args:
        text: The text, with Plotly's subset of HTML.
        font_pixels: The size of the font.

    Returns:
        The width, in pixels.
    """
    characters = unescape(re.sub("<[^>]+>", "", text))
    return font_pixels * sum(_EMS.get(character, 0.75 if character.isupper() else 0.64) for character in characters)


def wrap(phrases: Iterable[str], pixels: float, font_pixels: float = FONT_PIXELS, separator: str = " ") -> list[str]:
    """Fill lines with phrases. Only a phrase that is longer than a line is broken between its words.

    Args:
        phrases: The texts, with Plotly's subset of HTML; a tag must not contain a space.
        pixels: The width of a line.
        font_pixels: The size of the font.
        separator: The text between two phrases on the same line.
    """
    lines: list[str] = []
    for phrase in phrases:
        if lines and text_width(lines[-1] + separator + phrase, font_pixels) <= pixels:
            lines[-1] += separator + phrase
        elif text_width(phrase, font_pixels) > pixels and len(words := _BREAK.split(phrase)) > 1:
            lines += wrap(words, pixels, font_pixels)
        else:
            lines.append(phrase)
    return lines


def with_joined_units(text: str) -> str:
    """Return a text that a browser does not break between a number and its unit."""
    return _BEFORE_UNIT.sub("\u00a0", text)


def spread(positions: list[float], distance: float, low: float, high: float) -> list[float]:
    """Move labels apart along an axis, so that each group of neighbours stays centred on its positions.

    Args:
        positions: The wanted positions in ascending order, in pixels.
        distance: The least distance between two labels.
        low: The lowest allowed position.
        high: The highest allowed position.

    Returns:
        The new positions, in the same order.
    """

    def first(group: list[float]) -> float:
        width = (len(group) - 1) * distance
        return min(max(sum(group) / len(group) - width / 2, low), high - width)

    groups: list[list[float]] = []
    for position in positions:
        groups.append([position])
        while len(groups) > 1 and first(groups[-2]) + len(groups[-2]) * distance > first(groups[-1]):
            groups[-2:] = [groups[-2] + groups[-1]]
    return [first(group) + index * distance for group in groups for index in range(len(group))]
