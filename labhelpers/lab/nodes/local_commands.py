"""Runs commands on this machine and streams their output."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from io import BufferedReader
from typing import Any

from labhelpers.common.output_buffer import OutputStream, decoded
from labhelpers.common.waiting import Deadline

TICK_SECONDS = 0.1
DRAIN_TIMEOUT_SECONDS = 2.0
"""Seconds to wait for output after the command's end, since a child in the background may keep the stream open."""


def run_streaming(
    argv: Sequence[str],
    streams: Mapping[str, OutputStream],
    *,
    timeout: float,
    end: Callable[[subprocess.Popen[bytes]], object],
    env: Mapping[str, str],
    tick: Callable[[], None] | None = None,
    input: bytes = b"",
    **options: Any,
) -> int | None:
    """Run a command, and pass on its output as it arrives.

    Args:
        streams: The receivers of ``stdout`` and ``stderr``, under these keys, each written to by its own thread.
            Without ``stderr``, both go to ``stdout``.
        timeout: Seconds that the command may take.
        end: Stops the process after the timeout or any exception, including ``KeyboardInterrupt``. Its standard input
            is closed by then.
        env: The command's whole environment.
        tick: Called several times a second while the command runs.
        input: Written to the standard input, if that is a pipe. It stays open until the command has ended.
        **options: Further arguments of ``subprocess.Popen``.

    Returns:
        The exit status, or None if the command timed out.
    """
    errors = subprocess.PIPE if "stderr" in streams else subprocess.STDOUT
    process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=errors, env=env, **options)
    readers = [
        threading.Thread(target=_read, args=(getattr(process, name), stream), daemon=True)
        for name, stream in streams.items()
    ]
    deadline = Deadline(timeout)
    exited = None
    try:
        for reader in readers:
            reader.start()
        if input and process.stdin:
            with suppress(BrokenPipeError):  # the command has failed at once, as its output says
                os.write(process.stdin.fileno(), input)
        while exited is None and (remaining := deadline.remaining()) > 0:
            if tick:
                tick()
            with suppress(subprocess.TimeoutExpired):
                exited = process.wait(min(TICK_SECONDS, remaining) if tick else remaining)
    finally:
        if process.stdin:
            process.stdin.close()
        if exited is None:
            end(process)
    for reader in readers:
        reader.join(DRAIN_TIMEOUT_SECONDS)
    return exited


def _read(pipe: BufferedReader, stream: OutputStream) -> None:
    with pipe:
        for text in decoded(pipe.read1):
            stream.write(text)
    stream.end()
