"""Waits for a challenge's solution in the background of a terminal, in which the trainee can work meanwhile."""

from __future__ import annotations

import os
import select
import signal
import sys
import threading
from contextlib import closing, suppress

from labhelpers.common.environment import start_detached
from labhelpers.common.errors import LabError
from labhelpers.course.challenges import engine, texts
from labhelpers.lab import progress
from labhelpers.lab.lab import open_lab


def is_possible() -> bool:
    """Return whether the output is a terminal of JupyterLab. That of ``docker exec`` ends with the command."""
    return sys.stdout.isatty() and "JUPYTER_SERVER_URL" in os.environ


def start(lab_name: str) -> None:
    """Start the process that waits. It writes to this terminal, and ends with the challenge or with the terminal."""
    start_detached(__name__, lab_name)


def _say(message: str) -> None:
    text = "\n".join(map(texts.wrapped, message.splitlines()))
    # While ssh runs in the terminal, a line feed does not return the cursor to the left.
    print(f"\n{text}\n".replace("\n", "\r\n"), end="", flush=True)


def _interrupt_at_hangup() -> None:
    terminal = select.poll()
    terminal.register(sys.stdout, select.POLLHUP)
    terminal.poll()
    os.kill(os.getpid(), signal.SIGINT)


def _wait(lab_name: str) -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # it is ignored if a script started JupyterLab with `&`
    threading.Thread(target=_interrupt_at_hangup, daemon=True).start()
    progress.begin()
    try:
        with closing(open_lab(lab_name)) as lab:
            solution = engine.await_solution(lab, engine.begin_or_continue(lab, None), _say)
        _say(str(solution) if solution else texts.gone())
    except LabError as error:
        _say(str(error))


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):  # `workshop challenge` continues it in another terminal
        _wait(sys.argv[1])
