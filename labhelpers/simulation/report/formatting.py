"""Formats the results of simulated scenarios as text that is short enough for a table."""

from __future__ import annotations

from collections.abc import Iterator

from labhelpers.common.i18n import plural, tr
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.scenario_results import ScenarioResult
from labhelpers.simulation.summary import OutcomeSummary, Span

SHOWN_NAMES = 2


def who_writes(effect: OutcomeSummary, leader: str) -> str:
    """Return who accepts writes in the end, such as ``pg-2 or pg-3``.

    Args:
        effect: The summary of the runs with one kind of outcome.
        leader: The leader before the fault.
    """
    others = [name for name in effect.writers if name != leader]
    others_text = _any_of(others)
    if effect.kind == "both":
        return tr("{leader} and another", leader=leader) if len(others) > 1 else tr(" and ").join(effect.writers)
    if effect.stops_after:
        return tr("nobody, after {span}", span=span_text(effect.stops_after))
    return (others_text if others else leader) if effect.writers else tr("nobody")


def _any_of(names: list[str]) -> str:
    if len(names) > SHOWN_NAMES:
        return tr("one of {count} others", count=len(names))
    return tr(" or ").join(sorted(names))


def outage_text(effect: OutcomeSummary) -> str:
    """Return the length of the outage, such as ``21–32 s``, or ``–`` if it was too short to notice.

    Args:
        effect: The summary of the runs with one kind of outcome.
    """
    if effect.outage is None:
        return tr("until an operator intervenes")
    return span_text(effect.outage) if effect.outage[1] else "–"


def span_text(span: Span) -> str:
    """Return an interval as ``21–32 s``, or as ``21 s`` if both ends round to the same number.

    Args:
        span: The lower and upper bound in seconds.
    """
    low, high = (round(seconds) for seconds in span)
    return f"{low}–{high} s" if low < high else f"{high} s"


def loss_text(effect: OutcomeSummary) -> str:
    """Return which acknowledged commits are lost, or an empty string if none is.

    Args:
        effect: The summary of the runs with one kind of outcome.
    """
    if not effect.lost_seconds:
        return ""
    if effect.lost_seconds < UNNOTICED_SECONDS:
        return tr("the last ones")
    return tr("the last {seconds} s", seconds=round(effect.lost_seconds))


def share_text(effect: OutcomeSummary, result: ScenarioResult) -> str:
    """Return how often an outcome occurred, such as `` (3 of 8 runs)``, or an empty string if it always did.

    Args:
        effect: The summary of the runs with one kind of outcome.
        result: The result to which the summary belongs.
    """
    runs = len(result.outcomes)
    return "" if effect.share == 1 else tr(" ({count} of {runs} runs)", count=round(effect.share * runs), runs=runs)


def cluster_text(spec: ClusterSpec, effective: EffectiveSettings) -> str:
    """Return two lines: the cluster's nodes and its main settings.

    Args:
        spec: The cluster and its leader.
        effective: The settings that Patroni uses.
    """
    cluster = spec.cluster
    colocated_count = sum(name in cluster.members for name in cluster.etcd)
    parts = [
        plural("{count} member", "{count} members", len(cluster.members)),
        plural("{count} etcd node", "{count} etcd nodes", len(cluster.etcd))
        + (tr(" on the same machines") if colocated_count == len(cluster.etcd) else ""),
        tr("{leader} leads", leader=spec.leader),
    ]
    setting_names = ("ttl", "loop_wait", "retry_timeout", "synchronous_mode")
    return ", ".join(parts) + "\n" + ", ".join(f"{name} {effective.settings[name]}" for name in setting_names)


def corrections_text(effective: EffectiveSettings) -> Iterator[str]:
    """Yield a sentence for each setting that Patroni does not use as configured.

    Args:
        effective: The settings that Patroni uses, with their corrections.
    """
    for correction in effective.corrections:
        name, given, used = correction.name, correction.given, correction.used
        yield tr("{name} is {given} here, and Patroni uses {used}.", name=name, given=given, used=used)


def limits_text(spec: ClusterSpec) -> Iterator[str]:
    """Yield sentences about what the simulation leaves out and what it assumes.

    Args:
        spec: The cluster that was simulated.
    """
    if spec.not_simulated:
        yield tr("Not simulated: {listed}.", listed=", ".join(spec.not_simulated))
    yield from spec.assumed


def settings_that_differ(before: EffectiveSettings, after: EffectiveSettings) -> Iterator[str]:
    """Yield each setting that differs between two configurations, such as ``ttl 30 → 20``.

    Args:
        before: The first configuration's settings.
        after: The second configuration's settings.
    """
    for name, value in before.settings.items():
        if after.settings[name] != value:
            yield f"{name} {value} → {after.settings[name]}"
