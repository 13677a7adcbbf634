"""The classroom inventory, parsed by Ansible itself, and the results per machine from a playbook's events."""

from __future__ import annotations

import dataclasses
import datetime
import getpass
import json
import sys
from pathlib import Path
from typing import Any

import click
import msgspec
import pytest
import yaml
from click.testing import CliRunner

from labhelpers.cli.classroom.common import host_steps, hosts_argument
from labhelpers.cli.printing import print_table
from labhelpers.common.errors import HostError, UsageError
from labhelpers.lifecycle.warnings import WARNING_MARK
from labhelpers.trainer.classroom import preflight
from labhelpers.trainer.classroom.inventory import Classroom, TraineeHost, hosts_in, read_class
from labhelpers.trainer.classroom.playbook import PLAYBOOKS, HostResult, answer_of, play, task_count

ADA = TraineeHost("ada", "Ada", "en", "10.9.0.1", "trainee", 22, "/keys/class")

TWO = """
all:
  vars: {ansible_user: trainee}
  hosts:
    zoe: {ansible_host: 10.9.0.2, trainee: Zoé, language: fr}
    ada: {ansible_host: 10.9.0.1, ansible_port: 2201}
"""


def inventory(tmp_path: Path, text: str) -> Path:
    file = tmp_path / "class.yml"
    file.write_text(text, encoding="utf-8")
    return file


def event(kind: str, **said: Any) -> dict[str, Any]:
    return {"event": kind, "host": "ada", "task": "goto 07", **said}


@pytest.mark.slow
def test_hosts_keep_the_order_of_the_inventory_and_its_variables(tmp_path: Path) -> None:
    classroom = read_class(inventory(tmp_path, TWO))
    zoe, ada = classroom.hosts
    assert (zoe.name, zoe.trainee, zoe.language, zoe.port) == ("zoe", "Zoé", "fr", 22)
    assert (ada.trainee, ada.address, ada.user, ada.port) == ("ada", "10.9.0.1", "trainee", 2201)
    assert classroom.directory == tmp_path / "class"


@pytest.mark.slow
def test_gateway_is_not_a_trainee_machine(tmp_path: Path) -> None:
    hosts = "{gateway: {ansible_host: 10.9.0.9}, ada: {ansible_connection: local, private_address: 10.8.0.1}}"
    classroom = read_class(inventory(tmp_path, f"all: {{hosts: {hosts}}}"))
    assert classroom.gateway is not None and classroom.gateway.address == "10.9.0.9"
    assert [(host.name, host.private) for host in classroom.hosts] == [("ada", ("10.8.0.1", 22))]
    assert list(play(classroom, "check.yml")) == ["ada"]


def test_playbooks_target_either_the_gateway_or_all_other_hosts() -> None:
    plays = [play for file in PLAYBOOKS.glob("*.yml") for play in yaml.safe_load(file.read_text(encoding="utf-8"))]
    assert {play["hosts"] for play in plays} == {"gateway", "all:!gateway"}


@pytest.mark.slow
def test_templates_of_the_inventory_are_filled_in(tmp_path: Path) -> None:
    hosts = "{ada: {language: fr}, bob: {ansible_port: '{{ 2200 + 1 }}'}, eve: {ansible_host: 10.9.0.3}}"
    common = "{domain: example.org, ansible_host: '{{ inventory_hostname }}.{{ domain }}'}"
    ada, bob, eve = read_class(inventory(tmp_path, f"all: {{vars: {common}, hosts: {hosts}}}")).hosts
    assert (ada.address, ada.language, bob.address, bob.port) == ("ada.example.org", "fr", "bob.example.org", 2201)
    assert eve.address == "10.9.0.3"


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("all: {hosts: {ada: {}, ada: {}}}", "duplicate"),
        ("all: {hosts: {ada: {ansible_host: 10.9.0.1}, bob: {ansible_host: 10.9.0.1}}}", "ada and bob"),
        ("all: {hosts: {ada: {language: de}}}", "'de'"),
        ("all: {hosts: {ada: {ansible_port: ssh}}}", "'ssh'"),
        ("all: {hosts: {ada: {ansible_host: '{{ unknown }}'}}}", "'unknown' is undefined"),
        ("all: {hosts: {}}", "no machine"),
        ("all: {hosts: {gateway: {}}}", "no machine"),
        ("gateway: {hosts: {ada: {}}}", "not of a group"),
        ("all: {hosts: {ada: {ansible_host: 10.9.0.1}, gateway: {ansible_host: 10.9.0.1}}}", "ada and gateway"),
        ("all: {hosts: [", "class.yml"),
    ],
)
@pytest.mark.slow
def test_an_unusable_inventory_is_refused_in_one_sentence(tmp_path: Path, text: str, named: str) -> None:
    with pytest.raises(UsageError, match=named) as error:
        read_class(inventory(tmp_path, text))
    assert "\n" not in str(error.value)


@pytest.mark.parametrize(
    ("name", "content", "named"),
    [
        ("class.yml", TWO.encode("cp1252"), "UTF-8"),
        ("class.yml", TWO.encode("utf-16"), "UTF-8"),
        ("class.ini", "ada\n".encode("utf-8-sig"), "byte order mark"),
        ("class.yml.txt", b"all:\n  hosts:\n    ada:\n", r"end in \.yml"),
        ("class.yml", "all:\n  hosts:\n    ada:\n    \xa0\xa0language: fr".encode(), "line 4: .* no-break space"),
    ],
)
def test_an_inventory_that_an_editor_has_altered_is_refused_with_the_cause(
    tmp_path: Path, name: str, content: bytes, named: str
) -> None:
    (tmp_path / name).write_bytes(content)
    with pytest.raises(UsageError, match=named):
        read_class(tmp_path / name)


def listed_host(variables: dict[str, object]) -> TraineeHost:
    [host] = hosts_in({"_meta": {"hostvars": {"ada": variables}}, "ungrouped": {"hosts": ["ada"]}}, Path("class.yml"))
    return host


@pytest.mark.parametrize(
    ("variables", "named"),
    [
        ({"Language": "fr"}, "'Language' is not read as the variable language"),
        ({"ansible_host:10.9.0.1": None}, "not read as the variable ansible_host"),
        ({"trainee": None}, "trainee has no value"),
        ({"ansible_user": "trainee  # checked"}, "comment after ansible_user"),
    ],
)
def test_a_mistyped_variable_is_refused(variables: dict[str, object], named: str) -> None:
    with pytest.raises(UsageError, match=named):
        listed_host(variables)


def test_the_other_names_of_ansibles_ssh_variables_count() -> None:
    names = ("ansible_ssh_host", "ansible_ssh_port", "ansible_ssh_user", "ansible_private_key_file")
    host = listed_host(dict(zip(names, ("10.9.0.1", 2201, "trainee", "/key"), strict=True)))
    assert (host.address, host.port, host.user, host.key) == ("10.9.0.1", 2201, "trainee", "/key")


@pytest.mark.slow
def test_yaml_that_notepad_has_saved_is_read_and_left_as_it_is(tmp_path: Path) -> None:
    file, content = tmp_path / "class.yml", TWO.replace("\n", "\r\n").encode("utf-8-sig")
    file.write_bytes(content)
    assert [host.trainee for host in read_class(file).hosts] == ["Zoé", "ada"]
    assert list(tmp_path.iterdir()) == [file] and file.read_bytes() == content


def test_a_missing_inventory_is_reported(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="no such file"):
        read_class(tmp_path / "class.yml")


def test_an_unknown_machine_is_refused_before_anything_is_run(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="Did you mean 'ada'"):
        play(Classroom(tmp_path / "class.yml", (ADA,)), "check.yml", only=["adda"])


@click.command()
@hosts_argument()
def chosen(hosts: list[str]) -> None:
    click.echo(hosts)


@pytest.mark.parametrize(
    ("given", "said"),
    [("all", "[]"), ("ada", "['ada']"), ("ada, bob,", "['ada', 'bob']"), *((no, "or all.") for no in ("", " ", ","))],
)
def test_only_the_word_all_means_the_whole_class(given: str, said: str) -> None:
    """An empty name is a script's variable that was not set: ``class down "$who"``."""
    assert said in CliRunner().invoke(chosen, [given]).output


@pytest.mark.slow
def test_reachable_and_unreachable_machines_each_get_a_result(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``there`` is this machine itself; at the other address nobody listens. The trainer is far from Greenwich."""
    monkeypatch.setenv("TZ", "Asia/Kolkata")
    file = inventory(
        tmp_path,
        "all: {hosts: {there: {ansible_connection: local}, gone: {ansible_host: 127.0.0.1, ansible_port: 1}}}",
    )
    steps: list[tuple[str, str]] = []
    answers = play(read_class(file), "check.yml", report=lambda *step: steps.append(step))
    remote_facts = preflight.facts(answers["there"])
    assert remote_facts is not None and abs(remote_facts.clock_seconds) < preflight.MAX_CLOCK_OFFSET_SECONDS
    assert not answers["gone"].reachable and "Connection refused" in answers["gone"].problem
    assert ("there", "look") in steps and ("gone", "") in steps


@pytest.mark.slow
def test_playbook_runs_as_the_login_user_despite_ansible_become(tmp_path: Path) -> None:
    (tmp_path / "who.yml").write_text("- {hosts: all, gather_facts: false, tasks: [{raw: id -un}]}", encoding="utf-8")
    local_host = "{ansible_connection: local, ansible_become: true, ansible_become_user: nobody}"
    answers = play(
        read_class(inventory(tmp_path, f"all: {{hosts: {{here: {local_host}}}}}")), str(tmp_path / "who.yml")
    )
    assert answers["here"].text == getpass.getuser()


@pytest.mark.slow
def test_unfinished_ansible_run_is_a_failure(tmp_path: Path) -> None:
    """The second step kills the process of Ansible's that runs it."""
    playbook = tmp_path / "killed.yml"
    playbook.write_text("- {hosts: all, gather_facts: false, tasks: [{raw: 'true'}, {raw: kill -9 $PPID}]}")
    classroom = read_class(inventory(tmp_path, "all: {hosts: {there: {ansible_connection: local}}}"))
    with pytest.raises(HostError, match=r"did not finish .*killed\.yml"):
        play(classroom, str(playbook))


@pytest.mark.slow
def test_the_warning_of_a_step_that_succeeds_is_shown(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    playbook = tmp_path / "warns.yml"
    tasks = [{"raw": f"printf 'Starting\\n{WARNING_MARK}Rows are lost.\\n' >&2"}, {"raw": "true"}]
    playbook.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    classroom = read_class(inventory(tmp_path, "all: {hosts: {there: {ansible_connection: local}}}"))
    assert play(classroom, str(playbook))["there"].ok
    assert capsys.readouterr().err == f"there: {WARNING_MARK}Rows are lost.\n"


def test_failed_remote_command_reports_its_own_error() -> None:
    output = "Starting the nodes … 3 s\nworkshop: There is no snapshot 'x'."
    answer = answer_of(ADA, event("failed", stderr=output, msg="non-zero return code", rc=2))
    assert answer == HostResult(ok=False, reachable=True, problem="There is no snapshot 'x'.")


def test_ssh_closing_message_does_not_hide_a_steps_error() -> None:
    failure_event = event(
        "failed", stderr="Shared connection to 10.9.0.1 closed.\r\n", stdout="E: Unable to fetch git\r\n"
    )
    assert answer_of(ADA, failure_event).problem == "E: Unable to fetch git"


def test_machine_without_the_course_gets_a_setup_hint() -> None:
    output = "Unable to change directory before execution: [Errno 2] No such file or directory"
    assert "class setup ada" in answer_of(ADA, event("failed", msg=output)).problem


def test_a_full_disk_is_reported_as_such() -> None:
    output = "tar: x: Cannot write: No space left on device\ntar: Exiting with failure status due to previous errors"
    assert "disk is full" in answer_of(ADA, event("failed", stderr=output)).problem


@pytest.mark.parametrize(
    ("said", "remedy"),
    [
        ("Host key verification failed. REMOTE HOST IDENTIFICATION HAS CHANGED!", "ssh-keygen -R 10.9.0.1"),
        ("trainee@10.9.0.1: Permission denied (publickey).", "ssh -i /keys/class trainee@10.9.0.1"),
        ("Failed to connect to the host via ssh: ssh: connect to host: No route to host", "(connect to host: No route"),
    ],
)
def test_an_unreachable_machine_says_what_to_do(said: str, remedy: str) -> None:
    answer = answer_of(ADA, event("unreachable", msg=said))
    assert not answer.reachable and remedy in answer.problem


def test_host_output_is_parsed_only_if_it_is_valid_json() -> None:
    assert answer_of(ADA, event("ok", stdout='{"lab": "main"}')).document == {"lab": "main"}
    assert answer_of(ADA, event("ok", stdout="{not JSON")).document is None


def test_setup_progress_bar_matches_the_number_of_steps() -> None:
    assert task_count("setup.yml") == 12


GOOD = preflight.MachineFacts(
    system="debian",
    release="13",
    disk_mb=20_000,
    memory_mb=8_000,
    sudo=True,
    clock_seconds=1,
    commit="",
    lab=False,
    image=False,
)


def test_suitable_machine_passes_the_preflight_check() -> None:
    assert list(preflight.problems(GOOD)) == []


def test_machine_whose_own_python_is_too_old_is_refused() -> None:
    assert list(preflight.problems(dataclasses.replace(GOOD, release="12"))) == ["it has debian 12; install Debian 13"]


def test_unexpected_preflight_output_fails_only_that_machine() -> None:
    good = json.dumps(msgspec.to_builtins(GOOD))
    outputs = {"ada": f"Welcome to ada\n{good}", "bob": "Please change your password", "eve": '{"system": 1}'}
    answers = {name: HostResult(ok=True, reachable=True, text=text) for name, text in outputs.items()}
    assert preflight.facts(answers["ada"]) == GOOD
    assert set(preflight.unfit(answers)) == {"bob", "eve"}


def test_each_thing_that_a_machine_lacks_is_reported() -> None:
    bad = preflight.MachineFacts(
        system="ubuntu",
        release="24.04",
        disk_mb=900,
        memory_mb=500,
        sudo=False,
        clock_seconds=-int(datetime.timedelta(hours=1).total_seconds()),
        commit="",
        lab=False,
        image=False,
    )
    problems = list(preflight.problems(bad))
    assert len(problems) == 5
    assert "ubuntu 24.04" in problems[0] and "900 MB" in problems[1] and "1 h" in problems[4]


def test_a_machine_whose_lab_runs_needs_room_for_a_snapshot_only() -> None:
    running = preflight.MachineFacts(
        system="debian",
        release="13",
        disk_mb=1_000,
        memory_mb=500,
        sudo=True,
        clock_seconds=0,
        commit="a1",
        lab=True,
        image=True,
    )
    assert list(preflight.problems(running)) == []


@pytest.mark.slow
def test_arguments_reach_the_machine_as_typed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (course := tmp_path / "patroni-workshop").mkdir()
    (course / "workshop").write_text('#!/bin/sh\nprintf "%s|" "$@"\n')
    (course / "workshop").chmod(0o755)
    monkeypatch.setenv("HOME", str(tmp_path))
    classroom = read_class(inventory(tmp_path, "all: {hosts: {ada: {ansible_connection: local}}}"))
    words = ["snapshot", "a{{ 7*7 }}", "{% if", "$HOME", "~"]
    steps: list[str] = []
    results = play(classroom, "command.yml", {"words": words}, report=lambda _, step: steps.append(step))
    assert results["ada"].text.split("|")[:-1] == words and steps == [" ".join(words)]


def test_names_and_steps_are_no_markup_on_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    with host_steps(["[/ada]"], "command.yml") as report:
        report("[/ada]", "snapshot [/x] :smile:")
    print_table(["[/heading]"], [["[/cell]"]])
    printed = "".join(capsys.readouterr())
    assert all(text in printed for text in ("[/ada]", "snapshot [/x] :smile:", "[/heading]", "[/cell]"))
