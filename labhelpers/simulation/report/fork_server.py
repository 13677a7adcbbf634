"""Starts the process that imports Patroni once, and from which the simulations' worker processes are forked."""

from __future__ import annotations

import multiprocessing
import os
import sys
from multiprocessing.context import BaseContext

from labhelpers.simulation.patroni_versions import PATRONI_VARIABLE, claim, patroni_version

PRELOADED_MODULES = [
    "labhelpers.simulation.engine.world_cache",
    "labhelpers.simulation.run",
    "labhelpers.simulation.report.pool",
]


def start_fork_server() -> BaseContext:
    """Start the fork server unless it runs. It imports its modules while the caller continues.

    Returns:
        The context for worker processes. Outside Linux, each of them is a new interpreter.
    """
    claim(patroni_version())  # any download happens here, where its error can be reported
    if sys.platform != "linux":
        return multiprocessing.get_context("spawn")
    from multiprocessing import forkserver

    forkserver.set_forkserver_preload(PRELOADED_MODULES)
    # Without a safe path, the server would import an etcd.py from the user's directory.
    variables = {"PYTHONSAFEPATH": "1", PATRONI_VARIABLE: patroni_version()}
    previous = {name: os.environ[name] for name in variables if name in os.environ}
    os.environ.update(variables)
    try:
        forkserver.ensure_running()
    finally:
        for name in variables:
            del os.environ[name]
        os.environ.update(previous)
    return multiprocessing.get_context("forkserver")
