"""Runs Ansible, which builds, starts and removes a lab's nodes, and reports its progress.

Each step of the playbook may be repeated, so that an interrupted ``up`` is completed by the next one.
"""

from __future__ import annotations

import json
import re
import shutil
import socket
import subprocess
import sysconfig
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

from labhelpers.common import command_hints
from labhelpers.common.child_environment import SPOKEN, as_child
from labhelpers.common.command_output import OutputStream
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import language, tr
from labhelpers.common.paths import STATE
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.host import network_is_up, require_sudo_did_not_refuse, root_argv
from labhelpers.lab.nodes.local_commands import run_streaming
from labhelpers.lab.nodes.topology import INVENTORY, PLAYBOOK, Topology

T = TypeVar("T")
REPORT_SECONDS = 0.1

ProgressCallback = Callable[[str, Mapping[str, str]], None]
"""Called several times a second with the current step and each node's state."""

SSH_BANNER_SECONDS = 2.0
WARMUP_SECONDS = 1800.0
BROUGHT = Path("/usr/share/patroni-workshop")
"""Where the course's container image has the nodes' image; ``warmup.sh`` links to it."""
ENDS_WITHIN_SECONDS = 20.0
"""How long a command may take to stop once its standard input is closed."""

ENDS_WITH_US = """
exec 3<&0
"$@" </dev/null & job=$!
{ read -ru3; kill $job; } >/dev/null 2>&1 & watcher=$!
wait $job; status=$?
kill $watcher
exit $status
"""
"""Runs a command and stops it when its standard input is closed. Otherwise a command behind ``sudo`` would not notice
that this process was killed."""


def no_progress(step: str, nodes: Mapping[str, str]) -> None:
    """Reports nothing."""


def report_during(work: Callable[[], T], report: Callable[[], None]) -> T:
    """Do the work in a thread, and report again and again until it is done; returns its result."""
    with ThreadPoolExecutor(max_workers=1) as pool:
        doing = pool.submit(work)
        while not doing.done():
            report()
            time.sleep(REPORT_SECONDS)
        return doing.result()


def ensure_network(topology: Topology, report: ProgressCallback = no_progress) -> None:
    """Bring the lab's network up if this machine was rebooted, without starting the nodes: one whose disk is broken
    must not prevent a ``goto``."""
    if not network_is_up(topology):
        play("setup.yml", topology, report, without="start")


def is_up(topology: Topology) -> bool:
    """Whether every node runs and its sshd answers."""
    states = Containers(topology).states()
    if not network_is_up(topology) or set(states.values()) != {"running"}:
        return False
    return all(ssh_answers(node.address) for node in topology.nodes)


def ssh_answers(address: str) -> bool:
    """Whether an SSH server answers there."""
    try:
        with socket.create_connection((address, 22), timeout=SSH_BANNER_SECONDS) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def warm_up(report: ProgressCallback = no_progress) -> Path:
    """Build the nodes' image if it does not exist, and return its directory. Raises :class:`HostError`."""
    started = time.time()
    output = _watched(
        [str(PLAYBOOK / "warmup.sh")], lambda line: None, lambda: report(_image_step(started), {}), WARMUP_SECONDS
    )
    match = re.search(r"^image=(\w+)", output, re.MULTILINE)
    if not match:
        raise HostError(output.strip().splitlines()[-1])
    return STATE / "images" / match[1]


def _image_step(started: float) -> str:
    """What a warm-up that began at ``started`` (seconds since 1970) is doing, according to its log."""
    log = STATE / "log" / "warmup.log"
    if not log.exists() or log.stat().st_mtime < started:
        return tr("Checking the image")
    said = "\n".join(
        line for line in log.read_text(encoding="utf-8", errors="replace").splitlines() if line.startswith("I: ")
    )
    return tr("Building the image") + f"{tr(':')} {_work_on_image(said)}"


def _work_on_image(log: str) -> str:
    """The last step in ``mmdebstrap``'s log that means something to a person."""
    steps = {
        "running apt-get update": tr("looking up the packages"),
        "downloading packages": tr("downloading Debian"),
        "installing essential packages": tr("installing Debian"),
        "customize-image": tr("adding the packages for the chapters"),
        "success in": tr("finishing"),
    }
    told = [(log.rfind(words), step) for words, step in steps.items()]
    at, last = max(told)
    return last if at >= 0 else tr("beginning")


def image_is_there() -> bool:
    """Whether an image exists. If its recipe has changed since, the playbook builds a new one."""
    return any(any((directory / "images").glob("[0-9a-f]*")) for directory in (STATE, BROUGHT))


def ansible_playbook() -> str:
    """Ansible's command: this environment's, else the machine's. Raises :class:`HostError`."""
    ours = Path(sysconfig.get_path("scripts")) / "ansible-playbook"
    found = str(ours) if ours.exists() else shutil.which("ansible-playbook")
    if found is None:
        raise HostError(
            tr("There is no ansible-playbook in this environment. Make it again: rm -r .venv && ./workshop up")
        )
    return found


def play(playbook: str, topology: Topology, report: ProgressCallback, *, only: str = "all", without: str = "") -> None:
    """Run a playbook for this lab: its tasks with the tag ``only``, except those with the tag ``without``.

    Raises :class:`HostError` with the first failure, or :class:`NodesRefusedError` if the nodes' disks caused it.
    """
    containers = Containers(topology)
    steps = {
        "Look whether anything is in the way": tr("Looking at this machine"),
        "Bring up the network": tr("Bringing up the network"),
        "Create the nodes": tr("Creating the nodes"),
        "Start the nodes": tr("Starting the nodes"),
        "Remove the nodes": tr("Removing the nodes"),
        "Take down the network": tr("Taking down the network"),
        "Remove the lab's files": tr("Removing the lab's files"),
    }
    at_work = tr("Starting Ansible")
    started = time.time()

    def step() -> str:
        return _image_step(started) if at_work == "Warm up the image" else at_work

    def on_line(line: str) -> None:
        nonlocal at_work
        task = re.match(r"TASK \[(.*?)\]", line)
        if task:
            at_work = steps.get(task[1], task[1])

    argv = [
        ansible_playbook(), "-f", str(len(topology.nodes)), "-i", str(INVENTORY), str(PLAYBOOK / playbook),
        "-e", f"lab={topology.lab}", "-e", f"network={topology.network}", "-e", f"state={STATE}", "--tags", only,
        *(["--skip-tags", without] if without else []),
    ]  # fmt: skip
    output = _watched(argv, on_line, lambda: report(step(), containers.states()), timeout=WARMUP_SECONDS)
    failure = _failure(output)
    if failure:
        if at_work == steps["Start the nodes"]:
            containers.require_not_refused("all")
        raise HostError(failure)
    if "PLAY RECAP" not in output:
        raise HostError(tr("Ansible did not finish: {output}", output=output.strip()[-300:]))


def _failure(output: str) -> str | None:
    """The sentence that the first failed task printed, out of Ansible's JSON; None: no task failed."""
    failed = re.search(r"^fatal: .*?=> (\{.*)$", output, re.MULTILINE)
    if failed is None:
        return None
    try:
        result = json.loads(failed[1])
    except ValueError:
        return failed[1][:500]
    told = (str(result.get(key, "")) for key in ("stderr", "stdout", "msg"))
    said = next(filter(str.strip, told), failed[1]).strip()
    return "; ".join(said.splitlines()[-5:])


def _watched(argv: list[str], on_line: Callable[[str], None], tick: Callable[[], None], timeout: float) -> str:
    """Run a command as root, pass its lines on as they come, and call ``tick`` several times a second.

    Returns its output.
    """
    settings = {
        "WORKSHOP_LANGUAGE": language(), "ANSIBLE_CONFIG": str(PLAYBOOK / "ansible.cfg"), "ANSIBLE_NOCOLOR": "1",
        "ANSIBLE_HOME": str(STATE / "ansible"), **SPOKEN, "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        "PYTHONUNBUFFERED": "1",
    }  # fmt: skip
    command = root_argv(
        ["env", *(f"{name}={value}" for name, value in settings.items()), "bash", "-c", ENDS_WITH_US, "watched", *argv]
    )
    said = OutputStream(on_line)
    exited = run_streaming(
        command, {"stdout": said}, timeout=timeout, tick=tick, end=lambda process: process.wait(ENDS_WITHIN_SECONDS),
        stdin=subprocess.PIPE, **as_child(),
    )  # fmt: skip
    if exited is None:
        doctor = command_hints.command_hint("doctor")
        raise HostError(
            tr(
                "{program} did not finish within {timeout:g} s. Check this machine: {doctor}",
                program=argv[0],
                timeout=timeout,
                doctor=doctor,
            )
        )
    require_sudo_did_not_refuse(exited, said.text)
    return said.text
