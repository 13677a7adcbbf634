"""Runs Ansible, which builds, starts and removes a lab's nodes, and reports its progress.

Each step of the playbook may be repeated, so that an interrupted ``up`` is completed by the next one.
"""

from __future__ import annotations

import math
import os
import re
import shutil
import socket
import subprocess
import sysconfig
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from labhelpers.common.environment import C_LOCALE, as_child
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import language, tr
from labhelpers.common.output_buffer import OutputStream
from labhelpers.common.paths import BUNDLED_STATE, STATE
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import extended, timeout_factor
from labhelpers.lab.edition import DEFAULT_EDITION, Edition
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.firewall import ensure_rules
from labhelpers.lab.nodes.host import network_is_up, require_sudo_did_not_refuse, root_argv
from labhelpers.lab.nodes.local_commands import run_streaming
from labhelpers.lab.nodes.network import require_route
from labhelpers.lab.nodes.topology import INVENTORY, PLAYBOOK, Topology
from labhelpers.lifecycle.ansible_io import JSON_LINES, event_in, extra_variables
from labhelpers.lifecycle.proxy import WITH_VARIABLES, encoded, proxy_variables

REPORT_SECONDS = 0.1

ProgressCallback = Callable[[str, Mapping[str, str]], None]
"""Called several times a second with the current step and each node's state."""

SSH_BANNER_SECONDS = 2.0
WARMUP_SECONDS = 1800.0
APT_OPTIONS = "WORKSHOP_APT_OPTIONS"
MIRROR_VARIABLES = (APT_OPTIONS, "WORKSHOP_PGDG_MIRROR", "WORKSHOP_PGDG_KEY")
"""The user's settings for ``warmup.sh``, which sudo would remove from the environment."""
EXIT_TIMEOUT_SECONDS = 20.0
"""Seconds that a command may take to exit once its standard input is closed."""

ENDS_WITH_US = """
exec 3<&0
setsid "$@" </dev/null & job=$!
{ read -ru3; kill -- -$job || kill $job; } >/dev/null 2>&1 & watcher=$!
wait $job; status=$?
kill $watcher
exit $status
"""
"""Runs a command, and stops it with its children when its standard input is closed. Otherwise a command behind ``sudo``
would not notice that this process was killed."""


def no_progress(step: str, nodes: Mapping[str, str]) -> None:
    """Ignore a progress report; the default ``ProgressCallback``.

    Args:
        step: The current step, in words.
        nodes: The state of each node, by name.
    """


def report_during[T](work: Callable[[], T], report: Callable[[], None]) -> T:
    """Run a function in a thread, and report progress until it returns.

    Args:
        work: The function to run. Its exceptions are raised here.
        report: Called in this thread every ``REPORT_SECONDS``.

    Returns:
        The result of ``work``.
    """
    with ThreadPoolExecutor(max_workers=1) as pool:
        future = pool.submit(work)
        while not future.done():
            report()
            time.sleep(REPORT_SECONDS)
        return future.result()


def ensure_network(topology: Topology, report: ProgressCallback = no_progress) -> None:
    """Bring the lab's network up if this machine was rebooted, and its firewall rules if they are missing.

    The nodes are not started, because a node with a broken disk must not prevent a ``goto``.

    Raises:
        HostError: The playbook failed, or this machine routes the lab's addresses elsewhere.
    """
    require_route(topology)
    if not network_is_up(topology):
        play("setup.yml", topology, report, without="start")
    else:
        ensure_rules(topology)


def is_up(topology: Topology) -> bool:
    """Check whether a lab is up.

    Returns:
        True if the network is up, and every node runs and answers on its SSH port.

    Raises:
        HostError: This machine routes the lab's addresses elsewhere.
    """
    require_route(topology)
    states = Containers(topology).states()
    if not network_is_up(topology) or set(states.values()) != {"running"}:
        return False
    return all(ssh_answers(node.address) for node in topology.nodes)


def ssh_answers(address: str) -> bool:
    """Check whether an SSH server answers.

    Returns:
        True if an SSH banner arrives in time.
    """
    try:
        with socket.create_connection((address, 22), timeout=extended(SSH_BANNER_SECONDS)) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def warm_up(report: ProgressCallback = no_progress, edition: Edition = DEFAULT_EDITION) -> Path:
    """Build the nodes' image if it does not exist.

    Returns:
        The image's directory.

    Raises:
        HostError: The build failed or timed out.
    """
    started = time.time()
    output = _run_as_root([str(PLAYBOOK / "warmup.sh"), edition.name], lambda: report(_image_step(started), {}))
    match = re.search(r"^image=(\w+)", output, re.MULTILINE)
    if not match:
        raise HostError(output.strip().splitlines()[-1])
    return STATE / "images" / match[1]


def _image_step(started: float) -> str:
    """Return the current step of a warm-up that began at ``started`` (Unix time), according to its log."""
    log = STATE / "log" / "warmup.log"
    if not log.exists() or log.stat().st_mtime < started:
        return tr("Checking the image")
    lines = log.read_text(encoding="utf-8", errors="replace").splitlines()
    info_lines = "\n".join(line for line in lines if line.startswith("I: "))
    return tr("Building the image") + f"{tr(':')} {_work_on_image(info_lines)}"


def _work_on_image(log: str) -> str:
    """Return the last known step in ``mmdebstrap``'s log, in words for the user."""
    steps = {
        "running apt-get update": tr("looking up the packages"),
        "downloading packages": tr("downloading Debian"),
        "installing essential packages": tr("installing Debian"),
        "customize-image": tr("adding the packages for the chapters"),
        "success in": tr("finishing"),
    }
    position, last_step = max((log.rfind(marker), step) for marker, step in steps.items())
    return last_step if position >= 0 else tr("preparing")


def image_is_there() -> bool:
    """Return whether an image exists. If its recipe has changed since, the playbook builds a new one."""
    return any(any((directory / "images").glob("[0-9a-f]*")) for directory in (STATE, BUNDLED_STATE))


def ansible_playbook() -> str:
    """Locate ``ansible-playbook``.

    Returns:
        Its path in this Python environment, or else on ``PATH``.

    Raises:
        HostError: Neither has it.
    """
    in_environment = Path(sysconfig.get_path("scripts")) / "ansible-playbook"
    program = str(in_environment) if in_environment.exists() else shutil.which("ansible-playbook")
    if program is None:
        message = tr("{path} is missing. Remove that Python environment, and install again.", path=in_environment)
        raise HostError(message)
    return program


def play(playbook: str, topology: Topology, report: ProgressCallback, *, only: str = "all", without: str = "") -> None:
    """Run an Ansible playbook for a lab, as root.

    Args:
        playbook: The playbook's file name, such as ``setup.yml``.
        only: The tags of the tasks to run, separated by commas.
        without: The tags of the tasks to skip, separated by commas.

    Raises:
        HostError: A task failed, or Ansible did not finish. The message is that of the failure.
        NodesRefusedError: The nodes did not start because their disks could not be mounted.
    """
    containers = Containers(topology)
    steps = {
        "Look whether anything is in the way": tr("Checking this machine"),
        "Bring up the network": tr("Bringing up the network"),
        "Create the nodes": tr("Creating the nodes"),
        "Start the nodes": tr("Starting the nodes"),
        "Remove the nodes": tr("Removing the nodes"),
        "Take down the network": tr("Taking down the network"),
        "Remove the lab's files": tr("Removing the lab's files"),
    }
    events: dict[str, dict[str, Any]] = {}  # the latest of each kind
    started = time.time()

    def step() -> str:
        task = events["start"]["task"] if "start" in events else tr("Starting Ansible")
        return _image_step(started) if task == "Warm up the image" else steps.get(task, task)

    def on_line(line: str) -> None:
        if event := event_in(line):
            events[event["event"]] = event

    variables = {"lab": topology.lab, "network": topology.network, "state": STATE, "edition": topology.edition.name}
    argv = [ansible_playbook(), "-f", str(len(topology.nodes)), "-i", str(INVENTORY), str(PLAYBOOK / playbook)]
    argv += extra_variables({name: str(value) for name, value in variables.items()})
    argv += ["--tags", only, *(["--skip-tags", without] if without else [])]
    output = _run_as_root(argv, lambda: report(step(), containers.states()), on_line)
    if failure := events.get("failed") or events.get("unreachable"):
        if failure["task"] == "Start the nodes":
            containers.require_not_refused("all")
        raise HostError(_reason(failure))
    if "end" not in events:
        raise HostError(tr("Ansible did not finish: {output}", output=output.strip()[-300:]))


def _reason(failure: Mapping[str, Any]) -> str:
    """Return the last lines that a failed task has printed."""
    outputs = (str(failure.get(key, "")).strip() for key in ("stderr", "stdout", "msg", "task"))
    return "; ".join(next(filter(None, outputs)).splitlines()[-5:])


def _run_as_root(argv: list[str], tick: Callable[[], None], on_line: Callable[[str], None] = lambda line: None) -> str:
    """Return the output of a command run as root, calling ``on_line`` for each line and ``tick`` while it runs."""
    settings = {
        "WORKSHOP_LANGUAGE": language(),
        "ANSIBLE_CONFIG": str(PLAYBOOK / "ansible.cfg"),
        "STATE": str(STATE),
        "TIME_FACTOR": math.ceil(timeout_factor()),
        **JSON_LINES,
        "ANSIBLE_HOME": str(STATE / "ansible"),
        **C_LOCALE,
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
    }
    user_settings = proxy_variables() | {name: os.environ[name] for name in MIRROR_VARIABLES if name in os.environ}
    assignments = (f"{name}={value}" for name, value in settings.items())
    command = root_argv(["env", *assignments, str(WITH_VARIABLES), "bash", "-c", ENDS_WITH_US, "watched", *argv])
    output, started = OutputStream(on_line), time.monotonic()
    exited = run_streaming(
        command,
        {"stdout": output},
        timeout=WARMUP_SECONDS,
        tick=tick,
        end=lambda process: process.wait(EXIT_TIMEOUT_SECONDS),
        stdin=subprocess.PIPE,
        input=encoded(user_settings),
        **as_child(),
    )
    if exited is None:
        message = tr(
            "{program} did not finish within {timeout:g} s. Check this machine: {doctor}",
            program=argv[0],
            timeout=math.floor(time.monotonic() - started),
            doctor=command_hint("doctor"),
        )
        raise HostError(message)
    require_sudo_did_not_refuse(exited, output.text)
    return output.text
