"""The script that pauses WAL replay, run with shell functions in place of PostgreSQL, Patroni and the clock."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from labhelpers.incidents.actions.wal import PauseReplay
from tests.support.scripted_driver import ScriptedDriver

STAGE = """
: >queries; echo resumed >replay; echo -CONT >signal
date() { echo $(($(wc -l <queries) / 4)); }
sleep() { :; }
kill() { echo "$1" >signal; }
"""
"""Four queries take a second."""
POSTGRES = """
sudo() {
  echo >>queries
  [ "$(cat replay signal | xargs)" != "requested -CONT" ] || echo paused >replay
  [ "$(wc -l <queries)" != $resumed_before ] || echo resumed >replay
  case "$*" in
    *'replay_pause()'*) [ "$(cat replay)" = paused ] || echo requested >replay ;;
    *pause_state*) cat replay ;;
  esac
}
"""
"""Only a startup process that runs turns a request into a pause. Patroni resumes the replay once."""


def pause(driver: ScriptedDriver, directory: Path, postgres: str) -> tuple[int, str, list[str]]:
    """The exit status, the error, and in the end the replay's state with the last signal."""
    PauseReplay("pg-2").inject(driver, "lag")
    [script] = driver.nodes.scripts_on("pg-2")
    argv = ["bash", "-c", f"{STAGE}{postgres}\n{script}"]
    result = subprocess.run(argv, cwd=directory, capture_output=True, text=True, timeout=60, check=False)
    return result.returncode, result.stderr, [(directory / name).read_text().strip() for name in ("replay", "signal")]


@pytest.mark.parametrize("query", range(1, 6))
def test_replay_is_paused_again_if_patroni_resumes_it(query: int, driver: ScriptedDriver, tmp_path: Path) -> None:
    assert pause(driver, tmp_path, f"resumed_before={query}{POSTGRES}") == (0, "", ["paused", "-STOP"])


def test_replay_that_never_pauses_fails_without_a_stop_signal(driver: ScriptedDriver, tmp_path: Path) -> None:
    never = "sudo() { echo >>queries; echo requested; }; kill() { echo killed >signal; }"
    status, error, (_, signal) = pause(driver, tmp_path, never)
    assert status == 4 and "5 s" in error
    assert signal != "killed"
