"""The course's rules for nbval, on a notebook that needs no lab."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import nbformat
import pytest

from labhelpers.course.authoring.catalogue import clone_root
from tests.support.course_lab import follows
from tests.support.junit import read_cases
from tests.support.labs import CHOSEN_LAB, KEEP_LABS


def nbval(directory: Path, *cells: str, expect: Sequence[str] = ()) -> subprocess.CompletedProcess[str]:
    metadata = {"expect": list(expect)}
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell, metadata=metadata) for cell in cells])
    nbformat.write(notebook, directory / "sample.ipynb")
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.lab.notebooks.nbval_rules", "-rA", "--color=no",
         f"--rootdir={clone_root()}", f"--confcutdir={clone_root()}", f"--junitxml={directory / 'junit.xml'}",
         "--nbval-lax", "--nbval-current-env", "--nbval-cell-timeout=60", str(directory / "sample.ipynb")],
        cwd=clone_root(), capture_output=True, text=True, timeout=300, check=False,
    )  # fmt: skip


def test_a_failed_cell_stops_its_notebook(tmp_path: Path) -> None:
    marker = tmp_path / "reached"
    result = nbval(tmp_path, "1 + 1", "raise ValueError('no')", f"open({str(marker)!r}, 'w').close()", "2")
    assert result.returncode == 1, result.stdout + result.stderr
    assert "1 failed, 1 passed, 2 skipped" in result.stdout
    assert not marker.exists()


def test_several_workers_are_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_ADDOPTS", "-n 2")
    result = nbval(tmp_path, "a = 1", "a")
    assert result.returncode == pytest.ExitCode.USAGE_ERROR and "without -n" in result.stderr


def test_the_summary_of_a_failed_cell_names_its_error(tmp_path: Path) -> None:
    nbval(tmp_path, "raise ValueError('no leader\\nsecond line')")
    assert [case.reason for case in read_cases(tmp_path / "junit.xml")] == ["ValueError: no leader"]


def test_valid_notebook_passes_over_private_sockets(tmp_path: Path) -> None:
    code = "import ipykernel\nassert ipykernel.get_connection_info(unpack=True)['transport'] == 'ipc'"
    result = nbval(tmp_path, code)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "1 passed" in result.stdout


def test_final_cell_output_is_checked_against_expectations(tmp_path: Path) -> None:
    cells = [f"display({old!r}, display_id=True).update({new!r})" for old, new in (("2", "0"), ("0", "2"))]
    result = nbval(tmp_path, "print(0)", *cells, expect=["0"])
    assert "1 failed, 2 passed" in result.stdout, result.stdout


@pytest.mark.parametrize("magic", ["%%host\nno-such-command-anywhere", "%no_such_magic"])
def test_wrong_command_fails_the_nbval_run(tmp_path: Path, magic: str) -> None:
    result = nbval(tmp_path, "%load_ext labhelpers", magic, "1")
    assert "1 failed, 1 passed, 1 skipped" in result.stdout, result.stdout


def chapter_01(*program: str) -> str:
    """Run nbval as in a trainee's terminal. The state directory can't be made, so no lab can be built or reset."""
    variables = {"WORKSHOP_LAB": "test-none", "WORKSHOP_STATE": "/proc/none", CHOSEN_LAB: "", KEEP_LABS: "1"}
    argv = [sys.executable, "-m", *program, "notebooks/en/01_principles.ipynb", "--nbval-lax"]
    result = subprocess.run(argv, cwd=clone_root(), env=os.environ | variables, capture_output=True, text=True)
    return result.stdout + result.stderr


def test_named_lab_is_neither_built_nor_prepared() -> None:
    output = chapter_01("pytest")
    assert re.search(r"= \d+ passed(, \d+ warnings?)? in", output) and "test-nb" not in output, output


def test_workshop_test_builds_its_own_lab_and_says_so_first() -> None:
    output = chapter_01("labhelpers.cli", "test")
    assert "Building the lab test-nb" in output.partition("ERRORS")[0], output


@pytest.mark.parametrize(
    ("chapter", "needed", "done", "goes_on"),
    [
        ("00", (), [], True),
        ("07", ("03", "04", "05", "06"), [], False),  # one notebook alone
        ("07", ("03", "04", "05", "06"), ["03", "04", "05"], False),
        ("08", ("03", "04"), ["00", "03", "04", "05", "06", "07"], True),  # the whole course, in order
        ("05", ("03", "04"), ["03", "04", "05", "06"], False),
        ("03", (), ["07"], False),
    ],
)
def test_notebook_runs_only_after_its_prerequisites(
    chapter: str, needed: tuple[str, ...], done: list[str], goes_on: bool
) -> None:
    assert follows(chapter, needed, done) == goes_on
