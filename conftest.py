"""The plugins of every pytest run in this clone, notebooks under nbval included."""

from __future__ import annotations

import os
import signal
import threading

# No log file in the real home directory; the tests' child processes inherit the variable.
os.environ.setdefault("WORKSHOP_LOG", "")
# Under sudo, each suggested command would begin with it.
os.environ.pop("SUDO_USER", None)

# With this variable, the simulator's tests run on another release, which then also reads their settings.
if os.environ.get("WORKSHOP_PATRONI"):
    from labhelpers.simulation.patroni_versions import patroni_version, use_patroni

    use_patroni(patroni_version())

# A shell's background job ignores SIGINT, and so would the processes that the tests of Ctrl-C interrupt.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN and threading.current_thread() is threading.main_thread():
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Copies of the chapters, with a trainee's answers, and the results of batches.
collect_ignore = ["notebooks/mine"]

pytest_plugins = (
    "tests.support.tiers",
    "tests.support.labs",
    "tests.support.state",
    "tests.support.tracebacks",
    "tests.support.notebook_selection",
    "tests.lab.notebooks.nbval_rules",
)
