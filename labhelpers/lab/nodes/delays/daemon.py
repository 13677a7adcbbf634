"""Runs a helper program in the background. Its command returns once the delay is in effect."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from labhelpers.common.locks import take

POLL_SECONDS = 0.1


def serve(program: Callable[..., Iterator[None]]) -> None:
    """Run a program in a session of its own, for as long as its lock file exists.

    The command line has the path of that file, and the program's keyword arguments as JSON.

    Args:
        program: Yields once the delay is in effect, and then every ``POLL_SECONDS``.
    """
    lock, steps = Path(sys.argv[1]), program(**json.loads(sys.argv[2]))
    read_end, write_end = os.pipe()
    if os.fork():
        os.close(write_end)
        sys.exit(0 if os.read(read_end, 1) else 1)
    os.setsid()
    signal.pthread_sigmask(signal.SIG_SETMASK, ())  # an action runs with SIGTERM blocked, which is inherited
    held_lock = take(lock, "helper")
    assert held_lock is not None
    os.set_inheritable(held_lock.fileno(), True)
    next(steps)
    null = os.open(os.devnull, os.O_WRONLY)
    for stream in (sys.stdout, sys.stderr):  # the caller reads them until they are closed
        os.dup2(null, stream.fileno())
    os.write(write_end, b".")
    while lock.exists():
        next(steps)


def start_child(*argv: str) -> subprocess.Popen[bytes]:
    """Start a process that shares the helper's lock, which is then free only when all of the helper has ended."""
    silent = subprocess.DEVNULL
    return subprocess.Popen(argv, bufsize=0, stdin=subprocess.PIPE, stdout=silent, stderr=silent, close_fds=False)
