"""Defines the colours of the charts. A member always keeps its colour, and no information is in colour alone.

The colours are Okabe and Ito's, which are safe for colour-blind readers (https://jfly.uni-koeln.de/color/). Figures are
transparent and must suit both a light and a dark page, so they use medium greys, translucent fills, and a member's own
colour for its lines. A page that knows its background uses ``ON_BACKGROUND``.
"""

from __future__ import annotations

from collections.abc import Sequence

BLUE, VERMILION, GREEN = "#0072B2", "#D55E00", "#009E73"
ORANGE, SKY, PURPLE = "#E69F00", "#56B4E9", "#CC79A7"
MEMBER_COLOURS = (BLUE, VERMILION, GREEN, PURPLE, SKY, ORANGE)
"""By the member's place in the inventory: pg-1, pg-2, pg-3, …"""

RED = "#D0341A"  # no leader key; refused commits
SAND = "#E2A82E"  # predictions
GREY = "#7B828C"


def member_colour(member: str, members: Sequence[str]) -> str:
    """Return the colour of a member.

    Args:
        member: The member's name.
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


CLEAR, ON_SOLID = "rgba(0,0,0,0)", "#FFFFFF"
TEXT, FAINT, SAND_TEXT = "#787F88", "#7D848D", "#B5811A"
GRID, SHADE, HATCH = "rgba(128,134,142,0.22)", "rgba(128,134,142,0.13)", "rgba(128,134,142,0.55)"
PALE_SAND = rgba(SAND, 0.22)

ON_BACKGROUND = {
    "light": {
        TEXT: "#1F2328", FAINT: "#6E7781", GRID: "#E6E8EB", SHADE: "rgba(100,110,125,0.10)",
        HATCH: "#A8AEB5", PALE_SAND: rgba(SAND, 0.24), SAND_TEXT: "#9A6A00",
    },
    "dark": {
        TEXT: "#E6E8EB", FAINT: "#9BA3AC", GRID: "#2B3036", SHADE: "rgba(150,160,175,0.10)",
        HATCH: "#5B636C", PALE_SAND: rgba(SAND, 0.20), SAND_TEXT: "#E2B04A",
    },
}  # fmt: skip
"""For each background, the replacements of a figure's colours."""
