"""What is taken from a person's configuration. Everything else stays where it is: nobody prints, stores or sends it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labhelpers.common.i18n import tr

SETTINGS = (
    "ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "maximum_lag_on_syncnode", "synchronous_mode",
    "synchronous_mode_strict", "synchronous_node_count", "failsafe_mode", "check_timeline", "pause",
    "primary_start_timeout", "primary_stop_timeout", "master_start_timeout", "master_stop_timeout",
    "max_timelines_history", "member_slots_ttl",
)  # fmt: skip
"""Of the dynamic configuration (https://patroni.readthedocs.io/en/latest/dynamic_configuration.html)."""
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
PARAMETERS = ("synchronous_standby_names", *SHARED_PARAMETERS)
TAGS = (
    "nofailover", "failover_priority", "nosync", "sync_priority", "clonefrom", "noloadbalance", "nostream",
    "replicatefrom",
)  # fmt: skip
WATCHDOG = ("mode", "safety_margin")
LONGEST_VALUE = 64
"""Characters. No setting that counts here is longer."""

_OTHER_DCS = ("consul", "zookeeper", "kubernetes", "exhibitor", "raft")
_SCRIPTS = ("callbacks", "pre_promote", "before_stop", "create_replica_methods", "recovery_conf")


def section(document: object, *path: str) -> Mapping[Any, Any]:
    """The mapping at that place; empty if there is none."""
    for name in path:
        document = document.get(name) if isinstance(document, Mapping) else None
    return document if isinstance(document, Mapping) else {}


def chosen(document: Mapping[Any, Any], names: tuple[str, ...]) -> dict[str, Any]:
    """Those of its values, if they are plain ones."""
    return {name: document[name] for name in names if name in document and _is_plain(document[name])}


def _is_plain(value: object) -> bool:
    return value is None or isinstance(value, bool | int | float) or _is_short(value)


def _is_short(value: object) -> bool:
    return isinstance(value, str) and len(value) <= LONGEST_VALUE


def settings_of(document: Mapping[Any, Any]) -> dict[str, Any]:
    """What counts of a dynamic configuration."""
    kept = chosen(document, SETTINGS)
    postgresql = chosen(section(document, "postgresql"), OF_POSTGRESQL)
    parameters = chosen(section(document, "postgresql", "parameters"), PARAMETERS)
    if parameters:
        postgresql["parameters"] = parameters
    if postgresql:
        kept["postgresql"] = postgresql
    if section(document, "standby_cluster"):
        kept["standby_cluster"] = True
    return kept


def own_settings_of(document: Mapping[Any, Any]) -> dict[str, Any]:
    """What counts of a member's own configuration."""
    kept = {
        "tags": chosen(section(document, "tags"), TAGS),
        "watchdog": chosen(section(document, "watchdog"), WATCHDOG),
        "postgresql": chosen(section(document, "postgresql"), OF_POSTGRESQL),
    }
    return {name: values for name, values in kept.items() if values}


def not_simulated(document: Mapping[Any, Any], settings: Mapping[Any, Any]) -> Iterator[str]:
    """What this configuration has and a simulation leaves out, in words."""
    for name in _OTHER_DCS:
        if name in document:
            yield tr("{dcs} (the simulated cluster has etcd)", dcs=name)
    for where in (document, settings):
        yield from (name for name in _SCRIPTS if section(where, "postgresql").get(name))
        yield from (name for name in ("citus", "slots", "permanent_slots") if where.get(name))
