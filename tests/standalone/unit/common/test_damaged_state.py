"""Each file of a lab's state, damaged in each way: commands continue, or end with one sentence."""

from __future__ import annotations

import ast
import json
import os
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import msgspec
import pytest

import labhelpers
from labhelpers.cli.main import main
from labhelpers.common import state_files
from labhelpers.common.errors import LabError
from labhelpers.common.locks import Holder
from labhelpers.common.paths import LabPaths
from labhelpers.common.processes import Owner
from labhelpers.common.state_files import set_aside_of, write, write_text
from labhelpers.common.suggested_commands import default_lab
from labhelpers.course.case_studies.reset import Baseline, read_baseline
from labhelpers.course.challenges.state import ChallengeRecord, read_challenge
from labhelpers.course.execution.results import RunRecord
from labhelpers.course.oncall import state
from labhelpers.incidents.actions import Freeze
from labhelpers.incidents.journal import Journal, new_incident
from labhelpers.jupyter.learning_paths import Bookmark, _read_bookmark
from labhelpers.lab import exam
from labhelpers.lab.clients.commit_probe import UsedXids, next_xid_without_test_commits
from labhelpers.lab.configuration import baseline
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.sites import Sites
from labhelpers.lab.nodes.topology import LabConfig, LabConfigDamagedError, load_topology, read_lab_config
from labhelpers.lab.playbook.files import preflight
from labhelpers.lifecycle.snapshots import compatibility
from labhelpers.lifecycle.snapshots.disks.usage import collect, keep_named
from labhelpers.lifecycle.snapshots.records import NOTHING_EXPECTED, Position, Snapshot, read_position, read_snapshots
from labhelpers.recording import archive
from labhelpers.recording.lock import LabChange, LabChangeWatch
from labhelpers.recording.records import to_json
from labhelpers.trainer.batch.resume import RunRequest, UnreadableBatchError, last_unfinished, read_record, read_request
from labhelpers.trainer.classroom.batch import Batch
from labhelpers.trainer.classroom.links import ClassLinks
from tests.support import scenes
from tests.support.disk_lab import go, make_lab

PACKAGE = Path(labhelpers.__file__).parent
LAB = "test-x"

DESCRIPTION = {"lab": "test-x", "network": "10.9.9", "bridge": "w0909-br", "image": "f32813df0490", "id_base": 165536}


def damages(good: dict[str, Any]) -> dict[str, bytes]:
    """The ways in which that file can be damaged."""
    whole = json.dumps(good).encode()
    text = next(name for name, value in good.items() if isinstance(value, str) and name != "lab")
    return {
        "truncated": whole[: len(whole) // 2],
        "empty": b"",
        "null": b"null",
        "list": b"[]",
        "object of nothing": b"{}",
        "garbage": b"\x00\x01{{{",
        "no UTF-8": json.dumps({**good, text: "@"}).encode().replace(b"@", b"\xe9"),
        "a number for a text": json.dumps({**good, text: 5}).encode(),
    }


DAMAGES = list(damages(DESCRIPTION))


def describe(state: Path, lab: str, content: bytes) -> Path:
    path = state / "labs" / lab / "lab.json"
    path.parent.mkdir(parents=True)
    path.write_bytes(content)
    return path


def test_topology_is_read_from_the_lab_config(state: Path) -> None:
    describe(state, "test-x", json.dumps(DESCRIPTION).encode())
    assert read_lab_config("test-x") == LabConfig("10.9.9", "w0909-br", "f32813df0490", 165536)
    assert load_topology("test-x").node("pg-1").address == "10.9.9.201"


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_lab_config_falls_back_to_the_default_topology(
    state: Path, damage: str, capfd: pytest.CaptureFixture[str]
) -> None:
    topology = load_topology("test-x")
    path = describe(state, "test-x", damages(DESCRIPTION)[damage])
    assert load_topology("test-x") == load_topology("test-x") == topology
    stderr = capfd.readouterr().err
    assert stderr.count(str(path)) == 1 and stderr.endswith("up --lab test-x\n")
    assert path.exists()  # the lab is still there
    with pytest.raises(LabConfigDamagedError):
        read_lab_config("test-x")


def test_invalid_network_counts_as_a_damaged_lab_config(state: Path) -> None:
    describe(state, "test-x", json.dumps({**DESCRIPTION, "network": "here"}).encode())
    with pytest.raises(LabConfigDamagedError, match="'here' is not a network"):
        read_lab_config("test-x")


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_lab_config_does_not_prevent_building_another_lab(state: Path, damage: str) -> None:
    describe(state, "test-a", damages(DESCRIPTION)[damage])
    describe(state, "test-b", json.dumps(DESCRIPTION).encode())
    settings = {"STATE": str(state), "LAB": "test-x", "NETWORK": "10.9.9", "BRIDGE": "none-br"}
    assert preflight.other_lab(settings) == "test-b"


def as_written(value: object) -> Any:
    return msgspec.to_builtins(value)


@dataclass(frozen=True)
class Kept:
    """A file that the package writes, and the reader that its commands have for it."""

    name: str
    """Below the lab's directory."""
    value: Any
    read: Callable[[LabPaths], Any]
    whole: Any = None
    """The reader's expected result; None means the value itself."""
    damaged: Any = None
    """The reader's expected result for a damaged file."""


SNAPSHOT = Snapshot(
    id="0a1b2c3d",
    name="mine",
    kind="named",
    created_at="2026-01-02T03:04:05+00:00",
    network="10.0.3",
    image="f32813df0490",
    packages="abc",
    nodes=("e1", "pg-1"),
    layers=("11111111",),
    expected=NOTHING_EXPECTED,
    secrets={"app": "s"},
    id_base=1 << 20,
)
ENTRY = replace(
    new_incident("primary-frozen", [("pg-1",)], Freeze(("pg-1",)), minutes=5, owner=Owner.of()),
    id="primary-frozen-1a2b3c",  # the tests' names must be the same in every process
)
KERNEL = Owner.of()
CHALLENGE = ChallengeRecord(
    "1a2b3c4d", "noon-reboot", 7, {"etcd_member": "e2"}, "0a1b2c3d", "mine", True, 1e9, {"etcd-silent": 2}
)


def change_seen(paths: LabPaths) -> LabChange | None:
    """By a recording that began before there was such a file."""
    watch = LabChangeWatch(paths.recordings)
    watch._initial_version = None
    return watch.change()


def next_xid(paths: LabPaths) -> int:
    return next_xid_without_test_commits(load_topology(paths.lab), "1.5", 704)


FILES = [
    Kept("current/state.json", Position("0a1b2c3d", "mine", None, True, "f" * 64, NOTHING_EXPECTED), read_position),
    Kept("snapshots/0a1b2c3d.json", SNAPSHOT, read_snapshots, [SNAPSHOT], []),
    Kept(f"journal/{ENTRY.id}.json", ENTRY, lambda paths: Journal(paths.journal).entries(), [ENTRY], []),
    Kept("shift.json", state.ShiftState(1, 45, ("07",), False, "0a1b2c3d", "mine", 6), state.last),
    Kept("current/case-study.json", Baseline("11", 1e9, {"ttl": 30}, [], {"pg-1": {}}), read_baseline),
    Kept(
        "baseline.json",
        baseline.Baseline(1e9, "salt", (), {"pg-1": {}}),
        lambda paths: baseline.read_baseline(Lab(load_topology(paths.lab))),
    ),
    Kept("challenge.json", CHALLENGE, read_challenge),
    Kept("recordings/moved.json", LabChange("goto"), change_seen, damaged=LabChange("down", done=True)),
    Kept("test-commits-17-main.json", UsedXids("1.5", 700, 704), next_xid, 700, 704),
    Kept("journal/1.notebook", KERNEL, lambda paths: Journal(paths.journal).notebooks(), [KERNEL], []),
]
ELSEWHERE = {
    Sites,
    LabConfig,
    RunRequest,
    RunRecord,
    Holder,
    Batch,
    ClassLinks,
    Bookmark,
    exam.Heal,
    archive._AuditFile,
}
"""Tested separately: here, a lock's holder in ``test_locks.py``, and a class's in
``test_classroom_batches.py`` and ``test_classroom_links.py``."""


@pytest.mark.parametrize("kept", FILES, ids=lambda kept: kept.name)
def test_damaged_state_file_is_renamed_and_the_command_continues(
    state: Path, kept: Kept, capfd: pytest.CaptureFixture[str]
) -> None:
    paths = LabPaths(LAB)
    path = paths.root / kept.name
    write(path, kept.value)
    assert kept.read(paths) == (kept.whole or kept.value)
    for number, (damage, content) in enumerate(damages(json.loads(path.read_bytes())).items(), 1):
        path.write_bytes(content)
        assert kept.read(paths) == kept.damaged, damage
        assert not path.exists() and len(set_aside_of(path)) == min(number, state_files.SET_ASIDE_KEPT), damage
    stderr = capfd.readouterr().err.splitlines()
    assert stderr and all(str(path) in line for line in stderr)


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_damaged_bookmark_shows_no_progress(state: Path, damage: str) -> None:
    path, bookmark = LabPaths(default_lab()).bookmark, Bookmark("tutorial", ("05",))
    write(path, bookmark)
    assert _read_bookmark() == bookmark
    path.write_bytes(damages(as_written(bookmark))[damage])
    assert _read_bookmark() == Bookmark()


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_damaged_note_of_a_heal_does_not_hide_the_others(state: Path, damage: str) -> None:
    paths, heal = LabPaths(LAB), exam.Heal(1e9, 1e9 + 5)
    whole, damaged = (paths.root / exam._HEAL_FILES.replace("*", number) for number in "12")
    write(whole, heal)
    damaged.write_bytes(damages({"ended": ""})[damage])
    assert exam.heals(paths, 0) == [heal]


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_recording_with_a_damaged_audit_has_unknown_losses(tmp_path: Path, damage: str) -> None:
    audit = tmp_path / f"freeze{archive.SUFFIX}"
    audit.write_bytes(damages({"settings": "", "accounts": []})[damage])
    (tmp_path / "freeze.jsonl").write_text(to_json(scenes.header()) + "\n")
    assert archive.load_session(tmp_path / "freeze.jsonl").accounts == []
    assert audit.exists() and not set_aside_of(audit)


def test_valid_state_file_is_read_beside_a_damaged_one(state: Path) -> None:
    paths = LabPaths(LAB)
    write(paths.snapshots / "0a1b2c3d.json", SNAPSHOT)
    write(paths.journal / f"{ENTRY.id}.json", ENTRY)
    write(paths.journal / "1.notebook", KERNEL)
    for name in ("snapshots/x.json", "journal/x.json", "journal/2.notebook"):
        (paths.root / name).write_text('"x"')
    assert read_snapshots(paths) == [SNAPSHOT]
    assert Journal(paths.journal).entries() == [ENTRY] and Journal(paths.journal).notebooks() == [KERNEL]


@pytest.mark.parametrize("created_at", [5, "yesterday", ""])
def test_a_snapshot_without_a_time_is_damaged(state: Path, created_at: object) -> None:
    paths = LabPaths(LAB)
    write(paths.snapshots / "0a1b2c3d.json", {**as_written(SNAPSHOT), "created_at": created_at})
    assert read_snapshots(paths) == []


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.slow
def test_commands_handle_a_lab_whose_files_are_all_damaged(
    state: Path, damage: str, capfd: pytest.CaptureFixture[str]
) -> None:
    paths = LabPaths(LAB)
    for state_file in FILES:
        (paths.root / state_file.name).parent.mkdir(parents=True, exist_ok=True)
        (paths.root / state_file.name).write_bytes(damages(as_written(state_file.value))[damage])
    paths.description.write_bytes(damages(DESCRIPTION)[damage])
    weighing = [["snapshots"]] if os.geteuid() == 0 else []  # root looks into the layers
    for argv in (["status"], ["status", "--json"], *weighing):
        with pytest.raises(SystemExit) as exit_info:
            main([*argv, "--lab", LAB])
        assert exit_info.value.code == 0, capfd.readouterr().err


@pytest.mark.parametrize("damage", DAMAGES)
def test_layers_of_a_damaged_snapshot_are_removed_only_if_unreferenced(tmp_path: Path, damage: str) -> None:
    snapshots_directory, other = tmp_path / "snapshots", replace(SNAPSHOT, id="0b0b0b0b", layers=("22222222",))
    for layer in ("11111111", "22222222", "33333333"):
        (snapshots_directory / "layers" / layer).mkdir(parents=True)
    write(snapshots_directory / "0b0b0b0b.json", other)
    content = damages({"layers": ["11111111"], **as_written(SNAPSHOT)})[damage]
    (snapshots_directory / "0a1b2c3d.json").write_bytes(content)
    removed_layers = {"33333333"} if b"11111111" in content else {"11111111", "33333333"}
    assert set(collect({"lab_dir": str(tmp_path)})["removed"]) == removed_layers
    assert keep_named({"lab_dir": str(tmp_path)}) == {
        "removed": []
    }  # the lab is destroyed: the user may have named the snapshot
    assert (snapshots_directory / "0b0b0b0b.json").exists() and list(snapshots_directory.glob("0a1b2c3d.json*"))


REQUEST = RunRequest("test-x", "en", ("03_cluster",))
RECORD = RunRecord("test-x", "en", "2026-01-01T00:00:00+00:00", 3.0, ())


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_run_is_reported_and_another_one_is_resumed(tmp_path: Path, damage: str) -> None:
    for name in ("one", "two", "three"):
        write(tmp_path / name / "order.json", REQUEST)
        write(tmp_path / name / "report.json", RECORD)
    (tmp_path / "two" / "order.json").write_bytes(damages(as_written(REQUEST))[damage])
    (tmp_path / "three" / "report.json").write_bytes(damages(as_written(RECORD))[damage])
    os.utime(tmp_path / "one" / "order.json", (0, 0))
    with pytest.raises(UnreadableBatchError, match=r"order\.json can't be read"):
        read_request(tmp_path / "two")
    with pytest.raises(UnreadableBatchError, match=r"report\.json can't be read"):
        read_record(tmp_path / "three")
    assert last_unfinished(tmp_path) == tmp_path / "one"


@pytest.mark.parametrize("name", ["keys/known_hosts", "keys/app.secret", "serial", "hosts", "resolv.conf"])
def test_disks_are_replaced_although_a_lab_file_is_binary(tmp_path: Path, name: str) -> None:
    lab = make_lab(tmp_path)
    (lab / name).write_bytes(b"\xff\xfe{{[")
    status, _, stderr = go(lab, secrets={"app": "s"}, layers=[])
    assert status == 0, stderr


def test_damaged_layer_list_is_reported_and_not_snapshotted(state: Path) -> None:
    lab = Lab(load_topology(LAB))
    write_text(lab.paths.root / "current" / "layers", b"\xff\xfe{{[")
    with pytest.raises(LabError, match="layers is damaged"):
        compatibility.present_layers(lab)


def test_damaged_secret_is_reported_and_not_snapshotted(state: Path) -> None:
    lab = Lab(load_topology(LAB))
    write_text(lab.paths.keys / "app.secret", "s")
    (lab.paths.keys / "other.secret").write_bytes(b"\xff")
    with pytest.raises(LabError, match=r"other\.secret is damaged"):
        lab.secret("other")
    assert compatibility._secrets(lab.paths) == {"app": "s"}


def calls() -> list[tuple[Path, ast.Call]]:
    return [
        (path.relative_to(PACKAGE), node)
        for path in sorted(PACKAGE.rglob("*.py"))
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.Call)
    ]


@pytest.mark.slow
def test_every_state_file_type_has_a_damage_test() -> None:
    kinds = {
        call.args[1].id
        for _, call in calls()
        if re.search("(?<![a-z])read$", ast.unparse(call.func))
        and len(call.args) == 2
        and isinstance(call.args[1], ast.Name)
    }
    covered_types = {type(state_file.value) for state_file in FILES} | ELSEWHERE
    assert kinds - {"dict", "kind"} == {kind.__name__ for kind in covered_types}


@pytest.mark.slow
def test_state_files_are_read_through_one_module() -> None:
    """Others' files are read otherwise: a notebook, and what Debian's own Python reads before there is a lab."""
    record_types = {
        str(path)
        for path, call in calls()
        if ast.unparse(call.func) in ("json.load", "json.loads") and "read" in ast.unparse(call)
    }
    assert record_types == {
        "course/authoring/provenance.py",
        "course/authoring/repairs.py",
        "incidents/precompute.py",  # the table in the package
        "recording/collectors/relay.py",  # its standard input
        "trainer/batch/charts.py",
        "trainer/titles.py",
        "lab/playbook/files/preflight.py",
    }
