"""Runs commands on this machine and streams their output."""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from io import BufferedReader
from typing import Any

from labhelpers.common.command_output import OutputStream, decoded

TICK_SECONDS = 0.1
LAST_WORDS_SECONDS = 2.0
"""How long to wait for output after the command's end, since a child in the background may keep the stream open."""


def run_streaming(
    argv: Sequence[str],
    streams: Mapping[str, OutputStream],
    *,
    timeout: float,
    end: Callable[[subprocess.Popen[bytes]], object],
    env: Mapping[str, str],
    tick: Callable[[], None] | None = None,
    **options: Any,
) -> int | None:
    """Run a command; returns its exit status, or None if it took longer than ``timeout`` seconds.

    ``streams`` take what it writes to ``stdout`` and ``stderr``, each on a thread; without the second, both go to the
    first. ``tick`` is called several times a second. ``end`` stops the command after the timeout or any exception,
    including ``KeyboardInterrupt``; its standard input is closed by then. ``options`` are those of
    ``subprocess.Popen``.
    """
    errors = subprocess.PIPE if "stderr" in streams else subprocess.STDOUT
    process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=errors, env=env, **options)
    readers = [
        threading.Thread(target=_read, args=(getattr(process, name), stream), daemon=True)
        for name, stream in streams.items()
    ]
    deadline = time.monotonic() + timeout
    exited = None
    try:
        for reader in readers:
            reader.start()
        while exited is None and (left := deadline - time.monotonic()) > 0:
            if tick:
                tick()
            with suppress(subprocess.TimeoutExpired):
                exited = process.wait(min(TICK_SECONDS, left) if tick else left)
    finally:
        if process.stdin:
            process.stdin.close()
        if exited is None:
            end(process)
    for reader in readers:
        reader.join(LAST_WORDS_SECONDS)
    return exited


def _read(pipe: BufferedReader, stream: OutputStream) -> None:
    with pipe:
        for text in decoded(pipe.read1):
            stream.write(text)
    stream.end()
