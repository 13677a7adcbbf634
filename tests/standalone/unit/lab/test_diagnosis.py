"""Diagnoses of a cluster from scripted reports, with real messages of PostgreSQL and Patroni."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from labhelpers.common.patroni.settings import Settings
from labhelpers.lab.clients.patroni_responses import HistoryLine
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import NodeReport, Problem, listed, why_nobody_leads, why_not_following
from labhelpers.lab.diagnosis.members import why_not_listed
from labhelpers.lab.diagnosis.node_reports import read
from labhelpers.lab.nodes.topology import load_topology

TOPOLOGY = load_topology("test-unit")
LEADER = Member("pg-2", "leader", "running", 3)
REPLICA = Member("pg-1", "replica", "running", 2, 0)
HISTORY = [HistoryLine(1, 0x1000000, "", None, None), HistoryLine(2, 0x5000000, "", None, "pg-2")]


def report(*journal: str, log: tuple[str, ...] = (), age: float = 3, active: str = "active", control: str = "") -> str:
    """Build a node's report, with log lines of the given age in seconds. The node's clock shows 12:00:00."""
    stamp = f"2026-12-01 11:{59 - int(age) // 60}:{59 - int(age) % 60:02}.000"
    return "\n".join(
        [f"unit {active}", "now 1796126399.0 +0000", control]
        + [f"journal {1796126399 - age:.6f} pg-1 patroni[12]: {line}" for line in journal]
        + [f"log {stamp} UTC [99] {line}" for line in log]
    )


def replay(position: int) -> str:
    """Build the line of a standby that has replayed up to a position on timeline 2, and has received more."""
    return f"setting replayed 0/{position:X} 7727024495298089225|2|0/9000000|postgres"


def told(printed: str) -> NodeReport:
    return read("pg-1", printed, TOPOLOGY)


def why(printed: str, *, member: Member = REPLICA, own: Mapping[str, Any] | None = None) -> Problem:
    return why_not_following(member, "pg-1", LEADER, told(printed), own or {}, HISTORY, TOPOLOGY)


@pytest.mark.parametrize(
    ("lines", "kind"),
    [(['FATAL:  no pg_hba.conf entry for host "[local]", user "postgres"'], "own-login"), ([], "not-following")],
)
def test_replica_to_which_the_leader_streams_is_not_called_not_streaming(lines: list[str], kind: str) -> None:
    problem = why_not_following(REPLICA, "pg-1", LEADER, told(report(*lines)), {}, HISTORY, TOPOLOGY, receives_wal=True)
    assert problem.kind == kind and "not streaming" not in problem.text


@pytest.mark.parametrize(
    "words",
    [
        "FATAL:  could not start WAL streaming: ERROR:  requested starting point 0/6000000 is ahead of the WAL flush "
        "position of this server 0/5000000",
        "LOG:  new timeline 3 forked off current database system timeline 2 before current recovery point 0/5000060",
        "FATAL:  requested timeline 3 is not a child of this server's history",
        "FATAL:  could not start WAL streaming: ERROR:  requested starting point 0/6000000 on timeline 2 is not in "
        "this server's history",
    ],
)
def test_log_line_explains_a_divergence_but_does_not_prove_it(words: str) -> None:
    unproved = why(report(log=(words,)))
    assert not unproved.diverged and unproved.kind == "divergence-unproved" and words in unproved.line
    problem = why(report(log=(words,), control=replay(0x5000060)))
    assert problem.diverged and problem.kind == "diverged" and words in problem.line
    assert "postgresql-17-main.log" in problem.log and "reinit 17-main pg-1" in problem.remedy


def test_replica_that_just_began_streaming_is_not_reported() -> None:
    assert "not streaming" in why(report()).text
    assert "the DCS still lists it as running" in why(report(), own={"replication_state": "streaming"}).text


def test_failed_rewind_does_not_prove_a_divergence() -> None:
    problem = why(report("2026-12-01 11:59:50,1 ERROR: Failed to rewind from healthy primary: pg-2"))
    assert not problem.diverged and "journalctl" in problem.log


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (
            'psycopg2.OperationalError: connection to server at "10.0.3.202", port 5432 failed: FATAL:  password '
            'authentication failed for user "rewind"',
            'password authentication failed for user "rewind"',
        ),
        (
            "2026-12-01 11:59:50,1 INFO:  stderr=pg_rewind: error: target server needs to use either data checksums or "
            '"wal_log_hints = on"',
            'pg_rewind: error: target server needs to use either data checksums or "wal_log_hints = on"',
        ),
    ],
)
def test_diverged_member_is_reported_with_the_reason_why_it_is_not_rewound(line: str, error: str) -> None:
    problem = why(report(line, control=replay(0x5000060)))
    assert problem.diverged and problem.text.endswith(f"will not correct that: {error}")


def test_old_log_lines_are_ignored() -> None:
    words = ("LOG:  new timeline 3 forked off current database system timeline 2 before current recovery point 0/5",)
    assert why(report(log=words, age=20)).line
    assert not why(report(log=words, age=40)).line


@pytest.mark.parametrize(("replayed", "diverged"), [(0x5000000, False), (0x5000001, True)])
def test_a_position_beyond_the_fork_is_reported_with_both_timelines(replayed: int, diverged: bool) -> None:
    problem = why(report(control=replay(replayed)))
    assert problem.diverged is diverged
    assert f"timeline 2 at 0/{replayed:X}" in problem.text and "timeline 2 ended at 0/5000000" in problem.text
    assert "pg-2 leads on timeline 3" in problem.text


@pytest.mark.parametrize(("at", "diverged"), [("0/5000000", False), ("0/5000028", True)])
def test_position_of_a_stopped_member_is_read_from_its_control_file(at: str, diverged: bool) -> None:
    control = f"control Latest checkpoint location:           {at}\ncontrol Latest checkpoint's TimeLineID:       2"
    assert why(report(control=control), member=replace(REPLICA, state="stopped")).diverged is diverged


def test_startup_failure_from_a_setting_is_not_divergence() -> None:
    words = "2026-12-01 11:59:57.628 UTC [1956] FATAL:  could not map anonymous shared memory: Cannot allocate memory"
    problem = why(
        report(words, "2026-12-01 11:59:58,650 ERROR: postmaster is not running"),
        member=replace(REPLICA, state="start failed"),
    )
    assert (problem.kind, problem.diverged, problem.is_permanent) == ("start-failed", False, True)
    assert "Cannot allocate memory" in problem.line and "Cannot allocate memory" in str(problem)
    assert "patronictl edit-config 17-main" in problem.remedy


@pytest.mark.parametrize("state", ["running", "start failed"])
def test_full_disk_is_no_divergence_and_has_its_remedy(state: str) -> None:
    line = 'FATAL:  could not write to file "pg_wal/xlogtemp.41": No space left on device'
    usual = "LOG:  invalid record length at 0/50175C0: expected at least 24, got 0"
    problem = why(report(log=(line, usual)), member=replace(REPLICA, state=state))
    assert (
        (problem.kind, problem.diverged) == ("disk-full", False) and line in problem.line and "df -h" in problem.remedy
    )


@pytest.mark.parametrize("state", ["starting", "restarting", "creating replica"])
def test_slow_member_is_not_reported_too_early(state: str) -> None:
    problem = why(report(), member=replace(REPLICA, state=state))
    assert (problem.kind, problem.diverged, problem.is_permanent) == ("busy", False, False)


@pytest.mark.parametrize(
    ("reason", "advised"),
    [
        ('connection to server at "10.0.3.202", port 5433 failed: Connection refused', "connect_address"),
        ('FATAL:  password authentication failed for user "replicator"', "authentication.replication"),
        ("FATAL:  no pg_hba.conf entry for replication connection", "pg_hba"),
    ],
)
def test_connection_failure_lists_the_settings_to_compare(reason: str, advised: str) -> None:
    problem = why(report(log=(f"FATAL:  could not connect to the primary server: {reason}",)))
    assert problem.kind == "cannot-connect" and advised in problem.remedy and not problem.diverged


def test_second_primary_is_reported_as_such() -> None:
    problem = why(report(), own={"role": "primary", "state": "running", "timeline": 4, "xlog": {"location": 0x6000000}})
    assert problem.kind == "second-primary" and "pg-2 is the leader" in problem.text and not problem.diverged


def test_nostream_tag_is_reported_as_intentional() -> None:
    problem = why(report(), member=replace(REPLICA, tags={"nostream": True}, state="in archive recovery"))
    assert (problem.kind, problem.diverged) == ("nostream", False)


def test_removed_wal_is_not_divergence_and_has_a_remedy() -> None:
    words = (
        "FATAL:  could not receive data from WAL stream: ERROR:  requested WAL segment 000000020000000000000005 has "
    )
    problem = why(report(log=(words + "already been removed",)))
    assert (problem.kind, problem.diverged) == ("wal-removed", False) and "reinit 17-main pg-1" in problem.remedy


def test_stopped_patroni_and_foreign_data_directory_are_reported() -> None:
    assert why(report(active="failed")).kind == "patroni-stopped"
    mismatch = "2026-12-01 CRITICAL: system ID mismatch, node pg-1 belongs to a different cluster: 7 != 8"
    problem = why(report(mismatch))
    assert (problem.kind, problem.diverged) == ("other-system", False)


SYSTEM = "7720148257626834492"


def unlisted(printed: str, *, scope: str = "17-main", leads: str = SYSTEM) -> Problem | None:
    control = f"control Database system identifier:           {SYSTEM}\n"
    return why_not_listed("pg-1", told(control + printed), {"patroni": {"scope": scope}}, leads, TOPOLOGY)


def test_masked_unlisted_patroni_is_reported_with_a_remedy() -> None:
    """After a ttl the member is no longer listed, and two of two look healthy."""
    problem = unlisted(report(active="failed masked"))
    assert problem and problem.kind == "patroni-stopped" and "unmask patroni@17-main" in problem.remedy
    stopped_problem = unlisted(report(active="inactive enabled"))
    assert stopped_problem and "unmask" not in stopped_problem.remedy


def test_patroni_that_runs_without_being_listed_says_why() -> None:
    problem = unlisted(report("2026-12-17 ERROR: Failed to get list of machines from http://e1:2379/v3"))
    assert problem and problem.kind == "etcd-unreached" and "Failed to get list of machines" in problem.line


def test_data_of_another_system_is_reported_whether_its_patroni_still_runs_or_not() -> None:
    control = "control Database system identifier:           8\n"
    failed_report = told(control + report(active="failed enabled"))
    problem = why_not_following(REPLICA, "pg-1", LEADER, failed_report, {}, HISTORY, TOPOLOGY, SYSTEM)
    assert (problem.kind, problem.diverged) == ("other-system", False)
    listed_no_more = unlisted(report(active="failed enabled"), leads="7")
    assert listed_no_more and listed_no_more.kind == "other-system"


def test_unconfigured_or_foreign_node_is_not_reported_as_missing() -> None:
    assert unlisted(report(active="inactive disabled"), leads="7") is None
    assert unlisted(report(), scope="17-dr") is None


def test_unresponsive_or_undiagnosed_node_is_not_reported_as_diverged() -> None:
    assert not why_not_following(REPLICA, "pg-1", LEADER, None, {}, HISTORY, TOPOLOGY).diverged
    assert why(report()).kind == "not-following"


def test_unreadable_wal_is_reported_instead_of_patronis_error() -> None:
    words = "LOG:  invalid magic number 0000 in WAL segment 000000020000000000000004, LSN 0/4690000, offset 6881280"
    problem = why(report("2026-12-01 11:59:57,039 ERROR: Exception when working with leader", log=(words,)))
    assert (problem.kind, problem.diverged) == ("not-following", False) and words in problem.line


def test_same_problem_on_several_nodes_is_reported_once() -> None:
    refusals = [Problem("rest-protected", node, "the REST API refuses changes") for node in NAMES]
    lines = listed([Problem("paused", None, "the cluster is paused"), *refusals, Problem("nostream", "pg-1", "so")])
    assert lines == ["the cluster is paused", "pg-1, pg-2 and pg-3: the REST API refuses changes", "pg-1: so"]


@pytest.mark.parametrize("broken", ["", "now", "now x y", "journal", "log", "control", "unit", "\0", "now 1 2026"])
def test_truncated_node_report_is_parsed(broken: str) -> None:
    assert read("pg-1", broken, TOPOLOGY).lines == ()


# Why there is no leader.

NAMES = ("pg-1", "pg-2", "pg-3")


def nobody(
    members: Mapping[str, Member],
    *,
    config: Mapping[str, Any] | None = None,
    sync: object = None,
    paused: bool = False,
    states: Mapping[str, str] | None = None,
    reports: Mapping[str, NodeReport] | None = None,
) -> dict[str, Problem]:
    now = {**dict.fromkeys(NAMES, "running"), **(states or {})}
    problems = why_nobody_leads(
        Cluster("17-main", tuple(members.values()), paused),
        members,
        now,
        reports or {},
        Settings.from_config(config or {}),
        json.dumps(sync),
        TOPOLOGY,
    )
    return {problem.kind: problem for problem in problems}


def replicas(*names: str, **changed: Any) -> dict[str, Member]:
    return {name: replace(REPLICA, name=name, **changed) for name in names}


def test_nofailover_on_all_is_reported_with_its_members() -> None:
    problems = nobody(replicas("pg-2", "pg-3", tags={"nofailover": True}), states={"pg-1": "stopped"})
    tag = problems["no-leader-nofailover"]
    assert "nofailover" in tag.text and "pg-2 and pg-3" in tag.text and tag.is_permanent
    assert "pg-1" in problems["no-leader-node"].text
    assert "no-leader-nofailover" in nobody(replicas(*NAMES, tags={"failover_priority": 0}))


def test_eligible_candidate_is_not_reported() -> None:
    assert nobody(replicas(*NAMES)) == {}
    mixed_problems = nobody({**replicas("pg-1", tags={"nofailover": True}), **replicas("pg-2", "pg-3")})
    assert not mixed_problems["no-leader-nofailover"].is_permanent, "an election may be going on"


def test_excessive_lag_on_all_replicas_is_reported_with_the_limit() -> None:
    late = nobody(replicas(*NAMES, lag_bytes=200), config={"maximum_lag_on_failover": 100})
    assert "maximum_lag_on_failover" in late["no-leader-lag"].text and "100" in late["no-leader-lag"].text
    assert nobody(replicas(*NAMES, lag_bytes=100), config={"maximum_lag_on_failover": 100}) == {}
    assert nobody(replicas(*NAMES, lag_bytes=200), config={"maximum_lag_on_failover": "x"}) == {}


def test_synchronous_mode_with_nobody_in_sync_is_reported() -> None:
    sync = {"leader": "pg-1", "sync_standby": None}
    strict = {"synchronous_mode": True}
    problems = nobody(replicas("pg-2", "pg-3"), config=strict, sync=sync, states={"pg-1": "stopped"})
    assert "pg-2 and pg-3" in problems["no-leader-sync"].text and "pg-1" in problems["no-leader-sync"].text
    two_standbys = {"leader": "pg-1", "sync_standby": "pg-2,pg-3"}
    assert "no-leader-sync" not in nobody(replicas("pg-2", "pg-3"), config=strict, sync=two_standbys)
    assert "no-leader-sync" not in nobody(replicas("pg-2"), config={"synchronous_mode": "quorum"}, sync=sync)
    odd: object
    for odd in (None, [], "x", {"leader": None}, {"leader": 7}):
        assert "no-leader-sync" not in nobody(replicas("pg-2"), config=strict, sync=odd)


def test_pause_is_the_only_reported_cause_and_has_a_remedy() -> None:
    problems = nobody(replicas(*NAMES, tags={"nofailover": True}), paused=True)
    assert list(problems) == ["paused"] and "patronictl resume 17-main" in problems["paused"].remedy


def test_postgresql_that_does_not_start_anywhere_is_reported_with_its_line() -> None:
    words = "2026-12-01 11:59:57.628 UTC [1956] PANIC:  could not locate a valid checkpoint record at 0/5000028"
    problems = nobody(replicas(*NAMES, state="start failed"), reports={"pg-1": told(report(words))})
    assert "PostgreSQL" in problems["no-leader-postgres"].text and "checkpoint" in str(problems["no-leader-postgres"])


def test_missing_leader_is_explained_by_patronis_log() -> None:
    log = told(report("2026-12-01 11:59:57 INFO: My timeline 2 is behind last known cluster timeline 3"))
    assert "behind" in nobody(replicas(*NAMES), reports={"pg-1": log})["no-leader-timeline"].line
    stopped_reports = {"pg-3": replace(log, active="inactive")}
    assert "pg-3" in nobody(replicas(*NAMES), reports=stopped_reports)["no-leader-patroni"].text


def test_an_error_from_before_the_last_stop_is_no_failed_start() -> None:
    earlier, stopped_reports = (
        report(log=('FATAL:  role "x" does not exist',), age=30),
        replace(REPLICA, state="stopped"),
    )
    then = report(log=("LOG:  received fast shutdown request",)).splitlines()[-1]
    assert why(f"{earlier}\n{then}", member=stopped_reports).kind != "start-failed"
