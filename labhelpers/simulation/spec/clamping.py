"""Finds the settings that Patroni silently changes, by comparing the configured values with those that it uses."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import (
    TIMES,
    cross_site_mode,
    dynamic_configuration,
    race_backoff_seconds,
    unreadable_times,
)
from labhelpers.simulation.spec.cluster import ClusterSpec

_MODES = ("synchronous_mode", "synchronous_mode_strict", "failsafe_mode", "pause", "check_timeline")
_NUMBERS = (
    "synchronous_node_count", "maximum_lag_on_failover", "maximum_lag_on_syncnode", "primary_start_timeout",
    "primary_stop_timeout", "max_timelines_history", "member_slots_ttl",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Correction:
    """A setting that Patroni does not use as configured.

    Attributes:
        name: The setting's name.
        given: The configured value, as written in a configuration.
        used: The value that Patroni uses, in the same notation.
    """

    name: str
    given: str
    used: str


@dataclass(frozen=True, slots=True)
class EffectiveSettings:
    """The settings that Patroni uses for a cluster.

    Attributes:
        settings: The values by name, as written in a configuration.
        corrections: The settings whose value differs from the configured one.
    """

    settings: Mapping[str, str]
    corrections: tuple[Correction, ...]

    @property
    def synchronous(self) -> bool:
        """True unless ``synchronous_mode`` is off."""
        return self.settings["synchronous_mode"] != "off"


def effective_settings(spec: ClusterSpec) -> EffectiveSettings:
    """Return the settings that Patroni's own configuration code derives for a cluster.

    Raises:
        UsageError: Patroni would reject the dynamic configuration.
    """
    from patroni import global_config

    configured = spec.cluster.settings
    config = dynamic_configuration(configured)
    if config is None:
        raise UsageError(
            tr(
                "Patroni can't read {settings}. It would take none of these settings, and only log “Exception when "
                "setting dynamic_configuration”. Correct them, then try again.",
                settings=", ".join(f"{name}: {value}" for name, value in unreadable_times(configured).items()),
            )
        )
    global_settings = type(global_config)()
    global_settings.update(None, dict(configured))
    effective = {
        **{name: str(config[name]) for name in TIMES},
        **{name: _as_text(global_settings.check_mode(name)) for name in _MODES},
        **{name: str(getattr(global_settings, name)) for name in _NUMBERS},
    }
    if global_settings.is_quorum_commit_mode:
        effective["synchronous_mode"] = "quorum"
    if "synchronous_cross_site" in configured:
        effective["synchronous_cross_site"] = cross_site_mode(configured)
    if "primary_race_backoff" in configured:
        effective["primary_race_backoff"] = str(race_backoff_seconds(configured))
    parameters = config["postgresql"]["parameters"]
    configured_parameters = (configured.get("postgresql") or {}).get("parameters", {})
    corrections = [
        *_corrections(configured, effective),
        *(
            correction
            for member in spec.deployment.members
            for correction in _corrections(member.shared_parameters, parameters)
        ),
        *_corrections(configured_parameters, parameters),
    ]
    return EffectiveSettings(effective, tuple(dict.fromkeys(corrections)))


def _corrections(configured: Mapping[str, Any], effective: Mapping[str, Any]) -> Iterator[Correction]:
    from patroni.utils import parse_int

    for name, value in configured.items():
        if name not in effective or _as_text(value).lower() == _as_text(effective[name]).lower():
            continue
        if name != "member_slots_ttl" or str(parse_int(value, "s")) != effective[name]:  # 10min is 600
            yield Correction(name, _as_text(value), _as_text(effective[name]))


def _as_text(value: object) -> str:
    """Return a value as text, with ``on`` and ``off`` for Patroni's spellings of booleans other than numbers."""
    from patroni.utils import parse_bool

    if value == "hot_standby":  # Patroni's default wal_level, under the name that it had before PostgreSQL 9.6
        return "replica"
    truth = None if isinstance(value, int) and not isinstance(value, bool) else parse_bool(value)
    return str(value) if truth is None or str(value).isdigit() else "on" if truth else "off"
