"""Diagnosis of the whole cluster: the choice of replicas to inspect, and the problems found."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from labhelpers.common.errors import EtcdRefusedError, EtcdUnreachableError, PostgresUnreachableError
from labhelpers.common.output_buffer import CommandResult
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import Problem, diagnose, pending_restarts
from labhelpers.lab.nodes.topology import load_topology
from tests.support import scripted_lab

TOPOLOGY = load_topology("test-unit")
STREAMING = Cluster(
    "17-main",
    (
        Member("pg-1", "leader", "running", 3),
        *(Member(name, "replica", "streaming", 3, 0) for name in ("pg-2", "pg-3")),
    ),
)


class Nodes:
    def __init__(self, replayed: str = "") -> None:
        self.asked: list[str] = []
        self.report = f"unit active enabled\nsetting replayed {replayed}\n"

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        self.asked += names
        return [CommandResult(name, command, 0, self.report, "", 0.1) for name in names]


def examined(
    replayed: int,
    nodes: Nodes,
    fed: Sequence[str] = ("pg-2", "pg-3"),
    silent: str = "",
    cluster: Cluster = STREAMING,
    last_leader: str | None = "pg-1",
) -> list[Problem]:
    """Return the problems for this replay position of ``pg-3``; the leader is at 200 and streams to ``fed``."""
    xlog = {"pg-1": {"location": 200}, "pg-2": {"replayed_location": 200}, "pg-3": {"replayed_location": replayed}}

    def status(node: str) -> dict[str, Any]:
        senders = [{"application_name": name, "state": "streaming"} for name in fed if node == "pg-1"]
        if node == silent:
            return {}
        return {"state": "running", "timeline": 3, "xlog": xlog[node], "replication": senders}

    patroni = SimpleNamespace(
        node_status=status, refusal=lambda *_: None, config=lambda *_: {}, known_leader=lambda: last_leader
    )
    states = dict.fromkeys(TOPOLOGY.postgres, "running")
    etcd = SimpleNamespace(alarms=list)
    problems = diagnose(cluster, cast(Patroni, patroni), cast(Etcd, etcd), nodes, states, TOPOLOGY)
    return [problem for problem in problems if problem.node]


def test_streaming_replica_that_is_ahead_of_its_leader_has_diverged() -> None:
    [problem] = examined(300, Nodes("0/12C 7|3|0/12C|postgres"))
    assert problem.diverged and problem.node == "pg-3"
    assert "timeline 3 at 0/12C; pg-1 leads on timeline 3 too, at 0/C8" in problem.text


@pytest.mark.parametrize("last_leader", ["pg-2", None])
def test_replica_is_not_compared_with_a_leader_that_has_lost_the_key_meanwhile(last_leader: str | None) -> None:
    [problem] = examined(300, Nodes("0/12C 7|3|0/12C|postgres"), last_leader=last_leader)
    assert (problem.kind, problem.node, problem.remedy) == ("leader-unconfirmed", "pg-1", "")


@pytest.mark.parametrize(("timeline", "kinds"), [(3, []), (2, ["not-following"])])
def test_former_timeline_in_the_dcs_is_no_problem_once_the_replica_has_followed(
    timeline: int, kinds: list[str]
) -> None:
    cluster = replace(STREAMING, members=(*STREAMING.members[:2], Member("pg-3", "replica", "streaming", 2, 0)))
    problems = examined(200, Nodes(f"0/C8 7|{timeline}|0/C8|postgres"), cluster=cluster)
    assert [problem.kind for problem in problems] == kinds


@pytest.mark.parametrize(("replayed", "asked"), [(200, []), (100, ["pg-3", "pg-1"])], ids=["has all", "lags"])
def test_streaming_replica_that_only_lags_is_no_problem(replayed: int, asked: list[str]) -> None:
    nodes = Nodes()
    assert examined(replayed, nodes) == []
    assert nodes.asked == asked


class Logs(Nodes):
    """The members print ``printed``; the etcd members print nothing."""

    def __init__(self, printed: str) -> None:
        super().__init__()
        self.printed = printed

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        return [
            CommandResult(name, command, 0, self.printed if name.startswith("pg") else "", "", 0.1) for name in names
        ]


class SmallEtcd(Etcd):
    """Three that agree, or that refuse everybody with these words."""

    def __init__(self, refusal: str = "") -> None:
        super().__init__(TOPOLOGY)
        self.refusal = refusal

    def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = 0) -> dict[str, Any]:
        if self.refusal:
            raise EtcdRefusedError(node, self.refusal)
        return {"header": {"cluster_id": "1", "member_id": node[1:]}, "leader": "1"}


NOW = "now 1796126400.0 +0000\n"
REFUSED = (
    f"unit active enabled\n{NOW}log 2026-12-01 11:59:57.000 UTC [9] postgres@postgres FATAL:  no pg_hba.conf entry for "
    'host "[local]", user "postgres", database "postgres", no encryption\n'
)
BROKEN = f"unit failed enabled\n{NOW}journal 1796126397.0 pg-1 patroni[9]: yaml.parser.ParserError: while parsing\n"


REMOVED = (
    f"unit active enabled\n{NOW}log 2026-12-01 11:59:58.000 UTC [9] FATAL:  could not receive data from WAL stream: "
    "ERROR:  requested WAL segment 000000030000000000000005 has already been removed\n"
)


def test_replica_that_is_listed_as_streaming_and_asks_for_removed_wal_is_found() -> None:
    [problem] = examined(100, Logs(REMOVED), fed=["pg-2"])
    assert (problem.kind, problem.node) == ("wal-removed", "pg-3")


def test_removed_wal_message_is_ignored_once_the_replica_receives_wal() -> None:
    assert examined(100, Logs(REMOVED)) == []
    assert examined(200, Nodes(), fed=["pg-2"]) == []


def test_patroni_that_has_exited_says_why_while_the_dcs_still_lists_it_as_streaming() -> None:
    [problem] = examined(200, Logs(BROKEN), fed=["pg-2"], silent="pg-3")
    assert (problem.kind, problem.node) == ("patroni-stopped", "pg-3")


def why(cluster: Cluster | None, printed: str, etcd: Etcd | None = None) -> list[Problem]:
    patroni = SimpleNamespace(node_status=lambda _: None, refusal=lambda *_: None, config=lambda *_: {})
    patroni.known_leader = lambda: "pg-1"
    states = dict.fromkeys(TOPOLOGY.names, "running")
    return diagnose(cluster, cast(Patroni, patroni), etcd or SmallEtcd(), Logs(printed), states, TOPOLOGY)


def test_failed_pre_promote_script_is_reported_once_for_a_leaderless_cluster() -> None:
    failing = f"unit active enabled\n{NOW}journal 1796126397.0 pg-2 patroni[9]: INFO: the pre-promote script failed\n"

    class OneFails(Nodes):
        def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
            return [CommandResult(name, command, 0, failing if name == "pg-2" else "", "", 0.1) for name in names]

    cluster = Cluster("17-main", tuple(Member(name, "replica", "running", 3, 0) for name in TOPOLOGY.postgres))
    patroni = SimpleNamespace(refusal=lambda *_: None, config=lambda *_: {})
    states = dict.fromkeys(TOPOLOGY.names, "running")
    problems = diagnose(cluster, cast(Patroni, patroni), SmallEtcd(), OneFails(), states, TOPOLOGY)
    assert [(problem.kind, problem.node) for problem in problems] == [("pre-promote", "pg-2")]


def test_leaderless_cluster_is_explained_from_member_logs() -> None:
    headless = Cluster("17-main", tuple(Member(name, "replica", "running") for name in TOPOLOGY.postgres))
    problems = why(headless, REFUSED)
    assert [(problem.kind, problem.node, problem.prevents_leader) for problem in problems] == [
        ("own-login", name, True) for name in TOPOLOGY.postgres
    ]


def test_patroni_down_on_all_nodes_is_explained_from_its_log() -> None:
    assert {(problem.kind, problem.is_permanent) for problem in why(None, BROKEN)} == {("patroni-stopped", True)}


def test_etcd_refusing_all_clients_is_reported_as_the_root_cause() -> None:
    [message] = {str(problem) for problem in why(None, BROKEN, SmallEtcd("CommonName of client will be ignored"))}
    assert "refuses" in message and "CommonName" in message


def test_only_etcd_is_diagnosed_before_patroni_is_set_up() -> None:
    assert why(None, "unit inactive disabled\n") == []
    assert {problem.kind for problem in why(None, "unit inactive disabled\n", SmallEtcd("no"))} == {"etcd-refuses"}


def test_member_that_holds_the_leader_key_and_is_not_promoted_says_why() -> None:
    line = "journal 1796126397.0 pg-1 patroni[9]: INFO: pre_promote script `/bin/false` exited with 1"
    problems = why(STREAMING, f"unit active enabled\n{NOW}{line}\n")
    assert [problem.node for problem in problems if problem.kind == "pre-promote"] == ["pg-1"]


def test_diagnosis_of_a_leaderless_cluster_reports_a_log_level_that_hides_the_cause() -> None:
    headless = Cluster("17-main", tuple(Member(name, "replica", "running") for name in TOPOLOGY.postgres))
    problems = why(headless, f"unit active enabled\n{NOW}setting log.level ERROR\n")
    assert any("can't be read: log.level is ERROR" in problem.text for problem in problems)


def test_patroni_that_answers_outside_its_failed_unit_is_not_called_stopped() -> None:
    assert examined(200, Logs(BROKEN), fed=["pg-2"]) == []


@pytest.mark.parametrize("listed", [2, 3], ids=["not listed", "listed"])
def test_node_that_accepts_writes_beside_the_leader_is_reported_although_its_patroni_is_gone(listed: int) -> None:
    members = (*STREAMING.members[:2], Member("pg-3", "replica", "running", 3))
    problems = why(Cluster(TOPOLOGY.scope, members[:listed]), "unit failed enabled\nsetting in_recovery f\n")
    assert [problem.node for problem in problems if problem.kind == "second-primary"] == ["pg-3"]


def test_diagnosis_reports_each_node_that_does_not_answer() -> None:
    class TwoMembers(SmallEtcd):
        def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = 0) -> dict[str, Any]:
            if node == "e3":
                raise EtcdUnreachableError(node, "timed out")
            return super()._ask(node, call, body)

    nodes = scripted_lab.lab({"e3": (None, "", ""), "pg-3": (None, "", "")}).nodes
    patroni = SimpleNamespace(node_status=lambda _: None, refusal=lambda *_: None, config=lambda *_: {})
    cluster, states = Cluster(TOPOLOGY.scope, STREAMING.members[:2]), dict.fromkeys(TOPOLOGY.names, "running")
    problems = diagnose(cluster, cast(Patroni, patroni), TwoMembers(), nodes, states, TOPOLOGY)
    assert [(problem.kind, problem.node) for problem in problems] == [("node-silent", "e3"), ("node-silent", "pg-3")]


@pytest.mark.parametrize(("state", "is_advised"), [("streaming", True), ("start failed", False)])
def test_pending_restart_is_not_advised_while_another_member_does_not_start(state: str, is_advised: bool) -> None:
    members = Member("pg-1", "leader", "running", pending_restart=True), Member("pg-2", "replica", state)
    [warning] = pending_restarts(scripted_lab.lab(), Cluster(TOPOLOGY.scope, members), [], ())
    assert ("patronictl restart" in str(warning)) is is_advised


@pytest.mark.parametrize(("refusing", "named"), [(["pg-3"], ["pg-3"]), (TOPOLOGY.postgres, [])])
def test_replica_is_reported_if_its_pg_hba_refuses_a_client_that_the_leader_accepts(
    refusing: Sequence[str], named: list[str]
) -> None:
    def query(node: str, sql: str, timeout: float) -> tuple[list[str], list[str]]:
        if node in refusing:
            raise PostgresUnreachableError(node, "no pg_hba.conf entry")
        return [], []

    warnings = pending_restarts(scripted_lab.lab(postgres=SimpleNamespace(query=query)), STREAMING, [], TOPOLOGY.names)
    assert [warning.node for warning in warnings if "pg_hba.conf" in warning.text] == named


def test_stale_member_key_under_a_former_name_is_ignored() -> None:
    former = Member("alpha", "replica", "stopped", node="pg-3")
    assert why(Cluster(TOPOLOGY.scope, (*STREAMING.members, former)), "unit active enabled\n") == []
