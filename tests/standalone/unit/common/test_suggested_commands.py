"""A command suggested in a message targets the lab that the message is about."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

import labhelpers
from labhelpers.cli.lab import _print_tables
from labhelpers.cli.main import COMMANDS, _not_permitted, main
from labhelpers.cli.options import lab_option
from labhelpers.common import suggested_commands
from labhelpers.common.errors import EtcdUnreachableError, PatroniUnreachableError
from labhelpers.common.paths import STATE
from labhelpers.common.suggested_commands import command_hint, default_lab, program, selecting, shell_lab
from labhelpers.course.oncall.host_commands import HEAL
from labhelpers.incidents.actions import Freeze
from labhelpers.incidents.journal import new_incident
from labhelpers.jupyter.settings import SSH_FUNCTIONS
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.status import LabStatus

PACKAGE = Path(labhelpers.__file__).parent


@pytest.fixture(autouse=True)
def shell(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A shell in the clone, in English: ``workshop`` is not on the path, and ``WORKSHOP_LAB`` is not set."""
    monkeypatch.delenv("WORKSHOP_LAB", raising=False)
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    program.cache_clear()
    yield
    program.cache_clear()


@click.command()
@lab_option
@click.argument("node")
def thaw(lab: str, node: str) -> None:
    """As a command of ours; what it meets deep down does not know the lab."""
    click.echo(f"{default_lab()} {load_topology().lab} {lab} {node} is stopped. Bring it back: {command_hint('heal')}")


def test_hint_omits_the_lab_option_for_the_default_lab() -> None:
    assert command_hint("heal") == command_hint("heal", "main") == "./workshop heal"


def test_hint_has_the_lab_option_for_another_lab() -> None:
    assert command_hint("snapshots --delete mine", "scratch") == "./workshop snapshots --delete mine --lab scratch"


def test_hint_omits_the_lab_option_only_for_the_lab_of_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_LAB", "scratch")
    assert default_lab() == shell_lab() == "scratch"
    assert command_hint("heal") == command_hint("heal", "scratch") == "./workshop heal"
    assert command_hint("heal", "main") == "./workshop heal --lab main"


def test_hint_omits_the_path_when_workshop_is_on_the_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "workshop").symlink_to(PACKAGE.parent / "workshop")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert command_hint("up", "scratch") == "workshop up --lab scratch"


@pytest.mark.parametrize(
    ("is_clone", "on_path", "is_under_sudo", "expected"),
    [
        (False, "link", False, "workshop"),
        (False, "link", True, "sudo workshop"),
        (False, "my env", True, "workshop"),
        (False, "nowhere", False, "'{tmp}/my env/workshop'"),
        (False, "nowhere", True, "sudo '{tmp}/my env/workshop'"),
        (False, "other", False, "'{tmp}/my env/workshop'"),
        (True, "other", False, "./workshop"),
        (True, "nowhere", True, "sudo ./workshop"),
    ],
)
def test_suggested_program_is_this_installation_as_the_user_can_type_it(
    is_clone: bool, on_path: str, is_under_sudo: bool, expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for folder in ("my env", "other", "link"):
        (tmp_path / folder).mkdir()
    for folder in ("my env", "other"):
        (tmp_path / folder / "workshop").touch(mode=0o755)
    (tmp_path / "link/workshop").symlink_to(tmp_path / "my env/workshop")
    monkeypatch.setattr(suggested_commands, "SCRIPT", tmp_path / "my env/workshop")
    monkeypatch.setattr(suggested_commands, "CLONE", PACKAGE.parent if is_clone else None)
    monkeypatch.setattr(suggested_commands, "is_under_sudo", lambda: is_under_sudo)
    monkeypatch.setenv("PATH", str(tmp_path / on_path))
    assert program() == expected.format(tmp=tmp_path)


def test_lab_option_applies_to_every_hint_of_the_command() -> None:
    result = CliRunner().invoke(thaw, ["--lab", "scratch", "pg-1"])
    assert result.output.startswith("scratch scratch scratch pg-1 is stopped.")
    assert result.output.endswith("./workshop heal --lab scratch\n")


@pytest.mark.parametrize("arguments", [["--lab", "scratch", "pg-1"], ["--lab", "scratch"]])
def test_lab_selection_is_reset_even_after_a_failed_command(arguments: list[str]) -> None:
    CliRunner().invoke(thaw, arguments)
    assert default_lab() == "main"
    assert command_hint("heal") == "./workshop heal"
    assert (
        CliRunner().invoke(thaw, ["pg-1"]).output == "main main main pg-1 is stopped. Bring it back: ./workshop heal\n"
    )


def test_missing_lab_error_suggests_up_for_that_lab(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["snapshots", "--lab", "test-absent"])
    assert capsys.readouterr().err.endswith("Build it: ./workshop up --lab test-absent\n")
    assert default_lab() == "main"


def test_error_hint_uses_the_lab_passed_to_the_error() -> None:
    assert str(PatroniUnreachableError("pg-1", "refused", "scratch")).endswith("./workshop status --lab scratch")
    assert str(PatroniUnreachableError("pg-1", "refused")).endswith("./workshop status")


def test_error_hint_names_the_selected_lab() -> None:
    with selecting("scratch"):
        assert str(EtcdUnreachableError("e1", "frozen")).endswith("./workshop status --lab scratch")


def test_hints_suit_the_shell_that_started_jupyterlab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "workshop").symlink_to(PACKAGE.parent / "workshop")
    with selecting("scratch"), selecting("other"):
        monkeypatch.setenv("WORKSHOP_LAB", "other")
        monkeypatch.setenv("PATH", str(tmp_path))
        assert command_hint("start") == "./workshop start --lab other"


def test_status_names_the_lab_of_an_incident(capsys: pytest.CaptureFixture[str]) -> None:
    incident = new_incident("primary-frozen", [("pg-1",)], Freeze(("pg-1",)), minutes=1, owner=None)
    _print_tables(LabStatus("scratch", DEFAULT_EDITION, "10.64.0.0/24", (), None, (incident,)), causes=True)
    assert "or at once by: ./workshop heal --lab scratch\n" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("path", "wanted"),
    [
        ("labs/scratch/journal/inject.lock", "./workshop up --lab scratch"),
        ("locks/scratch", "./workshop up --lab scratch"),
        ("labs/main/lab.json", "./workshop up"),
        ("images", "./workshop up"),
    ],
)
def test_permission_error_suggests_taking_over_the_right_lab(path: str, wanted: str) -> None:
    assert _not_permitted(PermissionError(13, "Permission denied", f"{STATE}/{path}")).endswith(f": {wanted}")


@pytest.mark.slow
def test_no_message_hard_codes_a_workshop_command() -> None:
    """``./workshop`` by hand is for those who sit in the clone for certain: under sudo, before anything is set up."""
    by_hand = re.compile(rf"(?<!\./)\bworkshop ({'|'.join(COMMANDS)})\b")
    matches = [
        f"{path.relative_to(PACKAGE)}:{line}"
        for path in PACKAGE.rglob("*.py")
        for line, text in strings(ast.parse(path.read_text(encoding="utf-8")))
        # A script, whose PATH has the command; and a report's name for what was done, which suggests nothing.
        if by_hand.search(text) and text not in (SSH_FUNCTIONS, HEAL)
    ]
    assert matches == []


def strings(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """The strings of a module with their lines, f-strings' parts too, without those that stand alone: they describe."""
    alone = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in alone:
            yield node.lineno, node.value
