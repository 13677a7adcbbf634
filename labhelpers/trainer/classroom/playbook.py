"""Runs a playbook on the machines of a class, and returns the result of each.

Ansible reaches at most ``FORKS`` machines at a time, and retries once if one does not answer. A machine that fails does
not stop the others. The trainer's own settings of Ansible and SSH apply, except where they would let a trainee's
machine act on the trainer's (``playbooks/vars_plugins/untrusted_hosts.py``).
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from labhelpers.common.errors import HostError, printable
from labhelpers.common.i18n import language, tr
from labhelpers.common.output_buffer import OutputStream
from labhelpers.lab.nodes.local_commands import run_streaming
from labhelpers.lifecycle.ansible_io import JSON_LINES, event_in, extra_variables
from labhelpers.lifecycle.playbook import ansible_playbook
from labhelpers.lifecycle.warnings import WARNING_MARK
from labhelpers.trainer.classroom.inventory import SSH_PORT, Classroom, TraineeHost
from labhelpers.trainer.classroom.ssh_command import ssh_line
from labhelpers.trainer.classroom.suggestions import class_command

PLAYBOOKS = Path(__file__).parent / "playbooks"

FORKS = 50
"""More forks make Ansible slower, not faster (https://github.com/ansible/ansible/issues/13023)."""

COMPLETED_STATUSES = (0, 2, 4, 6)
"""The exit statuses of ansible-playbook after it has run all steps.

2 means that a machine failed, 4 that one was unreachable, 6 both. With any other status, a machine's last result may
be that of an earlier step.
"""

HUNG_UP = re.compile(r"(Shared c|C)onnection to \S+ closed\.")
"""The line that SSH adds to the errors of a step that runs in a terminal, as ``raw`` steps do."""

WARNING = re.compile(f"{WARNING_MARK}.*")
"""A warning in the errors of a step, which the trainer must see even if the step succeeds."""
PLAYBOOK_TIMEOUT_SECONDS = 4 * 3600.0
EXIT_TIMEOUT_SECONDS = 20.0

SETTINGS = {
    **JSON_LINES,
    "ANSIBLE_PIPELINING": "True",
    "ANSIBLE_SSH_RETRIES": "1",
    "ANSIBLE_INJECT_FACT_VARS": "False",
    "ANSIBLE_HOST_PATTERN_MISMATCH": "ignore",  # `all:!gateway`, in a class without one
    "ANSIBLE_DEPRECATION_WARNINGS": "False",
}

AS_THE_USER = {"ansible_become": False}
"""The course is in the home directory of the machine's user, whatever the inventory says for other playbooks."""

HostProgressCallback = Callable[[str, str], None]
"""Called with a machine's name and the step that it has begun, or an empty step when it has ended."""


@dataclass(frozen=True, slots=True)
class HostResult:
    """The result of a playbook on one machine.

    Attributes:
        ok: True if the playbook succeeded there.
        reachable: True if SSH reached the machine.
        document: ``text`` decoded, if it is JSON; otherwise None.
        problem: The reason for the failure, in one sentence; empty if there was none.
        text: The output of the playbook's last step.
    """

    ok: bool
    reachable: bool
    document: Any = None
    problem: str = ""
    text: str = ""


def no_progress(host: str, step: str) -> None:
    """Ignore a progress report; the default ``HostProgressCallback``."""


def task_count(playbook: str) -> int:
    """Count the steps of a playbook.

    Args:
        playbook: The name of a file in ``playbooks/``.
    """
    plays = yaml.safe_load((PLAYBOOKS / playbook).read_text(encoding="utf-8"))
    return sum(len(play_spec["tasks"]) for play_spec in plays)


def play(
    classroom: Classroom,
    playbook: str,
    variables: Mapping[str, Any] | None = None,
    *,
    only: Collection[str] = (),
    report: HostProgressCallback = no_progress,
) -> dict[str, HostResult]:
    """Run a playbook on machines of a class.

    Args:
        playbook: The name of a file in ``playbooks/``.
        only: The names of the machines; empty for all.

    Returns:
        The result of each machine, by name, in the order of the inventory.

    Raises:
        UsageError: A name is not in the inventory.
        HostError: Ansible itself failed.
    """
    hosts = {host.name: host for host in classroom.chosen(only)}
    results: dict[str, HostResult] = {}

    def on_line(line: str) -> None:
        event = event_in(line)
        if not event or event["event"] == "end":
            return
        name = event["host"]
        if event["event"] == "start":
            report(name, event["task"])
        else:
            for warning in WARNING.findall(str(event.get("stderr", ""))):
                print(printable(f"{name}: {warning}"), file=sys.stderr, flush=True)
            results[name] = answer_of(hosts[name], event)
            if not results[name].ok:
                report(name, "")

    output, errors = OutputStream(on_line), OutputStream()
    argv = [ansible_playbook(), "-i", str(classroom.file), "--forks", str(min(len(hosts), FORKS))]
    argv += extra_variables({**AS_THE_USER, "workshop_language": language(), **(variables or {})})
    argv += [*(["--limit", ",".join(hosts)] if only else []), str(PLAYBOOKS / playbook)]
    exited = run_streaming(
        argv,
        {"stdout": output, "stderr": errors},
        timeout=PLAYBOOK_TIMEOUT_SECONDS,
        end=_terminate,
        env={**os.environ, **SETTINGS},
        stdin=subprocess.DEVNULL,
        start_new_session=True,
    )
    if exited not in COMPLETED_STATUSES or set(hosts) != set(results):
        last_lines = (errors.text or output.text).strip().splitlines()[-3:]
        reason = "; ".join(last_lines) or tr("exit status {exited}", exited=exited)
        raise HostError(tr("Ansible did not finish {playbook}: {why}", playbook=playbook, why=reason))
    return {name: results[name] for name in hosts}


def _terminate(process: subprocess.Popen[bytes]) -> None:
    """Terminate Ansible's process group, because its workers ignore a signal that only their parent gets."""
    os.killpg(process.pid, signal.SIGTERM)
    process.wait(EXIT_TIMEOUT_SECONDS)


def answer_of(host: TraineeHost, event: Mapping[str, Any]) -> HostResult:
    """Convert the event at the end of a step into a result.

    Args:
        event: A line of the ``json_lines`` callback plugin, decoded.
    """
    text = str(event.get("stdout", "")).strip()
    if event["event"] == "unreachable":
        return HostResult(ok=False, reachable=False, problem=why_unreachable(host, str(event.get("msg", ""))))
    if event["event"] == "failed":
        return HostResult(ok=False, reachable=True, problem=_why_failed(host, event), text=text, document=_json(text))
    return HostResult(ok=True, reachable=True, text=text, document=_json(text))


def _json(text: str) -> Any:
    try:
        return json.loads(text) if text.startswith(("{", "[")) else None
    except ValueError:
        return None


def why_unreachable(host: TraineeHost, message: str) -> str:
    """Explain why SSH did not reach a machine."""
    if "HOST IDENTIFICATION HAS CHANGED" in message or "Host key for server" in message:
        address = host.address if host.port == SSH_PORT else f"'[{host.address}]:{host.port}'"
        return tr(
            "its SSH host key has changed. If you have replaced the machine: ssh-keygen -R {address}", address=address
        )
    if "Permission denied" in message or "Authentication" in message:
        return tr("it refuses the user or the key. Try it by hand: {ssh}", ssh=ssh_line(host, key=True))
    last = [line for line in message.splitlines() if line.strip()][-1:] or [tr("no answer")]
    reason = last[0].rpartition("ssh: ")[2].strip(" .")
    return tr("SSH does not reach it ({why}). Try it by hand: {ssh}", why=reason, ssh=ssh_line(host, key=True))


def _why_failed(host: TraineeHost, event: Mapping[str, Any]) -> str:
    """Return the error of a failed step in one sentence, preferring the workshop's own message."""
    outputs = [str(event.get(name, "")) for name in ("stderr", "stdout", "msg")]
    if "Unable to change directory" in outputs[2] or "No such file or directory: './workshop'" in outputs[2]:
        return no_course(host)
    if "No space left on device" in "".join(outputs):
        return tr("its disk is full. See what it needs: {check}", check=class_command(f"check {host.name}"))
    line_lists = ([line for line in text.splitlines() if line.strip() and not HUNG_UP.match(line)] for text in outputs)
    lines = next(filter(None, line_lists), [event["task"]])
    workshop_lines = [line.removeprefix("workshop: ") for line in lines if line.startswith("workshop: ")]
    return (workshop_lines or lines)[-1].strip()


def no_course(host: TraineeHost) -> str:
    """Return the message that the course is not installed on a machine."""
    return tr("the course is not installed there yet: {setup}", setup=class_command(f"setup {host.name}"))
