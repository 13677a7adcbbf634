"""Reads a lab's pressure: the time in which its processes wait for a processor or a disk.

The kernel counts it for each cgroup (https://docs.kernel.org/accounting/psi.html). A lab that is slow waits for these,
and a lab that is stuck waits for something else. So ``waiting`` leaves that time out of its limits.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

_cgroups: list[Path] = []


def allow_for_pressure(cgroup: Path) -> ExitStack:
    """Extend this process's time limits by the pressure of a cgroup of version 2, until the result is closed."""
    _cgroups.append(cgroup)
    allowance = ExitStack()
    allowance.callback(_cgroups.remove, cgroup)
    return allowance


def is_allowed_for() -> bool:
    """Return whether this process's time limits allow for a lab's pressure at present."""
    return bool(_cgroups)


def read_pressure(file: Path) -> dict[str, float]:
    """Return ``avg10``, ``avg60`` (percent) and ``total`` (microseconds) of a file such as ``cpu.pressure``.

    The result is empty while no node runs, and on a kernel that does not count pressure.
    """
    with suppress(OSError):
        some = file.read_text(encoding="ascii").partition("\n")[0]
        return {name: float(value) for name, value in re.findall(r"(\w+)=(\S+)", some)}
    return {}


def _figures(*names: str) -> Iterator[float]:
    for file in [cgroup / f"{resource}.pressure" for cgroup in _cgroups[-1:] for resource in ("cpu", "io")]:
        yield from (value for name, value in read_pressure(file).items() if name in names)


def recent_share() -> float:
    """Return the share of the last 10 or 60 s in which the lab has waited, from 0 to 1; 0 without an allowance."""
    return max(_figures("avg10", "avg60"), default=0) / 100


def total_seconds() -> float:
    """Return the sum of the kernel's counters for the processor and the disks; 0 without an allowance."""
    return sum(_figures("total")) / 1e6
