"""Runs a client in a network namespace. Root only enters it: all of our code, and the user's, runs as the user."""

from __future__ import annotations

import os
import resource
from collections.abc import Sequence

from labhelpers.common.environment import PYTHON, python_argv
from labhelpers.lab.nodes.host import root_argv


def argv_in(namespace: str, module: str, *, capability: str | None = None) -> list[str]:
    """Return the command line that runs one of our modules in a namespace, with this process's account.

    Args:
        capability: One of root's capabilities that the module keeps, as ``setpriv`` names it.

    Raises:
        RootNeedsPasswordError: This user is not root, and ``sudo`` is not installed.
    """
    # `ip netns exec` would also replace /sys, in which a runtime looks for its limits of memory and processors.
    enter = ["nsenter", f"--net=/run/netns/{namespace}"]
    if os.geteuid() == 0:
        return [*enter, *python_argv(module)]
    capabilities = [f"--inh-caps=+{capability}", f"--ambient-caps=+{capability}"] if capability else []
    return root_argv([*enter, *_as_this_user(capabilities), *python_argv(module)])


def _as_this_user(options: Sequence[str]) -> list[str]:
    """Return the commands that restore what ``sudo`` has changed. The variables are Python's, and not the user's."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    groups = f"--groups={','.join(map(str, os.getgroups()))}" if os.getgroups() else "--clear-groups"
    return [
        *("prlimit", f"--nofile={soft}:{hard}"),
        *("setpriv", f"--reuid={os.getuid()}", f"--regid={os.getgid()}", groups, *options),
        *("env", *(f"{name}={value}" for name, value in PYTHON.items())),
    ]
