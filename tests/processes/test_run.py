"""The summary of several pytest runs: honest about what failed, what did not end, and what ran nothing."""

from __future__ import annotations

import os
import re
import select
import signal
import socket
import subprocess
import sys
from collections import Counter
from contextlib import closing
from pathlib import Path

import pytest

from tests import run
from tests.run import LANES, LONG, ROOT, SHARED, Runner, chosen, counted, in_turn, summary, until_it_ends
from tests.support import turns


def ran(tmp_path: Path, *lanes: dict[str, str], options: tuple[str, ...] = ()) -> Runner:
    """Lanes run one after the other: each part's name, and the code of its test."""
    arguments = {}
    for name, code in (part for lane in lanes for part in lane.items()):
        (tmp_path / f"test_{name}.py").write_text(code, encoding="utf-8")
        arguments[name] = (f"{tmp_path}/test_{name}.py", f"--rootdir={tmp_path}", f"--confcutdir={tmp_path}")
    runner = Runner(options, arguments=arguments)
    runner.run([list(lane) for lane in lanes], at_once=1)
    return runner


def test_counts_add_up_and_each_failure_has_its_command(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    bad = (
        "import pytest\ndef test_c(): assert 0, 'not four'\ndef test_d(): pytest.skip('no')\ndef test_e(nothing): pass"
    )
    done = ran(tmp_path, {"good": "def test_a(): pass\ndef test_b(): pass"}, {"bad": bad})
    assert not done.is_well()
    text = summary(done.results, 3725.5)
    assert text.rstrip("=").endswith("= 1 failed, 2 passed, 1 skipped, 1 error in 3725.50s (01:02:05) ")
    assert re.search(r"^FAILED \S+test_bad.py::test_c - AssertionError: not four$", text, re.MULTILINE)
    assert re.search(r"^    again: \./workshop test \S+test_bad.py::test_e$", text, re.MULTILINE)
    assert re.search(r"^\[good\] \S+test_good.py::test_a PASSED", capfd.readouterr().out, re.MULTILINE)


@pytest.mark.parametrize(
    "code",
    [
        "import os\ndef test_a(): pass\ndef test_b(): os._exit(0)",
        "import os\ndef test_a(): os.kill(os.getpid(), 9)",
        "import pytest\ndef test_a(): pass\ndef test_b(): pytest.exit('no', 3)",
        "",
    ],
)
def test_a_part_that_does_not_end_in_order_has_failed_and_the_next_one_runs(tmp_path: Path, code: str) -> None:
    done = ran(tmp_path, {"odd": code, "then": "def test_a(): pass"})
    assert done.results["odd"].counts["error"] == 1
    assert "ERROR odd ended with status" in summary(done.results, 1)
    assert done.results["then"].counts == Counter(passed=1)
    assert not done.is_well()


def test_what_is_written_after_the_closing_line_changes_nothing(tmp_path: Path) -> None:
    done = ran(tmp_path, {"late": "import atexit, os\ndef test_a(): atexit.register(os.write, 2, b'a last word\\n')"})
    assert done.results["late"].counts == Counter(passed=1)
    assert done.is_well()


def test_a_child_that_stays_behind_with_the_output_is_not_waited_for(tmp_path: Path) -> None:
    with closing(socket.create_server(("127.0.0.1", 0))) as server:  # the child lives until this is closed
        stay = f"import socket; socket.create_connection({server.getsockname()}, timeout=60).recv(1); print('late')"
        start = f"atexit.register(subprocess.Popen, [sys.executable, '-c', {stay!r}])"
        done = ran(tmp_path, {"left": f"import atexit, subprocess, sys\ndef test_a(): {start}"})
    assert done.is_well() and done.results["left"].seconds < 60


@pytest.mark.parametrize("hangs", ["", "signal.signal(signal.SIGINT, signal.SIG_IGN)"], ids=["interrupted", "killed"])
def test_a_part_that_hangs_is_ended_and_its_last_words_are_told(hangs: str) -> None:
    code = f"import signal\n{hangs}\nprint('test_a ', end='', flush=True)\nsignal.pause()"
    with subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, start_new_session=True) as process:
        assert process.stdout is not None
        select.select([process.stdout], [], [], 60)
        [said] = until_it_ends(process, "live", 0.1 if hangs else 5)
    assert said.startswith("ERROR live - silent") and said.endswith("after: test_a")
    assert process.returncode == -(signal.SIGKILL if hangs else signal.SIGINT)


def test_the_summary_has_the_lines_at_which_a_test_hung(tmp_path: Path) -> None:
    code = "import signal\ndef wait(): signal.raise_signal(signal.SIGINT)\ndef test_a():\n    wait()"
    done = ran(tmp_path, {"hung": code}, options=("-p", "tests.support.interrupted"))
    assert "interrupted at test_hung.py:4, test_hung.py:2\n" in summary(done.results, 0)


def test_a_test_that_hangs_under_xdist_is_named_and_the_others_run(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text("import signal\ndef test_hangs(): signal.pause()\ndef test_b(): pass")
    arguments = {"shared": (f"{tmp_path}/test_it.py", f"--rootdir={tmp_path}", f"--confcutdir={tmp_path}", *SHARED)}
    runner = Runner(("-o", "faulthandler_timeout=5"), arguments=arguments)
    runner.run([["shared"]])
    assert runner.results["shared"].counts == Counter(failed=1, passed=1)
    assert "test_hangs" in runner.results["shared"].failures[0]


def test_the_two_turns_share_out_the_marked_tests(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(
        "import pytest\ndef test_quick(): pass\n@pytest.mark.by_turns('fr')\ndef test_named(): pass\n"
        "@pytest.mark.by_turns\n@pytest.mark.parametrize('n', [1, 2, 3])\ndef test_dealt(n): pass"
    )

    def collected(**turn: str) -> list[str]:
        argv = [sys.executable, "-m", "pytest", "-p", turns.__name__, "--collect-only", "-q", str(tmp_path)]
        others = {name: value for name, value in os.environ.items() if name != turns.TURN}
        return re.findall(r"::test_(\S+)", subprocess.check_output(argv, cwd=ROOT, env=others | turn, text=True))

    assert collected(WORKSHOP_TEST_TURN="en") == ["quick", "dealt[1]", "dealt[3]"]
    assert collected(WORKSHOP_TEST_TURN="fr") == ["quick", "named", "dealt[2]"]
    assert len(collected()) == 5


@pytest.mark.parametrize(("everything", "turn"), [(False, "fr"), (True, None)])
def test_all_tests_run_whatever_turn_is_set(
    everything: bool, turn: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    told = []
    monkeypatch.setenv(turns.TURN, "fr")
    monkeypatch.setattr(run, "ensure_kernels", lambda: None)
    monkeypatch.setattr(run, "made_labs", set)
    monkeypatch.setattr(Runner, "run", lambda self, lanes: told.append(run.environment("unit", ()).get(turns.TURN)))
    run.main(["unit"], everything)
    assert told == [turn]


def test_a_part_may_have_nothing_of_a_selection_but_not_all_of_them(tmp_path: Path) -> None:
    parts = {"one": "def test_a(): pass", "other": "def test_b(): pass"}
    assert ran(tmp_path, parts, options=("-k", "test_b")).is_well()
    assert not ran(tmp_path, parts, options=("-k", "nothing")).is_well()


def test_closing_line_is_read_and_no_other() -> None:
    line = "=== 1 failed, 120 passed, 2 errors in 64.20s (0:01:04) ==="
    assert counted(line) == Counter(failed=1, passed=120, error=2)
    assert counted("test_x.py::test_a 3 passed") == Counter()


def test_all_parts_run_without_a_name_but_the_long_ones() -> None:
    assert {part for lane in chosen([]) for part in lane} == {part for lane in LANES for part in lane} - LONG
    assert chosen([], everything=True) == [list(lane) for lane in LANES]
    assert chosen(["notebooks", "wrong_states"]) == [["papermill", "wrong_states"], ["nbval"]]
    assert chosen(["tour", "nbval"], everything=True) == [["nbval-en"], ["nbval"], ["tour"]]


def test_the_languages_take_turns_and_the_wrong_states_follow_papermill() -> None:
    lanes = chosen(["notebooks", "wrong_states"])
    assert in_turn(lanes, "en") == lanes
    assert in_turn(lanes, "fr") == [["papermill-fr", "wrong_states"], ["nbval-en"]]


def test_every_folder_with_tests_is_a_part() -> None:
    folders = {path.parent.name for path in Path(__file__).parents[1].glob("*/test_*.py")}
    assert folders - {"notebooks"} <= {part for lane in LANES for part in lane}
