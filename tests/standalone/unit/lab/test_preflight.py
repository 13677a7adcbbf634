"""The requirements for a machine before a lab is built on it: disk space, a free network, root."""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labhelpers.cli.main import run_guarded
from labhelpers.cli.printing import by_state, steps
from labhelpers.common.errors import HostError
from labhelpers.common.i18n import state_text
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.jupyter.server_extension import ssh_destination
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes import host
from labhelpers.lab.nodes.host import SUDO_REFUSED, RootNeedsPasswordError, as_root
from labhelpers.lab.nodes.topology import PLAYBOOK, load_topology
from labhelpers.lab.playbook.files import kernel_features, preflight
from labhelpers.lifecycle.doctor import MEMORY_MB_NEEDED, firewall, kernel_facts, print_facts, room
from labhelpers.lifecycle.playbook import _reason, no_progress, play


def lab_in(state: Path, name: str, network: str = "10.0.3") -> None:
    (state / "labs" / name).mkdir(parents=True)
    (state / "labs" / name / "lab.json").write_text(json.dumps({"lab": name, "network": network}))


def image_in(state: Path) -> None:
    (state / "images" / "0123456789ab" / "root").mkdir(parents=True)


def test_disk_space_for_the_image_is_required_only_once(tmp_path: Path) -> None:
    whole = preflight.megabytes_needed(tmp_path / "absent", "main")
    (tmp_path / "images" / ".new-a" / "root").mkdir(parents=True)
    assert preflight.megabytes_needed(tmp_path, "main") == whole == 5000
    image_in(tmp_path)
    assert preflight.megabytes_needed(tmp_path, "main") == whole - preflight.IMAGE_MEGABYTES


def test_second_lab_needs_less_disk_and_an_existing_lab_none(tmp_path: Path) -> None:
    image_in(tmp_path)
    lab_in(tmp_path, "main")
    assert preflight.megabytes_needed(tmp_path, "scratch") == preflight.FURTHER_LAB_MEGABYTES
    assert preflight.megabytes_needed(tmp_path, "main") == 0


def test_doctor_requires_no_free_memory_for_a_running_lab() -> None:
    def remedies(lab_is_up: bool, memory_mb: int) -> list[str | None]:
        findings = room(disk_mb=500, disk_mb_needed=0, memory_mb=memory_mb, lab_is_up=lab_is_up)
        return [finding.remedy for finding in findings]

    assert remedies(lab_is_up=True, memory_mb=300) == [None, None]
    assert remedies(lab_is_up=False, memory_mb=MEMORY_MB_NEEDED) == [None, None]
    assert str(MEMORY_MB_NEEDED) in str(remedies(lab_is_up=False, memory_mb=300)[1])


def test_doctor_reports_insufficient_disk_space() -> None:
    disk, _ = room(disk_mb=1500, disk_mb_needed=1900, memory_mb=9000, lab_is_up=False)
    assert disk.remedy is not None and "1900" in disk.remedy


@pytest.fixture
def kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The files of a kernel that counts pressure, and has the module ``overlay``, outside the container."""
    (tmp_path / "modules.dep").write_text("kernel/fs/overlayfs/overlay.ko.xz:\n")
    (tmp_path / "cpu.pressure").write_text("some avg10=0.00 avg60=0.00 avg300=0.00 total=0\n")
    monkeypatch.setattr("labhelpers.lifecycle.doctor.MODULES", tmp_path / "modules.dep")
    monkeypatch.setattr("labhelpers.lifecycle.doctor.PRESSURE_FILES", [tmp_path / "cpu.pressure"])
    monkeypatch.setattr("labhelpers.lifecycle.doctor.BUNDLED_STATE", tmp_path / "container")
    return tmp_path


def test_doctor_offers_to_load_only_a_module_that_exists(kernel: Path) -> None:
    cuts, overlay = kernel_facts("cuts\tModule br_netfilter not found\noverlay\tunknown filesystem type\n")
    assert "one-way-partition" in cuts.found and "modprobe" not in cuts.remedy
    assert "no lab runs" in overlay.found and overlay.remedy == "sudo modprobe overlay"


def test_in_the_container_a_module_is_loaded_on_the_host(kernel: Path) -> None:
    (kernel / "container").mkdir()
    [fact] = kernel_facts("cuts\tmodprobe: command not found\n")
    assert fact.remedy == "sudo modprobe br_netfilter  # on the host, not in the container"


def test_what_no_command_adds_gets_no_remedy_and_no_tick(kernel: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (kernel / "cpu.pressure").unlink()
    facts = list(kernel_facts("divert\tNo such file or directory\nptrace\tOperation not permitted\n"))
    assert print_facts("main", facts, as_json=False) == 0
    lines = capsys.readouterr().out.splitlines()
    for line, word in zip(lines, ("distance", "slow-disk", "WORKSHOP_SLOWNESS"), strict=True):
        assert line.startswith("! kernel") and word in line and "sudo" not in line


def test_controllers_that_lxc_goes_on_without_are_not_why_a_node_stopped(tmp_path: Path) -> None:
    (tmp_path / "log").mkdir()
    (tmp_path / "log/e1.log").write_text(
        "lxc-start e1 20270109154500.1 ERROR    cgfsng - ../src/lxc/cgroups/cgfsng.c:__cgfsng_delegate_controllers:3618"
        ' - Device or resource busy - Could not enable "+cpuset +cpu +io" controllers in the unified cgroup 9\n'
        "lxc-start e1 20270109154500.2 ERROR    network - ../src/lxc/network.c:netdev_configure_server_veth:711"
        " - Failed to attach to the bridge\n"
    )
    output = subprocess.check_output([kernel_features.TRY.with_name("why-stopped.sh"), tmp_path, "e1"], text=True)
    assert output.strip() == "Failed to attach to the bridge"


def test_kernel_features_match_the_probe_and_name_existing_incidents() -> None:
    probe_names = re.findall(r"\btry ([\w-]+) ", kernel_features.TRY.read_text())
    assert set(probe_names) == set(kernel_features.FEATURES)
    assert {name for feature in kernel_features.FEATURES.values() for name in feature.incidents} < set(CATALOGUE)


def test_labs_whose_names_map_to_one_subnet_are_distinguished(tmp_path: Path) -> None:
    lab_in(tmp_path, "test-one", "10.70.1")
    settings = {"STATE": str(tmp_path), "BRIDGE": "w4601-br", "NETWORK": "10.70.1"}
    assert preflight.other_lab({**settings, "LAB": "test-two"}) == "test-one"
    assert preflight.other_lab({**settings, "LAB": "test-one"}) is None
    assert preflight.other_lab({**settings, "LAB": "test-two", "NETWORK": "10.70.2"}) is None


def test_bridge_alias_identifies_the_owning_lab(tmp_path: Path) -> None:
    (tmp_path / "w4601-br").mkdir()
    settings = {"STATE": str(tmp_path), "BRIDGE": "w4601-br", "NETWORK": "10.70.1", "LAB": "test-two"}
    alias = tmp_path / "w4601-br" / "ifalias"
    alias.write_text("patroni-workshop:test-one\n")
    assert preflight.other_lab(settings, tmp_path) == "test-one"
    alias.write_text("patroni-workshop:test-two\n")
    assert preflight.other_lab(settings, tmp_path) is None
    alias.write_text("\n")
    assert preflight.other_lab(settings, tmp_path) is None


def test_network_is_not_up_with_only_the_bridge(state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """lxc-net makes the default lab's bridge at each boot, without the lab's rules."""
    main, routes = load_topology("main"), state / "route"
    (state / main.bridge / "bridge").mkdir(parents=True)
    monkeypatch.setattr(host, "NETWORK_DEVICES", state)
    monkeypatch.setattr(host, "ROUTES", routes)
    of_the_bridge = "Iface\tDestination\tGateway\nlxcbr0\t0003000A\t00000000\n"
    routes.write_text(of_the_bridge)
    assert not host.network_is_up(main)
    routes.write_text(f"{of_the_bridge}*\t0003000A\t00000000\n")
    assert host.network_is_up(main)


@pytest.mark.parametrize(
    "said",
    [
        "sudo: a password is required\n",
        "sudo: unable to resolve host pc: Name or service not known\nsudo: a password is required\n",
        "sudo: interactive authentication is required\n",
        "sudo: a terminal is required to read the password; either use the -S option to read from standard input\n",
        "Sorry, user trainee is not allowed to execute '/usr/bin/true' as root on pc.\n",
    ],
)
def test_sudo_refusal_messages_are_recognized(said: str) -> None:
    assert SUDO_REFUSED.search(said)


def test_command_failure_under_sudo_is_not_a_sudo_refusal() -> None:
    assert not SUDO_REFUSED.search("sudo: unable to resolve host pc: Name or service not known\nNo such container\n")


@pytest.mark.parametrize(
    ("answer", "program"), [("sudo: a password is required", "sudo"), ("Sorry, user ada may not run sudo on pc.", "su")]
)
def test_sudo_is_suggested_to_whoever_has_a_rule_in_any_group(
    answer: str, program: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "sudo").write_text(f"#!/bin/sh\necho '{answer}' >&2; exit 1\n", encoding="utf-8")
    (tmp_path / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert RootNeedsPasswordError().as_root.split()[0] == program


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("visudo"), reason="sudo is not installed")
def test_suggested_sudoers_line_is_valid() -> None:
    line = RootNeedsPasswordError().choices.partition("echo '")[2].partition("'")[0]
    process = subprocess.run(["visudo", "-cf", "-"], input=f"{line}\n", capture_output=True, text=True, check=False)
    assert process.returncode == 0, process.stdout + process.stderr


@pytest.mark.parametrize(("kind", "left"), [("automatic", []), ("named", ["snapshots"])])
def test_removing_a_lab_keeps_only_named_snapshots(tmp_path: Path, kind: str, left: list[str]) -> None:
    lab = tmp_path / "labs" / "test-gone"
    (lab / "snapshots" / "layers" / "11111111").mkdir(parents=True)
    (lab / "lab.json").touch()
    (lab / "snapshots" / "0a1b2c3d.json").write_text(json.dumps({"kind": kind, "layers": ["11111111"]}))
    environ = {**os.environ, "STATE": str(tmp_path), "LAB": "test-gone", "PYTHON": sys.executable}
    subprocess.run([str(PLAYBOOK / "files" / "nodes.sh"), "forget"], env=environ, check=True, timeout=60)
    assert ([path.name for path in lab.iterdir()] if lab.exists() else []) == left


def test_removing_a_lab_keeps_its_recordings_apart_from_the_next_labs(tmp_path: Path) -> None:
    lab = tmp_path / "labs" / "test-gone"
    environ = {**os.environ, "STATE": str(tmp_path), "LAB": "test-gone", "PYTHON": sys.executable}
    recording = ["frozen-20270105-125041.audit.json", "frozen-20270105-125041.jsonl"]
    for names in (recording, []):  # the second lab of this name records nothing
        (lab / "recordings").mkdir(parents=True)
        for name in (*names, ".lock", "moved.json"):
            (lab / "recordings" / name).write_text(name)
        subprocess.run([str(PLAYBOOK / "files" / "nodes.sh"), "forget"], env=environ, check=True, timeout=60)
        [kept] = lab.iterdir()
        assert kept.name != "recordings" and sorted(path.read_text() for path in kept.iterdir()) == recording


def test_progress_names_the_nodes_by_their_state() -> None:
    assert by_state({"e1": "running", "pg-1": "absent", "e2": "running"}) == "running e1 e2, absent pg-1"


def test_progress_log_prints_each_step_and_then_its_duration(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(HostError), steps() as report:
        report("Creating the nodes", {"e1": "absent"})
        report("Creating the nodes", {"e1": "running"})
        assert capsys.readouterr().err == "Creating the nodes … "
        report("Starting the nodes", {"e1": "running"})
        raise HostError("no room")
    assert re.fullmatch(r"0\.\d s\nStarting the nodes … 0\.\d s\n", capsys.readouterr().err)


def test_states_are_reported_in_french_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "fr")
    assert by_state({"e1": "running", "pg-1": "frozen"}) == "en marche e1, gelé pg-1"
    assert state_text("stopped") == "arrêté"


def test_conflicts_are_checked_before_the_image_is_built() -> None:
    tasks = (PLAYBOOK / "setup.yml").read_text().split("- name: ")
    assert [task.splitlines()[0] for task in tasks if "tags: look" in task] == ["Look whether anything is in the way"]


@pytest.fixture
def somebody_with_sudo(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """``sudo`` runs as root: whoever called it may not kill it."""
    sudo = tmp_path / "sudo"
    sudo.write_text('#!/bin/sh\nshift 2\nexec "$@"\n')
    sudo.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    def refused(self: subprocess.Popen[str]) -> None:
        raise PermissionError(1, "Operation not permitted")

    monkeypatch.setattr(subprocess.Popen, "kill", refused)


@pytest.mark.parametrize(
    ("failed", "reason"),
    [
        ({"stderr": "no room\n", "stdout": "begun\n", "msg": "non-zero return code"}, "no room"),
        ({"stderr": "\n", "stdout": "Overwrite (y/n)? ", "msg": "non-zero return code"}, "Overwrite (y/n)?"),
        ({"stderr": "", "stdout": "", "msg": "non-zero return code"}, "non-zero return code"),
    ],
)
def test_failed_ansible_task_is_reported_with_its_own_message(failed: dict[str, str], reason: str) -> None:
    assert _reason(failed) == reason


def test_root_command_times_out_under_sudo(somebody_with_sudo: None) -> None:
    assert as_root(["echo", "done"]).stdout == "done\n"
    with pytest.raises(HostError, match="sleep 60"):
        as_root(["sleep", "60"], timeout=0.2)


def test_ctrl_c_under_sudo_is_not_a_permission_error(somebody_with_sudo: None, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(self: subprocess.Popen[str], *args: object, **kwargs: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(subprocess.Popen, "communicate", interrupted)
    with pytest.raises(KeyboardInterrupt):
        as_root(["true"])


def test_concurrent_secret_creation_gives_one_value(state: Path) -> None:
    lab = Lab(load_topology("test-none"))
    lab.paths.keys.mkdir(parents=True)
    for number in range(50):
        with ThreadPoolExecutor(3) as pool:
            assert len(set(pool.map(lab.secret, [f"new-{number}"] * 3))) == 1
    assert {path.stat().st_mode & 0o777 for path in lab.paths.keys.iterdir()} == {0o600}
    assert len(list(lab.paths.keys.iterdir())) == 50


def test_full_disk_gives_a_clear_error_and_a_bug_a_traceback(capsys: pytest.CaptureFixture[str]) -> None:
    def fail(*words: object) -> None:
        raise OSError(*words)

    assert run_guarded(lambda: fail(28, "No space left on device")) == 1
    assert run_guarded(lambda: fail(21, "Is a directory", "report.json")) == 1
    assert [line.startswith("workshop: ") for line in capsys.readouterr().err.splitlines()] == [True, True]
    with pytest.raises(OSError, match="Bad address"):
        run_guarded(lambda: fail(14, "Bad address"))


@pytest.mark.parametrize(
    ("environ", "way"),
    [
        ({"SSH_CONNECTION": "192.0.2.7 50122 192.0.2.1 2207"}, "ada@192.0.2.1 -p 2207"),
        ({"SSH_CONNECTION": "2001:db8::7 50122 2001:db8::1 22"}, "ada@2001:db8::1"),
        ({}, f"ada@{socket.gethostname()}"),
    ],
)
def test_tunnel_command_uses_this_machines_ssh_destination(environ: dict[str, str], way: str) -> None:
    assert ssh_destination({"SUDO_USER": "ada", **environ}) == way


def rules(*comments: str, policy: str = "drop", hook: str = "forward") -> str:
    """As ``nft -j list ruleset`` prints them."""
    place = {"family": "inet", "table": "filter"}
    chain = {**place, "name": "forward", "handle": 1, "type": "filter", "hook": hook, "prio": 0, "policy": policy}
    lab_rules = [
        {"rule": {**place, "chain": "forward", "handle": 2, "comment": comment, "expr": []}} for comment in comments
    ]
    return json.dumps(
        {"nftables": [{"metainfo": {"version": "1.0.6"}}, {"table": place}, {"chain": chain}, *lab_rules]}
    )


def test_firewall_that_cuts_the_nodes_off_is_reported_with_the_rules_to_add(tmp_path: Path) -> None:
    assert "inet filter forward" in firewall("main", rules(), tmp_path).found
    assert firewall("main", rules(), tmp_path).remedy is None, "building the lab adds the rule"
    (tmp_path / "w1-br").mkdir()
    (tmp_path / "w1-br" / "ifalias").write_text("patroni-workshop:main\n")
    finding = firewall("main", rules("patroni-workshop:main-2"), tmp_path)
    assert finding.remedy and "nft insert rule inet filter forward iifname w1-br accept" in finding.remedy


@pytest.mark.parametrize("listing", ["", rules("patroni-workshop:main"), rules(policy="accept"), rules(hook="input")])
def test_firewall_that_allows_node_traffic_passes(listing: str, tmp_path: Path) -> None:
    assert firewall("main", listing, tmp_path).remedy is None
    assert "filter" not in firewall("main", listing, tmp_path).found


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.parametrize(
    ("command", "message"), [("echo no room >&2; false", "^no room$"), ("kill -9 $PPID", "did not finish")]
)
def test_playbook_that_fails_or_is_killed_is_an_error(tmp_path, command, message):
    tasks = [{"name": "First", "raw": "true"}, {"raw": command}]
    (playbook := tmp_path / "playbook.yml").write_text(
        json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}])
    )
    with pytest.raises(HostError, match=message):
        play(str(playbook), load_topology("test-none"), no_progress)
