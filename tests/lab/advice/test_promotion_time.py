"""Chapter 10: a failover while the backup host hangs, and ``restore_command`` with it."""

from __future__ import annotations

import time

import pytest

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import place
from tests.lab.advice.quotes import Cell, proves
from tests.support.sql import psql, wait_for_sql

RESTORE_COMMAND = Cell("10", 'timeout 5 pgbackrest --stanza=main archive-get %f "%p"')
REPLICAS = ("pg-2", "pg-3")
TOLERATED_SECONDS = 90


def seconds_until_writes_resume(lab: Lab, restore_command: str) -> float:
    lab.patroni.patch_config({"postgresql": {"recovery_conf": {"restore_command": restore_command}}})
    for node in REPLICAS:
        wait_for_sql(lab, node, f"current_setting('restore_command') = '{restore_command}'")
    lab.containers.freeze("backup")
    lab.containers.kill("pg-1")
    start = time.monotonic()
    primary = wait_until(
        lambda: next((node for node in REPLICAS if psql(lab, node, "select pg_is_in_recovery()") == "f"), None),
        goal="a primary",
        timeout=TOLERATED_SECONDS,
        every=1,
    )
    place(lab, primary, [1])
    return time.monotonic() - start


@proves(RESTORE_COMMAND)
def test_writes_resume_with_a_time_limit_on_restore_command(lab: Lab) -> None:
    seconds = seconds_until_writes_resume(lab, RESTORE_COMMAND.text)
    print(f"Writes resumed after {seconds:.0f} s.")


@proves(RESTORE_COMMAND)
def test_control_the_new_leader_is_not_promoted(lab: Lab) -> None:
    with pytest.raises(WaitTimeoutError, match="a primary"):
        seconds_until_writes_resume(lab, RESTORE_COMMAND.text.removeprefix("timeout 5 "))
    assert lab.patroni.leader() in REPLICAS  # the leader race is over, so it is the promotion that hangs
