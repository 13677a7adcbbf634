"""Which lines of a user's program are commits, which are in doubt, and which error is quoted."""

from __future__ import annotations

from uuid import UUID

import pytest

from labhelpers.recording.collectors.output import Output
from tests.support.dice import dice

A, B, C = (str(UUID(int=number)) for number in (0xA, 0xB, 0xC))
SAVED = r"order (?P<key>\S+) saved(?: by (?P<worker>w\d))?"


def read(text: str, pattern: str | None = None, stream: str = "stdout") -> tuple[list, list]:
    """Return the commits and the keys in doubt of a text that arrives in pieces."""
    output, data = Output("program:shop", pattern), text.encode()
    pieces = (data[start : start + 7] for start in range(0, len(data), 7))
    attempts = [attempt for piece in pieces for attempt in output.attempts(getattr(output, stream), piece, 1.0)]
    commits, doubtful = ([a.key for a in attempts if a.outcome == outcome] for outcome in ("acknowledged", "unknown"))
    return commits, doubtful


@pytest.mark.parametrize(
    ("text", "commits", "doubtful"),
    [
        (f"{A}\n {B} \r\n", [A, B], []),
        (f"{A}{B}\n\n{C}\n", [A, B, C], []),
        (f"\x1b[33m{A}\x1b[39m\n", [A], []),
        (f"{A}\n{B}", [A], []),
        (f"12345\nfailed {A}\nKey (key)=({B}) exists.\n{C}\n", [C], []),
        (f'{{"level":"error","key":"{A}"}}\n', [], []),
        (f"{A}failed {B}: timeout\n\n", [], [A]),
        (f"failed {B}: timeout{A}\n\n{C}\n", [C], [A, C]),
        (f'failed: no table "t"{A}\n\n', [], [A]),
        (f"{A}failed \n{B}\n{C}\n", [B, C], [A, B, C]),
        (f"{A}{B}\n failed\n\n", [A, B], [A, B]),
        (f"{A}\nError: failed {B}\n    at main\n\tat run\n{C}\n", [A, C], []),
        (f"timeoutfailed \n{A}\n", [A], [A]),
    ],
)
def test_only_a_line_of_uuids_is_a_commit(text: str, commits: list[str], doubtful: list[str]) -> None:
    assert read(text) == (commits, doubtful)


def test_mixed_line_casts_no_doubt_on_a_commit_of_another_time() -> None:
    output = Output("program:shop", None)
    lines = [(f"{A}\n", 1.0), (f"{B}failed\n", 2.0), (f"{C}\n", 3.0)]
    attempts = [attempt for line, at in lines for attempt in output.attempts(output.stdout, line.encode(), at)]
    assert [attempt.key for attempt in attempts if attempt.outcome == "unknown"] == [B]


def test_uuid_on_standard_error_is_no_commit() -> None:
    assert read(f"{A}\n", stream="stderr") == ([], [])


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_pattern_finds_each_commit_of_a_log(stream: str) -> None:
    text = f"INFO order 1 saved\norder 2 failed\n{A}\norder 3 savedorder 4 saved\n"
    assert read(text, SAVED, stream) == (["1", "3", "4"], [])


def test_key_that_has_swallowed_another_line_is_in_doubt() -> None:
    assert read("saved 1saved 2\n\n", r"saved (?P<key>\S+)") == (["1saved"], ["1saved"])


def test_workers_are_recorded_and_other_lines_are_the_log() -> None:
    output = Output("program:shop", SAVED)
    commits = list(output.attempts(output.stdout, b"starting\norder 1 saved by w2\n\norder 2 saved\nbye", 1.0))
    assert not list(output.attempts(output.stderr, b"slow\n", 1.0))
    end = output.end(2.0, None)
    assert [commit.worker for commit in commits if commit.outcome == "acknowledged"] == ["w2", None]
    assert (end.log_lines, end.stdout, end.stderr, end.error) == (2, "starting\nbye", "slow\n", None)


@pytest.mark.parametrize("number", range(20))
def test_lines_of_two_unbuffered_threads_hide_no_commit_and_add_none(number: int) -> None:
    draw = dice(number)
    keys = [str(UUID(int=draw.getrandbits(128))) for _ in range(60)]
    lines = [key if position % 2 else f"order {key} failed: timeout" for position, key in enumerate(keys)]
    threads = [[piece for line in part for piece in (line, "\n")] for part in (lines[:30], lines[30:])]
    text = "".join(draw.choice([thread for thread in threads if thread]).pop(0) for _ in range(120))
    commits, doubtful = read(text)
    assert set(commits) <= set(keys[1::2]) <= {*commits, *doubtful}


REPORTS = {
    "psycopg.OperationalError: server closed the connection": """\
Traceback (most recent call last):
  File "shop.py", line 9, in <module>
{}
\tThis probably means the server terminated abnormally
[SQL: insert into baskets values (%(key)s)]
(Background on this error at: the manual)
""",
    "Error: Connection terminated unexpectedly": """\
node:events:497
      throw er; // Unhandled 'error' event

{}
    at Connection.<anonymous> (client.js:136:73)
Emitted 'error' event on BoundPool instance at:
    at Client.idleListener (index.js:57:10) {{
  client: Client {{}}
}}

Node.js v26.0.0
""",
    "Caused by: java.net.SocketException: Connection reset": 'Exception in thread "main" PSQLException: I/O\n{}\n'
    + "\tat org.postgresql.core.PGStream.receiveChar(PGStream.java:455)\n" * 60,
    "panic: unexpected EOF": "{}\n\ngoroutine 1 [running]:\nmain.main()\n\t/shop.go:20 +0x1d\nexit status 2\n",
}


@pytest.mark.parametrize("error", REPORTS)
def test_error_is_found_in_the_crash_report_of_each_language(error: str) -> None:
    output = Output("program:shop", None)
    assert not list(output.attempts(output.stderr, REPORTS[error].format(error).encode(), 1.0))
    assert output.end(2.0, 1).error == error


def test_error_is_neither_an_old_one_nor_that_of_the_shutdown() -> None:
    output = Output("program:shop", None)
    assert not list(output.attempts(output.stdout, b"FATAL: terminating connection\n", 1.0))
    assert not list(output.attempts(output.stdout, b"the shop is closed\n", 9.0))
    assert not list(output.attempts(output.stderr, b"InterruptedException\n", 9.5, is_ending=True))
    assert output.end(9.5, None).error is None
