"""Builds the ``ssh`` command for a trainee's machine, and names the course's directory there."""

from __future__ import annotations

import shlex

from labhelpers.trainer.classroom.inventory import SSH_PORT, TraineeHost

CLONE = "patroni-workshop"
"""The directory of the course's clone, in the home directory of the machine's user."""
JUPYTERLAB_PORT = 8888


def ssh_line(host: TraineeHost, *, tunnel: bool = False, key: bool = False) -> str:
    """Build the command that logs in to a trainee's machine.

    Args:
        tunnel: Forward JupyterLab's port, so that a local browser reaches it.
        key: Use the trainer's key, if the inventory names one.

    Returns:
        The command, quoted for a shell.

    Examples:
        >>> ssh_line(TraineeHost("vm-1", "Ada", "en", "vm.example.org", "ada", 2201), tunnel=True)
        'ssh -p 2201 -L 8888:localhost:8888 ada@vm.example.org'
    """
    port = ["-p", str(host.port)] if host.port != SSH_PORT else []
    forward = ["-L", f"{JUPYTERLAB_PORT}:localhost:{JUPYTERLAB_PORT}"] if tunnel else []
    identity = ["-i", host.key] if key and host.key else []
    return shlex.join(["ssh", *identity, *port, *forward, f"{host.user}@{host.address}" if host.user else host.address])
