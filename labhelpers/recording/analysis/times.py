"""Defines the times of one outage, and the figures that follow from them. ``wording.py`` puts them into sentences.

Time in which the client itself did not run (``stalls.py``) never counts as an outage. For a wait that contains
such a stall, only a lower and an upper bound are known.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Literal, NamedTuple

from labhelpers.common.i18n import tr
from labhelpers.recording.records import Attempt, Mark, ProgramEnd
from labhelpers.recording.stalls import Stall
from labhelpers.simulation.prediction import Prediction

LEAST_GAP_SECONDS = 0.3
"""A shorter pause between a client's commits is normal, not an outage."""
BRIEF_SECONDS = 2.0
"""A shorter pause without a change of role is a hiccup, which a busy machine causes too."""
TOLERATED_SHARE = 0.1
"""A wait is reported as one duration, not as two bounds, if at most this share of it was not measured."""
MARK_DELAY_SECONDS = 0.3
"""A mark is written just after its action, so the action's effects may precede the mark by this much."""

type PhaseName = Literal["writes go on", "detect", "elect", "promote", "reconnect", "wait"]


def wait_bounds(begin: float, end: float, stalls: Sequence[Stall]) -> tuple[float, float]:
    """Return the lower and the upper bound, in seconds, of a wait that contains these stalls of the client."""
    most = end - begin + sum(stall.slept_seconds for stall in stalls)
    return most - sum(stall.seconds for stall in stalls), most


def are_close(least: float, most: float) -> bool:
    """Return whether the bounds of a wait can be given as one duration."""
    return most - least <= max(LEAST_GAP_SECONDS, TOLERATED_SHARE * most)


@dataclass(frozen=True, slots=True)
class Pause:
    """A time in which a client had no acknowledged commit.

    Attributes:
        before: Its last commit before.
        after: Its first commit after; None if it is still waiting.
        end: The time of that commit, or else the end of the observation.
        due_at: The time from which the wait was longer than the client's commits at that time explain.
        seconds: The duration so far; the lower bound if the client itself was stalled for much of it.
    """

    before: Attempt
    after: Attempt | None
    end: float
    due_at: float
    seconds: float


class SlowStretch(NamedTuple):
    """A client's runs of slow commits together: their duration, their commits a second, and their median latency."""

    seconds: float
    rate: float
    latency_ms: float | None


@dataclass(frozen=True, slots=True)
class Pace:
    """A client's rates and latencies around an incident, named like their columns in ``results``. None is unknown.

    Attributes:
        has_collapsed: Whether its rate under the incident was below half, even outside its longest outage.
        recovered: Whether it is back to three quarters of its rate, with all its workers.
        idle_workers: The workers that committed before, and no longer do.
        has_workers: Whether its commits name workers. Otherwise only its rate was judged.
    """

    rate_before: float | None = None
    rate_during: float | None = None
    rate_after: float | None = None
    latency_ms: float | None = None
    latency_during_ms: float | None = None
    slow_stretch: SlowStretch | None = None
    has_collapsed: bool = False
    recovered: bool | None = None
    idle_workers: tuple[str, ...] = ()
    has_workers: bool = False


@dataclass(frozen=True, slots=True)
class Phase:
    """One phase of an outage.

    Attributes:
        name: The phase's identifier.
        begin_seconds: The start, in seconds after the fault.
        seconds: The duration.
        source: The origin of the time stamp that ends the phase, such as ``etcd watch``.
    """

    name: PhaseName
    begin_seconds: float
    seconds: float
    source: str

    @property
    def title(self) -> str:
        """The translated name of the phase."""
        return {
            "writes go on": tr("writes go on"),
            "detect": tr("detect"),
            "elect": tr("elect"),
            "promote": tr("promote"),
            "reconnect": tr("reconnect"),
            "wait": tr("wait"),
        }[self.name]


@dataclass(frozen=True, slots=True)
class OutageTimes:
    """The events of one row of ``results``. Times are monotonic seconds; None means not observed, or not yet.

    Attributes:
        fault_at: The time of the fault; of several, the last one before the outage.
        fault_source: The origin of ``fault_at``: ``mark``, ``lxc``, ``etcd watch``, ``sample`` or ``client``.
        client: The name of the client whose wait was measured.
        last_commit_at: The time of the client's last acknowledged commit before its wait.
        key_gone_at: The time when the old leader lost the leader key.
        key_taken_at: The time when the leader key was acquired again.
        promoted_at: The time of the new leader's promotion.
        first_commit_at: The time of the client's first acknowledged commit after its wait.
        old_leader: The holder of the leader key before the fault.
        new_leader: Its holder at the end of the row's period; None if nobody held it.
        old_timeline: The timeline of the last commit before the wait.
        new_timeline: The timeline of the first commit after the wait, or else of the promotion.
        promoted_source: The origin of ``promoted_at``, such as ``history file``.
        prediction: The prediction with which the outage is compared.
        observed_until: The start of the next incident, or the end of the client or of the recording.
        fault_until: The time when the last of the row's faults was undone.
        wrote_before: Whether the client committed before the fault. Otherwise the start of its outage is unknown.
        stalls: The client's own stalls during its wait or, if it did not wait, after the fault.
        fault: The fault's mark, if any. It has no predicted range if further faults joined it.
        program_end: The end of a user's program, if the client is one and it ended before the next incident.
        is_damaged: Whether records are missing, without which the client's times are unknown.
        is_contradicted: Whether a program reported commits while no node was a primary, so that its times are unknown.
        least_gap_seconds: The shortest pause of this client that counts as an outage.
        pace: The client's rates, latencies and workers.
        pauses: All pauses of the client, of which the times above describe the longest; None if they are unknown.
        demotions: The number of times that a primary stopped being one; None if that is unknown.
        is_promoted: Whether the last member that acquired the leader key was then seen as a primary.
        failed_attempts: The number of the client's attempts that failed; None for a program without ``failed``.
        own_limit_seconds: The client's own time limit, if nothing else made its attempts fail.
        is_out_of_reach: Whether the client is a program that this incident cannot affect, so that nothing was tested.
        is_pinned: Whether the client connects to only one node.
        holders: The members that acquired the leader key, in order.
        is_inherited: Whether the wait began in an earlier row, in which alone it counts.
        has_committed: Whether the client has committed since the last of the row's faults.
        died_with_site: The site with which the client died in this row or an earlier one, so that it has no outage.
    """

    fault_at: float
    fault_source: str
    client: str | None
    last_commit_at: float | None = None
    key_gone_at: float | None = None
    key_taken_at: float | None = None
    promoted_at: float | None = None
    first_commit_at: float | None = None
    old_leader: str | None = None
    new_leader: str | None = None
    old_timeline: int | None = None
    new_timeline: int | None = None
    promoted_source: str | None = None
    prediction: Prediction | None = None
    observed_until: float = 0.0
    fault_until: float | None = None
    wrote_before: bool = True
    stalls: tuple[Stall, ...] = ()
    fault: Mark | None = None
    program_end: ProgramEnd | None = None
    is_damaged: bool = False
    is_contradicted: bool = False
    least_gap_seconds: float = LEAST_GAP_SECONDS
    pace: Pace = field(default_factory=Pace)
    pauses: tuple[Pause, ...] | None = None
    demotions: int | None = None
    is_promoted: bool = True
    failed_attempts: int | None = None
    own_limit_seconds: float | None = None
    is_out_of_reach: bool = False
    is_pinned: bool = False
    holders: tuple[str, ...] = ()
    is_inherited: bool = False
    has_committed: bool = True
    died_with_site: str | None = None

    @property
    def was_observed(self) -> bool:
        """True if the records show what the fault did to the client."""
        is_unknown = self.is_damaged or self.is_contradicted or self.is_pattern_slow or self.is_out_of_reach
        return self.wrote_before and not is_unknown and not self.died_with_site

    @property
    def is_pattern_slow(self) -> bool:
        """True if the client is a program whose commits were no longer read, because its pattern was too slow."""
        return self.program_end is not None and self.program_end.is_pattern_slow

    @property
    def interrupted(self) -> bool:
        """True if the client had to wait, as far as it was measured."""
        return self.last_commit_at is not None

    @property
    def undisturbed(self) -> bool:
        """True if the client committed before the fault, and neither waited nor stalled after it."""
        return self.was_observed and not self.interrupted and not self.stalls

    @property
    def is_over(self) -> bool:
        """True if the client commits again, or never had to wait."""
        return not self.interrupted or self.first_commit_at is not None

    @property
    def resumed(self) -> bool | None:
        """True if the client has committed since its outage and the last fault; None if it is too early to tell."""
        if self.is_over and not self.has_committed:
            return False if self.is_waiting_again else None
        return self.is_over

    @property
    def is_hiccup(self) -> bool:
        """True if the client's longest pause lasted less than two seconds, and no member changed its role."""
        is_brief = self.interrupted and self.is_over and self.bounds[1] < BRIEF_SECONDS
        return is_brief and not self.demotions and self.key_gone_at is None and not self.failed_over

    @property
    def is_waiting_again(self) -> bool:
        """True if the client has resumed after its longest pause, and now is in another one of two seconds or more."""
        last = self.pauses[-1] if self.pauses else None
        return self.is_over and last is not None and last.after is None and last.seconds >= BRIEF_SECONDS

    @property
    def _follows_outage(self) -> bool:
        """True if the longest pause is not the first outage, so that its time since the fault says nothing."""
        earlier = (pause for pause in self.pauses or () if pause.before.finished < (self.last_commit_at or 0.0))
        return self.is_inherited or any(one.seconds >= BRIEF_SECONDS and one.end > self.fault_at for one in earlier)

    @property
    def outages(self) -> int | None:
        """The number of the client's pauses; None if it is unknown."""
        return len(self.pauses) if self.pauses is not None and (self.pauses or self.is_measured) else None

    @property
    def downtime_seconds(self) -> float | None:
        """The total of the client's pauses so far; None if it was not measured, or the program exited in one."""
        if self.pauses is None or not self.is_measured or (not self.is_over and self.exit_status is not None):
            return None
        return sum(pause.seconds for pause in self.pauses)

    @property
    def resumed_after_undo(self) -> bool:
        """True if the client was waiting when the fault was undone, and resumed then."""
        if self.last_commit_at is None or self.first_commit_at is None or self.fault_until is None:
            return False
        was_waiting = self.fault_until - self.last_commit_at >= self.least_gap_seconds
        return was_waiting and not self._resumed_before_undo

    @property
    def _resumed_before_undo(self) -> bool:
        if self.first_commit_at is None or self.fault_until is None:
            return False
        return self.first_commit_at <= self.fault_until - MARK_DELAY_SECONDS

    @property
    def recovered(self) -> bool | None:
        """True if the client is back to its rate, with all its workers; None if it was not observed long enough."""
        if not self.is_over:
            return False if self.is_measured else None
        return False if self.is_waiting_again else self.pace.recovered

    @property
    def exit_status(self) -> int | None:
        """The exit status of a user's program that exited by itself; negative for a signal."""
        return self.program_end.status if self.program_end else None

    @property
    def client_seconds(self) -> float | None:
        """The time from the client's last acknowledged commit to the first one after the outage.

        None if the client is still waiting, never waited, or was stalled for too much of that time.
        """
        if self.last_commit_at is None or self.first_commit_at is None or not self.is_measured:
            return None
        return self.first_commit_at - self.last_commit_at

    @property
    def bounds(self) -> tuple[float, float]:
        """The lower and the upper bound of the client's wait so far, in seconds."""
        if self.last_commit_at is None:
            return 0.0, max((stall.seconds for stall in self.stalls), default=0.0)
        until = self.observed_until if self.first_commit_at is None else self.first_commit_at
        return wait_bounds(self.last_commit_at, until, self.stalls)

    @property
    def is_measured(self) -> bool:
        """True if the client ran nearly all the time, so that its wait can be given as one duration."""
        return are_close(*self.bounds)

    @property
    def outage_seconds(self) -> float | None:
        """The client's wait: 0 if it noticed nothing; None if it still waits, was not measured, or is inherited."""
        return None if self.is_inherited else 0.0 if self.undisturbed else self.client_seconds

    @property
    def waited_seconds(self) -> float | None:
        """The least that the client waited: also if it hangs, but not if it exited."""
        has_given_up = not self.is_over and self.exit_status is not None
        return None if has_given_up or self.is_inherited or not self.was_observed else self.bounds[0]

    @property
    def seconds(self) -> float | None:
        """The time from the fault to the client's next acknowledged commit; None if ``client_seconds`` is None.

        This is the time that predictions usually refer to.
        """
        if self.client_seconds is None or self.first_commit_at is None:
            return None
        return self.first_commit_at - self.fault_at

    @property
    def leaders(self) -> list[str | None]:
        """The old leader, and then each other member that the leader key passed to."""
        return [name for name, _ in groupby([self.old_leader, *filter(None, [*self.holders, self.new_leader])])]

    @property
    def failed_over(self) -> bool:
        """True if another member has acquired the leader key."""
        return len(self.leaders) > 1

    @property
    def took_over(self) -> bool:
        """True if another member has acquired the leader key, and was promoted."""
        return self.failed_over and self.is_promoted

    @property
    def took_over_after_undo(self) -> bool:
        """True if another member was promoted, but only after the fault was undone."""
        at = self.promoted_at or self.key_taken_at
        return self.took_over and at is not None and self.fault_until is not None and at > self.fault_until

    @property
    def undone_early(self) -> bool:
        """True if the fault was undone before its prediction, which assumes that it lasts, could be judged."""
        prediction = self.prediction
        if prediction is None or not prediction.has_interval or self.fault_until is None:
            return False
        if self._resumed_before_undo:
            return False
        awaits_failover = prediction.another_leader and not self.failed_over
        due_seconds = prediction.high_seconds if awaits_failover else prediction.low_seconds
        return self.fault_until - self.fault_at < due_seconds

    @property
    def within_prediction(self) -> bool | None:
        """True if ``measured_seconds`` lies in the predicted interval; None if there is nothing to compare."""
        measured = self.measured_seconds
        return None if self.prediction is None or measured is None else self.prediction.contains(measured)

    @property
    def outcome_predicted(self) -> bool | None:
        """True if the new leader is a predicted one; None without a prediction, or while the outcome is open."""
        prediction = self.prediction
        if prediction is None or prediction.measure is None or self.old_leader is None or self.undone_early:
            return None
        if not prediction.another_leader:  # as long as nobody repairs it
            return not self.failed_over or self._repaired_before_failover
        if not self.failed_over:
            return None if self.interrupted and not self.is_over else False
        return not prediction.leaders or self.leaders[1] in prediction.leaders

    @property
    def _repaired_before_failover(self) -> bool:
        return self.fault_until is not None and self.key_taken_at is not None and self.fault_until < self.key_taken_at

    @property
    def measured_seconds(self) -> float | None:
        """The measured counterpart of the predicted time; None if there is none.

        Depending on the prediction, this is the client's pause, or the time from the fault until writes stop, until
        they resume, or until a second leader is promoted.
        """
        measure = self.prediction.measure if self.prediction is not None else "first commit"
        if (
            measure is None
            or self.undone_early
            or not self.was_observed
            or (self.is_hiccup and measure == "last commit")
        ):
            return None
        if (not self.is_measured and measure != "promotion") or (self._follows_outage and measure.endswith("commit")):
            return None
        leads_at = self.promoted_at or self.key_taken_at
        return {
            "promotion": None if leads_at is None else leads_at - self.fault_at,
            "last commit": None if self.last_commit_at is None else max(self.last_commit_at - self.fault_at, 0.0),
            "pause": self.client_seconds if self.interrupted else 0.0,
            "first commit": self.seconds,
        }[measure]

    @property
    def writing_seconds(self) -> float | None:
        """The time for which the client still committed after the fault; None if it stopped at once, or never."""
        if self.last_commit_at is None or self.is_hiccup or self.last_commit_at - self.fault_at <= LEAST_GAP_SECONDS:
            return None
        return None if self._follows_outage else self.last_commit_at - self.fault_at

    @property
    def phases(self) -> tuple[Phase, ...]:
        """The consecutive phases of the outage; empty for a hiccup, after an earlier outage, or if not measured.

        Apart from ``writes go on``, they add up to the wait. What happened before or after it is no phase.
        """
        if self.last_commit_at is None or self.is_hiccup or self._follows_outage or not self.is_measured:
            return ()
        stamps: list[tuple[PhaseName, float | None, str]] = [
            ("detect", self.key_gone_at, "etcd watch"),
            ("elect", self.key_taken_at, "etcd watch"),
            ("promote", self.promoted_at, self.promoted_source or ""),
            ("reconnect" if self.key_taken_at or self.promoted_at else "wait", self.first_commit_at, "client"),
        ]
        is_early = self.fault_at - self.last_commit_at > LEAST_GAP_SECONDS
        begin = self.last_commit_at if is_early else self.fault_at
        since = self.last_commit_at if self.writing_seconds else float("-inf")
        until = self.observed_until if self.first_commit_at is None else self.first_commit_at
        ends = [(name, min(at, until), source) for name, at, source in stamps if at is not None and at > since]
        if ends and self.writing_seconds:
            ends.insert(0, ("writes go on", self.last_commit_at, "client"))
        phases: list[Phase] = []
        for name, at, source in ends:
            end = max(at, begin)
            phases.append(Phase(name, begin - self.fault_at, end - begin, source))
            begin = end
        return tuple(phases)
