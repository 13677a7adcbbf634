"""What it costs the trainer's machine to look at a whole class: ``python -m benchmarks.class_status INVENTORY``.

Three ways to run ``true`` on each machine of an Ansible inventory: a playbook, OpenSSH with ControlPersist, and
:class:`labhelpers.trainer.classroom.status.HostConnections`.
Each is measured at its first look, when it connects, and at its
second. The processor time is this machine's alone; the whole time also depends on the machines.

One machine under a hundred names will do: give it a hundred addresses, or each name would share a connection, and
``MaxStartups 500:30:1000`` and ``PerSourcePenalties no`` in its sshd, which otherwise turns so many logins away.
"""

from __future__ import annotations

import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labhelpers.lifecycle.run_ansible import ansible_playbook
from labhelpers.trainer.classroom.read_ansible_inventory import Classroom, TraineeHost, read_class
from labhelpers.trainer.classroom.run_playbook import FORKS, SETTINGS
from labhelpers.trainer.classroom.status import HostConnections

ATTEMPTS = 20
PLAYBOOK = "- {hosts: all, gather_facts: false, strategy: free, tasks: [{raw: 'true'}]}"


def main(arguments: Sequence[str]) -> int:
    classroom = read_class(Path(arguments[0]))
    with tempfile.TemporaryDirectory() as directory:
        connections = HostConnections(classroom.hosts)
        print(f"| {len(classroom.hosts)} machines | processor, first look | the next | whole time, first | the next |")
        print("|---|--:|--:|--:|--:|")
        for name, look in (
            ("Ansible", lambda: _by_ansible(classroom, Path(directory))),
            ("OpenSSH with ControlPersist", lambda: _by_openssh(classroom, directory)),
            ("Fabric, connections kept open", lambda: _by_connections(connections)),
        ):
            (first, first_whole), (second, second_whole) = _measured(look), _measured(look)
            print(
                f"| {name} | {first:.1f} s | {second:.1f} s | {first_whole:.1f} s | {second_whole:.1f} s |", flush=True
            )
        connections.close()
        for host in classroom.hosts:
            subprocess.run([*_ssh(host, directory), "-O", "exit", host.address], capture_output=True, check=True)
    return 0


def _measured(look: Callable[[], None]) -> tuple[float, float]:
    """The processor time of this process and its children, and the whole time, both in seconds."""
    before, started_at = _processor_seconds(), time.monotonic()
    look()
    return _processor_seconds() - before, time.monotonic() - started_at


def _processor_seconds() -> float:
    usages = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


def _by_ansible(classroom: Classroom, directory: Path) -> None:
    playbook = directory / "true.yml"
    playbook.write_text(PLAYBOOK, encoding="utf-8")
    subprocess.run(
        [ansible_playbook(), "-i", str(classroom.file), "--forks", str(FORKS), str(playbook)],
        env={**os.environ, **SETTINGS},
        stdout=subprocess.DEVNULL,
        check=True,
    )


def _ssh(host: TraineeHost, directory: str) -> list[str]:
    settings = [
        "StrictHostKeyChecking=accept-new",
        "ControlMaster=auto",
        "ControlPersist=600",
        f"ControlPath={directory}/%C",
        "BatchMode=yes",
    ]
    identity = ["-i", host.key] if host.key else []
    user = ["-l", host.user] if host.user else []
    ssh = shutil.which("ssh") or "ssh"
    return [ssh, *(word for setting in settings for word in ("-o", setting)), *identity, *user, "-p", str(host.port)]


def _by_openssh(classroom: Classroom, directory: str) -> None:
    def look(host: TraineeHost) -> None:
        subprocess.run([*_ssh(host, directory), host.address, "true"], stdin=subprocess.DEVNULL, check=True)

    with ThreadPoolExecutor(FORKS) as pool:
        list(pool.map(look, classroom.hosts))


def _by_connections(connections: HostConnections) -> None:
    """Until all have answered: one machine under a hundred names can't accept so many logins within the time limit."""
    for _ in range(ATTEMPTS):
        failed_hosts = [
            host.name for host, result in connections.run("true").items() if isinstance(result, BaseException)
        ]
        if not failed_hosts:
            return
    raise SystemExit(f"no answer from {', '.join(failed_hosts)}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
