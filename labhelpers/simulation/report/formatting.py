"""Formats the results of simulated scenarios as text that is short enough for a table."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import flattened
from labhelpers.simulation.model import Span
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.results import ScenarioResult, Surprise
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.tolerance import SurvivalLimit
from labhelpers.simulation.trace import Trace


def who_writes(effect: OutcomeSummary) -> str:
    """Return who accepts writes in the end, by their role before the fault; or that a switchover is refused."""
    if effect.is_refused:
        return tr("refused")
    if effect.stops_after:
        return tr("nobody, after {span}", span=span_text(effect.stops_after))
    if not effect.writers:
        return tr("nobody")
    return {"both": tr("both"), "another": tr("a replica")}.get(effect.kind, tr("same leader"))


def outage_text(effect: OutcomeSummary) -> str:
    """Return the length of the outage, such as ``21–32 s``, or ``–`` if it was too short to notice."""
    if effect.outage is None:
        return tr("until an operator intervenes")
    return span_text(effect.outage) if effect.outage[1] else "–"


def limit_text(limit: SurvivalLimit) -> str:
    """Return how long a fault may last, such as ``survives 9 s``."""
    if limit.is_lower_bound:
        return tr("survives {seconds} s, the longest that was tried", seconds=limit.seconds)
    return tr("survives {seconds} s; longer may demote the leader", seconds=limit.seconds)


def unknown_text(result: ScenarioResult) -> str:
    """Return the row of a scenario that has no runs."""
    return tr("depends on the probe and the Service") if result.scenario.depends_on_pod else tr("not known")


def span_text(span: Span) -> str:
    """Return an interval as ``21–32 s``, or as ``21 s`` if both ends round to the same number.

    Args:
        span: The lower and upper bound in seconds.
    """
    low, high = (round(seconds) for seconds in span)
    return f"{low}–{high} s" if low < high else f"{high} s"


def loss_text(effect: OutcomeSummary) -> str:
    """Return which acknowledged commits are lost, or an empty string if none is."""
    if effect.is_open_ended:
        return tr("until an operator intervenes")
    if effect.lost_seconds is None:
        return tr("unknown")
    if not effect.lost_seconds:
        return ""
    if effect.lost_seconds < UNNOTICED_SECONDS:
        return tr("the last ones")
    return tr("the last {seconds} s", seconds=round(effect.lost_seconds))


def share_text(effect: OutcomeSummary, result: ScenarioResult) -> str:
    """Return how often an outcome occurred, such as `` (3 of 8 runs)``, or an empty string if it always did."""
    runs = len(result.outcomes)
    return "" if effect.share == 1 else tr(" ({count} of {runs} runs)", count=round(effect.share * runs), runs=runs)


def choices_text(trace: Trace) -> str:
    """Return whom the faults of a run affect, and its synchronous standbys."""
    names = dict.fromkeys(name for fault in trace.faults for name in fault.nodes)
    sentences = (
        names and tr("Affected in this run: {names}.", names=", ".join(names)),
        trace.standbys and tr("Synchronous standbys: {names}.", names=", ".join(trace.standbys)),
    )
    return " ".join(sentence for sentence in sentences if sentence)


def settings_text(finding: Surprise) -> str:
    """Return the sentence that names the settings that affect a finding."""
    return tr("Related settings: {settings}.", settings=", ".join(finding.settings)) if finding.settings else ""


def finding_text(finding: Surprise) -> str:
    """Return a finding with its scenarios and its settings."""
    return f"{finding.text} ({', '.join(finding.scenarios)}) {settings_text(finding)}".rstrip()


def legend(seeds: range) -> Iterator[str]:
    """Yield the sentences that explain the table."""
    yield tr(
        "Outage: the time in which a client cannot commit, from the shortest run to the longest; – is less than a "
        "second. Lost commits: acknowledged, but missing on the member that writes afterwards. A ! marks a split "
        "brain, an outage that needs an operator, a refused switchover, or more loss than the replication mode allows."
    )
    yield tr(
        "The loss is unknown if the leader's machine is lost and nobody takes over: it depends on which member an "
        "operator promotes, or on whether that machine returns."
    )
    yield tr(
        "Runs of each scenario: {runs} (--runs), from seed {seed} (--seed). Rarer outcomes may be missing.",
        runs=len(seeds),
        seed=seeds.start,
    )
    yield tr(
        "The runs take turns among the choices that can make a difference: the synchronous standby, the DCS's leader, "
        "and the replica or server that fails. The worst outcome comes first, and its share is no probability."
    )


def settings_that_differ(specs: Sequence[ClusterSpec], settings: Sequence[EffectiveSettings]) -> Iterator[str]:
    """Yield each setting that differs between two configurations, such as ``ttl 30 → 20``."""
    before, after = (
        flattened({**spec.cluster.settings, **effective.settings}) | flattened(spec.cluster.members)
        for spec, effective in zip(specs, settings, strict=True)
    )
    for name in before | after:
        if before.get(name) != after.get(name):
            yield f"{name} {before.get(name, '–')} → {after.get(name, '–')}"
