"""A prediction: the next leader, who can write, whether commits may be lost, and the time interval."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal, TypeAlias

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.i18n import seconds as written
from labhelpers.simulation.trace import Line, Mechanism

UNNOTICED_SECONDS = 1.0
"""The shortest pause of a client, in seconds, that counts as an outage."""

Measure: TypeAlias = Literal["pause", "first commit", "last commit", "promotion"]


@dataclass(frozen=True, slots=True)
class Row:
    """What happens to the leader's writes. ``measure``: what a recording compares with the prediction, if anything."""

    words: LazyText
    measure: Measure | None = None
    another_leader: bool = False


MECHANISMS: Mapping[Mechanism, Row] = {
    "none": Row(LazyText("Writes go on."), "pause"),
    "failover": Row(LazyText("{leaders} leads after {after}. {lost}"), "first commit", another_leader=True),
    "restart": Row(LazyText("{leaders} writes again after {after}."), "first commit"),
    "standby": Row(LazyText("Commits wait {after} for the lost standby."), "first commit"),
    "read-only": Row(LazyText("Read-only after {after}; nobody takes over."), "last commit"),
    "two-leaders": Row(
        LazyText("{old} still writes. After {after} {leaders} leads too: from then on, what {old} writes is lost."),
        "promotion", another_leader=True,
    ),
    "orphan-waits": Row(
        LazyText("{leaders} leads after {after}; from then on commits on {old} wait."), "promotion", another_leader=True
    ),
    "until-healed": Row(LazyText("Nobody can write until it is healed.")),
    "unknown": Row(LazyText("The outcome can't be predicted.")),
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Prediction:
    """What a fault will do, as long as nobody repairs it. Times count from the fault, in seconds."""

    mechanism: Mechanism
    low_seconds: float = 0.0
    high_seconds: float = 0.0
    leaders: tuple[str, ...] = ()
    """Who may lead afterwards; empty: nobody."""
    loses: bool = False
    """Whether acknowledged commits may be lost."""
    old_leader: str = ""
    reason: Line | None = None
    """What Patroni logged when it decided; None: it had nothing to decide."""
    url: str = ""
    """Of that line in Patroni's source."""
    runs: int = 0
    """How many simulated runs ended so."""
    simulated: tuple[float, ...] = ()
    """When it happened in each of them."""
    seed: int = 0
    """Of a typical one."""
    otherwise: tuple[Prediction, ...] = ()
    """The rarer outcomes, where chance decides."""
    failure: str = ""
    """An error of the simulation itself."""

    @property
    def measure(self) -> Measure | None:
        """What a recording compares with it; None: nothing."""
        return MECHANISMS[self.mechanism].measure

    @property
    def has_interval(self) -> bool:
        """Whether something will happen at a known time."""
        return self.measure not in (None, "pause")

    @property
    def another_leader(self) -> bool:
        """Whether the leader changes."""
        return MECHANISMS[self.mechanism].another_leader

    @property
    def all_runs(self) -> int:
        """How many runs it is made from, however they ended."""
        return self.runs + sum(other.runs for other in self.otherwise)

    @property
    def _bounds(self) -> tuple[float, float]:
        return (0.0, UNNOTICED_SECONDS) if self.measure == "pause" else (self.low_seconds, self.high_seconds)

    def contains(self, seconds: float) -> bool:
        """Whether this time after the fault, in seconds, is inside the interval."""
        low, high = self._bounds
        return low <= seconds <= high

    @property
    def interval(self) -> str:
        """``23–33 s``."""
        return "{:g}–{:g} s".format(*self._bounds)

    def short(self) -> str:
        """The outcome in a few words that fit on a card."""
        said = MECHANISMS[self.mechanism].words.translate(
            leaders=tr(" or ").join(sorted(self.leaders)), after=self.interval, old=self.old_leader,
            lost=tr("The last commits may be lost.") if self.loses else tr("No commit is lost."),
        )  # fmt: skip
        rarer = (
            tr("But in {count} of {runs} runs: {outcome}", count=other.runs, runs=self.all_runs, outcome=other.short())
            for other in self.otherwise
        )
        return " ".join([said, *rarer])

    def after_healing(self) -> str:
        """The cluster's state after healing, if the incident has had its full effect."""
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
        """The outcome, and its reason in Patroni's own words."""
        said = [self.short()]
        if self.failure:
            said.append(tr("The simulation itself failed. Please report it: {failure}", failure=self.failure))
        if line := self.reason:
            said.append(
                tr(
                    "In the simulation, {member} says: “{said}” ({source}).",
                    member=line.member, said=line.text, source=line.source,
                )
            )  # fmt: skip
        return " ".join(said)

    def verdict(self, seconds: float) -> str:
        """A sentence that compares the measured seconds with the prediction."""
        return tr(
            "{seconds} measured, {interval} predicted: {inside}.",
            seconds=written(seconds),
            interval=self.interval,
            inside=tr("inside") if self.contains(seconds) else tr("outside"),
        )
