"""Both releases: the whole course, and the handout's own way, the playbook typed by hand with Debian's own Ansible."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator

import pytest

from tests.machine.installation.conftest import COURSE, REPOSITORY, typed
from tests.support.fresh_machine import FreshMachine

pytestmark = [pytest.mark.long]

LAB = "-e lab=byhand -e network=10.0.7"
ADDRESSES = [f"10.0.7.{host}" for host in (101, 102, 103, 201, 202, 203, 204)]


@pytest.fixture(scope="module", params=["bookworm", "trixie"])
def machine(request: pytest.FixtureRequest) -> Iterator[FreshMachine]:
    with FreshMachine(request.param) as fresh:
        if request.param == "bookworm":  # its own Python is too old
            prefix = ("--prefix", fresh.root / "opt/python", "--relocate-prefix", "/opt/python")
            subprocess.run(["micromamba", "create", "-qy", "-c", "conda-forge", *prefix, "python=3.15"], check=True)
            fresh.run("sudo ln -s /opt/python/bin/python3.15 /usr/local/bin").check_returncode()
        fresh.clone(REPOSITORY, COURSE)
        yield fresh


def in_playbook(machine: FreshMachine, command: str) -> str:
    return typed(machine, f"cd labhelpers/lab/playbook && {command}")


def test_up_builds_seven_nodes_on_each_debian_release(machine: FreshMachine) -> None:
    typed(machine, "./workshop up")
    document = json.loads(typed(machine, "./workshop status --json"))
    assert [node["state"] for node in document["nodes"]] == ["running"] * 7


def test_whole_course_passes_on_each_debian_release(machine: FreshMachine) -> None:
    typed(machine, "./workshop run", timeout=5400)


def test_lab_is_built_and_destroyed_with_debians_ansible(machine: FreshMachine) -> None:
    typed(machine, "sudo apt-get -y -qq install ansible-core")
    in_playbook(machine, "sudo ./warmup.sh")
    in_playbook(machine, f"sudo ansible-playbook -f 7 -i inventory.yml setup.yml {LAB}")
    listing = typed(machine, "sudo lxc-ls -f -P /var/lib/patroni-workshop/labs/byhand/lxc")
    assert listing.count("RUNNING") == 7 and all(address in listing for address in ADDRESSES)
    key = "/var/lib/patroni-workshop/labs/byhand/keys/id_ed25519"
    output = typed(machine, f"sudo ssh -i {key} -o StrictHostKeyChecking=accept-new root@10.0.7.201 hostname")
    assert output.strip().endswith("pg-1")
    in_playbook(machine, f"sudo ansible-playbook -i inventory.yml teardown.yml {LAB}")
    assert "byhand" not in typed(machine, "ls /var/lib/patroni-workshop/labs; sudo nft list tables; ip -br link")


def test_main_lab_keeps_running_after_the_scratch_lab_is_destroyed(machine: FreshMachine) -> None:
    document = json.loads(typed(machine, "./workshop status --json"))
    assert [node["state"] for node in document["nodes"]] == ["running"] * 7
    typed(machine, "./workshop down")
