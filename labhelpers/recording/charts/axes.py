"""Chooses ticks for axes of bytes and seconds, and estimates the width of texts."""

from __future__ import annotations

import math

PIXELS_A_CHARACTER = 6.6
"""The average width of a character in the figures' font at 12 px."""


def byte_ticks(highest: float) -> list[float]:
    """Choose three or four ticks for an axis of bytes.

    Args:
        highest: The largest value, in bytes. The axis reaches at least 1 kB, so that noise looks small.

    Returns:
        Evenly spaced values from 0 to at least ``highest``.
    """
    highest = max(highest, 1000.0)
    step = _round_step(highest / 3)
    return [step * i for i in range(math.ceil(highest / step) + 1)]


def second_ticks(begin: float, end: float, count: int = 7) -> list[float]:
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


def decades(low: float, high: float) -> tuple[float, float]:
    """Choose the range of a logarithmic axis of milliseconds, at least from 1 ms to 5 s.

    Args:
        low: The smallest value, in milliseconds.
        high: The largest value, in milliseconds.

    Returns:
        Both ends of the range, as exponents of ten.
    """
    return min(math.floor(math.log10(max(low, 0.1)) * 2) / 2, 0.0), max(math.log10(max(high, 1)) + 0.25, 3.7)


def fits(text: str, seconds: float, span_seconds: float, pixels: float) -> bool:
    """Estimate whether a text fits into a period on a time axis.

    Args:
        text: The text, in the figures' font at 12 px.
        seconds: The length of the period.
        span_seconds: The length of the whole axis.
        pixels: The width of the whole axis.

    Returns:
        True if the text fits with a small margin.
    """
    return span_seconds > 0 and len(text) * PIXELS_A_CHARACTER + 8 <= seconds / span_seconds * pixels
