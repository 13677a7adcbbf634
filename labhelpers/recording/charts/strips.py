"""Builds a client's strip in a figure: the periods in which it committed, and those in which it could not."""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Sequence
from dataclasses import replace
from itertools import batched
from operator import attrgetter

from labhelpers.recording.analysis.lanes import LIMIT, Stretch
from labhelpers.recording.analysis.pauses import NEIGHBOURS, SLOW_SHARE, find_gaps, least_gap_seconds
from labhelpers.recording.analysis.wording import death_words, exit_words
from labhelpers.recording.charts.latency import LatencyCurve
from labhelpers.recording.records import Attempt, ClientEnd, ClientInfo, ProgramEnd
from labhelpers.recording.stalls import Stall, notable, parts_outside

WAITING_SECONDS = 1.0
"""A client counts as waiting only after this time, because its latest attempts may not have been read yet."""


class ClientStrip:
    """The strip of one client, built from its attempts.

    Attributes:
        ended_at: The time at which the client was asked to stop or died, in monotonic seconds; None while it runs.
        died_with_site: The site with which it died, if any.
        exit: The end of a user's program that exited by itself.
        latency: The duration of its commits.
    """

    def __init__(self, info: ClientInfo) -> None:
        self.ended_at: float | None = None
        self.died_with_site: str | None = None
        self.exit: ProgramEnd | None = None
        self.latency = LatencyCurve()
        self._began_at: float | None = None
        self._commits: list[Stretch] = []
        self._failures: deque[float] = deque(maxlen=LIMIT)  # one for each gap
        self.describe(info)

    def describe(self, info: ClientInfo) -> None:
        """Record the client's settings. A program's pace is known only later, and closes its ordinary pauses so far."""
        self.info = info
        self._least_gap_seconds = least_gap_seconds(info.rate, info.usual_pause)
        earlier, self._commits = self._commits, []
        for stretch in earlier:
            self._append(stretch)

    def end(self, end: ClientEnd) -> None:
        """Record the client's end, unless it has died before."""
        if self.ended_at is None:
            self.ended_at, self.died_with_site = end.at, end.died_with_site

    def attempted(self, attempt: Attempt, *, is_lost: bool = False) -> None:
        """Record the client's next attempt.

        Args:
            is_lost: Whether an audit has found that the commit was acknowledged and lost.
        """
        is_acknowledged = attempt.outcome == "acknowledged"
        if self._began_at is None:
            self._began_at = attempt.finished if is_acknowledged else attempt.at
        if not is_acknowledged:
            if not self._failures or (self._commits and self._failures[-1] < self._commits[-1].end):
                self._failures.append(attempt.finished)
            return
        self.latency.add(attempt)
        state = "lost" if is_lost else "writing"
        self._append(Stretch(attempt.finished, attempt.finished, state, note=attempt.node or ""))

    def _append(self, stretch: Stretch) -> None:
        _extend(self._commits, stretch, SLOW_SHARE * self._least_gap_seconds)
        if len(self._commits) > LIMIT:  # the latest gaps may still turn out to be slow commits
            self._commits[:-NEIGHBOURS] = self._joined(self._commits[:-NEIGHBOURS], self._pauses((), stretch.end))
        while len(self._commits) > LIMIT:
            self._began_at = self._commits.pop(0).end

    def _pauses(self, stalls: Sequence[Stall], end: float) -> dict[float, float]:
        """Return the end of each pause by its start. Slow commits are none."""
        moments = [self._began_at or end, *(at for part in self._commits for at in (part.begin, part.end)), end]
        gaps = find_gaps(batched(moments, 2, strict=True), self._least_gap_seconds, stalls, list(self._failures))
        return {gap.begin: gap.end for gap in gaps if not gap.is_slow}

    @staticmethod
    def _joined(commits: Sequence[Stretch], pauses: Container[float]) -> list[Stretch]:
        joined: list[Stretch] = []
        for stretch in commits:
            _extend(joined, replace(stretch), 0.0 if joined and joined[-1].end in pauses else float("inf"))
        return joined

    def stretches(self, stalls: Sequence[Stall], now: float) -> list[Stretch]:
        """Divide the client's time into stretches. Time in which the client itself did not run is left out.

        Args:
            now: The end of the recording so far, in monotonic seconds.

        Returns:
            In time order: ``writing`` and ``lost``, with the acknowledging node as their note; ``interrupted``, for a
            pause that has ended; ``waiting``, for one that has not; and ``exited`` or ``died``, with the words for it
            as its note.
        """
        if self._began_at is None:
            return []
        end = now if self.ended_at is None else self.ended_at
        exited = []
        if self.died_with_site and not (self.exit and self.exit.at < end):
            end = max([end, *(stretch.end for stretch in self._commits[-1:])])
            exited = [Stretch(end, max(now, end), "died", note=death_words(self.died_with_site))]
        elif self.exit is not None and self.exit.status is not None:
            exited = [Stretch(self.exit.at, max(end, self.exit.at), "exited", note=exit_words(self.exit.status))]
            end = self.exit.at
        pauses = self._pauses(stalls, end)
        stretches = self._joined(self._commits, pauses)
        last_at, stalls = stretches[-1].end if stretches else self._began_at, notable(stalls)
        for begin, until in pauses.items():
            is_open = begin == last_at and not exited
            least = max(self._least_gap_seconds, WAITING_SECONDS if is_open else 0.0)
            for since, part_end in parts_outside(stalls, begin, until):
                if part_end - since >= least:
                    stretches.append(
                        Stretch(since, part_end, "waiting" if is_open and part_end == end else "interrupted")
                    )
        return [*sorted(stretches, key=attrgetter("begin", "end")), *exited]


def _extend(stretches: list[Stretch], stretch: Stretch, within_seconds: float) -> None:
    """Append a stretch of commits, and close a shorter gap than ``within_seconds`` before it."""
    if stretches and stretch.begin - (last := stretches[-1]).end < within_seconds:
        is_same = (last.what, last.note) == (stretch.what, stretch.note)
        last.end = max(last.end, stretch.end if is_same else stretch.begin)
        if is_same:
            return
    stretches.append(stretch)
