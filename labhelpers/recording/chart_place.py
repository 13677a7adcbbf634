"""Keeps the latest recording of each lab, and the panel's place for its chart.

Recordings must not import panels, which belong to a higher layer. So an open panel offers its place here, and a
recording's chart takes it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeAlias

if TYPE_CHECKING:
    from labhelpers.observe.session import Session

Place: TypeAlias = Callable[[Any], None]
"""A function that shows a widget until it gets another one, and that closes the widget in the end."""

_places: dict[str, Place] = {}
_sessions: dict[str, Session] = {}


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


def register(session: Session) -> None:
    """Register the lab's latest recording, which it remains after its end."""
    _sessions[session.lab.name] = session


def latest_session(lab: str) -> Session | None:
    """The lab's latest recording of this process, running or ended."""
    return _sessions.get(lab)
