"""A member has diverged only if its position or the leader's WAL proves it: ``heal`` rebuilds it.

Every other problem has its own kind, its own evidence and its own remedy.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any

import pytest

from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.suggested_commands import program
from labhelpers.lab.clients.patroni_responses import HistoryLine
from labhelpers.lab.cluster import Member
from labhelpers.lab.diagnosis.divergence import ReplayedPosition, present_end, with_foreign_wal
from labhelpers.lab.diagnosis.members import why_not_following, why_not_listed
from labhelpers.lab.diagnosis.node_reports import LogLine, NodeReport
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.nodes.topology import load_topology

pytestmark = pytest.mark.usefixtures("english")

TOPOLOGY = load_topology("test-unit")
LEADER = Member("pg-2", "leader", "running", 3)
REPLICA = Member("alpha", "replica", "running", 2, node="pg-1")
HISTORY = [HistoryLine(1, 0x1000000, "", None, None), HistoryLine(2, 0x5000000, "", None, None)]
HISTORY.append(HistoryLine(3, 0x7000000, "", None, None))
SYSTEM_ID = "7720148257626834492"
CONFIG_FILE = "/etc/patroni/17-main.yml"
LOG_FILE = "postgresql.log"

FORKED = "LOG:  new timeline 3 forked off current database system timeline 2 before current recovery point 0/5000060"
WAL_REMOVED = "ERROR:  requested WAL segment 000000020000000000000005 has already been removed"
END_OF_WAL = "LOG:  invalid record length at 0/4000060: expected at least 24, got 0"
OTHER_SYSTEM = "CRITICAL: system ID mismatch, node pg-1 belongs to a different cluster: 7 != 8"
DISK_FULL = 'FATAL:  could not write to file "pg_wal/xlogtemp.41": No space left on device'
NO_MEMORY = "FATAL:  could not map anonymous shared memory: Cannot allocate memory"
NO_CONNECTION = "FATAL:  could not connect to the primary server: "
NO_SLOT = 'FATAL:  could not start WAL streaming: ERROR:  replication slot "alpha" does not exist'
NO_ETCD = "ERROR: Failed to get list of machines from http://e1:2379/v3"


def report_with(line: str = "", system_id: str = SYSTEM_ID, **service: Any) -> NodeReport:
    lines = (LogLine(LOG_FILE, 3, line),) if line else ()
    return NodeReport("pg-1", lines=lines, control={"Database system identifier": system_id}, **service)


def diagnose(
    report: NodeReport | None, member: Member = REPLICA, status: Mapping[str, Any] | None = None, **options: bool
) -> Problem:
    return why_not_following(member, "pg-1", LEADER, report, status or {}, HISTORY, TOPOLOGY, SYSTEM_ID, **options)


def replayed(timeline: int, position: int, line: str = "") -> NodeReport:
    return replace(report_with(line), replayed=(timeline, position))


# Divergence


@pytest.mark.parametrize(
    ("report", "has_diverged", "positions"),
    [
        (replayed(2, 0x5000000), False, "timeline 2 at 0/5000000; {leader}, and timeline 2 ended at 0/5000000"),
        (replayed(2, 0x5000001), True, "timeline 2 at 0/5000001; {leader}, and timeline 2 ended at 0/5000000"),
        (replayed(1, 0x2000000), True, "timeline 1 at 0/2000000; {leader}, and timeline 1 ended at 0/1000000"),
        (replayed(3, 0x7000000), False, "timeline 3 at 0/7000000; {leader} too, at 0/7000000"),
        (replayed(3, 0x7000001), True, "timeline 3 at 0/7000001; {leader} too, at 0/7000000"),
        (replayed(4, 0x9000000), True, "timeline 4 at 0/9000000; {leader}"),
        (report_with(), False, "timeline 2; {leader}, and timeline 2 ended at 0/5000000"),
    ],
)
def test_member_beyond_the_end_of_its_timeline_has_diverged(
    report: NodeReport, has_diverged: bool, positions: str
) -> None:
    problem = diagnose(report)
    assert problem.diverged is has_diverged
    assert problem.text.endswith(positions.format(leader="pg-2 leads on timeline 3"))


@pytest.mark.parametrize("report", [replayed(3, 0x6000000), report_with()], ids=["has followed", "does not answer"])
def test_timeline_that_patroni_has_cached_proves_nothing(report: NodeReport) -> None:
    assert not diagnose(report, status={"timeline": 2, "xlog": {"replayed_location": 0x6000000}}).diverged


def test_member_that_was_rewound_to_the_leaders_insert_position_has_not_diverged() -> None:
    control = {"Min recovery ending loc's timeline": "3", "Minimum recovery ending location": "0/7000100"}
    assert not diagnose(NodeReport("pg-1", control=control), replace(REPLICA, state="starting")).diverged


@pytest.mark.parametrize("line", [WAL_REMOVED, FORKED])
def test_no_copy_is_advised_for_a_failed_attempt_once_the_member_receives_wal(line: str) -> None:
    assert "reinit" in diagnose(report_with(line)).remedy
    assert not diagnose(report_with(line), receives_wal=True).remedy


def test_unknown_timelines_do_not_prove_divergence() -> None:
    member, leader = replace(REPLICA, timeline=None), replace(LEADER, timeline=None)
    problem = why_not_following(member, "pg-1", leader, report_with(), {}, HISTORY, TOPOLOGY)
    assert not problem.diverged and problem.text.endswith("timeline ?; pg-2 leads on timeline ?")


def test_position_of_a_stopped_member_comes_from_its_control_file() -> None:
    control = {"Min recovery ending loc's timeline": "1", "Minimum recovery ending location": "0/2000000"}
    problem = diagnose(NodeReport("pg-1", control=control))
    assert problem.diverged and "timeline 1 at 0/2000000" in problem.text


@pytest.mark.parametrize(
    ("line", "position", "has_foreign_wal"),
    [(FORKED, 0x6000000, False), ("", 0x6000000, False), (END_OF_WAL, 0x4000000, True)],
    ids=["position and log line", "position", "the leader's WAL"],
)
def test_each_proof_of_divergence_leads_to_a_reinit(line: str, position: int, has_foreign_wal: bool) -> None:
    problem = diagnose(replayed(2, position, line), has_foreign_wal=has_foreign_wal)
    difference = ", where the leader's WAL differs" if has_foreign_wal else ""
    text = (
        f"it has diverged from the leader: timeline 2 at 0/{position:X}{difference}; "
        "pg-2 leads on timeline 3, and timeline 2 ended at 0/5000000"
    )
    remedy = f"{program()} heal --lab test-unit keeps its old data and copies the leader; "
    remedy += "patronictl reinit 17-main alpha deletes the old data"
    assert problem == Problem("diverged", "pg-1", text, LOG_FILE if line else "", line, remedy, diverged=True)


def test_replica_stopped_before_its_first_restartpoint_after_failover_has_not_diverged() -> None:
    """A replica that has followed a failover, and is stopped before its next restartpoint."""
    control = {
        "Latest checkpoint's TimeLineID": "2",
        "Latest checkpoint location": "0/4000000",
        "Min recovery ending loc's timeline": "3",
        "Minimum recovery ending location": "0/6000000",
    }
    assert not diagnose(NodeReport("pg-1", control=control), replace(REPLICA, state="stopped")).diverged


@pytest.mark.parametrize(("timelines", "has_diverged"), [((1, 3), True), ((3,), False), ((1,), False)])
def test_timeline_absent_from_the_leaders_history_proves_divergence_only_if_it_is_complete(
    timelines: tuple[int, ...], has_diverged: bool
) -> None:
    history = [line for line in HISTORY if line.timeline in timelines]
    problem = why_not_following(REPLICA, "pg-1", LEADER, replayed(2, 0x2000000), {}, history, TOPOLOGY)
    assert problem.diverged is has_diverged


def test_latest_attempt_to_connect_outweighs_an_earlier_line_about_divergence() -> None:
    lines = (LogLine(LOG_FILE, 20, FORKED), LogLine(LOG_FILE, 2, NO_CONNECTION + "password authentication failed"))
    assert diagnose(NodeReport("pg-1", lines=lines)).kind == "cannot-connect"


# Problems that are not divergence


def assert_problem(problem: Problem | None, kind: str, line: str, lasts: bool, text: str, remedy: str) -> None:
    """``text`` and ``remedy`` are patterns, in which ``*`` stands for any wording."""
    assert problem is not None
    assert (problem.kind, problem.node, problem.diverged, problem.is_permanent) == (kind, "pg-1", False, lasts)
    assert (problem.log, problem.line) == (LOG_FILE if line else "", line)
    for actual, pattern in ((problem.text, text), (problem.remedy, remedy)):
        assert fnmatchcase(actual, pattern)


@pytest.mark.parametrize(
    ("kind", "line", "state", "lasts", "text", "remedy"),
    [
        ("wal-removed", WAL_REMOVED, "running", True, "it lacks WAL *It has not diverged*", "*reinit 17-main alpha"),
        ("disk-full", DISK_FULL, "running", True, "its disk is full*", "free disk space (df -h)*"),
        ("start-failed", NO_MEMORY, "stopped", True, "its PostgreSQL does not start*", "correct *config 17-main)*"),
        ("busy", "", "creating replica", False, "it is being copied*", ""),
        ("not-following", NO_SLOT, "running", False, "running, not streaming from pg-2; timeline 2*", ""),
        ("not-following", "", "stopped", False, "stopped, not streaming from pg-2; timeline 2*", ""),
    ],
)
def test_replication_failure_other_than_divergence_is_diagnosed_from_log_and_state(
    kind: str, line: str, state: str, lasts: bool, text: str, remedy: str
) -> None:
    assert_problem(diagnose(report_with(line), replace(REPLICA, state=state)), kind, line, lasts, text, remedy)


@pytest.mark.parametrize(
    ("reason", "remedy"),
    [
        ("Connection refused", f"on pg-2, compare postgresql.connect_address in {CONFIG_FILE} *ss -ltn"),
        ("password authentication failed", f"compare *.replication in {CONFIG_FILE} with the role on pg-2*"),
        ("no password supplied", f"compare *.replication in {CONFIG_FILE} with the role on pg-2*"),
        ("no pg_hba.conf entry", "allow * in postgresql.pg_hba *"),
        ("Connection timed out", "check the network and the firewall *"),
        ("number of requested standby connections exceeds max_wal_senders", "*raise max_wal_senders *"),
        ("permission denied to start WAL sender", "*LOGIN REPLICATION"),
        ("SSL error: sslv3 alert certificate expired", "a certificate has expired*"),
        ("a reason of another kind", ""),
    ],
)
def test_failed_connection_names_the_settings_to_compare(reason: str, remedy: str) -> None:
    line = NO_CONNECTION + reason
    assert_problem(diagnose(report_with(line)), "cannot-connect", line, False, "it can't connect * pg-2", remedy)


def test_unresponsive_node_has_not_diverged_whatever_else_suggests_it() -> None:
    problem = diagnose(None, has_foreign_wal=True)
    assert_problem(problem, "node-silent", "", False, "running, and the node does not answer", "")


def test_nostream_tag_is_reported_with_its_file() -> None:
    problem = diagnose(report_with(), replace(REPLICA, tags={"nostream": True}))
    remedy = f"on pg-1, remove this tag from {CONFIG_FILE}*systemctl reload patroni@17-main"
    assert_problem(problem, "nostream", "", True, "it does not stream *nostream*", remedy)


def test_only_a_running_primary_is_a_second_primary() -> None:
    problem = diagnose(report_with(), status={"role": "primary", "state": "running"})
    assert_problem(problem, "second-primary", "", False, "it accepts writes too, although pg-2 *", "")
    for role, state in (("primary", "stopped"), ("replica", "running")):
        assert diagnose(report_with(), status={"role": role, "state": state}).kind == "not-following"


def diagnose_unlisted(report: NodeReport, system_id: str = SYSTEM_ID) -> Problem | None:
    return why_not_listed("pg-1", report, {}, system_id, TOPOLOGY)


@pytest.mark.parametrize(
    ("enabled", "text", "remedy"),
    [
        ("enabled", "Patroni does not run (failed)", "systemctl start patroni@17-main"),
        ("masked", "Patroni does not run * masked", "systemctl unmask patroni@17-main; *--now patroni@17-main"),
    ],
)
def test_stopped_patroni_is_started_before_anything_is_deleted(enabled: str, text: str, remedy: str) -> None:
    report = report_with(FORKED, active="failed", enabled=enabled)
    for problem in (diagnose(report), diagnose_unlisted(report)):
        assert_problem(problem, "patroni-stopped", "", True, text, remedy)


def test_disabled_member_endangers_a_failover_and_is_advised_to_enable_its_service() -> None:
    report = report_with(active="inactive", enabled="disabled")
    for problem in (diagnose(report), diagnose_unlisted(report)):
        assert_problem(problem, "patroni-stopped", "", True, "* is disabled*", "systemctl enable --now patroni@17-main")
        assert problem and problem.endangers_failover


@pytest.mark.parametrize(("system_id", "has_other_scope"), [("", False), ("8", False), (SYSTEM_ID, True)])
def test_disabled_node_that_is_not_a_member_endangers_nothing(system_id: str, has_other_scope: bool) -> None:
    report = report_with("", system_id, active="inactive", enabled="disabled", has_other_scope=has_other_scope)
    assert not any(problem and problem.endangers_failover for problem in (diagnose(report), diagnose_unlisted(report)))


@pytest.mark.parametrize(("line", "enabled"), [("", "enabled"), (OTHER_SYSTEM, "masked")])
def test_data_of_another_instance_is_never_overwritten(line: str, enabled: str) -> None:
    report = report_with(line, system_id="8", enabled=enabled)
    for problem in (diagnose(report, has_foreign_wal=True), diagnose_unlisted(report)):
        assert_problem(problem, "other-system", line, True, "its data belongs to another PostgreSQL *", "stop its *")


@pytest.mark.parametrize(("system_id", "kind"), [(SYSTEM_ID, "not-following"), ("", "other-system")])
def test_system_identifier_outweighs_a_log_line(system_id: str, kind: str) -> None:
    assert diagnose(report_with(OTHER_SYSTEM, system_id)).kind == kind


@pytest.mark.parametrize("line", ["", "ERROR: Exception when working with leader"])
def test_unlisted_running_patroni_gets_a_hint_to_its_journal(line: str) -> None:
    problem = diagnose_unlisted(report_with(line))
    assert_problem(
        problem, "not-listed", "", False, "its Patroni runs, *not list it", "journalctl -u patroni@17-main *"
    )


@pytest.mark.parametrize("line", [NO_ETCD, NO_MEMORY, "ERROR: Exception when working with leader"])
def test_unrelated_error_is_not_why_a_running_replica_does_not_stream(line: str) -> None:
    problem = diagnose(report_with(line))
    assert (problem.kind, problem.line) == ("not-following", "")


@pytest.mark.parametrize("line", [NO_CONNECTION + "password authentication failed", NO_MEMORY, NO_SLOT, DISK_FULL])
def test_error_from_before_patronis_restart_is_not_the_cause(line: str) -> None:
    report = NodeReport("pg-1", lines=(LogLine(LOG_FILE, 10, line),), started_seconds=4)
    problem = diagnose(report, replace(REPLICA, state="stopped"))
    assert (problem.kind, problem.line) == ("not-following", "")


def test_fatal_line_is_quoted_while_there_is_a_leader() -> None:
    report = report_with(
        "CRITICAL: Can't start; there is already a node named 'pg-2'", active="failed", enabled="enabled"
    )
    for problem in (diagnose(report), diagnose_unlisted(report), diagnose_unlisted(replace(report, control={}))):
        assert problem and "already a node named" in problem.line


def test_unit_and_file_are_named_after_the_instance() -> None:
    member, other = replace(REPLICA, tags={"nostream": True}), TOPOLOGY.for_instance("17-other", 5433)
    problem = why_not_following(member, "pg-1", LEADER, report_with(), {}, HISTORY, other)
    assert "/etc/patroni/17-other.yml" in problem.remedy and "patroni@17-other" in problem.remedy


@pytest.mark.parametrize(("node_system_id", "leader_system_id"), [("", SYSTEM_ID), (SYSTEM_ID, ""), ("", "")])
def test_system_id_mismatch_is_not_reported_if_either_identifier_is_unknown(
    node_system_id: str, leader_system_id: str
) -> None:
    assert diagnose_unlisted(report_with(system_id=node_system_id, enabled="enabled"), leader_system_id) is None


# The leader's WAL

SEGMENT_BYTES = 16 * 1024 * 1024


def wal_record(lsn: str, description: str = "INSERT off: 1") -> str:
    """A line of pg_waldump."""
    return f"rmgr: XLOG len (rec/tot): 114/ 114, tx: 0, lsn: {lsn}, prev 0/04FFFFC8, desc: {description}\n"


@pytest.mark.parametrize(
    ("position", "redo", "record", "is_missing"),
    [
        pytest.param(0x5000100, None, wal_record("0/05000100"), False, id="a record begins there"),
        pytest.param(0x5000100, None, wal_record("0/05000101"), True, id="inside a record"),
        pytest.param(0x5000000, None, wal_record("0/05000028"), False, id="after a segment's header"),
        pytest.param(0x5000000, None, wal_record("0/05000030"), True, id="beyond a segment's header"),
        pytest.param(0x50001A0, 0x5000100, wal_record("0/050001A0", "CHECKPOINT redo 0/5000100;"), False, id="same"),
        pytest.param(0x50001A0, 0x5000100, wal_record("0/050001A0", "CHECKPOINT redo 0/5000108;"), True, id="redo"),
        pytest.param(0x50001A0, 0x5000100, wal_record("0/050001B0", "CHECKPOINT redo 0/5000100;"), True, id="moved"),
    ],
)
def test_leader_must_have_a_matching_record_at_the_replicas_position(
    position: int, redo: int | None, record: str, is_missing: bool
) -> None:
    assert ReplayedPosition("pg-3", position, SEGMENT_BYTES, redo).is_missing(record) is is_missing


def test_leaders_current_lsn_is_taken_as_the_end_of_its_current_timeline() -> None:
    assert present_end({"timeline": 3, "xlog": {"location": 200}}) == [HistoryLine(3, 200, "", None, None)]
    assert present_end({"xlog": {"location": 200}}) == []


class ScriptedNodes:
    """Answers each command with these WAL records, one for each position."""

    def __init__(self, *records: str) -> None:
        self.output = "".join(f"=====wal\n{record}" for record in records)
        self.scripts: dict[str, str] = {}

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        assert timeout > 0
        self.scripts.update(dict.fromkeys(names, command))
        return [CommandResult(name, command, 0, self.output, "", 0.1) for name in names]


def wal_report(
    segment_bytes: str = str(SEGMENT_BYTES), checkpoint: str = "", redo: str = "", position: int | None = None
) -> NodeReport:
    labels = "Bytes per WAL segment", "Latest checkpoint location", "Latest checkpoint's REDO location"
    values = segment_bytes, checkpoint, redo
    control = {label: value for label, value in zip(labels, values, strict=True) if value}
    return NodeReport("", control=control, replayed=(3, position) if position else None)


@pytest.mark.parametrize(
    "report",
    [
        pytest.param(wal_report("", position=0x5000100), id="no control file"),
        pytest.param(wal_report("0", position=0x5000100), id="damaged control file"),
        pytest.param(wal_report(checkpoint="0/5000100"), id="no redo position"),
        pytest.param(wal_report(), id="no position"),
    ],
)
def test_replica_without_a_known_position_is_not_examined(report: NodeReport) -> None:
    nodes = ScriptedNodes(wal_record("0/09000000"))
    assert with_foreign_wal(nodes, "pg-2", 3, {"pg-3": report}, TOPOLOGY) == set()
    assert nodes.scripts == {}


def test_only_the_replica_whose_wal_differs_has_diverged() -> None:
    nodes = ScriptedNodes(wal_record("0/05000100"), wal_record("0/05000240"))
    reports = {"pg-1": wal_report(position=0x5000100), "pg-3": wal_report(position=0x5000200)}
    assert with_foreign_wal(nodes, "pg-2", 3, reports, TOPOLOGY) == {"pg-3"}


def test_wal_is_read_on_the_leader_from_the_segment_that_holds_the_position() -> None:
    """With 16 MB segments, 3/2A000100 is in the file TIMELINE 00000003 0000002A."""
    nodes = ScriptedNodes()
    with_foreign_wal(nodes, "pg-2", 3, {"pg-3": wal_report(checkpoint="3/2A000100", redo="3/2A000028")}, TOPOLOGY)
    [(node, script)] = nodes.scripts.items()
    assert node == "pg-2"
    assert "????????000000030000002A" in script and "pg_waldump -s 3/2A000100 " in script
    assert "echo '=====wal'" in script.splitlines() and script.splitlines()[-1] == "exit 0"
