"""``./workshop test``: which tests it selects, what it reports, and which labs it removes."""

from __future__ import annotations

import re
import socket
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.lifecycle.requirements import MissingRequirement
from tests.run import PARTS, ROOT, XDIST, Job, Runner, plan, without_lab
from tests.support.labs import CHOSEN_LAB, KEEP_LABS
from tests.support.notebook_selection import shard_of
from tests.support.this_machine import WORKSHOP


@pytest.fixture(autouse=True)
def no_plugins(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each pytest that these tests start would spend two seconds importing them."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")


def run_jobs(directory: Path, code_by_job: dict[str, str], *options: str) -> Runner:
    jobs = []
    for name, code in code_by_job.items():
        path = directory / f"test_{name}.py"
        path.write_text(code, encoding="utf-8")
        jobs.append(Job(name, (str(path), f"--rootdir={directory}", f"--confcutdir={directory}")))
    runner = Runner(directory, options, side_by_side=1)
    runner.run(jobs)
    return runner


def outcomes(runner: Runner, job: str) -> list[str]:
    return sorted(case.outcome for case in runner.cases[job])


def test_counts_add_up_and_each_failure_is_reported(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    bad = "import pytest\ndef test_c(): assert 0, 'not four'\ndef test_d(): pytest.skip()\ndef test_e(nothing): pass"
    runner = run_jobs(tmp_path, {"good": "def test_a(): pass\ndef test_b(): pass", "bad": bad})
    assert not runner.passed
    lines = runner.summary().splitlines()
    assert lines[0] == "FAILED [bad] test_bad test_c: AssertionError: not four"
    assert lines[1].startswith("FAILED [bad] test_bad test_e: ")
    assert lines[-1] == "2 passed, 2 failed, 1 skipped"
    assert "[good] collected 2 items" in capfd.readouterr().out


@pytest.mark.parametrize(
    "code",
    [
        "import os\ndef test_a(): pass\ndef test_b(): os._exit(0)",
        "import os\ndef test_a(): os.kill(os.getpid(), 9)",
        "import pytest\ndef test_a(): pass\ndef test_b(): pytest.exit('no', 3)",
    ],
)
def test_job_that_exits_abnormally_fails_and_the_next_one_runs(tmp_path: Path, code: str) -> None:
    runner = run_jobs(tmp_path, {"odd": code, "then": "def test_a(): pass"})
    assert "odd: pytest ended with status" in runner.summary()
    assert outcomes(runner, "then") == ["passed"]
    assert not runner.passed


def test_runner_does_not_wait_for_an_orphan_holding_stdout(tmp_path: Path) -> None:
    with closing(socket.create_server(("127.0.0.1", 0))) as server:  # the child lives until this is closed
        stay = f"import select, socket; select.select([socket.create_connection({server.getsockname()})], [], [], 60)"
        start = f"atexit.register(subprocess.Popen, [sys.executable, '-c', {stay!r}])"
        runner = run_jobs(tmp_path, {"left": f"import atexit, subprocess, sys\ndef test_a(): {start}"})
    assert runner.passed and runner.seconds["left"] < 60


@pytest.mark.parametrize("options", [(), ("-p", "xdist", *XDIST)], ids=["alone", "xdist"])
def test_a_test_that_hangs_is_reported_with_its_line_and_the_others_run(
    tmp_path: Path, options: tuple[str, ...], capfd: pytest.CaptureFixture[str]
) -> None:
    code = "import pytest, signal\n@pytest.mark.timeout(1)\ndef test_hangs():\n    signal.pause()\ndef test_b(): pass"
    runner = run_jobs(tmp_path, {"hung": code}, "-p", "timeout", *options)
    assert outcomes(runner, "hung") == ["failed", "passed"]
    assert "test_hangs: Failed: Timeout" in runner.summary()
    assert "test_hung.py:4: in test_hangs" in capfd.readouterr().out


def test_selection_fails_only_if_it_matches_no_test_in_any_job(tmp_path: Path) -> None:
    code_by_job = {"one": "def test_a(): pass", "other": "def test_b(): pass"}
    assert run_jobs(tmp_path, code_by_job, "-k", "test_b").passed
    assert not run_jobs(tmp_path, code_by_job, "-k", "nothing").passed


@pytest.mark.parametrize("code", ["", "import pytest\ndef test_a(): pytest.skip()"], ids=["empty", "skipped"])
def test_a_job_in_which_no_test_ran_has_failed(tmp_path: Path, code: str) -> None:
    runner = run_jobs(tmp_path, {"idle": code, "busy": "def test_a(): pass"})
    assert not runner.passed and "idle: no test ran" in runner.summary()


def test_markers_and_folders_decide_the_tier(tmp_path: Path) -> None:
    for part in ("static", "unit", "processes", "simulation", "api"):
        folder = tmp_path / "tests" / "group" / part / ("simulation" if part == "unit" else "")
        folder.mkdir(parents=True)
        marked = [f"@pytest.mark.{marker}\ndef test_{marker}_{part}(): pass" for marker in ("slow", "root", "long")]
        code = "\n".join(["import pytest", f"def test_{part}(): pass", *marked])
        (folder / f"test_{part}.py").write_text(code, encoding="utf-8")

    def selected(tier: str) -> set[str]:
        argv = [sys.executable, "-m", "pytest", "-p", "tests.support.tiers", "--co", "-q", "-m", tier, str(tmp_path)]
        lines = subprocess.check_output(argv, cwd=ROOT, text=True).splitlines()
        return {line.partition("::test_")[2] for line in lines if "::test_" in line}

    assert selected("fast") == {"static", "unit"}


def test_without_a_lab_the_rest_runs_and_the_last_line_explains_the_skipped_tests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("WORKSHOP_LANGUAGE", "en")
    (tmp_path / "test_nodes.py").write_text("def test_a(): assert 0\ndef test_b(): assert 0")
    (tmp_path / "test_rest.py").write_text("def test_c(): pass")
    jobs = [
        Job(name, (str(tmp_path / f"test_{name}.py"), "-p", "tests.support.tiers"), needs_lab=name == "nodes")
        for name in ("nodes", "rest")
    ]
    runner = Runner(tmp_path)
    runner.run(without_lab(jobs, MissingRequirement(), require_lab=False))
    assert runner.passed
    assert runner.summary().splitlines()[-2:] == [
        "1 passed, 0 failed, 2 skipped",
        "2 tests were skipped. No lab can run here: the nodes need root, or sudo without a password.",
    ]


@pytest.mark.root
@pytest.mark.parametrize("argument", ["--require-lab", "--all", "failover", "nbval", "tests/lab/failover"])
def test_without_a_lab_asking_for_its_tests_fails_at_once(argument: str) -> None:
    argv = ["setpriv", "--bounding-set", "-sys_admin", *WORKSHOP, "test", argument, "--collect-only"]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (1, "")
    assert "lab" in result.stderr and "Traceback" not in result.stderr


def test_all_runs_every_folder_and_both_tools_in_both_languages() -> None:
    names = {job.name for job in plan([], everything=True, language=None, shard=None)}
    folders = {path.relative_to(ROOT).parts[2] for path in (ROOT / "tests").glob("*/*/**/test_*.py")}
    assert folders - {"notebooks"} <= names & set(PARTS)
    assert {"nbval-en", "nbval-fr", "papermill-en", "papermill-fr"} <= names


def test_only_the_release_check_asks_for_a_current_example() -> None:
    job = Job("release", ("tests/release",))
    assert job in plan(["release"], everything=False, language=None, shard=None)
    assert job not in plan([], everything=True, language=None, shard=None)
    assert {path.parent.name for path in (ROOT / "tests").glob("*/test_*.py")} == {"release"}


def test_long_tests_run_only_with_all() -> None:
    [short], [long] = (plan(["api"], everything, None, None) for everything in (False, True))
    assert "not long" in short.arguments and "-m" not in long.arguments


@pytest.mark.parametrize("count", [1, 2, 3, 4, len(chapter_files())])
def test_each_chapter_is_in_exactly_one_shard(count: int) -> None:
    shards = [shard_of(chapter_files(), number, count) for number in range(1, count + 1)]
    assert all(shards) and [file for shard in shards for file in shard] == chapter_files()


def test_a_week_of_nights_runs_each_long_wrong_state_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD")  # the project's own tests need their plugins

    def long_tests(shard: str | None) -> list[str]:
        [job] = plan(["wrong_states"], everything=True, language=None, shard=shard)
        argv = [sys.executable, "-m", "pytest", *job.arguments, "-m", "long", "--collect-only", "--verbosity=-1"]
        lines = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
        return [line for line in lines if "::" in line]

    nights = [long_tests(f"{day}/7") for day in range(1, 8)]
    assert all(nights) and sorted(test for night in nights for test in night) == sorted(long_tests(None))


LAB_TESTS = """
import socket
import pytest
from labhelpers.common.paths import LabPaths
from tests.support import labs

labs.destroy = lambda name: print(f"destroyed {name}.")

def test_a_person_creates_a_lab_meanwhile():
    (LabPaths("test-mine").root / "nodes").mkdir(parents=True)

def test_taken_lab_name_gets_a_numeric_suffix():
    assert labs.session_lab("test-mine") == labs.session_lab("test-mine") == "test-mine-2"

def test_users_lab_is_not_claimed_by_the_tests():
    with pytest.raises(pytest.fail.Exception, match="would destroy it"):
        labs.claim("test-mine")

def test_lab_name_of_another_test_run_is_not_claimed():
    with socket.socket(socket.AF_UNIX) as lock:
        lock.bind("\\0patroni-workshop-tests:test-theirs")
        with pytest.raises(pytest.fail.Exception, match="another run"):
            labs.claim("test-theirs")

def test_a_person_takes_a_name_that_the_run_has_freed():
    with labs.claimed("test-freed"):
        pass
    (LabPaths("test-freed").root / "nodes").mkdir(parents=True)

def test_tests_use_the_lab_that_the_user_chose(monkeypatch):
    monkeypatch.setenv(labs.CHOSEN_LAB, "test-mine")
    assert labs.session_lab("test-live") == "test-mine"
"""


def test_a_run_removes_only_the_labs_that_it_created(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("WORKSHOP_STATE", str(tmp_path / "state"))
    for variable in (CHOSEN_LAB, KEEP_LABS):
        monkeypatch.delenv(variable, raising=False)
    runner = run_jobs(tmp_path, {"labs": LAB_TESTS}, "-s", "-p", "tests.support.labs")
    output = capfd.readouterr().out
    assert outcomes(runner, "labs") == ["passed"] * 6, output
    assert re.findall(r"destroyed ([\w-]+)", output) == ["test-freed", "test-mine-2"]


INTERRUPTED_TEST = """
import pytest
from tests.support import labs

labs.destroy = lambda name: print("lab destroyed")

@pytest.fixture(scope="session")
def server():
    yield labs.claim("test-ctrl-c")
    print("server stopped")

def test_interrupted(server):
    raise KeyboardInterrupt
"""


def test_after_ctrl_c_a_lab_is_removed_when_its_users_have_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("WORKSHOP_STATE", str(tmp_path / "state"))
    monkeypatch.delenv(KEEP_LABS, raising=False)
    run_jobs(tmp_path, {"interrupted": INTERRUPTED_TEST}, "-s", "-p", "tests.support.labs")
    assert re.findall("server stopped|lab destroyed", capfd.readouterr().out) == ["server stopped", "lab destroyed"]
