"""Validates and applies the parameters of a batch run: the lease's ``ttl`` and the ordinary client's commit rate.

Trainees use Patroni's defaults; trainers can compare others. A chapter restores the defaults at its end, so that its
final state does not depend on the parameters.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import TIMES, Settings, Timing
from labhelpers.common.waiting import wait_until
from labhelpers.recording.collectors.workload_launcher import RATE, ClientSpec

if TYPE_CHECKING:
    from labhelpers.lab.clients.patroni import Patroni
    from labhelpers.lab.lab import Lab

DEFAULT_TTL_SECONDS = 30
LEAST_TTL_SECONDS = 20
"""Patroni's minimum: https://patroni.readthedocs.io/en/latest/dynamic_configuration.html"""
DEFAULT_LOOP_SECONDS = 10
ENDLESS_TTL_SECONDS = 10**9
"""With this ``ttl``, Patroni shortens neither of the other two settings."""
LEAST_RATE, MOST_RATE = 5.0, 1000.0
"""Commits a second. With a slower client, a switchover of one second would look like a normal pause."""


@dataclass(frozen=True, slots=True)
class Lease:
    """Patroni's three timing settings, which satisfy its rule ``loop_wait + 2 × retry_timeout ≤ ttl``.

    Attributes:
        ttl: Seconds for which the leader key is valid.
        loop_wait: Seconds between two cycles of the HA loop.
        retry_timeout: Seconds for which Patroni retries a DCS or PostgreSQL operation.
    """

    ttl: int
    loop_wait: int
    retry_timeout: int

    @classmethod
    def of(cls, ttl: int, loop_wait: int = DEFAULT_LOOP_SECONDS, retry_timeout: int = DEFAULT_LOOP_SECONDS) -> Lease:
        """Return these settings, in seconds. If they break the rule, neither wait exceeds a third of ``ttl``.

        Raises:
            UsageError: ``ttl`` is not an integer, or is below Patroni's minimum.
        """
        if not isinstance(ttl, int) or isinstance(ttl, bool) or ttl < LEAST_TTL_SECONDS:
            raise UsageError(
                tr(
                    "ttl is {ttl!r}, but must be a whole number of seconds, {least} or more.",
                    ttl=ttl,
                    least=LEAST_TTL_SECONDS,
                )
            )
        if loop_wait + 2 * retry_timeout <= ttl:
            return cls(ttl, loop_wait, retry_timeout)
        return cls(ttl, min(loop_wait, ttl // 3), min(retry_timeout, ttl // 3))

    def to_config(self) -> dict[str, int]:
        """Return the settings by their names in the dynamic configuration."""
        return {"ttl": self.ttl, "loop_wait": self.loop_wait, "retry_timeout": self.retry_timeout}


def ordinary_client(pace: float = RATE) -> ClientSpec:
    """Return the specification of the ordinary client, which writes to whichever node accepts writes.

    Args:
        pace: Commits a second, from ``LEAST_RATE`` to ``MOST_RATE``.

    Returns:
        A client in the client network namespace, so that it can be partitioned from a node.

    Raises:
        UsageError: ``pace`` is not a number in that range.
    """
    if isinstance(pace, bool) or not isinstance(pace, int | float) or not LEAST_RATE <= pace <= MOST_RATE:
        raise UsageError(
            tr(
                "pace is {pace!r}, but must be from {least_rate:g} to {most_rate:g} commits a second (a slower client "
                "would miss a short outage).",
                pace=pace,
                least_rate=LEAST_RATE,
                most_rate=MOST_RATE,
            )
        )
    return ClientSpec(rate=float(pace), own_network=True)


def read_settings(patroni: Patroni) -> Settings | None:
    """Return the settings of the dynamic configuration; None if Patroni does not answer."""
    try:
        return Settings.from_config(patroni.config())
    except LabError:
        return None


def slot_limit(settings: Settings) -> str:
    """Return ``max_slot_wal_keep_size`` as the dynamic configuration has it, or else its default."""
    return str(section(section(settings.written, "postgresql"), "parameters").get("max_slot_wal_keep_size", -1))


def set_lease(lab: Lab, ttl: int, *, reset: bool = True) -> dict[str, tuple[object, int]]:
    """Set ``ttl`` in the dynamic configuration, and wait until the leader key has a lease of that length.

    Args:
        ttl: The length of the lease, in seconds. ``loop_wait`` and ``retry_timeout`` are shortened if it needs that.
        reset: Whether these two start from Patroni's defaults instead of their present values.

    Returns:
        The old and the new value of each setting that changed.

    Raises:
        UsageError: Patroni would not accept ``ttl``.
        PatroniUnreachableError: Patroni's REST API does not answer.
        WaitTimeoutError: The leader key did not get a new lease in time.
    """
    lease = Lease.of(ttl)
    config = lab.patroni.config()
    if not reset:
        written = Timing.from_config({**config, "ttl": ENDLESS_TTL_SECONDS})
        lease = Lease.of(ttl, int(written.loop_wait_seconds), int(written.retry_timeout_seconds))
    values = {name: (config.get(name, TIMES[name]), value) for name, value in lease.to_config().items()}
    changes = {name: (old, new) for name, (old, new) in values.items() if str(old) != str(new)}
    if not changes:
        return changes
    old_key = lab.etcd.leader_key()

    def has_new_lease() -> bool:
        key = lab.etcd.leader_key()
        return key is not None and (old_key is None or key.lease_id != old_key.lease_id)

    lab.patroni.patch_config({name: new for name, (_, new) in changes.items()})
    timing = Timing.from_config(config)
    if timing.ttl_seconds != ttl:  # Patroni creates a new lease only when the length changes
        timeout = 3 * max(timing.loop_wait_seconds, DEFAULT_LOOP_SECONDS)
        wait_until(has_new_lease, goal=tr("the leader's lease to have the new ttl"), timeout=timeout)
    return changes
