"""The list of changes compares the lab with a state from which its nodes have started."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.cli import check
from labhelpers.cli.main import main
from labhelpers.course import changes
from labhelpers.course.changes import describe_changes
from labhelpers.lab.configuration.baseline import record_baseline
from labhelpers.lifecycle.snapshots.records import Expected, Position, write_position
from labhelpers.lifecycle.snapshots.steps import Transition
from tests.standalone.unit.lab.test_configuration import lab_with
from tests.support import scripted_lab

pytestmark = pytest.mark.usefixtures("english")


@pytest.fixture
def lab(state: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A lab without a baseline, whose pg-1 and pg-2 have the setting ``a = 1``."""
    monkeypatch.setattr(changes, "may_send", lambda _: True)
    new_lab = lab_with("a = 1")
    (new_lab.paths.root / "current").mkdir(parents=True)
    return new_lab


def test_unchanged_configuration_lists_nothing(lab: Any) -> None:
    record_baseline(lab)
    assert describe_changes(lab) == []


def test_passing_a_chapters_checks_does_not_clear_the_list_of_configuration_changes(
    lab: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    record_baseline(lab)
    edited = lab_with("a = 2")
    edited.close = lambda: None
    monkeypatch.setattr("labhelpers.lab.lab.open_lab", lambda _: edited)
    monkeypatch.setattr(check, "_run_checks", lambda *_: [])
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["check", "03", "--json", "--lab", lab.name])
    assert describe_changes(edited)[1:] == ["  pg-1, pg-2 /postgresql.conf: a 1 → 2"]


@pytest.mark.parametrize(("replicas", "is_recorded"), [(2, True), (1, False), (None, False)])
def test_restored_snapshot_becomes_the_known_good_configuration_only_if_all_members_work(
    lab: Any, replicas: int | None, is_recorded: bool
) -> None:
    write_position(lab.paths, Position("0a1b2c3d", "mine", None, True, None, Expected(True, replicas)))
    Transition(lab)._record_baseline()
    assert lab.paths.baseline.exists() is is_recorded


def test_long_list_of_changes_is_shortened(lab: Any) -> None:
    record_baseline(lab)
    _, *lines, rest = describe_changes(lab_with("\n".join(f"{name} = 1" for name in "abcdefghi")))
    assert len(lines) == 6 and "2 more" in rest


@pytest.mark.usefixtures("lab")
def test_configuration_of_a_program_that_is_not_installed_is_not_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    names: list[str] = []

    def run_check(_: Any, name: str) -> SimpleNamespace:
        names.append(name)
        return SimpleNamespace(findings=[])

    monkeypatch.setattr(changes, "run_check", run_check)
    describe_changes(scripted_lab.lab(lambda node, command: (0 if command.endswith("etcd") else 1, "", "")))
    assert names == ["03.config"]
