"""Defines ``Strength``, the number that says how severe an incident is, and the four that exist."""

from __future__ import annotations

from dataclasses import dataclass
from numbers import Real

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LazyText, tr


@dataclass(frozen=True, slots=True)
class Strength:
    """The parameter of an incident.

    Attributes:
        name: Its keyword, which is also its column in a recording's results.
        label: Its name for the user, with the unit.
        lowest: The lowest valid value.
        highest: The highest valid value.
        default: The value if none is given.
    """

    name: str
    label: LazyText
    lowest: float
    highest: float
    default: float

    def checked(self, value: object) -> float:
        """Return a valid value as a float.

        Raises:
            UsageError: It is no number, or out of range.
        """
        if isinstance(value, bool) or not isinstance(value, Real) or value < self.lowest or not value <= self.highest:
            message = tr(
                "{name} must be a number from {lowest:g} to {highest:g}, not {value!r}.",
                name=self.name,
                lowest=self.lowest,
                highest=self.highest,
                value=value,
            )
            raise UsageError(message)
        return float(value)


ROUND_TRIP = Strength("round_trip_ms", LazyText("Round trip (ms)"), 0, 1000, 8)
LOSS = Strength("loss_percent", LazyText("Packets lost (%)"), 0, 100, 20)
FSYNC = Strength("fsync_ms", LazyText("Delay of fsync (ms)"), 0, 60_000, 15_000)
CPU = Strength("cpu_percent", LazyText("Share of a core (%)"), 0.1, 100, 0.2)
