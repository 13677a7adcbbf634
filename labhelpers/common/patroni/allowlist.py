"""Selects the settings that a simulation or a recording may take from a user's configuration.

Everything else is dropped, so it is never printed, stored or sent. ``simulation.sources.keys`` tells the user what
was dropped.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

SETTINGS = (
    "ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "maximum_lag_on_syncnode", "synchronous_mode",
    "synchronous_mode_strict", "synchronous_node_count", "failsafe_mode", "check_timeline", "pause",
    "primary_start_timeout", "primary_stop_timeout", "master_start_timeout", "master_stop_timeout",
    "max_timelines_history", "member_slots_ttl", "synchronous_cross_site", "primary_race_backoff",
)  # fmt: skip
"""Allowed dynamic settings (https://patroni.readthedocs.io/en/latest/dynamic_configuration.html)."""
OF_POSTGRESQL = (
    "use_pg_rewind", "use_slots", "remove_data_directory_on_rewind_failure",
    "remove_data_directory_on_diverged_timelines",
)  # fmt: skip
SHARED_PARAMETERS = (
    "wal_level", "hot_standby", "max_connections", "max_wal_senders", "wal_keep_segments",
    "wal_keep_size", "max_prepared_transactions", "max_locks_per_transaction", "track_commit_timestamp",
    "max_replication_slots", "max_worker_processes", "wal_log_hints",
)  # fmt: skip
"""PostgreSQL's parameters that Patroni takes from the dynamic configuration only."""
SIMULATED_PARAMETERS = ("synchronous_commit", "synchronous_standby_names", "wal_sender_timeout", "wal_receiver_timeout")
"""The PostgreSQL parameters that the simulation reads from ``postgresql.parameters``. A member's own value overrides
the dynamic configuration's, as in Patroni. Values are written as in ``postgresql.conf``, such as ``5s``."""
PARAMETERS = (*SIMULATED_PARAMETERS, *SHARED_PARAMETERS)
TRIED_PARAMETERS = (
    "tcp_keepalives_idle", "tcp_keepalives_interval", "tcp_keepalives_count", "tcp_user_timeout",
    "wal_retrieve_retry_interval", "wal_receiver_status_interval", "max_slot_wal_keep_size",
)  # fmt: skip
"""Further parameters that a trial applies. They have no effect in a simulation."""
ROLE_PARAMETERS = ("parameters_primary", "parameters_replica")
"""The sections that override ``postgresql.parameters`` in one role. Only their ``synchronous_commit`` is simulated."""
TAGS = (
    "nofailover", "failover_priority", "nosync", "sync_priority", "clonefrom", "noloadbalance", "nostream",
    "replicatefrom",
)  # fmt: skip
WATCHDOG = ("mode", "safety_margin")
LONGEST_VALUE = 256
"""The maximum length of a value in characters. No allowed setting needs more."""


def section(document: object, *path: str) -> Mapping[Any, Any]:
    """Return a nested mapping of a document, or an empty one if there is none.

    Args:
        *path: The keys that lead to the mapping, outermost first.
    """
    for name in path:
        document = document.get(name) if isinstance(document, Mapping) else None
    return document if isinstance(document, Mapping) else {}


def flattened(config: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Return the values of nested mappings by their dotted paths."""
    values: dict[str, Any] = {}
    for key, value in config.items():
        values |= flattened(value, f"{prefix}{key}.") if isinstance(value, Mapping) else {f"{prefix}{key}": value}
    return values


def chosen(document: Mapping[Any, Any], names: tuple[str, ...]) -> dict[str, Any]:
    """Return the named entries whose values are None, booleans, numbers or short strings."""
    return {name: document[name] for name in names if name in document and is_plain(document[name])}


def is_plain(value: object) -> bool:
    """Return whether a value is None, a boolean, a number or a short string."""
    return value is None or isinstance(value, int | float) or (isinstance(value, str) and len(value) <= LONGEST_VALUE)


def _parameters_of(document: Mapping[Any, Any], key: str, names: tuple[str, ...]) -> dict[str, Any]:
    return chosen({str(name).lower(): value for name, value in section(document, "postgresql", key).items()}, names)


def role_parameters_of(document: Mapping[Any, Any]) -> dict[str, Any]:
    """Return the allowed part of ``ROLE_PARAMETERS``. Empty sections stay, since a member's replaces the cluster's."""
    keys = (key for key in ROLE_PARAMETERS if key in section(document, "postgresql"))
    return {key: _parameters_of(document, key, ("synchronous_commit",)) for key in keys}


def _postgresql_of(document: Mapping[Any, Any], parameter_names: tuple[str, ...]) -> dict[str, Any]:
    postgresql = chosen(section(document, "postgresql"), OF_POSTGRESQL) | role_parameters_of(document)
    parameters = _parameters_of(document, "parameters", (*parameter_names, *TRIED_PARAMETERS))
    return {**postgresql, "parameters": parameters} if parameters else postgresql


def settings_of(document: Mapping[Any, Any]) -> dict[str, Any]:
    """Return the allowed part of a dynamic configuration."""
    settings = chosen(document, SETTINGS)
    if postgresql := _postgresql_of(document, PARAMETERS):
        settings["postgresql"] = postgresql
    if any(section(document, "standby_cluster").get(name) for name in ("host", "port", "restore_command")):
        settings["standby_cluster"] = True
    return settings


def own_settings_of(document: Mapping[Any, Any]) -> dict[str, Any]:
    """Return the allowed part of a member's local configuration."""
    sections = {
        "tags": chosen(section(document, "tags"), TAGS),
        "watchdog": chosen(section(document, "watchdog"), WATCHDOG),
        "postgresql": _postgresql_of(document, SIMULATED_PARAMETERS),
    }
    if section(document, "watchdog"):  # a section with only a device still shows that the member uses one
        sections["watchdog"].setdefault("mode", "automatic")
    return {name: values for name, values in (sections | chosen(document, ("site",))).items() if values}
