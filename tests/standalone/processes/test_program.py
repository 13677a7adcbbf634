"""A user's program as a client: what is recorded of it, how its keys are audited, and that nothing of it survives."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.waiting import wait_until
from labhelpers.lab.clients.postgres import SqlError
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.collectors.program import Program, ProgramClient
from labhelpers.recording.records import Attempt, ProgramEnd, Record
from labhelpers.recording.storage import Follower, Recording

FAMILY = """
import os, signal, subprocess, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
daemon = subprocess.Popen(["sleep", "600"], start_new_session=True)
print(os.getpid(), daemon.pid, sep="\\n")
time.sleep(600)
"""
ANY_LINE = "(?P<key>.+)"


def scripted_lab(*answers: Any) -> Any:
    """A lab whose leader answers each query with the next list of keys, or fails with the next error."""
    remaining = list(answers)

    def query(*_: object, **__: object) -> Any:
        if isinstance(answer := remaining.pop(0), Exception):
            raise answer
        return ["key"], [(key,) for key in answer]

    return SimpleNamespace(
        topology=load_topology("test-unit"),
        secret=lambda _: "secret",
        patroni=SimpleNamespace(wait_for_leader=lambda: "pg-1"),
        postgres=SimpleNamespace(query=query),
    )


@contextmanager
def running(folder: Path, argv: Any, lab: Any = None, **options: Any) -> Iterator[ProgramClient]:
    """Start a program, and yield its handle."""
    lab = lab or scripted_lab()
    client = ProgramClient(lab, Program(argv, name="shop", **{"pattern": ANY_LINE, **options}))
    client.postgres = lab.postgres
    try:
        client.start(folder / "log")
        yield client
    finally:
        client.stop()


def python(code: str) -> list[str]:
    return [sys.executable, "-c", code]


def recorded(folder: Path) -> Recording:
    return Recording(Follower(folder / "log").lines())


def wait_for_keys(folder: Path, count: int) -> list[Any]:
    wait_until(lambda: len(recorded(folder).attempts) >= count, goal=f"{count} keys", timeout=60)
    return [attempt.key for attempt in recorded(folder).attempts]


def wait_for_end(folder: Path) -> ProgramEnd:
    return wait_until(lambda: recorded(folder).program_ends.get("program:shop"), goal="its end", timeout=60)


def are_gone(pids: list[Any]) -> bool:
    return not any(Path("/proc", pid).exists() for pid in pids)


@pytest.mark.parametrize(
    "argv", [python("import time; print('a'); time.sleep(600)"), ["perl", "-e", 'print "a\\n"; sleep 600']]
)
def test_buffered_line_is_recorded_while_the_program_runs(tmp_path: Path, argv: Any) -> None:
    with running(tmp_path, argv, env={"PYTHONUNBUFFERED": ""}):
        assert wait_for_keys(tmp_path, 1) == ["a"]
    assert wait_for_end(tmp_path).status is None


def test_flood_of_lines_is_recorded_whole(tmp_path: Path) -> None:
    with running(tmp_path, ["seq", "25000"]):
        assert wait_for_end(tmp_path).status == 0
    assert wait_for_keys(tmp_path, 0) == [str(number) for number in range(1, 25001)]
    assert not recorded(tmp_path).damage


def environment_of(folder: Path, **env: Any) -> dict[str, str]:
    with running(folder, ["env"], env=env, pattern="^(?P<key>(PG|.*COLOR).*)"):
        wait_for_end(folder)
    return dict(line.split("=", 1) for line in wait_for_keys(folder, 0) if not line.startswith("LS_"))


def test_environment_leads_to_the_members_without_timeouts_or_colours_and_can_be_overridden(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("COLORTERM", raising=False)
    for name in ("PGCONNECT_TIMEOUT", "FORCE_COLOR", "CLICOLOR_FORCE"):
        monkeypatch.setenv(name, "1")
    topology = load_topology("test-unit")
    assert environment_of(tmp_path, PGPORT=5000, PGDATABASE=None) == {
        "PGHOST": ",".join(topology.node(member).address for member in topology.postgres),
        "PGPORT": "5000",
        "PGUSER": "app",
        "PGPASSWORD": "secret",
        "PGTARGETSESSIONATTRS": "read-write",
        "NO_COLOR": "1",
    }


def test_program_with_its_own_host_is_not_told_to_avoid_a_standby(tmp_path: Path) -> None:
    assert "PGTARGETSESSIONATTRS" not in environment_of(tmp_path, PGHOST="proxy")


def test_program_with_other_keys_than_uuids_is_stopped_at_once(tmp_path: Path) -> None:
    with running(tmp_path, ["sh", "-c", "seq 20; exec sleep 600"], pattern=None):
        end = wait_for_end(tmp_path)
    assert (end.status, wait_for_keys(tmp_path, 0)) == (None, []) and end.stdout.startswith("1\n2\n")


@pytest.mark.parametrize(
    ("argv", "status", "stderr"),
    [(python("raise SystemExit('x' * 9000 + 'no route')"), 1, "no route"), (["./absent"], 127, "./absent")],
)
def test_exit_is_recorded_with_the_end_of_standard_error(tmp_path: Path, argv: Any, status: int, stderr: str) -> None:
    with running(tmp_path, argv, pattern=None) as client:
        end = wait_for_end(tmp_path)
        client.check()
    assert end.status == status and stderr in end.stderr and len(end.stderr) <= 2000


def test_program_and_its_children_end_with_the_recording(tmp_path: Path) -> None:
    with running(tmp_path, python(FAMILY)):
        pids = wait_for_keys(tmp_path, 2)
    assert are_gone(pids)


def test_program_and_its_children_end_if_the_kernel_is_killed(tmp_path: Path) -> None:
    kernel_code = f"""if True:
        from {__name__} import *
        with running(Path({str(tmp_path)!r}), python(FAMILY)):
            sys.stdin.read()
    """
    (tmp_path / "log").touch()
    with subprocess.Popen(python(kernel_code), stdin=subprocess.PIPE, cwd=Path(__file__).parents[3]) as kernel:
        pids = wait_for_keys(tmp_path, 2)
        kernel.kill()
    wait_until(lambda: are_gone(pids), goal="the end of the program and its child", timeout=30)


def audit(folder: Path, printed: Sequence[str], before: Any, after: Any, *others: Record) -> Any:
    commits = [Attempt(0, 0, "program:shop", n, 1, "acknowledged", key=key) for n, key in enumerate(printed, 1)]
    with running(folder, ["true"], scripted_lab(before, after), stored="select key from baskets") as client:
        return client.account(Recording([*commits, *others]), "pg-1")


def test_keys_that_this_program_stored_twice_are_reported(tmp_path: Path) -> None:
    foreign = Attempt(0, 0, "program:other", 1, 1, "acknowledged", key="x")
    account = audit(tmp_path, "ab", "oo", "ooaaabccxx", foreign)
    assert (account.duplicates, account.lost) == (2, ()) and "2 keys are stored more than once" in account.sentence()


def test_loss_is_unknown_only_if_a_key_of_a_mixed_line_is_missing(tmp_path: Path) -> None:
    mixed = Attempt(0, 0, "program:shop", 0, 1, "unknown", key="m")
    assert audit(tmp_path, "ab", "", "am", mixed).lost == (2,)
    with pytest.raises(LabError, match="mixed their lines, so the missing key 'm'"):
        audit(tmp_path, "ab", "", "a", mixed)


def test_printed_key_that_is_not_stored_is_lost(tmp_path: Path) -> None:
    no_table = SqlError("pg-1", "no such table", "42P01")
    assert audit(tmp_path, "123", no_table, [1, 3, 4]).lost == (2,)


@pytest.mark.parametrize(
    ("printed", "before", "after", "reason"),
    [
        ("aba", "", "ab", "printed 'a' twice"),
        ("ab", "b", "ab", "'b' was stored before it started"),
        ("ab", "", "A", r"printed 'a', which its query does not return \(a new key there: 'A'\)"),
        ("ab", SqlError("pg-1", "syntax error", "42601"), "", "query failed.*syntax error"),
        ("ab", "", SqlError("pg-1", "no such table", "42P01"), "query failed.*no such table"),
    ],
)
def test_keys_that_prove_nothing_give_a_reason_and_no_loss(
    tmp_path: Path, printed: Sequence[str], before: Any, after: Any, reason: str
) -> None:
    with pytest.raises(LabError, match=f"lost commits of shop cannot be counted: .*{reason}"):
        audit(tmp_path, printed, before, after)


@pytest.mark.parametrize(("argv", "name"), [("python3 shop.py", "shop"), ([], "shop"), (["true"], ""), (["true"], 7)])
def test_command_line_or_name_that_cannot_work_is_refused(argv: Any, name: Any) -> None:
    with pytest.raises(UsageError):
        Program(argv, name=name)


@pytest.mark.parametrize("pattern", ["order (.+) saved", "(?P<key>", 7])
def test_pattern_without_a_key_is_refused(pattern: Any) -> None:
    with pytest.raises(UsageError, match="group key"):
        Program(["true"], pattern=pattern)


@pytest.mark.parametrize(
    ("pattern", "line"),
    [
        (r"^(?:\w+ ?)+: (?P<key>\S+) saved", "the connection to the database server was closed unexpectedly by peer"),
        (r"(?P<key>\S+) saved", "QUJD" * 16000),
        (r"(?P<key>\S+) saved", "QUJD" * 500),
    ],
    ids=["nested", "long line", "many lines"],
)
def test_pattern_that_cannot_keep_up_ends_the_program_and_its_audit(tmp_path: Path, pattern: str, line: str) -> None:
    code = f"import os, sys\nprint(f'order: {{os.getpid()}} saved')\nwhile True: print({line!r}, file=sys.stderr)"
    with running(tmp_path, python(code), scripted_lab([]), pattern=pattern, stored="select") as client:
        assert wait_for_end(tmp_path).is_pattern_slow and are_gone(wait_for_keys(tmp_path, 1))
    with pytest.raises(LabError, match="its pattern could not keep up"):
        client.account(recorded(tmp_path), "pg-1")
