"""The settings that Patroni silently changes: what was given, beside what Patroni's own code makes of it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation.patroni_settings import TIMES, dynamic_configuration, unreadable_times
from labhelpers.simulation.report.cluster_spec import ClusterSpec

_MODES = ("synchronous_mode", "synchronous_mode_strict", "failsafe_mode", "pause", "check_timeline")
_NUMBERS = (
    "synchronous_node_count", "maximum_lag_on_failover", "maximum_lag_on_syncnode", "primary_start_timeout",
    "primary_stop_timeout", "max_timelines_history", "member_slots_ttl",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Correction:
    """``given`` and ``used`` as they would stand in a configuration."""

    name: str
    given: str
    used: str


@dataclass(frozen=True, slots=True)
class EffectiveSettings:
    """``settings``: as Patroni uses them, each as it would stand in a configuration."""

    settings: Mapping[str, str]
    corrections: tuple[Correction, ...]

    @property
    def synchronous(self) -> bool:
        return self.settings["synchronous_mode"] != "off"


def effective_settings(described: ClusterSpec) -> EffectiveSettings:
    """Ask Patroni's own configuration code. Raises :class:`UsageError`."""
    from patroni import global_config

    given = described.cluster.settings
    config = dynamic_configuration(given)
    if config is None:
        raise UsageError(
            tr(
                "Patroni can't read {settings}. It would take none of these settings, and only log “Exception when "
                "setting dynamic_configuration”. Correct them, then try again.",
                settings=", ".join(f"{name}: {value}" for name, value in unreadable_times(given).items()),
            )
        )
    shared = type(global_config)()
    shared.update(None, dict(given))
    used = {
        **{name: str(config[name]) for name in TIMES},
        **{name: _written(shared.check_mode(name)) for name in _MODES},
        **{name: str(getattr(shared, name)) for name in _NUMBERS},
    }
    if shared.is_quorum_commit_mode:
        used["synchronous_mode"] = "quorum"
    parameters = config["postgresql"]["parameters"]
    asked = (given.get("postgresql") or {}).get("parameters", {})
    changed = [*_changed(given, used), *_changed(described.local_parameters, parameters), *_changed(asked, parameters)]
    return EffectiveSettings(used, tuple(changed))


def _changed(given: Mapping[str, Any], used: Mapping[str, Any]) -> Iterator[Correction]:
    from patroni.utils import parse_int

    for name, value in given.items():
        if name not in used or _written(value).lower() == _written(used[name]).lower():
            continue
        if name != "member_slots_ttl" or str(parse_int(value, "s")) != used[name]:  # 10min is 600
            yield Correction(name, _written(value), _written(used[name]))


def _written(value: object) -> str:
    """``on`` and ``off`` for all that Patroni takes for them."""
    from patroni.utils import parse_bool

    truth = None if isinstance(value, int) and not isinstance(value, bool) else parse_bool(value)
    return str(value) if truth is None or str(value).isdigit() else "on" if truth else "off"
