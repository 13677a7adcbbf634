"""Lets an open incident panel display the live charts of its lab's recordings.

Recordings must not import panels, which belong to a higher layer. So an open panel registers a function here (a
``Place``), and a recording passes its chart widget to that function.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias

Place: TypeAlias = Callable[[Any], None]
"""A function that shows a widget until it gets another one, and that closes the widget in the end."""

_places: dict[str, Place] = {}


def offer_chart_place(lab: str, place: Place) -> None:
    """Show the charts of a lab's later recordings in the given place.

    Args:
        lab: The lab's name.
        place: The function that shows a chart's widget. It replaces any earlier one.
    """
    _places[lab] = place


def withdraw_chart_place(lab: str, place: Place) -> None:
    """Stop showing charts in a place. A place that was offered later stays registered.

    Args:
        lab: The lab's name.
        place: The function that was passed to ``offer_chart_place``.
    """
    if _places.get(lab) == place:
        del _places[lab]


def chart_place_of(lab: str) -> Place | None:
    """Look up where to show the chart of a lab's recording.

    Args:
        lab: The lab's name.

    Returns:
        The registered place; None if the chart belongs in the cell's output.
    """
    return _places.get(lab)
