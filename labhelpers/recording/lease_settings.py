"""The settings that a batch can change in the incident chapters: the lease's length and the ordinary client's pace.

Trainees use Patroni's defaults; trainers can compare others. A chapter restores the defaults at its end, so that its
final state does not depend on the parameters.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.workload_process import RATE, ClientSpec
from labhelpers.simulation.patroni_settings import Timing

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

DEFAULT_TTL_SECONDS = 30
LEAST_TTL_SECONDS = 20
"""Patroni's own bounds: https://patroni.readthedocs.io/en/latest/dynamic_configuration.html"""
DEFAULT_LOOP_SECONDS = 10
LEAST_RATE, MOST_RATE = 5.0, 1000.0
"""With a slower client, the second of a switchover could not be distinguished from its own pace."""


@dataclass(frozen=True, slots=True)
class Lease:
    """Patroni's three time settings, in seconds, which follow its rule ``loop_wait + 2 × retry_timeout ≤ ttl``."""

    ttl: int
    loop_wait: int
    retry_timeout: int

    @classmethod
    def of(cls, ttl: int) -> Lease:
        """The defaults, shortened if a lease of ``ttl`` seconds needs it. Raises :class:`UsageError`."""
        if not isinstance(ttl, int) or isinstance(ttl, bool) or ttl < LEAST_TTL_SECONDS:
            raise UsageError(
                tr(
                    "ttl is {ttl!r}; Patroni takes whole seconds, {least_ttl_seconds} or more.",
                    ttl=ttl,
                    least_ttl_seconds=LEAST_TTL_SECONDS,
                )
            )
        third = min(DEFAULT_LOOP_SECONDS, ttl // 3)
        return cls(ttl, third, third)

    def to_config(self) -> dict[str, int]:
        """The settings with their names in the dynamic configuration."""
        return {"ttl": self.ttl, "loop_wait": self.loop_wait, "retry_timeout": self.retry_timeout}


def ordinary_client(pace: float = RATE) -> ClientSpec:
    """The ordinary client: it goes wherever it can write, makes ``pace`` commits a second, and can be cut off from a
    node.

    Raises :class:`UsageError`.
    """
    if isinstance(pace, bool) or not isinstance(pace, int | float) or not LEAST_RATE <= pace <= MOST_RATE:
        raise UsageError(
            tr("pace is {pace!r}; a client makes {least_rate:g} to {most_rate:g} commits a second (slower, its own "
               "pace would hide a short outage).", pace=pace, least_rate=LEAST_RATE, most_rate=MOST_RATE)
        )  # fmt: skip
    return ClientSpec(rate=float(pace), own_network=True)


def set_lease(lab: Lab, ttl: int) -> bool:
    """Set the leader's lease to ``ttl`` seconds, and wait until the leader's key has it; whether anything changed.

    Raises :class:`UsageError`, ``PatroniUnreachableError`` and ``WaitTimeoutError``.
    """
    wanted = Lease.of(ttl).to_config()
    present = lab.patroni.config()
    if all(present.get(name) == value for name, value in wanted.items()):
        return False
    before = lab.etcd.leader_key()
    lab.patroni.patch_config(wanted)
    if Timing.from_config(present).ttl_seconds != ttl:  # Patroni creates a new lease only when the length changes
        wait_until(
            lambda: (now := lab.etcd.leader_key()) is not None and (before is None or now.lease_id != before.lease_id),
            what=tr("a lease of the new length"),
            timeout=3 * DEFAULT_LOOP_SECONDS,
        )
    return True
