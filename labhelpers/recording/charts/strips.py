"""Builds a client's strip in a figure: the periods in which it committed, and those in which it could not."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labhelpers.recording.analysis.lanes import LIMIT, Stretch
from labhelpers.recording.analysis.pauses import least_gap_seconds, pauses_between
from labhelpers.recording.analysis.wording import exit_words
from labhelpers.recording.charts.latency import LatencyCurve
from labhelpers.recording.records import Attempt, ClientInfo, ProgramEnd
from labhelpers.recording.stalls import Stall, notable, parts_outside

WAITING_SECONDS = 1.0
"""A client counts as waiting only after this time, because its latest attempts may not have been read yet."""


class ClientStrip:
    """The strip of one client, built from its attempts.

    Attributes:
        ended_at: The time at which the client was asked to stop, in monotonic seconds; None while it runs.
        exit: The end of a user's program that exited by itself.
        latency: The duration of its commits.
    """

    def __init__(self, info: ClientInfo) -> None:
        self.ended_at: float | None = None
        self.exit: ProgramEnd | None = None
        self.latency = LatencyCurve()
        self._began_at: float | None = None
        self._commits: list[Stretch] = []
        self.describe(info)

    def describe(self, info: ClientInfo) -> None:
        """Record the client's settings. A program's pace is known only later, and closes its ordinary pauses so far."""
        self.info = info
        self._least_gap_seconds = least_gap_seconds(info.rate, info.usual_pause)
        earlier, self._commits = self._commits, []
        for stretch in earlier:
            self._append(stretch)

    def attempted(self, attempt: Attempt, *, is_lost: bool = False) -> None:
        """Record the client's next attempt.

        Args:
            is_lost: Whether an audit has found that the commit was acknowledged and lost.
        """
        is_acknowledged = attempt.outcome == "acknowledged"
        if self._began_at is None:
            self._began_at = attempt.finished if is_acknowledged else attempt.at
        if not is_acknowledged:
            return
        self.latency.add(attempt)
        state = "lost" if is_lost else "writing"
        self._append(Stretch(attempt.finished, attempt.finished, state, note=attempt.node or ""))

    def _append(self, stretch: Stretch) -> None:
        if self._commits and stretch.begin - (last := self._commits[-1]).end < self._least_gap_seconds:
            is_same = (last.what, last.note) == (stretch.what, stretch.note)
            last.end = max(last.end, stretch.end if is_same else stretch.begin)
            if is_same:
                return
        self._commits.append(stretch)
        if len(self._commits) > LIMIT:
            self._began_at = self._commits.pop(0).end

    def stretches(self, stalls: Sequence[Stall], now: float) -> list[Stretch]:
        """Divide the client's time into stretches. Time in which the client itself did not run is left out.

        Args:
            now: The end of the recording so far, in monotonic seconds.

        Returns:
            In time order: ``writing`` and ``lost``, with the acknowledging node as their note; ``interrupted``, for a
            pause that has ended; ``waiting``, for one that has not; and ``exited``, with the words for it as its note.
        """
        if self._began_at is None:
            return []
        stretches: list[Stretch] = []
        since, end = self._began_at, now if self.ended_at is None else self.ended_at
        for commits in self._commits:
            stretches += [*_pauses(stalls, since, commits.begin, self._least_gap_seconds), commits]
            since = commits.end
        if self.exit is not None and self.exit.status is not None:
            exited = Stretch(self.exit.at, max(end, self.exit.at), "exited", note=exit_words(self.exit.status))
            return [*stretches, *_pauses(stalls, since, self.exit.at, self._least_gap_seconds), exited]
        for pause in _pauses(stalls, since, end, max(self._least_gap_seconds, WAITING_SECONDS)):
            stretches.append(replace(pause, what="waiting") if pause.end == end else pause)
        return stretches


def _pauses(stalls: Sequence[Stall], begin: float, end: float, least_seconds: float) -> list[Stretch]:
    if not any(pauses_between((begin, end), least_seconds, stalls)):
        return []
    parts = parts_outside(notable(stalls), begin, end)
    return [Stretch(since, until, "interrupted") for since, until in parts if until - since >= least_seconds]
