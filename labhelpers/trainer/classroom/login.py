"""How a person comes to a seat: the ``ssh`` command, and where the course is there."""

from __future__ import annotations

import shlex

from labhelpers.trainer.classroom.inventory import SSH_PORT, TraineeHost

CLONE = "patroni-workshop"
"""The clone, in the home directory of the seat's user."""
JUPYTERLAB_PORT = 8888


def ssh_line(seat: TraineeHost, *, tunnel: bool = False, key: bool = False) -> str:
    """As it is typed in a terminal. ``tunnel``: the browser here reaches JupyterLab there. ``key``: with the trainer's
    key, if the inventory names one.

    >>> ssh_line(TraineeHost("seat-1", "Ada", "en", "vm.example.org", "ada", 2201), tunnel=True)
    'ssh -p 2201 -L 8888:localhost:8888 ada@vm.example.org'
    """
    port = ["-p", str(seat.port)] if seat.port != SSH_PORT else []
    forward = ["-L", f"{JUPYTERLAB_PORT}:localhost:{JUPYTERLAB_PORT}"] if tunnel else []
    identity = ["-i", seat.key] if key and seat.key else []
    return shlex.join(["ssh", *identity, *port, *forward, f"{seat.user}@{seat.address}" if seat.user else seat.address])
