"""The commands for an existing lab, tested without a real one: their output, prompts and early errors."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.cli import lab as lab_commands
from labhelpers.cli.main import main
from labhelpers.cli.printing import page_address, print_table
from labhelpers.common import state_files
from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.paths import LabPaths
from labhelpers.course.checks import checks_of, leaves_no_trace
from labhelpers.incidents.actions import Freeze
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.journal import new_incident
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lifecycle import down
from labhelpers.lifecycle.labs import labs, state_of
from labhelpers.lifecycle.playbook import _work_on_image
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import read_snapshots, record_path
from labhelpers.lifecycle.snapshots.steps import Transition
from labhelpers.lifecycle.status import LabStatus
from labhelpers.trainer.batch.parameters import require_in_range
from tests.standalone.unit.lifecycle.test_records import SNAPSHOT

ABSENT = "test-absent"


def typed(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    """Return the command's stderr; the command must exit with status 2."""
    with pytest.raises(SystemExit) as end:
        main(list(words))
    assert end.value.code == 2
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        (("hael",), "heal"),
        (("break", "primary-frozn"), "primary-frozen"),
        (("break", "primary-frozen", "pg1"), "pg-1"),
        (("run", "05_swichover"), "05_switchover"),
    ],
)
def test_closest_name_is_suggested(capsys: pytest.CaptureFixture[str], words: tuple[str, ...], meant: str) -> None:
    assert f"Did you mean {meant!r}?" in typed(capsys, *words)


def test_no_name_is_suggested_if_none_is_similar() -> None:
    assert did_you_mean("xyz", ["heal", "goto"]) == ""


def test_invalid_minutes_are_refused_before_any_output(capsys: pytest.CaptureFixture[str]) -> None:
    message = typed(capsys, "break", "--minutes", "-1", "--lab", ABSENT, "primary-frozen")
    assert "not -1" in message
    assert "…" not in message


@pytest.mark.parametrize(
    ("given", "error"),
    [
        ({"ttl": 19}, UsageError),
        ({"ttl": "long"}, UsageError),
        ({"ttl": 61}, UsageError),
        ({"pace": 4}, UsageError),
        ({"pace": 1001}, UsageError),
        ({"target": "pg-1"}, UsageError),
    ],
)
def test_out_of_range_parameters_are_reported_before_the_first_cell(
    given: dict[str, object], error: type[Exception]
) -> None:
    with pytest.raises(error):
        require_in_range(given)


def test_parameters_within_range_are_accepted() -> None:
    require_in_range({"ttl": 60, "pace": 1000, "target": "e2"})
    require_in_range({"target": ""})


def test_table_is_not_truncated_on_a_narrow_terminal(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "60")
    name = "a" * 40
    print_table(("Name", "Kind", "Size"), [(name, "chapter's state", "1234 MB")], right=(2,))
    heading, row = capsys.readouterr().out.splitlines()
    assert heading.split() == ["Name", "Kind", "Size"]
    assert row.startswith(name) and row.endswith("1234 MB")


def test_table_emits_no_escape_sequences_from_its_data(capsys: pytest.CaptureFixture[str]) -> None:
    print_table(("Answer",), [("\x1b]0;mine\x07 :smile: [bold]x",)])
    assert capsys.readouterr().out.splitlines()[1].strip() == r"\x1b]0;mine\x07 :smile: [bold]x"


@pytest.fixture
def paths(state: Path) -> LabPaths:
    paths = LabPaths("test")
    paths.snapshots.mkdir(parents=True)
    for number, (name, kind) in enumerate((("mine", "named"), ("auto-1", "automatic"), ("after-03", "state"))):
        snapshot = replace(SNAPSHOT, id=f"0000000{number}", name=name, kind=kind)  # type: ignore[arg-type]
        state_files.write(record_path(paths, snapshot), snapshot)
    return paths


def test_down_says_what_is_lost_and_what_stays(paths: LabPaths) -> None:
    for name in ("recordings/a.jsonl", "recordings/a.audit.json", "recordings-20270105-120000/b.jsonl"):
        state_files.write_text(paths.root / name, "{}")
    lost, _, kept = lab_commands._data_loss_warning(paths.lab, purge=False).partition("It keeps:")
    all_lost = lab_commands._data_loss_warning(paths.lab, purge=True)
    for part in ("data on the nodes", "2 snapshots that the workshop made", "progress log", "on-call shifts"):
        assert part in lost and part in all_lost and part not in kept
    for part in ("snapshots: mine", "2 recordings"):
        assert part in kept and part in all_lost and part not in lost
    assert "keeps" not in all_lost


def test_down_asks_for_confirmation_and_changes_nothing_if_declined(paths: LabPaths) -> None:
    command = f"{shlex.quote(sys.executable)} -P -m labhelpers.cli down --lab test"
    environ = {**os.environ, "WORKSHOP_STATE": str(paths.root.parents[1]), "PYTHONPATH": str(Path(__file__).parents[4])}
    process = subprocess.run(
        ["script", "-qec", command, "/dev/null"],
        input="n\n",
        env=environ,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert "Destroy it? [y/N]" in process.stdout
    assert "Nothing was changed." in process.stdout
    assert process.returncode == 1
    assert len(list(paths.snapshots.iterdir())) == 3


@pytest.mark.root  # the lab's lock is made by root
def test_purging_a_lab_that_is_not_there_leaves_the_image(tmp_path: Path) -> None:
    image = tmp_path / "images" / "0123abcd"
    image.mkdir(parents=True)
    environ = {**os.environ, "WORKSHOP_STATE": str(tmp_path), "PYTHONPATH": str(Path(__file__).parents[4])}
    command = [sys.executable, "-P", "-m", "labhelpers.cli", "down", "--purge", "--lab", "test-typo"]
    result = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=60, check=True)
    assert "There is no lab 'test-typo'" in result.stdout
    assert image.is_dir()


@pytest.mark.root  # root removes these files
@pytest.mark.parametrize("another_lab", [False, True])
def test_shared_files_are_purged_with_the_last_lab(
    another_lab: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    state, neighbour = tmp_path / "my state", tmp_path / "my"
    shared_directories = [state / "images" / "0123abcd", state / ".workshop-trial-killed-7"]
    for directory in (neighbour, *shared_directories, state / "labs" / ("test-other" if another_lab else "")):
        directory.mkdir(parents=True)
    monkeypatch.setattr(down, "STATE", state)
    down._purge_machine("test")
    assert neighbour.exists()
    assert [path.exists() for path in (state, *shared_directories)] == [another_lab] * 3


def test_empty_workshop_state_variable_gives_the_default_directory() -> None:
    command = [sys.executable, "-c", "from labhelpers.common.paths import STATE; print(STATE)"]
    message = subprocess.check_output(command, env={**os.environ, "WORKSHOP_STATE": ""}, text=True, timeout=60)
    assert message == "/var/lib/patroni-workshop\n"


def test_snapshot_with_force_replaces_the_one_of_the_same_name(
    paths: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    [before] = [snapshot for snapshot in read_snapshots(paths) if snapshot.name == "mine"]

    def kept(transition: Transition, name: str, kind: Any, **options: Any) -> None:
        after = replace(before, id="ffffffff", created_at="2026-02-02T03:04:05+00:00")
        state_files.write(record_path(paths, after), after)

    monkeypatch.setattr(Transition, "take", kept)
    monkeypatch.setattr(operations, "locked", lambda *_: nullcontext())
    monkeypatch.setattr(operations, "call", lambda *_: None)
    monkeypatch.setattr(operations, "resume", lambda *_: None)
    operations.take(SimpleNamespace(name="test", paths=paths), "mine", replace=True)  # type: ignore[arg-type]
    assert [snapshot.id for snapshot in read_snapshots(paths) if snapshot.name == "mine"] == ["ffffffff"]


def test_lab_state_is_derived_from_node_states() -> None:
    assert state_of({"e1": "running", "e2": "frozen"}) == "running"
    assert state_of({"e1": "running", "e2": "stopped"}) == "partly running"
    assert state_of({"e1": "stopped", "e2": "stopped"}) == "stopped"


@pytest.mark.parametrize(
    ("folders", "expected"),
    [
        (["jupyter"], "not built"),
        (["nodes", "snapshots"], "not built"),
        (["jupyter", "snapshots"], "only snapshots"),
        (["recordings-20270105-120000"], "only recordings"),
    ],
)
def test_interrupted_build_is_not_listed_as_a_removed_lab(
    folders: list[str], expected: str, state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("labhelpers.lifecycle.labs._sizes", lambda names: dict.fromkeys(names, 0))  # needs root
    for folder in folders:
        (state / "labs" / "main" / folder).mkdir(parents=True)
    assert [lab.state for lab in labs()] == [expected]


def test_lab_of_a_later_release_does_not_hide_the_others(state, monkeypatch, capsys):
    monkeypatch.setattr("labhelpers.lifecycle.labs._sizes", lambda names: dict.fromkeys(names, 0))  # needs root
    for name in ("later", "main"):
        (state / "labs" / name / "snapshots").mkdir(parents=True)
    (state / "labs" / "later" / "lab.json").write_text('{"format": 99}')
    assert [(lab.name, lab.state) for lab in labs()] == [("later", "unknown"), ("main", "only snapshots")]
    assert "lab.json" in capsys.readouterr().err


def test_page_in_a_container_is_named_by_its_path_on_the_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_NOTEBOOKS", "/notebooks")
    monkeypatch.delenv("WORKSHOP_HOST_NOTEBOOKS", raising=False)
    assert page_address(Path("/notebooks/book/index.html")) == "file:///notebooks/book/index.html"
    monkeypatch.setenv("WORKSHOP_HOST_NOTEBOOKS", "./notebooks/mine")
    assert page_address(Path("/notebooks/book/index.html")) == "notebooks/mine/book/index.html"
    assert page_address(Path("/tmp/index.html")) == "file:///tmp/index.html"


@pytest.mark.usefixtures("host_in_paris")
def test_incident_is_shown_in_the_zone_of_the_logs_with_the_time_left() -> None:
    since = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    active_incident = new_incident("primary-frozen", [("pg-1",)], Freeze(("pg-1",)), minutes=200.2 / 60, owner=None)
    incident = replace(active_incident, since=since)
    message = lab_commands.incident_text(incident, "main")
    assert message.startswith("Freeze the primary: pg-1, since 03:04:05 UTC. It is undone in 3 min 20 s")


def test_image_build_progress_uses_plain_step_names() -> None:
    log = "I: automatically chosen format: directory\nI: downloading packages with apt...\n"
    assert _work_on_image(log) == "downloading Debian"
    assert _work_on_image(f"{log}I: extracting archives...\n") == "downloading Debian"
    assert _work_on_image("I: chroot architecture amd64 is equal to the host's architecture\n") == "preparing"


def test_chapters_that_leave_the_lab_unchanged_are_recognized() -> None:
    assert leaves_no_trace("06") and not leaves_no_trace("04")
    assert not leaves_no_trace("99")
    assert checks_of("06")


def test_incident_list_is_grouped_under_headings(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["break"])
    heading, *lines = capsys.readouterr().out.splitlines()
    assert heading.split()[0] == "Incident"
    assert [line.split()[0] for line in lines[: len(CATALOGUE)]] == list(CATALOGUE)


def test_status_shows_names_with_brackets_as_they_are(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = Cluster("[bold]shop", (Member("[/db1]", "leader", "running"),))
    lab_commands._print_tables(LabStatus("scratch", DEFAULT_EDITION, "10.64.0.0/24", (), cluster, ()), causes=True)
    printed = capsys.readouterr().out
    assert "[bold]shop" in printed and "[/db1]" in printed
