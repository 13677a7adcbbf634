"""Reads what a process prints, without depending on its good behaviour."""

from __future__ import annotations

import os
import select
import subprocess
import time
from collections.abc import Iterator

REMIND_SECONDS = 180.0


def lines_of(process: subprocess.Popen[bytes], patience: float) -> Iterator[str]:
    """Its lines until it has ended, and now and then a line on what it is busy with.

    The pipe's end is not waited for, because a child that stays behind keeps the pipe open. Raises
    :class:`subprocess.TimeoutExpired`, with the last words as its ``cmd``, after ``patience`` seconds of silence.
    """
    assert process.stdout is not None
    pipe, begun, last = process.stdout.fileno(), b"", ""
    heard = reminded = time.monotonic()
    while True:
        has_ended = process.poll() is not None
        is_ready = select.select([pipe], [], [], 0 if has_ended else 0.5)[0]
        now = time.monotonic()
        if is_ready and (more := os.read(pipe, 1 << 16)):
            last = (begun + more).decode(errors="replace").strip().rpartition("\n")[2] or last
            *whole, begun = (begun + more).split(b"\n")
            heard = reminded = now
            yield from (line.decode(errors="replace") for line in whole)
        elif has_ended:
            yield from [begun.decode(errors="replace")] if begun else []
            return
        elif is_ready:  # it has closed the pipe
            process.wait(patience)
        elif now - heard > patience:
            raise subprocess.TimeoutExpired(last, patience)
        elif now - reminded > REMIND_SECONDS:
            reminded = now
            yield f"(for {(now - heard) / 60:.0f} min now: {last})"
