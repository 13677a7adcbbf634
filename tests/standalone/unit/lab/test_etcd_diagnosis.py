"""Diagnosis of etcd from responses recorded with etcd 3.5.16 on a lab, and the resulting advice."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

import pytest

from labhelpers.common.errors import EtcdUnreachableError, LabError
from labhelpers.common.output_buffer import CommandResult
from labhelpers.course.toolkit.etcd_remedies import etcd_wide_findings, rejoin_instructions
from labhelpers.lab.clients.etcd import Etcd, EtcdTimeoutError, encode
from labhelpers.lab.diagnosis import Problem, why_etcd_fails
from labhelpers.lab.diagnosis.etcd import read
from labhelpers.lab.nodes.topology import load_topology
from tests.support import scripted_lab

TOPOLOGY = load_topology("test-none")
RUNNING = dict.fromkeys(TOPOLOGY.names, "running")
IDS = {"e1": 0xDC16EA1EE799AFE4, "e2": 0x3142DE1A58FB5BB4, "e3": 0xC04B23AFF9E4EA2B}
NO_SPACE = "memberID:15859120556287307748 alarm:NOSPACE "
NO_USER = '{"code":3, "message":"etcdserver: user name is empty"}'
DENIED = '{"code":7, "message":"etcdserver: permission denied"}'
TOO_FULL = '{"code":8, "message":"etcdserver: mvcc: database space exceeded"}'
UNSTARTED = {"ID": "255", "peerURLs": ["http://192.0.2.4:2380"]}
REMOVED = """\
enabled enabled
active inactive
log {"level":"info","ts":"2026-12-17T05:59:38.3Z","msg":"removed member","local-member-id":"c04b23aff9e4ea2b"}
log {"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}
log {"level":"warn","msg":"data-dir used by this member must be removed"}
"""


class RecordedEtcd(Etcd):
    """Answers as etcd did. ``silent``: no answer at all; ``refuses``: a call and what is said to it."""

    def __init__(
        self,
        *,
        members: Sequence[str] = TOPOLOGY.etcd,
        silent: Sequence[str] = (),
        apart: Sequence[str] = (),
        errors: Sequence[str] = (),
        leader: str | None = "e1",
        refuses: Mapping[str, str] | None = None,
        added: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(TOPOLOGY)
        self.listed, self.silent, self.apart, self.errors = members, silent, apart, errors
        self.leads = str(IDS[leader]) if leader else "0"
        self.added = [added] if added else []
        self.refuses = dict(refuses or {})
        self.calls: list[tuple[str, str, dict[str, Any]]] = []

    def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = 0) -> dict[str, Any]:
        self.calls.append((node, call, body))
        if node in self.silent or call in self.refuses:
            raise EtcdUnreachableError(node, self.refuses.get(call, "Connection refused"))
        if call == "maintenance/status":
            header = {"cluster_id": str(7 if node in self.apart else 1), "member_id": str(IDS[node]), "revision": "27"}
            return {"header": header, "leader": self.leads, "errors": list(self.errors)}
        if call == "cluster/member/list":
            member_names = [node] if node in self.apart else self.listed
            members = [{"ID": str(IDS[name]), "name": name, "peerURLs": [self.peer(name)]} for name in member_names]
            return {"members": [*members, *self.added]}
        if call == "maintenance/alarm" and body["action"] == "GET":
            return {"alarms": [{"memberID": str(IDS["e1"]), "alarm": "NOSPACE"}]}
        return {}

    @staticmethod
    def peer(node: str) -> str:
        return f"http://{TOPOLOGY.node(node).address}:2380"


class Nodes:
    def __init__(self, printed: Mapping[str, str]) -> None:
        self.printed = printed

    def try_run(self, names: Sequence[str], command: str, *, timeout: float) -> list[CommandResult]:
        return [CommandResult(name, command, 0, self.printed.get(name, ""), "", 0.1, None) for name in names]


def why(etcd: Etcd, states: Mapping[str, str] | None = None, **printed: str) -> dict[str, Problem]:
    problems = why_etcd_fails(etcd, Nodes(printed), {**RUNNING, **(states or {})}, TOPOLOGY)
    return {problem.kind: problem for problem in problems}


def test_healthy_etcd_cluster_has_no_problem() -> None:
    assert why(RecordedEtcd()) == {}


@pytest.mark.parametrize(("received", "blames_firewall"), [(100, False), (0, True)])
def test_firewall_is_blamed_for_a_missing_leader_only_if_ping_fails(received: int, blames_firewall: bool) -> None:
    problem = why(RecordedEtcd(leader=None), e2=f"e1 100 packets transmitted, {received} received")["etcd-no-leader"]
    assert ("firewall" in problem.remedy) is blames_firewall


def test_listen_address_is_blamed_only_if_the_connection_fails() -> None:
    class LateEtcd(RecordedEtcd):
        def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = 0) -> dict[str, Any]:
            if node == "e3":
                raise EtcdTimeoutError(node, "no answer within 1.5 s")
            return super()._ask(node, call, body)

    running = "enabled enabled\nactive active\n"
    assert "LISTEN" in why(RecordedEtcd(silent=("e3",)), e3=running)["etcd-down"].remedy
    assert "LISTEN" not in why(LateEtcd(), e3=running)["etcd-down"].remedy


def test_removed_member_is_reported_with_etcds_log_line() -> None:
    problem = why(RecordedEtcd(members=("e1", "e2"), silent=("e3",)), e3=REMOVED)["etcd-removed"]
    assert problem.node == "e3" and "permanently removed" in problem.line and "heal" in problem.remedy
    assert problem.endangers_failover and problem.is_permanent


@pytest.mark.parametrize(
    ("line", "is_damaged"),
    [
        ('{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}', True),
        ("panic: tocommit(94) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?", True),
        ('{"level":"panic","msg":"failed to open database","error":"invalid database"}', True),
        ('{"level":"panic","msg":"failed to open database","error":"open db: permission denied"}', False),
    ],
)
def test_member_with_damaged_data_is_sent_to_heal(line: str, is_damaged: bool) -> None:
    [problem] = why(RecordedEtcd(silent=("e3",)), e3=f"enabled enabled\nactive failed\nlog {line}\n").values()
    assert ("is damaged" in problem.text, "heal" in problem.remedy) == (is_damaged, is_damaged)


def mismatch(active: str, own_id: str) -> str:
    record = {"level": "warn", "msg": "request cluster ID mismatch", "local-member-cluster-id": own_id}
    return f"enabled enabled\nactive {active}\nlog {json.dumps(record, separators=(',', ':'))}\n"


def test_member_with_another_cluster_id_is_not_advised_to_restart() -> None:
    problem = why(RecordedEtcd(silent=("e3",)), e3=mismatch("activating", "7"))["etcd-removed"]
    assert "ID mismatch" in problem.line and "heal" in problem.remedy
    without_quorum = why(RecordedEtcd(silent=("e2", "e3"), leader=None), e3=mismatch("activating", "7"))["etcd-down"]
    assert "check 03" in without_quorum.remedy and without_quorum.is_permanent


@pytest.mark.parametrize(("silent", "active"), [(("e3",), "activating"), (TOPOLOGY.etcd, "inactive")])
def test_member_that_has_logged_the_mismatch_of_another_keeps_its_data(silent: Sequence[str], active: str) -> None:
    problems = why(RecordedEtcd(silent=silent), e3=mismatch(active, "1"))
    assert "etcd-removed" not in problems and "systemctl restart" in problems["etcd-down"].remedy


def test_member_that_is_down_for_another_reason_is_not_called_removed() -> None:
    fatal = 'enabled enabled\nactive failed\nlog {"level":"fatal","msg":"discovery failed","error":"no such host"}\n'
    problem = why(RecordedEtcd(silent=("e3",)), e3=fatal)["etcd-down"]
    assert "failed" in problem.text and problem.line == "discovery failed: no such host"


def test_etcd_that_is_still_starting_is_not_up() -> None:
    assert "etcd-down" in why(RecordedEtcd(silent=("e3",)), e3="enabled enabled\nactive activating\n")


def test_frozen_node_is_not_reported_as_an_etcd_problem() -> None:
    assert why(RecordedEtcd(silent=("e3",)), {"e3": "frozen"}) == {}


def test_lost_quorum_is_reported_with_its_consequence() -> None:
    problems = why(
        RecordedEtcd(silent=("e2", "e3"), leader=None), {"e2": "frozen"}, e3="enabled enabled\nactive failed\n"
    )
    assert "1 of 3" in problems["etcd-no-majority"].text and problems["etcd-down"].node == "e3"
    assert list(why(RecordedEtcd(leader=None))) == ["etcd-no-leader"]


def test_unstarted_etcd_member_is_reported_with_the_larger_quorum_that_it_requires() -> None:
    etcd = RecordedEtcd(added=UNSTARTED)
    [problem] = why(etcd).values()
    assert "192.0.2.4:2380 that has not started" in problem.text and "3 of 4" in problem.text
    assert "member remove ff" in problem.remedy and problem.endangers_failover and not problem.halts_patroni
    assert {node for node, _, _ in etcd.calls} == set(TOPOLOGY.etcd)


@pytest.mark.parametrize(("is_learner", "kind"), [(False, "etcd-no-majority"), (True, "etcd-no-leader")])
def test_majority_is_that_of_the_voters_that_etcd_lists(is_learner: bool, kind: str) -> None:
    problems = why(RecordedEtcd(added={**UNSTARTED, "isLearner": is_learner}, leader=None), {"e3": "frozen"})
    assert set(problems) == {kind, "etcd-member-absent"}
    assert problems["etcd-member-absent"].is_warning is is_learner


def test_member_with_a_host_name_in_its_peer_url_is_not_called_removed() -> None:
    by_name = {"ID": str(IDS["e3"]), "name": "e3", "peerURLs": ["http://e3:2380"]}
    etcd = RecordedEtcd(members=("e1", "e2"), added=by_name, silent=("e3",))
    assert list(why(etcd, e3="enabled enabled\nactive inactive\n")) == ["etcd-down"]


@pytest.mark.parametrize(("unit", "kinds"), [("not-found", []), ("disabled", ["etcd-no-majority", "etcd-down"])])
def test_etcd_that_answers_nowhere_is_a_problem_once_it_is_installed(unit: str, kinds: list[str]) -> None:
    reports = dict.fromkeys(TOPOLOGY.etcd, f"enabled {unit}\nactive inactive\n")
    assert list(why(RecordedEtcd(silent=TOPOLOGY.etcd), None, **reports)) == kinds


def test_etcd_member_in_a_separate_cluster_is_reported() -> None:
    assert why(RecordedEtcd(apart=("e3",)))["etcd-removed"].node == "e3"


def test_alarm_and_authentication_are_reported_though_all_three_answer() -> None:
    full = why(RecordedEtcd(errors=[NO_SPACE]))["etcd-full"]
    assert "NOSPACE" in full.text and full.endangers_failover
    problem = why(RecordedEtcd(refuses={"kv/range": NO_USER}))["etcd-auth"]
    assert "auth disable" in problem.remedy and problem.endangers_failover


def test_election_between_two_requests_is_not_a_problem() -> None:
    assert why(RecordedEtcd(refuses={"kv/range": '{"code":14, "message":"etcdserver: leader changed"}'})) == {}


@pytest.mark.parametrize("odd", ["", "enabled", "log", "log {", "log []", "log 7", "log null", "\0"])
def test_truncated_etcd_report_is_parsed(odd: str) -> None:
    assert not read(odd).is_outside


def test_etcd_nospace_repair_keeps_all_keys_and_verifies_a_write() -> None:
    etcd = RecordedEtcd(errors=[NO_SPACE])
    etcd.make_room()
    calls = [call for _, call, _ in etcd.calls]
    assert calls.index("kv/compaction") < calls.index("maintenance/defragment") < calls.index("kv/put")
    assert [node for node, call, _ in etcd.calls if call == "maintenance/defragment"] == list(TOPOLOGY.etcd)
    deleted_keys = [body["key"] for _, call, body in etcd.calls if call == "kv/deleterange"]
    assert deleted_keys == [encode("/workshop-tries-to-write")]


def test_etcd_nospace_repair_suggests_a_larger_quota_if_etcd_stays_full() -> None:
    with pytest.raises(LabError, match="ETCD_QUOTA_BACKEND_BYTES"):
        RecordedEtcd(refuses={"kv/put": TOO_FULL}).make_room()


class EtcdWithoutRoot(RecordedEtcd):
    """Answers as etcd 3.5.30 did to Patroni's user."""

    def __init__(self) -> None:
        super().__init__(refuses=dict.fromkeys(("maintenance/status", "kv/compaction"), DENIED))

    def _ask(self, node: str, call: str, body: dict[str, Any], timeout: float = 0) -> dict[str, Any]:
        return super()._ask(node, call, body) | {"header": {"cluster_id": "1", "member_id": str(IDS[node])}}

    def metrics(self, node: str) -> str:
        own = f'etcd_server_id{{server_id="{IDS[node]:x}"}} 1'
        return f"#\netcd_server_has_leader 1\n#\n{own}\n#\netcd_server_is_leader {int(node == 'e2')}\n"


def test_etcd_that_keeps_its_status_for_root_has_its_leader_and_its_alarm() -> None:
    assert EtcdWithoutRoot().leader() == "e2"
    assert list(why(EtcdWithoutRoot())) == ["etcd-full"]


def test_refused_read_proves_a_quorum() -> None:
    assert RecordedEtcd(refuses={"kv/range": DENIED}).has_quorum()


def test_etcd_nospace_repair_says_that_it_needs_root() -> None:
    with pytest.raises(LabError, match="etcdctl --user root auth disable"):
        EtcdWithoutRoot().make_room()


# The checks' advice never wipes a working member.


def advice(etcd: Etcd, node: str = "e3", *, holds_keys: Sequence[str] = ()) -> str:
    def reply(name: str, command: str) -> scripted_lab.Reply:
        return 0, f"=====workshop:keys\n\n=====workshop:{0 if name in holds_keys else 1}\n", ""

    return rejoin_instructions(scripted_lab.lab(reply, etcd=etcd), node)[1]


def test_advice_rejoins_only_the_failed_etcd_member() -> None:
    commands = advice(RecordedEtcd(members=("e1", "e2"), silent=("e3",)), holds_keys=("e1", "e2"))
    assert commands.startswith("%%on e3\n") and "member add e3" in commands and "member remove" not in commands
    assert commands.index("member add e3") < commands.index("mv -T"), "the data must go last"
    assert "rm " not in commands
    initial_cluster = ",".join(f"{name}={RecordedEtcd.peer(name)}" for name in TOPOLOGY.etcd)
    assert f"ETCD_INITIAL_CLUSTER='{initial_cluster}'" in commands, "etcd compares it with the others' list"
    listed = advice(RecordedEtcd(silent=("e3",)))
    assert f"member remove {IDS['e3']:x} &&" in listed, "its entry is still there"


def test_advice_never_wipes_a_lone_member_holding_patronis_keys() -> None:
    alone = RecordedEtcd(apart=("e1",), silent=("e2", "e3"))
    assert "member add e3" in advice(alone, "e3", holds_keys=("e1",))
    assert "mv -T" not in advice(alone, "e1", holds_keys=("e1",))


def test_advice_deletes_no_etcd_data_without_a_quorum() -> None:
    assert "mv -T" not in advice(RecordedEtcd(silent=TOPOLOGY.etcd), holds_keys=("e2",))


def test_advice_bootstraps_etcd_again_if_it_never_worked() -> None:
    commands = advice(RecordedEtcd(silent=TOPOLOGY.etcd))
    assert commands.index("systemctl stop") < commands.index("mv -T") < commands.index("systemctl start")


def test_cluster_wide_etcd_findings_include_a_command() -> None:
    problems = why_etcd_fails(RecordedEtcd(errors=[NO_SPACE]), Nodes({}), RUNNING, TOPOLOGY)
    [finding] = etcd_wide_findings(scripted_lab.lab(), problems)
    assert finding.key == "etcd-full" and "alarm disarm" in finding.command


def test_warning_with_which_etcd_rejects_a_setting_is_quoted_once_it_has_failed() -> None:
    line = 'log {"level": "warn", "msg": "failed to verify flags", "error": "invalid value"}'
    assert read(f"active failed\n{line}").line == "failed to verify flags: invalid value"
    assert not read(f"active active\n{line}").line
