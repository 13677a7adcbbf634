"""Defines ``Prediction``, an incident's expected outcome (leader, writers, lost commits, timing), and its texts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from labhelpers.common.i18n import LazyText, tr
from labhelpers.simulation.trace import LogLine, Mechanism

UNNOTICED_SECONDS = 1.0
"""The shortest pause of a client, in seconds, that counts as an outage."""

type Measure = Literal["pause", "first commit", "last commit", "promotion"]


@dataclass(frozen=True, slots=True)
class MechanismSpec:
    """The description of one mechanism in ``MECHANISMS``.

    Attributes:
        sentence: The sentence that says what happens to writes.
        measure: The event that a recording compares with the prediction, if any.
        another_leader: Whether the leader changes.
    """

    sentence: LazyText
    measure: Measure | None = None
    another_leader: bool = False


MECHANISMS: Mapping[Mechanism, MechanismSpec] = {
    "none": MechanismSpec(LazyText("Writes go on."), "pause"),
    "failover": MechanismSpec(LazyText("{leaders} leads after {after}. {lost}"), "first commit", another_leader=True),
    "restart": MechanismSpec(LazyText("{leaders} writes again after {after}."), "first commit"),
    "standby": MechanismSpec(LazyText("Commits wait {after} for the lost standby."), "first commit"),
    "read-only": MechanismSpec(LazyText("Read-only after {after}; nobody takes over."), "last commit"),
    "two-leaders": MechanismSpec(
        LazyText("{old} still writes. After {after} {leaders} leads too: from then on, what {old} writes is lost."),
        "promotion",
        another_leader=True,
    ),
    "orphan-waits": MechanismSpec(
        LazyText("{leaders} leads after {after}; from then on commits on {old} wait."), "promotion", another_leader=True
    ),
    "until-healed": MechanismSpec(LazyText("Nobody can write until it is healed.")),
    "unknown": MechanismSpec(LazyText("The outcome can't be predicted.")),
}


@dataclass(frozen=True, slots=True)
class Prediction:
    """The predicted effect of a fault, as long as nobody heals it. Times are in seconds from the fault.

    Attributes:
        mechanism: The cause of the outcome.
        low_seconds: The start of the interval in which the change is expected.
        high_seconds: The end of that interval.
        leaders: The members that may be leader afterwards; empty if there is none.
        loses: Whether acknowledged commits may be lost.
        old_leader: The leader before the fault.
        reason: The log line with Patroni's decision, or None if it had nothing to decide.
        url: The address of that line in Patroni's source.
        runs: The number of simulated runs with this outcome.
        simulated: The time of the change in each of these runs.
        seed: The seed of a typical run.
        otherwise: The rarer outcomes, if chance decides.
        failure: The error message, if the simulation itself failed.
        refusal: The translated reason why nothing was simulated, if the nodes' Patroni could not be downloaded.
        unmodelled: Translated names of what the real cluster has, bears on this outcome, and was not simulated.
        other_patroni: The version of Patroni that was simulated, if the nodes run another.
        cut_off_sites: The sites for whose clients it does not hold, because a partition cuts them from a leader.
    """

    mechanism: Mechanism
    low_seconds: float = 0.0
    high_seconds: float = 0.0
    leaders: tuple[str, ...] = ()
    loses: bool = False
    old_leader: str = ""
    reason: LogLine | None = None
    url: str = ""
    runs: int = 0
    simulated: tuple[float, ...] = ()
    seed: int = 0
    otherwise: tuple[Prediction, ...] = ()
    failure: str = ""
    refusal: str = ""
    unmodelled: tuple[str, ...] = ()
    other_patroni: str = ""
    cut_off_sites: tuple[str, ...] = ()

    @property
    def measure(self) -> Measure | None:
        """The event that a recording compares with the prediction, or None if there is none."""
        return MECHANISMS[self.mechanism].measure

    @property
    def has_interval(self) -> bool:
        """True if a change is expected within a known interval."""
        return self.measure not in (None, "pause")

    @property
    def another_leader(self) -> bool:
        """True if the leader changes."""
        return MECHANISMS[self.mechanism].another_leader

    @property
    def all_runs(self) -> int:
        """The total number of runs, including those with other outcomes."""
        return self.runs + sum(other.runs for other in self.otherwise)

    @property
    def _bounds(self) -> tuple[float, float]:
        return (0.0, UNNOTICED_SECONDS) if self.measure == "pause" else (self.low_seconds, self.high_seconds)

    def contains(self, seconds: float) -> bool:
        """Return whether a measured time is inside the predicted interval.

        Args:
            seconds: The time after the fault.
        """
        low, high = self._bounds
        return low <= seconds <= high

    @property
    def interval(self) -> str:
        """The predicted interval as text, such as ``23–33 s``."""
        return "{:g}–{:g} s".format(*self._bounds)

    def short(self) -> str:
        """Return the outcome in a few words that fit on a card."""
        if self.refusal:
            return tr("There is no simulated prediction. {refusal}", refusal=self.refusal)
        sentence = MECHANISMS[self.mechanism].sentence.translate(
            leaders=tr(" or ").join(sorted(self.leaders)),
            after=self.interval,
            old=self.old_leader,
            lost=tr("The last commits may be lost.") if self.loses else tr("No commit is lost."),
        )
        rarer = (
            tr("But in {count} of {runs} runs: {outcome}", count=other.runs, runs=self.all_runs, outcome=other.short())
            for other in self.otherwise
        )
        return " ".join([sentence, *rarer, self.caveat()]).rstrip()

    def caveat(self) -> str:
        """Return the sentences that say how the simulation differs from the cluster; empty if it does not."""
        sentences = []
        if self.other_patroni:
            sentences.append(tr("Simulated with Patroni {version}.", version=self.other_patroni))
        if self.unmodelled:
            sentences.append(tr("Not simulated, and may change the result: {names}.", names="; ".join(self.unmodelled)))
        return " ".join(sentences)

    def after_healing(self) -> str:
        """Return a description of the cluster after healing, assuming that the incident has had its full effect."""
        if self.mechanism == "unknown":
            return tr("not predicted")
        if self.measure is None:
            return tr("as before, once a member can be leader")
        if not self.another_leader:
            return tr("the same leader, two streaming replicas")
        if not self.loses:
            return tr("another leader on a new timeline; the old one follows it")
        return tr(
            "another leader on a new timeline; the old one follows it, or has diverged and needs a rewind or a reinit"
        )

    def sentence(self) -> str:
        """Return the outcome, followed by Patroni's log message that explains it."""
        sentences = [self.short()]
        if self.failure:
            sentences.append(tr("The simulation itself failed. Please report it: {failure}", failure=self.failure))
        if line := self.reason:
            member, source = line.member, line.source
            sentences.append(
                tr(
                    "In the simulation, {member} says: “{message}” ({source}).",
                    member=member,
                    message=line.text,
                    source=source,
                )
            )
        return " ".join(sentences)
