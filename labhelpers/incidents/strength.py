"""Defines ``Strength``, the number that says how severe an incident is, and those that exist."""

from __future__ import annotations

from dataclasses import dataclass
from numbers import Real

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import LazyText, parse_number, short_decimal, tr


@dataclass(frozen=True, slots=True)
class Strength:
    """The parameter of an incident.

    Attributes:
        name: Its keyword, which is also its column in a recording's results.
        label: Its name for the user, with the unit.
        phrase: The words for a ``{value}`` of it, in a legend or a message.
        lowest: The lowest valid value.
        highest: The highest valid value.
        default: The value if none is given.
        smallest: The smallest value above zero that has an effect.
        is_whole: Whether it must be a whole number.
    """

    name: str
    label: LazyText
    phrase: LazyText
    lowest: float
    highest: float
    default: float
    smallest: float = 0.0
    is_whole: bool = False

    def words(self, value: float) -> str:
        """Describe a value in the user's language, such as ``2.5 % lost``."""
        return self.phrase.translate(value=short_decimal(value))

    def checked(self, value: object, called: str) -> float:
        """Return a valid value as a float.

        Args:
            called: The name under which the user has given it: a keyword, an option or a field's label.

        Raises:
            UsageError: It is no number, or out of range.
        """
        if isinstance(value, bool) or not isinstance(value, Real) or value < self.lowest or not value <= self.highest:
            given = short_decimal(value) if isinstance(value, float) else repr(value)
            message = LazyText("{name} must be a number from {lowest} to {highest}, not {value}.")
            raise UsageError(message.translate(name=called, value=given, **self._range))
        if 0 < float(value) < self.smallest:
            message = LazyText("{name} must be 0 or at least {smallest}: a smaller value would have no effect.")
            raise UsageError(message.translate(name=called, smallest=short_decimal(self.smallest)))
        if self.is_whole and not float(value).is_integer():
            raise UsageError(
                tr("{name} must be a whole number, not {value}.", name=called, value=short_decimal(float(value)))
            )
        return float(value)

    def from_field(self, text: str) -> float:
        """Return the value that is typed into the field with this label.

        Raises:
            UsageError: It is no number, is unclear, or is out of range.
        """
        field = tr("“{label}”", label=self.label)
        try:
            value = parse_number(text)
        except ValueError as error:
            message = LazyText("{name}: {problem}. Type a number from {lowest} to {highest}.")
            raise UsageError(message.translate(name=field, problem=error, **self._range)) from None
        return self.checked(value, field)

    @property
    def _range(self) -> dict[str, str]:
        return {"lowest": short_decimal(self.lowest), "highest": short_decimal(self.highest)}


ROUND_TRIP = Strength("round_trip_ms", LazyText("Round trip (ms)"), LazyText("round trip of {value} ms"), 0, 1000, 8)
LOSS = Strength("loss_percent", LazyText("Packets lost (%)"), LazyText("{value} % lost"), 0, 100, 20, smallest=0.01)
FSYNC = Strength("fsync_ms", LazyText("Delay of fsync (ms)"), LazyText("{value} ms per fsync"), 0, 60_000, 15_000)
CPU = Strength("cpu_percent", LazyText("Share of a core (%)"), LazyText("{value} % of a core"), 0.1, 100, 0.2)
FLAPS = (
    Strength("down_seconds", LazyText("Down (s)"), LazyText("down for {value} s"), 1, 300, 15, is_whole=True),
    Strength("up_seconds", LazyText("Up (s)"), LazyText("up for {value} s"), 1, 300, 20, is_whole=True),
    Strength("times", LazyText("Times"), LazyText("{value} \N{MULTIPLICATION SIGN}"), 1, 50, 3, is_whole=True),
)
BY_NAME = {strength.name: strength for strength in (ROUND_TRIP, LOSS, FSYNC, CPU, *FLAPS)}
