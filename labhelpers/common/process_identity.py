"""Identifies the process that injected an incident or holds a lock, and tells whether it still runs.

A process number alone does not identify a process, because numbers are reused. The number, the start time and the boot
id together do.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

PROC = Path("/proc")


def boot_id() -> str:
    """The kernel's boot id; process ids from another boot are invalid."""
    return (PROC / "sys/kernel/random/boot_id").read_text().strip()


def _start_ticks(pid: int) -> int | None:
    """Field 22 of ``/proc/PID/stat`` (proc(5)): clock ticks after the boot. None: no such process, or a zombie."""
    try:
        stat = (PROC / str(pid) / "stat").read_text(encoding="ascii", errors="replace")
    except OSError:
        return None
    fields = stat.rpartition(")")[2].split()  # the name, in brackets, may contain spaces
    return None if fields[0] in ("Z", "X") else int(fields[19])


@dataclass(frozen=True, slots=True)
class Owner:
    """One process of this machine, identified for good."""

    pid: int
    start_ticks: int
    boot: str

    @classmethod
    def of(cls, pid: int | None = None) -> Owner | None:
        """The process ``pid``, by default this one; None if it is gone."""
        number = os.getpid() if pid is None else pid
        ticks = _start_ticks(number)
        return None if ticks is None else cls(number, ticks, boot_id())

    @property
    def alive(self) -> bool:
        return self.boot == boot_id() and _start_ticks(self.pid) == self.start_ticks
