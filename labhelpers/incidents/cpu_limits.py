"""Limits a node's processor time through its cgroup, from this machine. The limit disappears when the node stops.

See https://docs.kernel.org/scheduler/sched-bwc.html, and ``cpu.max`` in the documentation of cgroups version 2.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from labhelpers.common.i18n import tr
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.lab.nodes.cgroups import CGROUPS, find_cgroup
from labhelpers.lab.nodes.host import as_root

PERIOD_MICROSECONDS = 100_000
SHORTEST_QUOTA_MICROSECONDS = 1000
"""The kernel accepts no shorter quota, so a share below one percent needs a longer period."""
_UNLIMITED = {"cpu.max": "max", "cpu.cfs_quota_us": "-1"}
"""The file with the quota in each version of cgroups, and its first word without a limit."""


class CpuLimits:
    """The limits on the processor time of one lab's nodes."""

    def __init__(self, lab: str) -> None:
        self._lab = lab

    def limit(self, node: str, percent: float) -> None:
        """Leave a node this share of one core.

        Raises:
            IncidentNotPossibleError: The node's cgroup has no CPU controller.
            HostError: The kernel refused the limit.
        """
        file = self._quota_file(node)
        if file is None:
            cause = tr("the cgroup of {node} has no CPU controller, which a container may lack", node=node)
            raise IncidentNotPossibleError(
                "cpu-starved", cause, tr("Use a lab on Debian itself, or in a virtual machine.")
            )
        quota = max(SHORTEST_QUOTA_MICROSECONDS, round(PERIOD_MICROSECONDS * percent / 100))
        _write(file, str(quota), round(quota * 100 / percent))

    def lift(self, node: str) -> None:
        """Remove a node's limit, if it has one."""
        if self.is_limited(node) and (file := self._quota_file(node)):
            _write(file, _UNLIMITED[file.name], PERIOD_MICROSECONDS)

    def is_limited(self, node: str) -> bool:
        """Return whether a node has a limit."""
        with suppress(FileNotFoundError):  # the node has just stopped
            if file := self._quota_file(node):
                return file.read_text(encoding="ascii").split()[0] != _UNLIMITED[file.name]
        return False

    def _quota_file(self, node: str) -> Path | None:
        cgroup = find_cgroup(self._lab, node)
        if cgroup is None:
            return None
        version_1 = CGROUPS / "cpu" / cgroup.parent.name / cgroup.name / "cpu.cfs_quota_us"
        return next((file for file in (cgroup / "cpu.max", version_1) if file.exists()), None)


def _write(quota_file: Path, quota: str, period: int) -> None:
    if quota_file.name == "cpu.max":
        as_root(["tee", str(quota_file)], input=f"{quota} {period}")
    else:
        as_root(["tee", str(quota_file.with_name("cpu.cfs_period_us"))], input=str(period))
        as_root(["tee", str(quota_file)], input=quota)
