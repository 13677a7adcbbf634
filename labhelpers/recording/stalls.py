"""When the processes of a recording did not run themselves: suspended, in a machine that slept, or kept waiting by a
busy one.

The invariant: silence is an observation only while the observer runs. So each process (the sampler and every client)
records when it ran, and the time in between is measured by nobody.

    >>> heart = Heartbeat("app-1", tell); heart.beat()          # in the process, every BEAT_SECONDS
    >>> recording.stalls.of("app-1", recording.end)        # from its records
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import pairwise

from labhelpers.recording.events import Awake

SAMPLER = "sampler"
"""The sampler's name in the records; a client has its own."""
BEAT_SECONDS = 0.1
LATE_SECONDS = 0.2
"""A beat that is later than this ends the time during which the process ran."""
TOLD_EVERY_SECONDS = 1.0
NOTABLE_SECONDS = 1.0
"""A busy machine delays every process now and then. Only a longer standstill may hide an outage, or when the key
changed."""
HOLE_SECONDS = 3.0
"""Nobody watched the nodes if the sampler stood still for longer than this. Imports alone may take the kernel a second
or two."""
CATCH_UP_SECONDS = 0.5
"""After a standstill, what happened meanwhile is seen within this time."""
SILENT_SECONDS = 3.0
"""A process that has not written for so long that it runs stands still."""
LEAST_SLEEP_SECONDS = 1.0
"""Two clocks are not read at the same instant, so that a smaller difference means nothing."""


def slept_seconds() -> float:
    """How long this machine has slept since its start: CLOCK_BOOTTIME counts that time, CLOCK_MONOTONIC does not
    (https://man7.org/linux/man-pages/man2/clock_gettime.2.html)."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()


class Heartbeat:
    """Records when its own process ran, about once a second, and at once after a standstill. Call ``beat`` every
    ``BEAT_SECONDS``."""

    def __init__(
        self,
        process: str,
        tell: Callable[[Awake], None],
        clock: Callable[[], float] = time.monotonic,
        slept: Callable[[], float] = slept_seconds,
    ) -> None:
        self._process, self._tell, self._clock, self._slept = process, tell, clock, slept
        self._since = self._last = clock()
        self._told = float("-inf")
        self._slept_before = slept()
        self._slept_seconds: float | None = None

    def beat(self) -> None:
        now, slept = self._clock(), self._slept() - self._slept_before
        slept = slept if slept > LEAST_SLEEP_SECONDS else 0.0
        if now - self._last + slept > BEAT_SECONDS + LATE_SECONDS:
            self.tell()
            self._since, self._slept_seconds = now, slept or None
            self._slept_before += slept
        self._last = now
        if now - self._told >= TOLD_EVERY_SECONDS or now == self._since:
            self.tell()

    def tell(self) -> None:
        """Record the time up to the last beat."""
        self._told = self._last
        self._tell(Awake(self._last, self._since, self._process, self._slept_seconds))


@dataclass(frozen=True, slots=True)
class Stall:
    """From ``begin`` to ``end`` (monotonic seconds) a process did not run."""

    begin: float
    end: float
    slept_seconds: float = 0.0
    """How long the machine slept meanwhile. The monotonic clock stood still too."""

    @property
    def seconds(self) -> float:
        return self.end - self.begin + self.slept_seconds


def stalls_between(standstills: Iterable[Stall], begin: float, end: float) -> tuple[Stall, ...]:
    """The parts of them that lie between two moments."""
    return tuple(
        replace(each, begin=max(each.begin, begin), end=min(each.end, end))
        for each in standstills
        if each.end >= begin and each.begin <= end
    )


def running_seconds(standstills: Iterable[Stall], begin: float, end: float) -> float:
    """For how much of the time between two moments the process ran."""
    return end - begin - sum(each.end - each.begin for each in stalls_between(standstills, begin, end))


def notable(standstills: Iterable[Stall], least: float = NOTABLE_SECONDS) -> list[Stall]:
    """Those that lasted longer than ``least`` seconds."""
    return [each for each in standstills if each.seconds > least]


def parts_outside(standstills: Iterable[Stall], begin: float, end: float) -> Iterator[tuple[float, float]]:
    """The parts of the time between two moments in which the process ran."""
    since = begin
    for each in stalls_between(standstills, begin, end):
        if each.begin > since:
            yield since, each.begin
        since = each.end
    if end > since or since == begin:
        yield since, end


class Stalls:
    """The standstills of every process, from its records. Of each process the last ``kept`` are remembered."""

    def __init__(self, kept: int | None = None) -> None:
        self._kept = kept
        self._ran: dict[str, list[Awake]] = {}

    def add(self, record: Awake) -> None:
        ran = self._ran.setdefault(record.process, [])
        if ran and ran[-1].since == record.since:
            ran[-1] = record
        else:
            ran.append(record)
            if self._kept is not None:
                del ran[: -self._kept - 1]

    def of(self, process: str | None, until: float) -> list[Stall]:
        """Those of one process, in order; also the one that lasts at ``until``. None for a process that never told (in
        an old recording)."""
        ran = self._ran.get(process or "", [])
        found = [Stall(one.at, next_.since, next_.slept_seconds or 0.0) for one, next_ in pairwise(ran)]
        if ran and until - ran[-1].at > SILENT_SECONDS:
            found.append(Stall(ran[-1].at, until))
        return found

    def unwatched(self, until: float) -> list[Stall]:
        """When the sampler did not run, so that nobody watched the nodes."""
        return notable(self.of(SAMPLER, until), HOLE_SECONDS)

    def hides(self, at: float) -> Stall | None:
        """The sampler's standstill during which happened what it saw at that moment; None if it saw that at once."""
        found = notable(self.of(SAMPLER, at))
        return next((each for each in found if each.begin < at < each.end + CATCH_UP_SECONDS), None)

    def without_sleep(self, at: float) -> float:
        """The monotonic stamp of a moment that was counted on the wall clock, which goes on while the machine
        sleeps."""
        for ran in self._ran.get(SAMPLER, ()):
            if ran.slept_seconds and at > ran.since:
                at = max(at - ran.slept_seconds, ran.since)
        return at
