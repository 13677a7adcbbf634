"""Searches the longest duration of a fault that the leader survives without a demotion."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labhelpers.common.patroni.settings import Timing
from labhelpers.simulation.aliases import Setup
from labhelpers.simulation.choices import spread
from labhelpers.simulation.trace import Trace

if TYPE_CHECKING:
    from labhelpers.simulation.engine.world_cache import WorldCache


@dataclass(frozen=True, slots=True)
class SurvivalLimit:
    """The longest duration of a fault that the leader has survived in every run.

    A longer fault may be survived too, if it begins early in the leader's HA loop cycle.

    Attributes:
        seconds: The duration in whole seconds; 0 if even one second is too long.
        is_lower_bound: Whether no longer duration was tried. All of Patroni's timeouts expire in a shorter time.
    """

    seconds: int
    is_lower_bound: bool = False


def survival_limit(
    setups: Sequence[Setup], seeds: Sequence[int], timing: Timing, worlds: WorldCache
) -> tuple[SurvivalLimit, Trace]:
    """Search the limit by bisection, assuming that a run that survives a fault also survives a shorter one.

    Each seed is first tried at the limit so far. Those whose fault begins latest in the leader's HA loop cycle come
    first, since they usually set the limit; so most seeds need one run. It raises the errors of ``simulate``.

    Args:
        setups: The choices to cover. The faults of each all begin now, and are healed together.
        worlds: See ``simulate``.

    Returns:
        The limit, and the trace of a run that exceeds it by a second; for a lower bound, of one that reaches it.
    """
    from labhelpers.simulation.engine.world import cycle_position  # imports Patroni

    def lasting(setup: Setup, seconds: int) -> Setup:
        # The seeds try only some moments of the HA loop cycle, so the time between two of them is added.
        until = seconds + timing.loop_wait_seconds / len(seeds)
        return replace(setup, faults=tuple(replace(fault, until=until) for fault in setup.faults))

    def longest_survived(setup: Setup, seed: int, most: int) -> int:
        def fails(seconds: int) -> bool:
            return not lasting(setup, seconds).survives(seed, worlds)

        return bisect_left(range(1, most), True, key=fails) if most and fails(most) else most

    seconds = longest = math.ceil(timing.ttl_seconds + timing.given_up_seconds)
    worst_setup, worst_seed = setups[0], seeds[0]
    for setup, seed in spread(setups, sorted(seeds, key=lambda seed: -cycle_position(seed, timing.loop_wait_seconds))):
        if (survived := longest_survived(setup, seed, seconds)) < seconds:
            seconds = survived
            worst_setup = setup
            worst_seed = seed
    trace = lasting(worst_setup, min(seconds + 1, longest)).simulate(worst_seed, worlds)
    return SurvivalLimit(seconds, is_lower_bound=seconds == longest), trace
