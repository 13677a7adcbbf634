"""Describes the simulated cluster: its settings, the assumptions and the warnings."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from labhelpers.common.i18n import plural, tr
from labhelpers.common.patroni.allowlist import SIMULATED_PARAMETERS, chosen, flattened, role_parameters_of, section
from labhelpers.common.patroni.settings import TIMES, is_on
from labhelpers.simulation.sources.keys import API_PASSWORDS, matches
from labhelpers.simulation.sources.risks import unknown_risk
from labhelpers.simulation.spec.assumptions import parameters_of
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.spec.options import Assumption

_ALWAYS_SHOWN = ("ttl", "loop_wait", "retry_timeout", "synchronous_mode", "failsafe_mode", "pause")
_FAILSAFE_KEYS = ("restapi.allowlist", *API_PASSWORDS)
"""They guard only the requests that change something, of which members send each other only ``POST /failsafe``."""


def headline(spec: ClusterSpec, effective: EffectiveSettings) -> str:
    """Return the cluster's name, size, modes and times in one line."""
    cluster, settings = spec.cluster, effective.settings
    modes = {"off": tr("asynchronous"), "on": tr("synchronous mode"), "quorum": tr("quorum mode")}
    has_own_names = not effective.synchronous and parameters_of(cluster, spec.leader).get("synchronous_standby_names")
    parts = [
        plural("{count} member", "{count} members", len(cluster.members)),
        plural("{count} {dcs} server", "{count} {dcs} servers", len(cluster.etcd), dcs=cluster.dcs.name),
        "synchronous_standby_names" if has_own_names else modes[settings["synchronous_mode"]],
        *(name for name in ("synchronous_mode_strict", "failsafe_mode") if settings[name] == "on"),
        *(f"{name} {settings[name]}" for name in ("synchronous_cross_site",) if name in settings),
    ]
    scope = f"{spec.deployment.scope}{tr(':')} " if spec.deployment.scope else ""
    return f"{scope}{', '.join(parts)}{tr('; ')}{_listed({name: settings[name] for name in TIMES})}"


def assumptions_sentence(spec: ClusterSpec) -> str:
    """Return the guesses that can change a result by more than a few seconds, each with its option; empty if none."""
    phrases = [
        assumption.summary + (f" ({assumption.option})" if assumption.option else "")
        for assumption in spec.assumptions
        if assumption.origin == "assumed" and assumption.summary
    ]
    return tr("Assumed: {assumptions}.", assumptions=tr("; ").join(phrases)) if phrases else ""


def limits_sentence() -> str:
    """Return the failures that a reader could wrongly take as covered by a scenario."""
    return tr(
        "Not simulated: load; lag, except in *-lagging; a manual promotion; a lost backup host; stalled storage. Under "
        "a majority of etcd, stalled storage can demote the leader."
    )


def settings_lines(spec: ClusterSpec, effective: EffectiveSettings) -> Iterator[str]:
    """Yield the main settings and any other that is configured, then each member's tags and own parameters."""
    configured = spec.cluster.settings
    names = [*_ALWAYS_SHOWN, *(name for name in effective.settings if name in configured)]
    yield _listed({name: effective.settings[name] for name in names} | _parameters(configured))
    own_values = {
        name: chosen(config, ("site",))
        | {tag: value for tag, value in section(config, "tags").items() if value is not False}
        | _parameters(config)
        for name, config in spec.cluster.members.items()
    }
    for name, values in own_values.items():
        if values:
            yield f"{name}{tr(':')} {_listed(values)}"
    if not any(own_values.values()):
        yield tr("No member has a tag that affects a failover.")


def _parameters(config: Mapping[str, Any]) -> dict[str, Any]:
    return chosen(section(config, "postgresql", "parameters"), SIMULATED_PARAMETERS) | flattened(
        role_parameters_of(config)
    )


def _listed(values: Mapping[str, Any]) -> str:
    return ", ".join(
        f"{name} {str(value).lower() if isinstance(value, bool) else value}"
        for name, value in values.items()
        if value not in (None, "")
    )


def assumptions_by_origin(spec: ClusterSpec) -> Iterator[tuple[str, list[Assumption]]]:
    """Yield a heading for each origin that occurs, with its assumptions."""
    headings = {
        "configuration": tr("From the configuration"),
        "option": tr("From the options"),
        "assumed": tr("Assumed, unless you give the option"),
    }
    for origin, heading in headings.items():
        if assumptions := [assumption for assumption in spec.assumptions if assumption.origin == origin]:
            yield heading, assumptions


def warnings(spec: ClusterSpec, effective: EffectiveSettings) -> Iterator[str]:
    """Yield the caveats, the values that Patroni changes, the keys that it ignores, and those not simulated."""
    yield from (caveat.text for caveat in spec.caveats)
    for correction in effective.corrections:
        name = correction.name
        given = correction.given
        used = correction.used
        yield tr("{name} is configured as {given}, but Patroni uses {used}.", name=name, given=given, used=used)
    paths_by_reason: defaultdict[str, dict[str, None]] = defaultdict(dict)
    for report in spec.keys:
        if report.status == "ignored":
            paths_by_reason[report.reason][report.path] = None
    for reason, paths in paths_by_reason.items():
        yield tr("Ignored by Patroni: {keys} ({reason}).", keys=", ".join(paths), reason=reason)
    for reason, keys in _unsimulated_keys(spec).items():
        yield tr("Not simulated: {keys}. {reason}", keys=", ".join(keys), reason=reason)


def _unsimulated_keys(spec: ClusterSpec) -> dict[str, list[str]]:
    """Return the keys that are not simulated and can change the result, by their reason."""
    has_failsafe = is_on(spec.cluster.settings.get("failsafe_mode"))
    keys = defaultdict(list)
    for path, reason in {key.path: key.reason for key in spec.keys if key.status == "not-simulated"}.items():
        if has_failsafe or not matches(path, _FAILSAFE_KEYS):
            keys[reason or unknown_risk()].append(path)
    return keys


def key_counts(spec: ClusterSpec) -> str:
    """Return how many different keys of the configuration have each status."""
    counts = Counter(status for _, status in {(report.path, report.status) for report in spec.keys})
    return tr(
        "Keys: {simulated} simulated, {irrelevant} without effect on a failover if valid, {missing} not simulated, "
        "{ignored} ignored by Patroni.",
        simulated=counts["simulated"],
        irrelevant=counts["irrelevant"],
        missing=counts["not-simulated"],
        ignored=counts["ignored"],
    )
