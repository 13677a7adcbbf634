"""Detects stalls: periods in which a recording's own process was suspended, starved of CPU, or asleep.

A gap in the records says nothing about the lab if the recording process itself did not run. So each process (the
sampler and every client) records when it ran, and the time in between, including the machine's sleep, counts as not
measured.

    heartbeat = Heartbeat("app-1", writer.write)
    heartbeat.beat()  # in the process, every BEAT_SECONDS
    recording.stalls.of("app-1", recording.end)  # later, from its records
"""

from __future__ import annotations

import time
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from operator import attrgetter

from labhelpers.recording.records import Awake

SAMPLER = "sampler"
"""The sampler's process name in the records. A client uses its own name."""
BEAT_SECONDS = 0.1
LATE_SECONDS = 0.2
"""A heartbeat that is late by more than this indicates a stall."""
RECORD_EVERY_SECONDS = 1.0
NOTABLE_SECONDS = 1.0
"""Only a longer stall may hide an outage or the time of a leader change. Busy machines cause shorter ones."""
UNOBSERVED_AFTER_SECONDS = 3.0
"""The nodes count as unobserved during a longer stall of the sampler. Imports alone may take the kernel 1-2 s."""
CATCH_UP_SECONDS = 0.5
"""After a stall, the sampler reports the changes that it missed within this time."""
SILENT_SECONDS = 3.0
"""A process that has recorded no heartbeat for this long is stalled."""
LEAST_SLEEP_SECONDS = 1.0
"""A smaller difference between the two clocks is ignored, because they are not read at the same instant."""


def slept_seconds() -> float:
    """Return the seconds for which this machine has slept since it booted.

    CLOCK_BOOTTIME counts that time and CLOCK_MONOTONIC does not
    (https://man7.org/linux/man-pages/man2/clock_gettime.2.html).
    """
    return time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()


class Heartbeat:
    """A recorder of the periods in which its own process ran.

    Call ``beat`` every ``BEAT_SECONDS``. A record is emitted about once a second, and immediately after a stall.

    Args:
        process: A client's name, or ``SAMPLER``.
        on_record: Receives each ``Awake`` record.
        clock: Returns the time in monotonic seconds.
        slept: Returns the total seconds for which the machine has slept.
    """

    def __init__(
        self,
        process: str,
        on_record: Callable[[Awake], None],
        clock: Callable[[], float] = time.monotonic,
        slept: Callable[[], float] = slept_seconds,
    ) -> None:
        self._process = process
        self._on_record = on_record
        self._clock = clock
        self._slept = slept
        self._since = self._last = clock()
        self._recorded_at = float("-inf")
        self._slept_before = slept()
        self._slept_seconds: float | None = None

    def beat(self) -> None:
        """Note that the process is running, and emit a record if one is due or a stall has just ended."""
        now, slept = self._clock(), self._slept() - self._slept_before
        slept = slept if slept > LEAST_SLEEP_SECONDS else 0.0
        if now - self._last + slept > BEAT_SECONDS + LATE_SECONDS:
            self.flush()
            self._since, self._slept_seconds = now, slept or None
            self._slept_before += slept
        self._last = now
        if now - self._recorded_at >= RECORD_EVERY_SECONDS or now == self._since:
            self.flush()

    def flush(self) -> None:
        """Record the time up to the last beat."""
        self._recorded_at = self._last
        self._on_record(Awake(self._last, self._since, self._process, self._slept_seconds))


@dataclass(frozen=True, slots=True)
class Stall:
    """A period in which a process did not run.

    Attributes:
        begin: The start, in monotonic seconds.
        end: The end, in monotonic seconds.
        slept_seconds: The time for which the machine slept meanwhile, which the monotonic clock does not count.
    """

    begin: float
    end: float
    slept_seconds: float = 0.0

    @property
    def seconds(self) -> float:
        """The duration, including the machine's sleep."""
        return self.end - self.begin + self.slept_seconds


def stalls_between(stalls: Iterable[Stall], begin: float, end: float) -> tuple[Stall, ...]:
    """Clip stalls to an interval.

    Args:
        begin: The start of the interval, in monotonic seconds.
        end: The end of the interval, in monotonic seconds.
    """
    return tuple(
        replace(stall, begin=max(stall.begin, begin), end=min(stall.end, end))
        for stall in stalls
        if stall.end >= begin and stall.begin <= end
    )


def running_seconds(stalls: Iterable[Stall], begin: float, end: float) -> float:
    """Return the time for which a process ran during an interval.

    Args:
        begin: The start of the interval, in monotonic seconds.
        end: The end of the interval, in monotonic seconds.

    Returns:
        The interval's length minus the stalls in it, in seconds.
    """
    return end - begin - sum(stall.end - stall.begin for stall in stalls_between(stalls, begin, end))


def notable(stalls: Iterable[Stall], least: float = NOTABLE_SECONDS) -> list[Stall]:
    """Filter out short stalls.

    Args:
        least: The threshold, in seconds.

    Returns:
        The stalls that lasted longer than ``least``.
    """
    return [stall for stall in stalls if stall.seconds > least]


def parts_outside(stalls: Iterable[Stall], begin: float, end: float) -> Iterator[tuple[float, float]]:
    """Split an interval into the periods in which a process ran.

    Args:
        stalls: The stalls of the process, in time order.
        begin: The start of the interval, in monotonic seconds.
        end: The end of the interval, in monotonic seconds.

    Yields:
        The start and end of each period.
    """
    since = begin
    for stall in stalls_between(stalls, begin, end):
        if stall.begin > since:
            yield since, stall.begin
        since = stall.end
    if end > since or since == begin:
        yield since, end


def _stalls(records: Sequence[Awake], now: float) -> list[Stall]:
    stalls = [Stall(earlier.at, later.since, later.slept_seconds or 0.0) for earlier, later in pairwise(records)]
    if records and now - records[-1].at > SILENT_SECONDS:
        stalls.append(Stall(records[-1].at, now))
    return stalls


class Stalls:
    """The stalls of every process of a recording, derived from its ``Awake`` records.

    Args:
        limit: The number of latest stalls to keep for each process; None keeps all.
    """

    def __init__(self, limit: int | None = None) -> None:
        self._limit = limit
        self._awake_records: dict[str, list[Awake]] = {}

    def add(self, record: Awake) -> None:
        """Add a heartbeat record.

        Args:
            record: A period in which a process ran. It replaces the process's last period if both have the same start.
        """
        records = self._awake_records.setdefault(record.process, [])
        if records and records[-1].since == record.since:
            records[-1] = record
        else:
            records.append(record)
            if self._limit is not None:
                del records[: -self._limit - 1]

    def of(self, process: str | None, until: float) -> list[Stall]:
        """Return the stalls of one process.

        Args:
            process: A client's name, or ``SAMPLER``.
            until: The current time, in monotonic seconds. A stall that still lasts then is included.

        Returns:
            The stalls in time order.
        """
        return _stalls(self._awake_records.get(process or "", []), until)

    def between(self, process: str, begin: float, end: float, now: float) -> tuple[Stall, ...]:
        """Return a process's stalls that touch an interval, unclipped, without looking at its other stalls.

        Args:
            now: The current time, in monotonic seconds. A stall that still lasts then is included.
        """
        records = self._awake_records.get(process, [])
        first = max(bisect_left(records, begin, key=attrgetter("since")) - 1, 0)
        last = bisect_right(records, end, key=attrgetter("at"))
        stalls = _stalls(records[first : last + 1], now if last + 1 >= len(records) else float("-inf"))
        return tuple(stall for stall in stalls if stall.end >= begin and stall.begin <= end)

    def unwatched(self, until: float) -> list[Stall]:
        """Return the periods in which the nodes were not observed.

        Args:
            until: The current time, in monotonic seconds.

        Returns:
            The sampler's stalls that are longer than ``UNOBSERVED_AFTER_SECONDS``.
        """
        return notable(self.of(SAMPLER, until), UNOBSERVED_AFTER_SECONDS)

    def hides(self, at: float) -> Stall | None:
        """Find the stall of the sampler that delayed an observation.

        Args:
            at: The time of the observation, in monotonic seconds.

        Returns:
            The stall during which the observed change happened; None if the sampler saw the change at once.
        """
        stalls = notable(self.between(SAMPLER, at - CATCH_UP_SECONDS, at, at))
        return next((stall for stall in stalls if stall.begin < at < stall.end + CATCH_UP_SECONDS), None)

    def without_sleep(self, at: float) -> float:
        """Correct a time stamp that was derived from the wall clock, which advances while the machine sleeps.

        Args:
            at: A wall-clock time converted by ``Header.at_of``.

        Returns:
            The time in monotonic seconds.
        """
        for record in self._awake_records.get(SAMPLER, ()):
            if record.slept_seconds and at > record.since:
                at = max(at - record.slept_seconds, record.since)
        return at
