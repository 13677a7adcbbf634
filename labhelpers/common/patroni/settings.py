"""Computes the values that Patroni really uses for its settings.

Patroni casts, clamps and falls back to defaults, so ``ttl: "5"`` means 20 s.

**Invariant.** Patroni's own code reads the settings (patroni/global_config.py, config.py and tags.py), so none of its
rules is repeated here. It is imported only at the first use, and leaves the process's environment, log and umask
unchanged.

https://patroni.readthedocs.io/en/latest/dynamic_configuration.html
"""

from __future__ import annotations

import ipaddress
import logging
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from patroni.config import Config
    from patroni.tags import Tags

_UNREADABLE = (ValueError, OverflowError)
"""The errors that Patroni raises for numbers such as ``"1e400"``. Such values count as missing here."""


LOCAL_COMMIT_LEVELS = ("local", "off", "false", "no", "0")
"""The values of ``synchronous_commit`` with which a commit waits for no standby."""
TIMES = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
"""The durations that Patroni casts and clamps, with their defaults in seconds."""
PROMOTION_SECONDS = 3.0
"""Replicas wait 2 s for an unresponsive leader (ha.py, fetch_node_status); the rest was measured on the lab."""


@dataclass(frozen=True, slots=True)
class Timing:
    """The three settings that determine how long a failover takes, with Patroni's defaults.

    Attributes:
        ttl_seconds: ``ttl``, the lifetime of the leader's lease.
        loop_wait_seconds: ``loop_wait``, the pause between two HA loop cycles.
        retry_timeout_seconds: ``retry_timeout``, the time for which a request to the DCS is retried.
    """

    ttl_seconds: float = 30
    loop_wait_seconds: float = 10
    retry_timeout_seconds: float = 10

    @property
    def given_up_seconds(self) -> float:
        """The time by which a leader that has lost the DCS has given up.

        Its next HA loop cycle tries two requests (https://github.com/patroni/patroni/issues/1579).
        """
        return self.loop_wait_seconds + 2 * self.retry_timeout_seconds

    @property
    def taken_over_seconds(self) -> float:
        """The time by which the lease has expired and a replica has run an HA loop cycle and been promoted."""
        return self.ttl_seconds + self.loop_wait_seconds + PROMOTION_SECONDS

    @classmethod
    def from_config(cls, config: Mapping[str, Any]) -> Timing:
        """Return the timing that Patroni uses, or the defaults if it rejects the configuration.

        Args:
            config: The dynamic configuration, as returned by ``GET /config``.
        """
        if all(config.get(name, default) == default for name, default in TIMES.items()):
            return cls()  # the usual case does not need Patroni's code, which takes half a second to import
        effective = dynamic_configuration(config)
        return cls(*(effective[name] for name in TIMES)) if effective else cls()


DEFAULT_TIMING = Timing()


@dataclass(frozen=True, slots=True)
class Settings:
    """The dynamic settings that affect a failover, with Patroni's defaults.

    Attributes:
        timing: ``ttl``, ``loop_wait`` and ``retry_timeout``.
        paused: ``pause``.
        failsafe: ``failsafe_mode``.
        synchronous: ``synchronous_mode``.
        strict: ``synchronous_mode_strict``: without a standby, commits wait (True) or continue (False).
        synchronous_nodes: ``synchronous_node_count``.
        maximum_lag_bytes: ``maximum_lag_on_failover``.
        primary_start_timeout_seconds: ``primary_start_timeout``.
        check_timeline: ``check_timeline``, which Debian's configuration sets.
        written: The whole configuration as stored in the DCS.
    """

    timing: Timing = DEFAULT_TIMING
    paused: bool = False
    failsafe: bool = False
    synchronous: Literal["off", "on", "quorum"] = "off"
    strict: bool = False
    synchronous_nodes: int = 1
    maximum_lag_bytes: int = 1_048_576
    primary_start_timeout_seconds: int = 300
    check_timeline: bool = False
    written: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)

    @property
    def by_name(self) -> dict[str, str]:
        """The settings that decide who may lead and write, as ``patronictl show-config`` names and prints them."""
        return {
            "failsafe_mode": str(self.failsafe).lower(),
            "synchronous_mode": {"off": "false", "on": "true", "quorum": "quorum"}[self.synchronous],
            "synchronous_mode_strict": str(self.strict).lower(),
            "maximum_lag_on_failover": str(self.maximum_lag_bytes),
        }

    @classmethod
    def from_config(cls, config: Mapping[str, Any]) -> Settings:
        """Return the settings that Patroni uses.

        Args:
            config: The dynamic configuration, as returned by ``GET /config``.
        """
        from patroni import global_config

        effective, defaults = type(global_config)(), type(global_config)()
        effective.update(None, dict(config))

        def value(name: str) -> Any:
            try:
                return getattr(effective, name)
            except _UNREADABLE:
                return getattr(defaults, name)

        # The chapters also run with Patroni 3 on the host, which does not know quorum mode.
        is_quorum = str(config.get("synchronous_mode")).lower() == "quorum" and not effective.is_standby_cluster
        return cls(
            timing=Timing.from_config(config),
            paused=effective.is_paused,
            failsafe=effective.check_mode("failsafe_mode"),
            synchronous="quorum" if is_quorum else "on" if effective.is_synchronous_mode else "off",
            strict=effective.is_synchronous_mode_strict,
            synchronous_nodes=value("synchronous_node_count"),
            maximum_lag_bytes=value("maximum_lag_on_failover"),
            primary_start_timeout_seconds=value("primary_start_timeout"),
            check_timeline=effective.check_mode("check_timeline"),
            written=config,
        )


def sender_timeout_seconds(config: Mapping[str, Any]) -> float:
    """Return ``wal_sender_timeout`` of a local or dynamic configuration; 0 if it has no valid one."""
    return _duration(((config.get("postgresql") or {}).get("parameters") or {}).get("wal_sender_timeout"), "ms") / 1000


def race_backoff_seconds(config: Mapping[str, Any]) -> int:
    """Return ``primary_race_backoff`` of a dynamic configuration; 0 if it has no valid one."""
    return max(_duration(config.get("primary_race_backoff"), None), 0)


def _duration(value: object, unit: str | None) -> int:
    if value is None:
        return 0
    from patroni.utils import parse_int

    try:
        return parse_int(value, unit) or 0
    except _UNREADABLE:
        return 0


def cross_site_mode(config: Mapping[str, Any]) -> str:
    """Return the ``synchronous_cross_site`` that Patroni uses. If it is set, this needs Patroni 5.0."""
    if "synchronous_cross_site" not in config:
        return "any"
    from patroni import global_config

    effective = type(global_config)()
    effective.update(None, dict(config))
    with _silence("patroni.global_config"):
        return effective.sync_cross_site_mode.value


def may_lead(tags: Mapping[str, Any]) -> bool:
    """Return whether a member may be promoted.

    Args:
        tags: The ``tags`` section of the member's configuration.
    """
    if not tags:
        return True
    try:
        return not _tags(tags).nofailover
    except _UNREADABLE:
        return True


def may_be_synchronous(tags: Mapping[str, Any]) -> bool:
    """Return whether Patroni may choose a replica with these tags as a synchronous standby."""
    try:
        return not tags or not _tags(tags).nosync
    except _UNREADABLE:
        return True


def streams(tags: Mapping[str, Any]) -> bool:
    """Return whether a replica streams WAL; with ``nostream`` it only reads the archive.

    Args:
        tags: The ``tags`` section of the replica's configuration.
    """
    return not tags or not _tags(tags).nostream


def _tags(raw_tags: Mapping[str, Any]) -> Tags:
    from patroni.tags import Tags

    class RawTags(Tags):
        @property
        def tags(self) -> dict[str, Any]:
            return dict(raw_tags)

    return RawTags()


def watchdog_mode(watchdog: Mapping[str, Any]) -> str:
    """Return ``off``, ``automatic`` or ``required``.

    Args:
        watchdog: The ``watchdog`` section of a member's configuration, which may be empty.
    """
    _config_class()
    from patroni.watchdog.base import parse_mode

    with _silence("patroni.watchdog.base"):
        return parse_mode(watchdog.get("mode", "automatic"))


def is_on(value: Any) -> bool:
    """Return whether Patroni reads a value as true.

    Args:
        value: The value of a boolean setting, such as ``"on"`` or ``1``.
    """
    from patroni.utils import parse_bool

    return bool(parse_bool(value))


def unreadable_times(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings in ``TIMES`` that Patroni cannot parse, which make it reject the whole configuration."""
    non_integers = {name: config[name] for name in TIMES if not isinstance(config.get(name, 0), int)}
    return {name: value for name, value in non_integers.items() if dynamic_configuration({name: value}) is None}


def dynamic_configuration(config: Mapping[str, Any]) -> Config | None:
    """Load a dynamic configuration as a Patroni without local configuration would.

    Returns:
        Patroni's ``Config``, or None if Patroni rejects the whole configuration, for example because ``ttl`` is not a
        number. Patroni then keeps the last one that it accepted, or starts with its defaults. The settings in
        ``global_config.py``, such as ``pause``, apply nevertheless.
    """
    effective = _config_class()("", validator=None)
    with _silence("patroni.config"):
        return effective if not config or effective.set_dynamic_configuration(deepcopy(dict(config))) else None


def local_configuration(config: Mapping[Any, Any]) -> dict[str, Any] | None:
    """Load a member's local configuration as a Patroni without dynamic configuration would.

    Returns:
        The effective configuration without ``restapi`` and ``ctl``, whose passwords may come from elsewhere; or None
        if Patroni fails on it.
    """
    local = {name: deepcopy(value) for name, value in config.items() if name not in ("restapi", "ctl")}
    try:
        return _config_class()("", validator=None)._build_effective_configuration({}, local)
    except (AttributeError, TypeError):  # a value where Patroni expects a section
        return None


def environment_configuration(variables: Mapping[str, str]) -> tuple[dict[str, Any], list[str]]:
    """Parse ``PATRONI_*`` variables. Patroni's code reads ``os.environ``, so they are put there for a moment.

    Args:
        variables: The variables of a member. Those of this process play no part.

    Returns:
        The configuration that they define, and the names of those that Patroni does not read.

    Raises:
        ValueError: A name or a value cannot be in an environment.
    """

    def take_variables() -> dict[str, str]:
        return {name: os.environ.pop(name) for name in list(os.environ) if name.startswith("PATRONI_")}

    _config_class()
    from patroni.config import Config

    own_variables = take_variables()
    try:
        os.environ.update(variables)
        with _silence("patroni.config"):  # it would log a value that it cannot parse
            config = dict(Config._build_environment_configuration())
    finally:
        unread = take_variables()
        os.environ.update(own_variables)
    return config, sorted(unread)


@cache
def schema_paths() -> frozenset[str]:
    """Return every key in Patroni's schema of a member's file, such as ``bootstrap.dcs.ttl``."""
    _config_class()
    from patroni import validator

    def paths(schema: object, parent: str) -> Iterator[str]:
        for key, value in schema.items() if isinstance(schema, dict) else ():
            if isinstance(value, validator.Case):
                yield from paths(value._schema, parent)
            else:
                path = f"{parent}{getattr(key, 'name', key)}"
                yield from (path, *paths(value, f"{path}."))

    return frozenset(paths(validator.schema.validator, ""))


@cache
def parameter_names() -> tuple[frozenset[str], frozenset[str]]:
    """Return the PostgreSQL parameters that Patroni knows, in lower case: the ordinary ones, and those for recovery."""
    _config_class()
    from patroni.postgresql.validator import parameters, recovery_parameters

    return frozenset(map(str.lower, parameters)), frozenset(map(str.lower, recovery_parameters))


def is_usable_address(address: str) -> bool:
    """Return whether other machines can connect to an address that a member publishes. Nothing is sent or resolved.

    Args:
        address: A host and a port, as in ``restapi.connect_address``.
    """
    _config_class()
    from patroni.exceptions import ConfigParseError
    from patroni.utils import split_host_port
    from patroni.validator import validate_connect_address

    try:
        validate_connect_address(address)
    except ConfigParseError:
        return False
    host = split_host_port(address, 1)[0]
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return bool(host)
    return not (ip.is_unspecified or ip.is_loopback)  # the validator accepts "::" and 127.0.1.1


@cache
def dcs_sections() -> tuple[str, ...]:
    """Return the names of the DCS sections. Of those that a configuration has, Patroni uses the first."""
    _config_class()
    from patroni.validator import available_dcs

    return tuple(available_dcs)


@cache
def _config_class() -> type[Config]:
    from patroni.file_perm import pg_perm

    os.umask(pg_perm.orig_umask)  # the import has changed it for this whole process
    with _fast_yaml():
        from patroni.config import Config

    class WithoutEnvironment(Config):
        """A ``Config`` that ignores the environment, from which Patroni's class would remove its variables."""

        PATRONI_CONFIG_VARIABLE = ""

        @staticmethod
        def _build_environment_configuration() -> dict[str, Any]:
            return {}

    return WithoutEnvironment


@contextmanager
def _fast_yaml() -> Iterator[None]:
    """Let ``yaml.safe_load`` use libyaml. At its import, Patroni parses 2,000 lines on PostgreSQL's parameters."""
    import yaml

    safe_load = yaml.safe_load
    yaml.safe_load = partial(yaml.load, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    try:
        yield
    finally:
        yaml.safe_load = safe_load


@contextmanager
def _silence(name: str) -> Iterator[None]:
    """Drop this thread's messages to the named logger: the adjustments that they report affect no cluster."""
    thread_id, logger = threading.get_ident(), logging.getLogger(name)

    def from_elsewhere(record: logging.LogRecord) -> bool:
        return record.thread != thread_id

    logger.addFilter(from_elsewhere)
    try:
        yield
    finally:
        logger.removeFilter(from_elsewhere)
