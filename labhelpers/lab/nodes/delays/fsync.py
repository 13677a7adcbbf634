"""Delays each ``fsync`` and ``fdatasync`` of the nodes' services with strace. No disk of this machine is slowed.

strace follows the children of a process, but not a service that systemd starts again. So new processes are looked for
all the time. See ``--inject`` in strace(1).
"""

from __future__ import annotations

import re
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from labhelpers.common.processes import PROC
from labhelpers.lab.nodes.cgroups import find_cgroup, processes_in
from labhelpers.lab.nodes.delays.daemon import POLL_SECONDS, serve, start_child

PROGRAMS = ("etcd", "postgres", "pgbackrest")
"""The programs that are slowed. The others are spared, so that SSH and the logs still work."""
CALLS = "fsync,fdatasync"


def delay_fsync(lab: str, nodes: Sequence[str], delay_seconds: float) -> Iterator[None]:
    """Keep strace attached to each process of ``PROGRAMS`` on the nodes."""
    tracers: list[subprocess.Popen[bytes]] = []
    while True:
        cgroups = filter(None, (find_cgroup(lab, node) for node in nodes))
        if pids := _untraced(pid for cgroup in cgroups for pid in processes_in(cgroup)):
            tracers.append(_attach(pids, delay_seconds))
        yield
        time.sleep(POLL_SECONDS)
        if any((tracer.poll() or 0) < 0 for tracer in tracers):
            sys.exit("strace was killed")
        tracers = [tracer for tracer in tracers if tracer.returncode is None]  # it exits with its last process


def _untraced(pids: Iterable[int]) -> list[int]:
    untraced = []
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just exited
            status = dict(re.findall(r"^(\w+):\t(\S+)", (PROC / f"{pid}/status").read_text(errors="replace"), re.M))
            if status.get("Name") in PROGRAMS and status["TracerPid"] == "0" and status["State"] not in "ZX":
                untraced.append(pid)
    return untraced


def _attach(pids: Sequence[int], delay_seconds: float) -> subprocess.Popen[bytes]:
    """Start an strace that is killed when this process dies, and wait until it has attached."""
    injection = f"--inject={CALLS}:delay_enter={round(delay_seconds * 1e6)}us"
    strace = ["strace", "-fqq", "--output=/dev/null", f"--trace={CALLS}", injection, "-p", ",".join(map(str, pids))]
    tracer = start_child("setpriv", "--pdeathsig", "KILL", *strace)
    while tracer.poll() is None and _untraced(pids):
        time.sleep(0.01)
    if _untraced(pids):
        sys.exit("strace is missing, or may not attach to the nodes' processes")
    return tracer


if __name__ == "__main__":
    serve(delay_fsync)
