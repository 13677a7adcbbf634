"""In an interactive shell, a runbook's guard says what it found, and ends its block but not the shell."""

from __future__ import annotations

import subprocess

import pytest

from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.course.authoring.terminal import written_block
from tests.support.instance import TOPOLOGY

SETUP = f". '{clone_root()}/notebooks/production/runbook.sh'; node=$HOSTNAME"


def paste(script: str, setup: str = SETUP) -> str:
    block = written_block("$node --guarded", f"{script}\necho went on", TOPOLOGY)
    output = subprocess.run(
        ["bash", "--norc", "--noediting", "-i"],
        input=f"{setup}\n{block.script}\necho still open\n",
        env={"PATH": "/usr/bin:/bin", "PS1": "", "PS2": "", "HISTFILE": "", "HOSTNAME": "pg-1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
        timeout=30,
        check=True,
    ).stdout
    assert "still open" in output
    return output


def test_passing_guard_prints_its_result() -> None:
    assert "OK: all is well\nwent on\nDONE on pg-1\n" in paste('check "all is well" true')


@pytest.mark.parametrize(
    ("script", "setup", "reason"),
    [
        ('check "all is well" false', SETUP, "STOP: expected that all is well\nSTOPPED"),
        ('wait_for 1 "all is well" ls /missing', SETUP, "directory\nSTOP: expected that all is well\nSTOPPED"),
        ("false | cat", SETUP, "STOPPED"),
        ("echo $forgotten", SETUP, "unbound variable\nSTOPPED"),
        ("kill -INT $BASHPID", SETUP, "STOPPED"),
        ('check "no leader" has_no_leader', f"{SETUP}; timeout() {{ false; }}", "expected that no leader"),
        ("true", f"{SETUP}; node='pg-10 pg-2'", "STOP: this block is for: pg-10 pg-2\nSTOPPED"),
        ("true", f"{SETUP}; node=", "STOP: this block is for: no node"),
        ("true", "node=pg-1", "on: command not found"),
    ],
    ids=["check", "timeout", "command", "variable", "ctrl-c", "failed-read", "other-host", "no-host", "no-functions"],
)
def test_failure_is_printed_and_ends_the_block(script: str, setup: str, reason: str) -> None:
    output = paste(script, setup)
    assert reason in output
    assert "went on" not in output
    assert "DONE" not in output


def test_a_member_that_is_being_promoted_counts_as_the_leader() -> None:
    listing = """ask_dcs() { echo '[{"Member": "pg-2", "Role": "Promoted", "State": "running"}]'; }"""
    assert "STOP: expected that no leader" in paste('check "no leader" has_no_leader', f"{SETUP}; {listing}")
    assert "OK: it leads" in paste('check "it leads" has_leader_key pg-2', f"{SETUP}; {listing}")
