"""Says why a key that is not simulated can change the outage or the loss of commits after a fault."""

from __future__ import annotations

from contextlib import suppress
from fnmatch import fnmatchcase

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import is_on

_RISKS = {
    "restapi.verify_client ctl.certfile": LazyText(
        "If the members reject each other's certificates, switchover and failsafe mode fail, and a failover can lose "
        "commits."
    ),
    "restapi.allowlist": LazyText(
        "Unless restapi.allowlist itself covers every member, POST /failsafe gets 403, and the leader demotes itself "
        "when the DCS fails."
    ),
    "restapi.auth* ctl.auth*": LazyText(
        "If the members' passwords differ, POST /failsafe gets 401, and the leader demotes itself when the DCS fails."
    ),
    "*.listen": LazyText("It accepts only local connections, so members on other machines cannot connect."),
    "*.pg_hba": LazyText(
        "It has no line for replication from other machines, so the replicas may be unable to follow a new leader."
    ),
    "*.restore_command": LazyText("A promotion waits for this command, which can hang if the backup host is down."),
    "*.recovery_min_apply_delay *.max_standby_*_delay *.recovery_target* *.recovery_end_command": LazyText(
        "It can delay or stop the replay of WAL, and with it a promotion."
    ),
    "*.wal_retrieve_retry_interval *.pre_auth_delay *.post_auth_delay": LazyText(
        "It delays connections to a new leader, whose commits may have to wait for a standby."
    ),
    "*.fsync *.full_page_writes": LazyText("When it is off, a power cut can lose commits or corrupt the data."),
    "*transaction_read_only": LazyText("When it is on, the primary refuses writes by default."),
    "*.pre_promote *.before_stop": LazyText("Patroni waits for this script, which can delay or prevent a failover."),
    "*.callbacks consul.register_service": LazyText(
        "If clients find the leader this way, a delay or an error here prolongs the outage."
    ),
    "*.custom_conf": LazyText("That file was not read, and may set synchronous_commit or synchronous_standby_names."),
}
"""The reasons, by the patterns of their keys in a member's file."""
_DEFAULT_DELAYS = {
    "max_standby_archive_delay": 30_000,
    "max_standby_streaming_delay": 30_000,
    "wal_retrieve_retry_interval": 5_000,
    "recovery_min_apply_delay": 0,
    "pre_auth_delay": 0,
    "post_auth_delay": 0,
}
"""PostgreSQL's defaults in milliseconds. Any longer delay is a risk, and so is -1, which means no limit."""


def risk_of(path: str) -> str:
    """Return why a key can change the result, or an empty string if no reason is known.

    Args:
        path: The key's place in a member's file, such as ``postgresql.pre_promote``.
    """
    reasons = (
        reason for patterns, reason in _RISKS.items() if any(fnmatchcase(path, pattern) for pattern in patterns.split())
    )
    return next((reason.translate() for reason in reasons), "")


def unknown_risk() -> str:
    """Return the reason for a key that is neither simulated nor known to be harmless."""
    return tr("Its effect on a failover is not known.")


def is_safe_parameter(name: str, value: object) -> bool:
    """Return whether a PostgreSQL parameter that is not simulated leaves the result unchanged, as most do."""
    from patroni.utils import parse_int

    if value is None:
        return True
    if name in ("fsync", "full_page_writes"):
        return is_on(value)
    if name in _DEFAULT_DELAYS:
        milliseconds = None
        with suppress(ValueError, OverflowError):  # such as 1e400
            milliseconds = parse_int(value, "ms")
        return milliseconds is not None and 0 <= milliseconds <= _DEFAULT_DELAYS[name]
    is_unset = str(value).lower() in ("", "0", "false", "no", "off", "latest")
    return is_unset or "." in name or not risk_of(f"postgresql.parameters.{name}")
