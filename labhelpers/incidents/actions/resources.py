"""The actions that slow a node's disk or its processor. They need no answer from the node."""

from __future__ import annotations

from datetime import datetime
from typing import ClassVar

from labhelpers.incidents.actions.base import BaseAction
from labhelpers.incidents.driver import LabDriver


class SlowDisk(BaseAction, frozen=True, tag="slow-disk"):
    """An action that delays each fsync of etcd, PostgreSQL and pgBackRest on some nodes."""

    detection = None
    is_slowdown: ClassVar[bool] = True

    nodes: tuple[str, ...]
    fsync_ms: float

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Start the helper that keeps strace attached."""
        lab = driver.topology.lab
        driver.helpers.start(tag, "fsync", lab=lab, nodes=self.nodes, delay_seconds=self.fsync_ms / 1000)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Kill the helper. The calls that are being delayed continue at once."""
        driver.helpers.stop(tag)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether the helper has died."""
        return not driver.helpers.runs(tag)


class StarveCpu(BaseAction, frozen=True, tag="starve-cpu"):
    """An action that leaves each of some nodes a share of one core."""

    detection = None
    is_slowdown: ClassVar[bool] = True

    nodes: tuple[str, ...]
    cpu_percent: float

    def inject(self, driver: LabDriver, tag: str) -> None:
        """Set the limits."""
        for node in self.nodes:
            driver.cpu.limit(node, self.cpu_percent)

    def undo(self, driver: LabDriver, tag: str) -> None:
        """Lift the limits."""
        for node in self.nodes:
            driver.cpu.lift(node)

    def gone(self, driver: LabDriver, tag: str, since: datetime) -> bool:
        """Return whether no node has a limit any more, as after a restart."""
        return not any(map(driver.cpu.is_limited, self.nodes))
