"""The figures of a trial's runs, and their judgement: against the limits, and against the simulation."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from labhelpers.recording.analysis.wording import Outage
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.trial.plan import Case, Limits

type Writers = Literal["same-leader", "replica", "both", "nobody", "refused"]
"""Who accepts writes at the end of a fault, by their role before it; or that Patroni has refused the switchover."""
type Verdict = Literal["passed", "unknown", "missed"]

EXIT_STATUSES: dict[Verdict, int] = {"passed": 0, "unknown": 1, "missed": 3}
"""From the best verdict to the worst. 1 is also the status of any error, and 2 that of wrong usage."""
TOLERANCE_SECONDS = 5.0
"""The simulated client leaves a silent server at once. The real one needs up to two seconds for each."""


@dataclass(frozen=True, slots=True)
class Figures:
    """What a run did to one client. None is unknown.

    Attributes:
        state: Whether the client wrote again before the fault was undone, still waited then, had exited, or had died
            with its site.
        outage_seconds: Its longest time without a commit; so far, if it still waited.
        lost_commits: Its acknowledged commits that the leader lacks in the end.
    """

    state: Literal["writes", "waits", "exited", "died"]
    outage_seconds: float | None = None
    lost_commits: int | None = None

    @classmethod
    def of(cls, outages: Sequence[Outage]) -> Figures:
        """Return the figures of a client's outages, one for each row of a recording. Its losses are not yet known."""
        if any(outage.died_with_site for outage in outages):
            return cls("died")
        if not outages or not all(outage.was_observed for outage in outages):
            return cls("writes")
        last = outages[-1]
        if last.exit_status or (last.exit_status is not None and not last.is_over):
            return cls("exited")
        if not last.is_over or last.is_waiting_again or last.pace.idle_workers:
            return cls("waits", max(outage.bounds[0] for outage in outages))
        times = [outage.outage_seconds for outage in outages if not outage.is_inherited]
        return cls("writes", None if None in times else max(filter(None, times), default=0.0))


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a case.

    Attributes:
        writers: See ``Writers``; None if the run failed.
        built_in: The figures of the built-in client.
        program: Those of the user's program, if there is one.
        is_busy: Whether the nodes waited for a processor for most of the time.
        recording: The recording's file.
        failure: The error that ended the run, which may quote the program's log.
    """

    case: Case
    writers: Writers | None = None
    built_in: Figures = Figures("writes")
    program: Figures | None = None
    is_busy: bool = False
    recording: Path | None = None
    failure: str = ""

    @property
    def _judged(self) -> Figures:
        return self.program if self.program and self.program.state != "died" else self.built_in

    @property
    def misses_any_limit(self) -> bool:
        """True if the judged client no longer writes, two members do, or the switchover was refused."""
        return self._judged.state != "writes" or self.writers in ("both", "refused")

    def verdict(self, limits: Limits) -> Verdict:
        """Judge the program's outage, or else the built-in client's, and the losses of both."""
        if self.failure:
            return "unknown"
        if limits and self.misses_any_limit:
            return "missed"
        checks = [(self._judged.outage_seconds, limits.outage_seconds)]
        if limits.lost_commits is not None:
            checks += [(client.lost_commits, limits.lost_commits) for client in (self.built_in, self.program) if client]
        return worst(
            "unknown" if figure is None else "missed" if limit is not None and figure > limit else "passed"
            for figure, limit in checks
        )

    @property
    def disagrees(self) -> bool:
        """True if the built-in client saw something that no simulated run of the case did."""
        return not self.failure and not any(map(self._agrees_with, self.case.effects))

    def _agrees_with(self, effect: OutcomeSummary) -> bool:
        figures = self.built_in
        if self.writers != simulated_writers(effect) or (figures.state == "waits") != (effect.outage is None):
            return False
        if effect.outage and figures.outage_seconds is not None:
            low, high = effect.outage
            if not low - TOLERANCE_SECONDS <= figures.outage_seconds <= high + TOLERANCE_SECONDS:
                return False
        if effect.lost_seconds is None or figures.lost_commits is None:
            return True
        return effect.lost_seconds > 0 if figures.lost_commits else effect.lost_seconds < UNNOTICED_SECONDS


def simulated_writers(effect: OutcomeSummary) -> Writers:
    """Return who accepts writes at the end of the simulated runs."""
    if effect.is_refused:
        return "refused"
    if not effect.writers:
        return "nobody"
    return "both" if effect.kind == "both" else "replica" if effect.kind == "another" else "same-leader"


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """Return the verdict of several together. A missed limit stays one, whatever else is unknown."""
    return max(verdicts, key=list(EXIT_STATUSES).index, default="unknown")
