"""Lets time limits allow for a slow machine while a lab is being prepared.

The kernel counts the time in which a cgroup's processes wait for a processor or a disk
(https://docs.kernel.org/accounting/psi.html). A lab that is slow waits for these, so that time does not count towards a
limit. A lab that is stuck waits for something else, and its limits stay as they are.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

LARGEST_FACTOR = 30
"""No limit grows by more, because a process that loops for ever waits for the processor too."""

_INNER_LIMIT = re.compile(r"((?<![\w-])timeout |--command-timeout |connect_timeout=|PGCONNECT_TIMEOUT=)(\d+)")
_cgroups: list[Path] = []


def allow_for_stalls(cgroup: Path) -> ExitStack:
    """Extend this process's limits by the stalls of a cgroup of version 2, until the result is closed."""
    _cgroups.append(cgroup)
    allowance = ExitStack()
    allowance.callback(_cgroups.remove, cgroup)
    return allowance


def _pressure(*names: str) -> Iterator[float]:
    """Yield these figures for the processor and for the disks; none while no node runs, or without the kernel's."""
    for file in [cgroup / f"{resource}.pressure" for cgroup in _cgroups[-1:] for resource in ("cpu", "io")]:
        with suppress(OSError):
            figures = dict(re.findall(r"(\w+)=(\S+)", file.read_text(encoding="ascii").partition("\n")[0]))
            yield from (float(figures[name]) for name in names)


def stall_factor() -> float:
    """Return how many times longer things have taken of late, for a limit that can't be moved once it is set."""
    return 1 / max(1 - max(_pressure("avg10", "avg60"), default=0) / 100, 1 / LARGEST_FACTOR)


def at_most(seconds: float) -> float:
    """Return the longest that a limit of so many seconds can become."""
    return seconds * LARGEST_FACTOR if _cgroups else seconds


def with_longer_limits(script: str) -> str:
    """Return one of our own scripts, with the limits of its ``timeout``, etcdctl and libpq times ``stall_factor``."""
    factor = stall_factor()
    return _INNER_LIMIT.sub(lambda match: f"{match[1]}{int(match[2]) * factor:.0f}", script) if factor > 1 else script


def stalled_seconds() -> float:
    """Return the kernel's count of the time in which the lab has waited for the processor or a disk."""
    return sum(_pressure("total")) / 1e6
