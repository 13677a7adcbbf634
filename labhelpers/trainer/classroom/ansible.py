"""Runs a playbook on the machines of a class, and returns the answer of each.

Ansible reaches the machines, at most :data:`FORKS` at a time, and tries one that does not answer once more. A machine
that fails delays and stops no other. The trainer's own settings of Ansible and SSH apply.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from labhelpers.common.command_output import OutputStream
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import language, tr
from labhelpers.lab.nodes.local_commands import run_streaming
from labhelpers.lifecycle.provision import ansible_playbook
from labhelpers.trainer.classroom.inventory import SSH_PORT, Classroom, TraineeHost
from labhelpers.trainer.classroom.login import ssh_line
from labhelpers.trainer.classroom.selection import class_command

PLAYBOOKS = Path(__file__).parent / "playbooks"

FORKS = 50
"""More make Ansible slower, not faster (https://github.com/ansible/ansible/issues/13023)."""

ENDED = (0, 2, 4, 6)
"""Exit statuses of ansible-playbook after it has gone through all steps: 2 with a machine that failed, 4 with one that
was unreachable, 6 with both. With any other one, a machine's last answer may be that of an earlier step."""

HUNG_UP = re.compile(r"(Shared c|C)onnection to \S+ closed\.")
"""What SSH itself adds to the errors of a step that runs in a terminal, as those of ``raw`` do."""

LONGEST_SECONDS = 4 * 3600.0
ENDS_WITHIN_SECONDS = 20.0

SETTINGS = {
    "ANSIBLE_STDOUT_CALLBACK": "one_line",
    "ANSIBLE_CALLBACK_PLUGINS": str(PLAYBOOKS / "callback_plugins"),
    "ANSIBLE_PIPELINING": "True",
    "ANSIBLE_SSH_RETRIES": "1",
    # A new machine's key is accepted at the first visit, a changed one never. A cut line is noticed in a minute.
    "ANSIBLE_SSH_ARGS": "-o ControlMaster=auto -o ControlPersist=60s -o StrictHostKeyChecking=accept-new "
    "-o ServerAliveInterval=15 -o ServerAliveCountMax=4",
    "ANSIBLE_PYTHON_INTERPRETER": "auto_silent",
    "ANSIBLE_DEPRECATION_WARNINGS": "False",
    "ANSIBLE_NOCOLOR": "1",
    "PYTHONUNBUFFERED": "1",
}

AS_THE_USER = {"ansible_become": False}
"""The course is in the home directory of the seat's user, whatever the inventory says for other playbooks."""

HostProgressCallback = Callable[[str, str], None]
"""Called with a seat's name and the step that it has begun; with an empty one when it has ended."""


@dataclass(frozen=True, slots=True)
class HostResult:
    """What a seat answered.

    ``text`` is what the last step of the playbook printed there, and ``document`` the same if it is JSON.
    ``problem``: why it failed, in one sentence; empty if it did not.
    """

    ok: bool
    reachable: bool
    document: Any = None
    problem: str = ""
    text: str = ""


def no_progress(seat: str, step: str) -> None:
    """Reports nothing."""


def task_count(playbook: str) -> int:
    """How many steps a playbook has."""
    plays = yaml.safe_load((PLAYBOOKS / playbook).read_text(encoding="utf-8"))
    return sum(len(each["tasks"]) for each in plays)


def play(
    classroom: Classroom,
    playbook: str,
    variables: Mapping[str, Any] | None = None,
    *,
    only: Collection[str] = (),
    report: HostProgressCallback = no_progress,
) -> dict[str, HostResult]:
    """Run a playbook of ``playbooks/`` on the seats named in ``only``, or on all; returns each seat's answer by name.

    Raises :class:`UsageError`, and :class:`HostError` if Ansible itself fails.
    """
    seats = {seat.name: seat for seat in classroom.chosen(only)}
    answers: dict[str, HostResult] = {}

    def on_line(line: str) -> None:
        event = _event(line)
        if event is None:
            return
        name = event["seat"]
        if event["event"] == "start":
            report(name, event["task"])
        else:
            answers[name] = answer_of(seats[name], event)
            if not answers[name].ok:
                report(name, "")

    said, errors = OutputStream(on_line), OutputStream()
    argv = [
        ansible_playbook(), "-i", str(classroom.file), "--forks", str(min(len(seats), FORKS)),
        *(["--limit", ",".join(seats)] if only else []),
        "-e", json.dumps({**AS_THE_USER, "spoken": language(), **(variables or {})}), str(PLAYBOOKS / playbook),
    ]  # fmt: skip
    exited = run_streaming(
        argv, {"stdout": said, "stderr": errors}, timeout=LONGEST_SECONDS, end=_end,
        env={**os.environ, **SETTINGS}, stdin=subprocess.DEVNULL, start_new_session=True,
    )  # fmt: skip
    if exited not in ENDED or set(seats) != set(answers):
        why = "; ".join((errors.text or said.text).strip().splitlines()[-3:]) or tr(
            "exit status {exited}", exited=exited
        )
        raise HostError(tr("Ansible did not finish {playbook}: {why}", playbook=playbook, why=why))
    return {name: answers[name] for name in seats}


def _end(process: subprocess.Popen[bytes]) -> None:
    """Ansible's workers are processes of their own, and ignore a signal that only it gets."""
    os.killpg(process.pid, signal.SIGTERM)
    process.wait(ENDS_WITHIN_SECONDS)


def _event(line: str) -> dict[str, Any] | None:
    """The event on that line; None for one of Ansible's own lines, such as a warning."""
    if not line.startswith('{"event":'):
        return None
    event: dict[str, Any] = json.loads(line)
    return event


def answer_of(seat: TraineeHost, event: Mapping[str, Any]) -> HostResult:
    """What the end of a step says about the seat."""
    text = str(event.get("stdout", "")).strip()
    if event["event"] == "unreachable":
        return HostResult(ok=False, reachable=False, problem=why_unreachable(seat, str(event.get("msg", ""))))
    if event["event"] == "failed":
        return HostResult(ok=False, reachable=True, problem=_why_failed(seat, event), text=text, document=_json(text))
    return HostResult(ok=True, reachable=True, text=text, document=_json(text))


def _json(text: str) -> Any:
    if not text.startswith(("{", "[")):
        return None
    try:
        return json.loads(text)
    except ValueError:
        return None


def why_unreachable(seat: TraineeHost, said: str) -> str:
    """Why SSH did not get there, and what to do, out of what it said."""
    if "HOST IDENTIFICATION HAS CHANGED" in said or "Host key for server" in said:
        return tr(
            "it is another machine than last time. If you have replaced it: ssh-keygen -R {address}",
            address=seat.address if seat.port == SSH_PORT else f"'[{seat.address}]:{seat.port}'",
        )
    if "Permission denied" in said or "Authentication" in said:
        return tr("it refuses the user or the key. Try it by hand: {ssh}", ssh=ssh_line(seat, key=True))
    last = [line for line in said.splitlines() if line.strip()][-1:] or [tr("no answer")]
    why = last[0].rpartition("ssh: ")[2].strip(" .")
    return tr("SSH does not reach it ({why}). Try it by hand: {ssh}", why=why, ssh=ssh_line(seat, key=True))


def _why_failed(seat: TraineeHost, event: Mapping[str, Any]) -> str:
    """The sentence of a failed step: the workshop's own where it said one."""
    said = [str(event.get(name, "")) for name in ("stderr", "stdout", "msg")]
    if "Unable to change directory" in said[2] or "No such file or directory: './workshop'" in said[2]:
        return no_course(seat)
    if "No space left on device" in "".join(said):
        return tr("its disk is full. See what it needs: {check}", check=class_command(f"check {seat.name}"))
    told = ([line for line in text.splitlines() if line.strip() and not HUNG_UP.match(line)] for text in said)
    lines = next(filter(None, told), [event["task"]])
    ours = [line.removeprefix("workshop: ") for line in lines if line.startswith("workshop: ")]
    return (ours or lines)[-1].strip()


def no_course(seat: TraineeHost) -> str:
    """The course is not on that machine."""
    return tr("the course is not there yet: {setup}", setup=class_command(f"setup {seat.name}"))
