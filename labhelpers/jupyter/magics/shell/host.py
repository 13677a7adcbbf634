"""Runs a shell script on this machine and streams its output.

At the timeout or at an interrupt, the script's process group is signalled to exit (see ``_end``). A process that has
left the group keeps running.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from typing import Any

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.output_buffer import CommandResult, OutputStream
from labhelpers.common.waiting import wait_until
from labhelpers.course.execution.kernels import environment
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.local_commands import run_streaming
from labhelpers.lab.nodes.ssh import OnLine

GRACE_SECONDS = 2.0
"""Seconds to wait for the script to exit after each signal."""
_FORCED_COLOURS = ("FORCE_COLOR", "CLICOLOR_FORCE")
"""Variables that ipykernel sets. With them, programs format their output for a terminal even in a pipe."""


def host_environment(lab: str) -> dict[str, str]:
    """Return the environment of a script: that of the lab's kernels, without a pager or terminal colours."""
    plain_output = {"PAGER": "cat", "SYSTEMD_PAGER": "cat", "TERM": "dumb", "PYTHONUNBUFFERED": "1"}
    inherited = {name: value for name, value in environment(lab).items() if name not in _FORCED_COLOURS}
    return {**inherited, **plain_output}


def run_on_host(script: str, *, name: str, lab: str, timeout: float, on_line: OnLine | None = None) -> CommandResult:
    """Run a script with bash on this machine.

    A ``KeyboardInterrupt`` ends the script's process group as a timeout does, and is then raised again.

    Args:
        name: The name of this machine in the result and in the calls of ``on_line``.
        timeout: Seconds after which the script is terminated.
        on_line: Called with ``name``, each line of output, and ``stdout`` or ``stderr``.

    Returns:
        The result. A failure or a timeout is recorded in it, not raised.
    """
    started_at = time.monotonic()
    streams = {label: _stream(name, label, on_line) for label in ("stdout", "stderr")}
    options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "start_new_session": True, "env": host_environment(lab)}
    exit_status = run_streaming(["bash", "-c", script], streams, timeout=timeout, end=_end, **options)
    seconds = time.monotonic() - started_at
    error = tr("stopped after {timeout:g} s", timeout=max(timeout, int(seconds))) if exit_status is None else None
    return CommandResult(name, script, exit_status, streams["stdout"].text, streams["stderr"].text, seconds, error)


def _stream(name: str, label: str, on_line: OnLine | None) -> OutputStream:
    return OutputStream(None if on_line is None else lambda line: on_line(name, line, label))


def _end(process: subprocess.Popen[bytes]) -> None:
    """Send SIGINT, SIGTERM and SIGKILL in turn to the script's process group, until the script exits.

    The rest of the group then gets SIGKILL. If the group still exists, for example with processes started by ``sudo``,
    root sends it SIGTERM and then SIGKILL.
    """
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(GRACE_SECONDS)
            break
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    for signal_name in ("TERM", "KILL"):
        if not _group_has_ended(process):
            with suppress_and_log(LabError):
                as_root(["kill", f"-{signal_name}", "--", f"-{process.pid}"], timeout=5, check=False)
                wait_until(lambda: _group_has_ended(process), goal="the script's end", timeout=GRACE_SECONDS)


def _group_has_ended(process: subprocess.Popen[bytes]) -> bool:
    process.poll()  # until it is reaped, the script still belongs to its group
    try:
        os.killpg(process.pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False
