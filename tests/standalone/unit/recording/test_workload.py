"""The workload client: the outcomes that it records, its pace, and that it never outlives its parent process."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import nullcontext
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from psycopg.pq.abc import PGconn

from labhelpers.common.waiting import wait_until
from labhelpers.recording.collectors.workload import (
    CREATE_TABLE,
    ClientSettings,
    InDoubtError,
    NoReplyError,
    Pace,
    RefusedError,
    Server,
    Writer,
    classify,
    one_line,
)
from labhelpers.recording.records import Attempt, to_json
from labhelpers.recording.storage import Follower, Recording
from tests.support import scenes
from tests.support.clock import Clock

NOBODY = "host=127.0.0.1 port=1 dbname=app user=app connect_timeout=2"


@pytest.mark.parametrize("sqlstate", ["25006", "57P03", "53300", "42501"])
def test_server_error_counts_as_a_refused_commit(sqlstate: str) -> None:
    assert isinstance(classify(sqlstate, "no"), RefusedError)


@pytest.mark.parametrize("sqlstate", ["57P01", "08006", None])
def test_broken_connection_counts_as_an_unknown_commit(sqlstate: str | None) -> None:
    assert isinstance(classify(sqlstate, "terminating connection"), InDoubtError)


def test_client_settings_round_trip() -> None:
    settings = ClientSettings("app-1", NOBODY, {"10.0.3.201": "pg-1"}, "pg-1", 50.0, None)
    assert ClientSettings.from_line(settings.to_line()) == settings


def test_long_error_becomes_one_short_line() -> None:
    assert one_line('connection failed:\n- host: "pg-1": \n  session is read-only\n') == "session is read-only"


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    clock.rule(monkeypatch, "recording.collectors.workload")
    return clock


def test_pace_is_steady_whatever_a_commit_takes(clock: Clock) -> None:
    pace = Pace(100.0)
    start_times: list[float] = []
    for turn in range(30):
        clock.now += pace.wait_seconds()
        start_times.append(clock.now)
        clock.now += (turn % 3) * 0.004
    assert [later - earlier for earlier, later in pairwise(start_times)] == pytest.approx([0.01] * 29)


def test_delayed_client_does_not_catch_up_in_a_burst(clock: Clock) -> None:
    pace = Pace(100.0)
    assert pace.wait_seconds() == 0
    clock.now += 0.2
    assert pace.wait_seconds() == 0
    assert pace.wait_seconds() == pytest.approx(0.01)


def test_commits_table_is_created_only_if_missing() -> None:
    assert CREATE_TABLE.startswith("create table if not exists commits")


@pytest.fixture
def client(tmp_path: Path) -> Iterator[tuple[subprocess.Popen[bytes], Path]]:
    """A client that nobody answers, writing its log to a file."""
    log = tmp_path / "log.jsonl"
    with log.open("ab") as file:
        process = subprocess.Popen(
            [sys.executable, "-m", "labhelpers.recording.collectors.workload"],
            stdin=subprocess.PIPE,
            stdout=file,
            cwd=Path(__file__).parents[4],
        )
    assert process.stdin is not None
    process.stdin.write(ClientSettings("app-1", NOBODY, {}).to_line().encode())
    process.stdin.flush()
    yield process, log
    process.stdin.close()
    process.kill()
    process.wait()


def attempts(log: Path) -> list[Attempt]:
    return [record for record in Follower(log).records() if isinstance(record, Attempt)]


def test_refused_commit_is_retried_with_the_same_number(client: tuple[subprocess.Popen[bytes], Path]) -> None:
    _, log = client
    logged_attempts = wait_until(
        lambda: attempts(log) if len(attempts(log)) >= 3 else None, goal="three attempts", timeout=20
    )
    assert {attempt.outcome for attempt in logged_attempts} == {"refused"}
    assert {attempt.sequence for attempt in logged_attempts} == {1}
    assert [attempt.attempt for attempt in logged_attempts[:3]] == [1, 2, 3]


def test_client_ends_when_its_standard_input_closes(client: tuple[subprocess.Popen[bytes], Path]) -> None:
    process, log = client
    wait_until(lambda: attempts(log), goal="a first attempt", timeout=20)
    assert process.stdin is not None
    process.stdin.close()
    assert process.wait(10) == 0


def test_client_that_was_suspended_reports_when_it_did_not_run(client: tuple[subprocess.Popen[bytes], Path]) -> None:
    process, log = client
    wait_until(lambda: "awake" in log.read_text(), goal="a first word", timeout=20)
    with log.open("a", encoding="utf-8") as file:
        file.write(to_json(scenes.header()) + "\n")
    process.send_signal(signal.SIGSTOP)
    stopped_at = time.monotonic()
    wait_until(lambda: time.monotonic() > stopped_at + 1.5, goal="a while", timeout=5)
    process.send_signal(signal.SIGCONT)

    def is_recorded() -> bool:
        stalls = Recording.load(log).stalls.of("app-1", until=stopped_at)
        return any(stall.begin < stopped_at + 0.5 and stopped_at + 1.5 <= stall.end for stall in stalls)

    wait_until(is_recorded, goal="the stall", timeout=20)


@pytest.mark.parametrize("answered", [True, False])
def test_answer_that_came_while_the_client_was_suspended_is_read(answered: bool) -> None:
    """After the stall the timeout has expired, but the answer has already arrived."""
    client_socket, servers = socket.socketpair()
    with client_socket, servers:
        writer = Writer(ClientSettings("app-1", NOBODY, {}), lambda _: None, threading.Event())
        link = cast(PGconn, SimpleNamespace(socket=client_socket.fileno()))
        if answered:
            servers.send(b"Z")
        with nullcontext() if answered else pytest.raises(NoReplyError):
            writer._wait(link, sent_at=time.monotonic() - 60)


@pytest.mark.parametrize(
    ("reads_from", "is_direct", "seconds"), [("pg-1", True, 60), ("pg-2", True, 0), ("pg-1", False, 0)]
)
def test_only_reads_from_the_same_server_extend_the_wait_for_a_commit(
    clock: Clock, monkeypatch: pytest.MonkeyPatch, reads_from: str, is_direct: bool, seconds: float
) -> None:
    writer = Writer(ClientSettings("app-1", NOBODY, {}, is_direct=is_direct), lambda _: None, threading.Event())
    writer.server, sent_at = Server("pg-1", "", 5432), clock.now

    def read_for_a_minute(*arguments: Any) -> tuple[list[int], ...]:
        clock.now += arguments[-1]
        writer.read_at[Server(reads_from, "", 5432)] = min(clock.now, sent_at + 60)
        return [], [], []

    monkeypatch.setattr("labhelpers.recording.collectors.workload.select", SimpleNamespace(select=read_for_a_minute))
    with pytest.raises(NoReplyError):
        writer._wait(cast(PGconn, SimpleNamespace(socket=0)), sent_at)
    assert clock.now - sent_at == pytest.approx(seconds + 1.5)


def test_commit_attempts_use_the_hosts_monotonic_clock(client: tuple[subprocess.Popen[bytes], Path]) -> None:
    begin = time.monotonic()
    _, log = client
    first = wait_until(lambda: attempts(log), goal="a first attempt", timeout=20)[0]
    assert begin - 5 <= first.at <= first.finished <= time.monotonic()
