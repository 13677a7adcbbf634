"""PostgreSQL's replication parameters, and its rules for choosing the standbys that a commit waits for.

https://www.postgresql.org/docs/current/runtime-config-replication.html
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.simulation.model import NotSimulatedError


@dataclass(frozen=True, slots=True)
class ReplicationSettings:
    """The replication parameters of one server, with PostgreSQL's defaults.

    Attributes:
        synchronous_commit: ``off``, ``local``, ``remote_write``, ``on`` or ``remote_apply``.
        sender_timeout_seconds: ``wal_sender_timeout``; infinite if it is disabled.
        receiver_timeout_seconds: ``wal_receiver_timeout``; infinite if it is disabled.
    """

    synchronous_commit: str = "on"
    sender_timeout_seconds: float = 60.0
    receiver_timeout_seconds: float = 60.0

    @classmethod
    def from_parameters(cls, parameters: Mapping[str, Any]) -> ReplicationSettings:
        """Return the settings in effect. An invalid value leaves the default, since Patroni drops it.

        Args:
            parameters: ``postgresql.parameters`` of a member's effective configuration.
        """
        from simulated_patroni.utils import parse_bool, parse_int

        def seconds(name: str) -> float:
            milliseconds = parse_int(parameters.get(name), "ms")
            return 60.0 if milliseconds is None else max(milliseconds, 0) / 1000 or math.inf

        level = str(parameters.get("synchronous_commit")).lower()
        if level not in ("local", "remote_write", "remote_apply"):
            level = "off" if parse_bool(level) is False else "on"
        return cls(level, seconds("wal_sender_timeout"), seconds("wal_receiver_timeout"))


@cache
def parse_standby_names(standby_names: str) -> Any:
    """Return Patroni's parsed form of ``synchronous_standby_names``.

    Args:
        standby_names: The parameter's value, such as ``ANY 1 (db2, db3)``.

    Raises:
        NotSimulatedError: The value is invalid.
    """
    from simulated_patroni.postgresql.sync import parse_sync_standby_names

    try:
        return parse_sync_standby_names(standby_names)
    except ValueError:
        raise NotSimulatedError(
            tr("synchronous_standby_names is invalid: {value}. Correct it, then try again.", value=standby_names)
        ) from None


@cache
def sync_states(standby_names: str, standbys: Sequence[str]) -> Mapping[str, str]:
    """Return ``sync_state`` of ``pg_stat_replication`` for each standby that is not asynchronous, by priority.

    Standbys with the same priority, such as all that match ``*``, rank in the order of their WAL senders
    (src/backend/replication/syncrep.c, ``standby_priority_comparator``).

    Args:
        standby_names: The value of ``synchronous_standby_names``.
        standbys: A tuple of the connected standbys, in the order of their WAL senders.
    """
    config = parse_standby_names(standby_names)
    patterns = [name.lower() for name in config.members]
    if config.has_star:
        patterns.append("*")
    ranked = dict.fromkeys(name for pattern in patterns for name in standbys if pattern in ("*", name.lower()))
    if config.sync_type == "quorum":
        return dict.fromkeys(ranked, "quorum")
    return {name: "sync" if rank < config.num else "potential" for rank, name in enumerate(ranked)}
