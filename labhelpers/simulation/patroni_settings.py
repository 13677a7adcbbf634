"""Patroni's settings with the values that Patroni uses: it casts, clamps and falls back, so ``ttl: "5"`` means 20 s.

**Invariant.** Patroni's own code reads them here (patroni/global_config.py, config.py and tags.py), so no rule of it is
repeated. It is imported at the first use only, and the process stays as it is: its environment, its log, the mode of
its new files.

https://patroni.readthedocs.io/en/latest/dynamic_configuration.html
"""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from functools import cache
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from patroni.config import Config
    from patroni.tags import Tags

_UNREADABLE = (ValueError, OverflowError)
"""What Patroni itself fails with at numbers such as ``"1e400"``. They count as missing here."""


TIMES = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
"""The settings of a time in seconds that Patroni casts and clamps, with their defaults."""
PROMOTION_SECONDS = 3.0
"""The replicas give a silent leader 2 s to answer (ha.py, fetch_node_status); the rest was measured on the lab."""


@dataclass(frozen=True, slots=True)
class Timing:
    """The three settings that determine the duration, in seconds; the defaults are Patroni's own."""

    ttl_seconds: float = 30
    loop_wait_seconds: float = 10
    retry_timeout_seconds: float = 10

    @property
    def given_up_seconds(self) -> float:
        """By then a leader without its DCS has given up: its next round tries two requests
        (https://github.com/patroni/patroni/issues/1579)."""
        return self.loop_wait_seconds + 2 * self.retry_timeout_seconds

    @property
    def taken_over_seconds(self) -> float:
        """By then the lease has ended, and whoever takes over has had a round and a promotion."""
        return self.ttl_seconds + self.loop_wait_seconds + PROMOTION_SECONDS

    @classmethod
    def from_config(cls, config: Mapping[str, Any]) -> Timing:
        """Read them from the answer to ``GET /config``. The defaults, if Patroni refuses this configuration."""
        if all(config.get(name, default) == default for name, default in TIMES.items()):
            return cls()  # the usual case does not need Patroni's code, which takes half a second to import
        read = dynamic_configuration(config)
        return cls(*(read[name] for name in TIMES)) if read else cls()


DEFAULT_TIMING = Timing()


@dataclass(frozen=True, slots=True)
class Settings:
    """All settings that matter; the defaults are Patroni's own."""

    timing: Timing = DEFAULT_TIMING
    paused: bool = False
    failsafe: bool = False
    synchronous: Literal["off", "on", "quorum"] = "off"
    strict: bool = False
    """In synchronous mode without a standby, commits continue (False) or wait for one (True)."""
    synchronous_nodes: int = 1
    maximum_lag_bytes: int = 1_048_576
    primary_start_timeout_seconds: int = 300
    check_timeline: bool = False
    """Debian's own configuration sets it."""
    written: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """The whole configuration, as it stands in the DCS."""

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
        """Read them from the answer to ``GET /config``."""
        from patroni import global_config

        read, empty = type(global_config)(), type(global_config)()
        read.update(None, dict(config))

        def value(name: str) -> Any:
            try:
                return getattr(read, name)
            except _UNREADABLE:
                return getattr(empty, name)

        synchronous: Literal["on", "quorum"] = "quorum" if read.is_quorum_commit_mode else "on"
        return cls(
            timing=Timing.from_config(config),
            paused=read.is_paused,
            failsafe=read.check_mode("failsafe_mode"),
            synchronous=synchronous if read.is_synchronous_mode else "off",
            strict=read.is_synchronous_mode_strict,
            synchronous_nodes=value("synchronous_node_count"),
            maximum_lag_bytes=value("maximum_lag_on_failover"),
            primary_start_timeout_seconds=value("primary_start_timeout"),
            check_timeline=read.check_mode("check_timeline"),
            written=config,
        )


def may_lead(tags: Mapping[str, Any]) -> bool:
    """Whether a member with these tags may be promoted."""
    if not tags:
        return True
    try:
        return not _tags(tags).nofailover
    except _UNREADABLE:
        return True


def streams(tags: Mapping[str, Any]) -> bool:
    """Whether a replica with these tags streams; with ``nostream`` it only reads the archive."""
    return not tags or not _tags(tags).nostream


def _tags(written: Mapping[str, Any]) -> Tags:
    from patroni.tags import Tags

    class Written(Tags):
        @property
        def tags(self) -> dict[str, Any]:
            return dict(written)

    return Written()


def is_on(value: Any) -> bool:
    """Whether a setting with this value is on."""
    from patroni.utils import parse_bool

    return bool(parse_bool(value))


def unreadable_times(config: Mapping[str, Any]) -> dict[str, Any]:
    """The settings in :data:`TIMES` that Patroni can't read; it then refuses the whole configuration."""
    doubtful = {name: config[name] for name in TIMES if not isinstance(config.get(name, 0), int)}
    return {name: value for name, value in doubtful.items() if dynamic_configuration({name: value}) is None}


def dynamic_configuration(config: Mapping[str, Any]) -> Config | None:
    """The configuration of a Patroni that finds this one in the DCS, and has none of its own.

    None: Patroni refuses it as a whole, for example because ``ttl`` is no number. It goes on with the last one that it
    accepted, or starts with its defaults. The settings in ``global_config.py``, such as ``pause``, count nevertheless.
    """
    read = _config_class()("", validator=None)
    with _silence("patroni.config"):
        return read if not config or read.set_dynamic_configuration(deepcopy(dict(config))) else None


@cache
def _config_class() -> type[Config]:
    from patroni.file_perm import pg_perm

    os.umask(pg_perm.orig_umask)  # the import has changed it for this whole process
    from patroni.config import Config

    class WithoutEnvironment(Config):
        """Patroni's own class takes its variables out of the environment."""

        PATRONI_CONFIG_VARIABLE = ""

        @staticmethod
        def _build_environment_configuration() -> dict[str, Any]:
            return {}

    return WithoutEnvironment


@contextmanager
def _silence(name: str) -> Iterator[None]:
    """Leave out what this thread would write to that log: here nobody adjusts anything."""
    this, logger = threading.get_ident(), logging.getLogger(name)

    def from_elsewhere(record: logging.LogRecord) -> bool:
        return record.thread != this

    logger.addFilter(from_elsewhere)
    try:
        yield
    finally:
        logger.removeFilter(from_elsewhere)
