"""Chooses ticks for axes of bytes and seconds."""

from __future__ import annotations

import math


def byte_ticks(highest: float) -> list[float]:
    """Choose three or four ticks for an axis of bytes.

    Args:
        highest: The largest value, in bytes. The axis reaches at least 100 kB, so that noise looks small.

    Returns:
        Evenly spaced values from 0 to at least ``highest``.
    """
    highest = max(highest, 100_000.0)
    step = _round_step(highest / 3)
    return [step * i for i in range(math.ceil(highest / step) + 1)]


def second_ticks(begin: float, end: float, count: float = 7) -> list[float]:
    """Choose ticks for a time axis.

    Args:
        begin: The start of the axis, in seconds.
        end: The end of the axis, in seconds.
        count: The approximate number of ticks.

    Returns:
        The multiples in that range of a step of 1, 2 or 5 times a power of ten.
    """
    step = _round_step((end - begin) / count)
    first = math.ceil(begin / step - 1e-9)
    return [round(step * i, 6) for i in range(first, math.floor(end / step + 1e-9) + 1)]


def _round_step(raw: float) -> float:
    power = 10 ** math.floor(math.log10(max(raw, 1e-9)))
    return float(next(factor for factor in (1, 2, 5, 10) if factor * power >= raw * 0.999) * power)
