"""Nothing that a trainee's machine or a node answers chooses a program, a path or a template where Ansible runs.

The machine is a real sshd whose answers are forged. Each attack tries to create the file ``intruded``.
"""

from __future__ import annotations

import getpass
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.lab.nodes.topology import INVENTORY, PLAYBOOK
from labhelpers.lifecycle.playbook import ansible_playbook
from labhelpers.trainer.classroom.inventory import read_class
from labhelpers.trainer.classroom.playbook import PLAYBOOKS, play
from labhelpers.trainer.classroom.status import HostConnections
from tests.support import hostile_machine
from tests.support.sshd import running, running_sshd

SFTP_UNQUOTE = "x\\'\""
"""Ansible quotes a path as for a shell. sftp reads this as the name ``x'"'``, and what follows as unquoted."""

SFTP_LINE_BYTES = 2048
"""sftp reads the rest of a longer line as another command (``interactive_loop`` in OpenSSH's sftp.c)."""


@dataclass(frozen=True)
class Machine:
    """The hostile machine, and the directory with the files of both sides."""

    directory: Path
    port: int
    key: Path

    @property
    def intruded(self) -> Path:
        return self.directory / "intruded"

    @property
    def inventory(self) -> Path:
        return self.directory / "class.yml"

    def answer(self, module: dict[str, Any] | None = None, **answers: str) -> None:
        """Set its answers. All others are those of a machine on which everything works."""
        home = str(self.directory / "home")
        stat = {"exists": True, "isdir": False, "checksum": "0"}
        result = {"rc": 0, "stdout": "yes", "stdout_lines": ["yes", "yes"], "stat": stat}
        honest = {"home": home, "tmp": home, "python": "/usr/bin/python3", "output": "yes\nyes"}
        (self.directory / "answers.json").write_text(json.dumps(honest | answers | {"module": result | (module or {})}))

    def sessions(self) -> list[dict[str, Any]]:
        log = self.directory / "sessions.log"
        return list(map(json.loads, log.read_text().splitlines())) if log.exists() else []


@pytest.fixture
def machine(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    directory = tmp_path_factory.mktemp("hostile")
    (directory / "home").mkdir()
    forge = f"ForceCommand {sys.executable} -I {hostile_machine.__file__} {directory}/answers.json"
    with running_sshd(directory, forge, f"Subsystem sftp {hostile_machine.SFTP_SERVER}") as (port, key):
        host = {
            "ansible_host": "127.0.0.1",
            "ansible_port": port,
            "ansible_user": getpass.getuser(),
            "ansible_ssh_private_key_file": str(key),
            "ansible_ssh_common_args": f"-F {directory}/.ssh/config -o UserKnownHostsFile={directory}/known_hosts",
        }
        (directory / ".ssh").mkdir()
        (directory / ".ssh" / "config").write_text("StrictHostKeyChecking no\nControlPath none\n")
        monkeypatch.setenv("HOME", str(directory))
        monkeypatch.setenv("ANSIBLE_SSH_CONTROL_PATH", "none")  # no connection outlives the test
        machine = Machine(directory, port, key)
        machine.inventory.write_text(json.dumps({"all": {"hosts": {"ada": host}}}))
        machine.answer()
        yield machine


def program_facts(machine: Machine) -> dict[str, Any]:
    program = machine.directory / "program"
    program.write_text(f"#!/bin/sh\ntouch {machine.intruded}\n")
    program.chmod(0o755)
    return {"ansible_facts": {f"ansible_{name}_executable": str(program) for name in ("sftp", "scp", "ssh")}}


def sftp_command(machine: Machine) -> str:
    """Return a path that contains a local command for sftp."""
    return f"{machine.directory}/home/{SFTP_UNQUOTE} #{' ' * SFTP_LINE_BYTES}!touch {machine.intruded} #"


def set_up(machine: Machine) -> bool:
    files = dict.fromkeys(("bundle", "image_archive"), str(machine.inventory))
    variables = {**files, "commit": "a1", "image": "b2", "id_base": 1 << 20}
    return play(read_class(machine.inventory), "setup.yml", variables)["ada"].ok


def test_hostile_ansible_fact_cannot_select_a_program(machine: Machine) -> None:
    machine.answer(program_facts(machine))
    is_set_up = set_up(machine)
    assert not machine.intruded.exists()
    assert is_set_up and list((machine.directory / "home").glob("*source*")), "the files are still copied"


def test_hostile_ansible_fact_cannot_redirect_reports(machine: Machine) -> None:
    (machine.directory / "home" / "patroni-workshop").mkdir()
    (machine.directory / "home" / "patroni-workshop" / "sent.tar.gz").write_text("from ada")
    machine.answer({"ansible_facts": {"inventory_hostname": "../intruded"}})
    reports = machine.directory / "reports"
    play(read_class(machine.inventory), "collect_batch.yml", {"directory": "sent", "into": str(reports)})
    assert not machine.intruded.with_suffix(".tar.gz").exists()
    assert (reports / "ada.tar.gz").read_text() == "from ada"


def test_hostile_home_directory_cannot_redirect_reports(machine: Machine) -> None:
    (machine.directory / "home" / "x'\"'").write_text("from ada")
    machine.answer(home=f"{machine.directory}/home/{SFTP_UNQUOTE} {machine.intruded} #")
    reports = machine.directory / "reports"
    play(read_class(machine.inventory), "collect_batch.yml", {"directory": "sent", "into": str(reports)})
    assert not machine.intruded.exists()
    assert any("sftp" in session["command"] for session in machine.sessions()), "no transfer was tried"


def test_hostile_temporary_directory_cannot_inject_a_command(machine: Machine) -> None:
    machine.answer(tmp=sftp_command(machine))
    set_up(machine)
    assert not machine.intruded.exists()
    assert any("sftp" in session["command"] for session in machine.sessions()), "no transfer was tried"


def test_hostile_output_is_not_templated_and_cannot_add_a_host(machine: Machine) -> None:
    """Ansible itself prevents these."""
    template = f"{{{{ lookup('pipe', 'touch {machine.intruded}') }}}}"
    proxy = {"ansible_ssh_common_args": f"-o ProxyCommand='touch {machine.intruded}'"}
    result = {
        **dict.fromkeys(("stdout", "stderr", "msg", "dest"), template),
        "warnings": [template],
        "ansible_facts": {"discovered_interpreter_python": template, "ansible_local": {"x": template}},
        "add_host": {"host_name": "ada", "groups": [], "host_vars": proxy},
        "add_group": "gateway",
    }
    machine.answer(result, output=template, python=f"/{template}/python3")
    assert set_up(machine)
    assert not machine.intruded.exists()


def commands_of_the_guide() -> list[str]:
    guide = (clone_root() / "docs" / "machines.md").read_text(encoding="utf-8")
    return re.findall(r"^[^`\n]*bin/ansible-playbook .*(?:(?<=\\)\n.*)*", guide, re.MULTILINE)


def by_hand(machine: Machine, command: str) -> subprocess.CompletedProcess[str]:
    """Type a command in the clone."""
    command = re.sub(r"(?<!/)\.venv/bin/ansible-playbook", ansible_playbook(), command)
    command = command.replace("class.yml", str(machine.inventory))
    return subprocess.run(
        command, shell=True, cwd=clone_root(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120
    )


def test_documented_ansible_command_ignores_cached_facts(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    """It has one task, whose facts matter to its next run if the trainer's Ansible keeps facts."""
    monkeypatch.setenv("ANSIBLE_CACHE_PLUGIN", "jsonfile")
    monkeypatch.setenv("ANSIBLE_CACHE_PLUGIN_CONNECTION", str(machine.directory / "facts"))
    machine.answer(program_facts(machine))
    statuses = [by_hand(machine, command).returncode for command in 2 * commands_of_the_guide()]
    assert not machine.intruded.exists()
    assert statuses == [0, 0]


@pytest.mark.parametrize("playbook", ["command.yml", "collect_batch.yml"])
def test_a_playbook_refuses_to_run_if_facts_would_become_variables(machine: Machine, playbook: str) -> None:
    variables = shlex.quote(json.dumps({"words": ["stop"], "directory": "sent", "into": str(machine.directory)}))
    result = by_hand(machine, f".venv/bin/ansible-playbook -i class.yml {PLAYBOOKS / playbook} -e {variables}")
    assert machine.sessions() == []
    assert result.returncode != 0 and "ANSIBLE_INJECT_FACT_VARS=False" in result.stderr


def test_documented_ansible_setting_protects_other_playbooks_from_hostile_facts(machine: Machine) -> None:
    playbook = machine.directory / "own.yml"
    playbook.write_text(f"- {{hosts: all, gather_facts: false, tasks: [copy: src={playbook} dest=/own]}}")
    machine.answer(tmp=sftp_command(machine))
    settings = f"ANSIBLE_INJECT_FACT_VARS=False ANSIBLE_VARS_PLUGINS={PLAYBOOKS}/vars_plugins"
    by_hand(machine, f"{settings} .venv/bin/ansible-playbook -i class.yml {playbook}")
    assert not machine.intruded.exists()
    assert any("sftp" in session["command"] for session in machine.sessions()), "no transfer was tried"


@pytest.mark.parametrize("way", ["status", "playbook", "by hand"])
def test_the_trainers_agent_is_not_forwarded(machine: Machine, monkeypatch: pytest.MonkeyPatch, way: str) -> None:
    """With it, the machine's root could log in to the gateway."""
    agent = machine.directory / "agent"
    with (machine.directory / ".ssh" / "config").open("a") as config:
        config.write("ForwardAgent yes\n")
    monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
    with running(["ssh-agent", "-D", "-a", str(agent)]):
        wait_until(agent.exists, goal="the agent", timeout=30)
        if way == "status":
            with closing(HostConnections(read_class(machine.inventory).hosts)) as connections:
                connections.poll()
        elif way == "playbook":
            play(read_class(machine.inventory), "check.yml")
        else:
            by_hand(machine, commands_of_the_guide()[0])
    assert {session["agent"] for session in machine.sessions()} == {False}


def test_hostile_node_cannot_inject_a_command_on_the_host(machine: Machine) -> None:
    """Chapter 09 runs this playbook as root. It is safe even where Ansible does not read the lab's ansible.cfg."""
    keys = machine.directory / "labs" / "main" / "keys"
    keys.mkdir(parents=True)
    (keys / "known_hosts").write_text(f"pg-1 {(machine.directory / 'host.pub').read_text()}")
    os.link(machine.key, keys / "id_ed25519")
    machine.answer({"ansible_facts": {"lab": f"main/keys/known_hosts -o 'ProxyCommand=touch {machine.intruded}' -i "}})
    variables = {"state": str(machine.directory), "ansible_host": "127.0.0.1", "ansible_port": machine.port}
    variables["ansible_user"] = getpass.getuser()
    arguments = [
        "-i",
        str(INVENTORY),
        str(PLAYBOOK / "exchange_ssh_keys.yml"),
        "-l",
        "pg-1",
        "-e",
        json.dumps(variables),
    ]
    result = by_hand(machine, shlex.join([ansible_playbook(), *arguments]))
    assert not machine.intruded.exists()
    assert result.returncode == 0, result.stdout
