"""Keeps the place in which a lab's incident panel shows the charts of recordings.

Recordings must not import panels, which belong to a higher layer. So an open panel offers its place here, and a
recording's chart takes it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias

Place: TypeAlias = Callable[[Any], None]
"""A function that shows a widget until it gets another one, and that closes the widget in the end."""

_places: dict[str, Place] = {}


def offer_chart_place(lab: str, place: Place) -> None:
    """Show the charts of the lab's recordings there from now on."""
    _places[lab] = place


def withdraw_chart_place(lab: str, place: Place) -> None:
    """Show no more charts there; a place that was offered later stays."""
    if _places.get(lab) == place:
        del _places[lab]


def chart_place_of(lab: str) -> Place | None:
    """The place for the chart of the lab's recording; None: the cell."""
    return _places.get(lab)
