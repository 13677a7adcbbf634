"""An effect in words, short enough for a table."""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.common.i18n import plural, tr
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.effects import ScenarioResult
from labhelpers.simulation.summary import OutcomeSummary, Span

SHOWN_NAMES = 2


def who_writes(effect: OutcomeSummary, leader: str) -> str:
    """``pg-2 or pg-3``"""
    others = [name for name in effect.writers if name != leader]
    several = _any_of(others)
    if effect.kind == "both":
        return tr("{leader} and another", leader=leader) if len(others) > 1 else tr(" and ").join(effect.writers)
    if effect.stops_after:
        return tr("nobody, after {span}", span=span_text(effect.stops_after))
    return (several if others else leader) if effect.writers else tr("nobody")


def _any_of(names: list[str]) -> str:
    if len(names) > SHOWN_NAMES:
        return tr("one of {count} others", count=len(names))
    return tr(" or ").join(sorted(names))


def outage_text(effect: OutcomeSummary) -> str:
    """``21–32 s``; ``–`` if nobody noticed anything."""
    if effect.outage is None:
        return tr("until an operator intervenes")
    return span_text(effect.outage) if effect.outage[1] else "–"


def span_text(span: Span) -> str:
    """``21–32 s``, or ``21 s`` if both ends round to that."""
    low, high = (round(seconds) for seconds in span)
    return f"{low}–{high} s" if low < high else f"{high} s"


def loss_text(effect: OutcomeSummary) -> str:
    """What is lost of the acknowledged commits; empty: nothing."""
    if not effect.lost_seconds:
        return ""
    if effect.lost_seconds < UNNOTICED_SECONDS:
        return tr("the last ones")
    return tr("the last {seconds} s", seconds=round(effect.lost_seconds))


def share_text(effect: OutcomeSummary, result: ScenarioResult) -> str:
    """`` (3 of 8 runs)``; empty if all runs end alike."""
    runs = len(result.outcomes)
    return "" if effect.share == 1 else tr(" ({count} of {runs} runs)", count=round(effect.share * runs), runs=runs)


def cluster_text(described: ClusterSpec, known: EffectiveSettings) -> str:
    """The cluster in one line, and its settings in another."""
    cluster = described.cluster
    beside = sum(name in cluster.members for name in cluster.etcd)
    counted = [
        plural("{count} member", "{count} members", len(cluster.members)),
        plural("{count} etcd node", "{count} etcd nodes", len(cluster.etcd))
        + (tr(" on the same machines") if beside == len(cluster.etcd) else ""),
        tr("{leader} leads", leader=described.leader),
    ]
    shown = ("ttl", "loop_wait", "retry_timeout", "synchronous_mode")
    return ", ".join(counted) + "\n" + ", ".join(f"{name} {known.settings[name]}" for name in shown)


def corrections_text(known: EffectiveSettings) -> Iterator[str]:
    """What Patroni makes of settings that it does not take as they are."""
    for each in known.corrections:
        name, given, used = each.name, each.given, each.used
        yield tr("{name} is {given} here, and Patroni uses {used}.", name=name, given=given, used=used)


def limits_text(described: ClusterSpec) -> Iterator[str]:
    """What a reader should know of this rehearsal."""
    if described.not_simulated:
        yield tr("Not simulated: {listed}.", listed=", ".join(described.not_simulated))
    yield from described.assumed


def settings_that_differ(before: EffectiveSettings, after: EffectiveSettings) -> Iterator[str]:
    """``ttl 30 → 20``"""
    for name, value in before.settings.items():
        if after.settings[name] != value:
            yield f"{name} {value} → {after.settings[name]}"
