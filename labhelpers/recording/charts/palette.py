"""Defines the colours of the charts. A member always keeps its colour, and no information is in colour alone.

The colours are Okabe and Ito's, which are safe for colour-blind readers (https://jfly.uni-koeln.de/color/). No grey has
enough contrast on both a light and a dark page, so a figure brings its own white paper. A page that knows its
background replaces colours with ``ON_BACKGROUND``.
"""

from __future__ import annotations

from collections.abc import Sequence

BLUE = "#0072B2"
VERMILION = "#D55E00"
GREEN = "#009E73"
ORANGE = "#E69F00"
SKY = "#56B4E9"
PURPLE = "#CC79A7"
MEMBER_COLOURS = (BLUE, PURPLE, GREEN, ORANGE, SKY, VERMILION)
"""By the member's place in the inventory: pg-1, pg-2, pg-3, … Vermilion is the last, because it resembles ``RED``."""

RED = "#C62F0D"  # no leader key; no commits; split brain
PLUM = "#7B2D8E"  # lost commits
SAND = "#E2A82E"  # predictions
GREY = "#7B828C"


def member_colour(member: str, members: Sequence[str]) -> str:
    """Return the colour of a member.

    Args:
        members: All members, in the inventory's order.

    Returns:
        A colour such as ``#0072B2``; grey for a name that is not in ``members``.
    """
    if member not in members:
        return GREY
    return MEMBER_COLOURS[list(members).index(member) % len(MEMBER_COLOURS)]


def rgba(colour: str, alpha: float) -> str:
    """Make a colour translucent.

    Args:
        colour: A colour such as ``#0072B2``.
        alpha: The opacity, from 0 to 1.

    Returns:
        The colour in the ``rgba(…)`` notation of CSS and Plotly.
    """
    red, green, blue = (int(colour[i : i + 2], 16) for i in (1, 3, 5))
    return f"rgba({red},{green},{blue},{alpha:g})"


def behind_white(colour: str) -> str:
    """Darken a colour until white text on it has a contrast of at least 4.5, as WCAG asks.

    Args:
        colour: A colour such as ``#D55E00``.

    Returns:
        The same colour if it is dark enough, else a darker shade of it.
    """
    channels = [int(colour[i : i + 2], 16) for i in (1, 3, 5)]
    red, green, blue = (((channel / 255 + 0.055) / 1.055) ** 2.4 for channel in channels)
    if 1.05 / (0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05) >= 4.6:
        return colour
    return behind_white("#" + "".join(f"{int(channel * 0.96):02X}" for channel in channels))


CLEAR = "rgba(0,0,0,0)"
ON_SOLID = "#FFFFFF"
MARKER = "#59616B"
MARKER_LINE = "rgba(128,134,142,0.7)"
PAPER = "rgb(255,255,255)"
TEXT = "#1F2328"
FAINT = "#57606A"
SAND_LINE = "#9A6A00"
GRID = "rgba(128,134,142,0.25)"
SHADE = "rgba(128,134,142,0.14)"
HATCH = "rgba(128,134,142,0.4)"
PALE_SAND, PALE_GREEN = rgba(SAND, 0.3), "rgba(70,175,70,0.32)"

ON_BACKGROUND = {
    "light": {PAPER: CLEAR},
    "dark": {PAPER: CLEAR, TEXT: "#E6E8EB", FAINT: "#A9B1BA", SAND_LINE: "#E2B04A"},
}
"""For each background, the replacements of a figure's colours. The JupyterLab extension's style.css repeats them."""
