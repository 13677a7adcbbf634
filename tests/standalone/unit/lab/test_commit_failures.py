"""The cause of a failed test commit is named, replay is awaited, and test commits are told from other transactions."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from labhelpers.common.patroni.settings import Settings
from labhelpers.lab.clients.commit_probe import next_xid_without_test_commits, note_test_commit
from labhelpers.lab.clients.patroni_responses import read_cluster
from labhelpers.lab.diagnosis import commit_failures
from labhelpers.lab.diagnosis.commit_failures import ServerState
from labhelpers.lab.diagnosis.replay import CATCH_UP_SECONDS, await_replay, why_replay_is_behind
from labhelpers.lab.nodes.topology import load_topology
from tests.support.clock import Clock

TOPOLOGY = load_topology("test-x")
WAITING = ServerState(standby_names="*", standby_names_file="/etc/postgresql/17/main/postgresql.conf")


@pytest.mark.parametrize(
    ("state", "kind"),
    [
        (ServerState(listen_addresses="127.0.0.1"), "not-listening"),
        (ServerState(listen_addresses=f"127.0.0.1, {TOPOLOGY.node('pg-1').address}"), "port-blocked"),
        (ServerState(listen_addresses="0.0.0.0"), "port-blocked"),
        (None, "leader-down"),
    ],
)
def test_a_firewall_is_blamed_only_if_postgresql_listens(state: ServerState | None, kind: str) -> None:
    problem = commit_failures.why_port_is_closed("pg-1", ConnectionRefusedError(111, "refused"), state, TOPOLOGY)
    assert problem.kind == kind and problem.affects_clients


@pytest.mark.parametrize(
    ("state", "config", "remedy", "is_permanent"),
    [
        (replace(WAITING, standby_names_file="/data/postgresql.auto.conf"), {}, "alter system reset", True),
        (WAITING, {}, "postgresql.parameters", True),
        (WAITING, {"synchronous_mode": True, "synchronous_mode_strict": True}, "synchronous_mode_strict", False),
        (WAITING, {"synchronous_mode": True}, "nosync: true", False),
        (WAITING, {"synchronous_mode": True, "synchronous_mode_strict": True}, "nosync: true", False),
        (ServerState(), {}, "wait_event", False),
    ],
)
def test_the_remedy_for_a_waiting_commit_depends_on_who_named_the_standby(
    state: ServerState, config: dict[str, bool], remedy: str, is_permanent: bool
) -> None:
    problem = commit_failures.why_commit_waits("pg-1", state, Settings.from_config(config), 2, TOPOLOGY)
    assert remedy in problem.remedy and problem.is_permanent == is_permanent


@pytest.mark.parametrize(
    ("error", "is_permanent"),
    [
        ("connection timeout expired", False),
        ("connection failed: FATAL: the database system is starting up", False),
        ('connection failed: FATAL: role "app" is not permitted to log in', True),
    ],
)
def test_heal_keeps_waiting_for_a_login_that_is_only_slow_or_early(error: str, is_permanent: bool) -> None:
    problem = commit_failures.why_client_is_refused("pg-1", error, None, TOPOLOGY)
    assert problem.affects_clients and problem.is_permanent == is_permanent


@pytest.mark.parametrize(("state", "advises_sql"), [(ServerState(), True), (None, False)])
def test_sql_is_advised_only_if_a_connection_is_left_for_it(state: ServerState | None, advises_sql: bool) -> None:
    problem = commit_failures.why_client_is_refused("pg-1", "FATAL: sorry, too many clients already", state, TOPOLOGY)
    assert ("pg_terminate_backend" in problem.remedy) == advises_sql != ("kill PID" in problem.remedy)


def test_a_promotion_that_waits_for_restore_command_names_it() -> None:
    state = ServerState(in_recovery=True, startup_wait="RestoreCommand", restore_command="cp /nfs/%f %p")
    assert "cp /nfs/%f %p" in commit_failures.why_still_in_recovery("pg-2", state, TOPOLOGY).text


@pytest.mark.parametrize(
    ("xlog", "delay", "kind"),
    [
        ({"received_location": 900, "paused": True}, "1h", "replay-paused"),
        ({"received_location": 900}, "1h", "replay-delayed"),
        ({"received_location": 500}, "1h", "replay-behind"),
        ({"received_location": 900}, "0", "replay-behind"),
    ],
)
def test_replay_lag_is_tolerated_only_with_a_configured_delay(xlog: dict[str, int], delay: str, kind: str) -> None:
    problem = why_replay_is_behind("pg-2", {"replayed_location": 500, **xlog}, 900, ServerState(apply_delay=delay))
    assert problem.kind == kind and problem.is_warning == (kind == "replay-delayed") != problem.affects_clients


@pytest.mark.parametrize(("step", "is_behind"), [(0, True), (1, True), (10, False)])
def test_wait_for_a_progressing_replay_is_bounded(monkeypatch: pytest.MonkeyPatch, step: int, is_behind: bool) -> None:
    Clock().rule(monkeypatch, "lab.diagnosis.replay", "common.waiting")
    positions = [1]

    def read_xlog(node: str) -> dict[str, int]:
        positions.append(positions[-1] + step)
        return {"replayed_location": positions[-1]}

    assert bool(await_replay(read_xlog, ["pg-2"], 100 * int(CATCH_UP_SECONDS))) == is_behind


def test_next_xid_discounts_trailing_test_commits_only_since_the_last_server_start(state: Path) -> None:
    note_test_commit(TOPOLOGY, "1.5", 700)
    note_test_commit(TOPOLOGY, "1.5", 702)
    assert next_xid_without_test_commits(TOPOLOGY, "1.5", 704) == 700
    assert next_xid_without_test_commits(TOPOLOGY, "9.5", 704) == 704
    assert next_xid_without_test_commits(TOPOLOGY, "1.5", 705) == 705
    note_test_commit(TOPOLOGY, "1.5", 705)
    assert next_xid_without_test_commits(TOPOLOGY, "1.5", 707) == 705


def test_pending_restart_reason_is_parsed() -> None:
    reason = {"max_connections": {"old_value": "100", "new_value": "200"}, "damaged": 5}
    cluster = read_cluster({"members": [{"name": "pg-1", "pending_restart_reason": reason}]}, "17-main")
    assert cluster.members[0].restart_reasons == ("max_connections: 100 → 200",)
