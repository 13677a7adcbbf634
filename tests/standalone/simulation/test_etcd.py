"""The simulated etcd alone, without Patroni: its majority, elections, leases, transactions, watches and time-outs.

The expected answers are those of etcd's documentation: https://etcd.io/docs/v3.5/learning/api/.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from urllib3 import Timeout
from urllib3.exceptions import HTTPError

from labhelpers.simulation.engine.dcs.etcd import Http, SimulatedEtcd
from labhelpers.simulation.engine.network import Network, host
from labhelpers.simulation.engine.scheduler import Process, Scheduler

pytestmark = pytest.mark.fast

CLIENT = "pg-1"
LONGEST_ELECTION_SECONDS = 2.5


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def pair(key: str, value: str, **fields: str) -> dict[str, str]:
    return {"key": encode(key), "value": encode(value), **fields}


class Bench:
    """An etcd whose leader is ``e1``, and one HTTP client, in virtual time."""

    def __init__(self, size: int) -> None:
        self.members = [f"e{number}" for number in range(1, size + 1)]
        self.scheduler = Scheduler(seed=1)
        self.network = Network(self.scheduler, [*self.members, CLIENT])
        self.etcd = SimulatedEtcd(self.scheduler, self.network, self.members, "e1", host)
        self.http = Http(self.etcd, CLIENT)
        self.client = Process(self.scheduler, CLIENT)

    def advance(self, seconds: float) -> None:
        self.scheduler.run(self.scheduler.now + seconds)

    def request(self, path: str, body: dict[str, Any], member: str = "e1", timeout: Any = 5, **options: int) -> Any:
        """The HTTP response. The clock advances until it arrives; raises what the client raises."""
        responses: list[Any] = []

        def send() -> None:
            url = f"http://{member}:2379{path}"
            try:
                responses.append(self.http.urlopen("POST", url, json.dumps(body), timeout, **options))
            except Exception as error:
                responses.append(error)

        self.client.spawn(send)
        for _ in range(1200):
            self.advance(0.05)
            if responses:
                break
        if isinstance(responses[0], Exception):
            raise responses[0]
        return responses[0]

    def call(self, method: str, body: dict[str, Any], member: str = "e1") -> Any:
        response = self.request(f"/v3/{method}", body, member)
        assert response.status == 200
        return json.loads(response.data)

    def read(self, key: str, member: str = "e1", **options: Any) -> list[dict[str, str]]:
        return self.call("kv/range", {"key": encode(key), **options}, member)["kvs"]

    def take_leader_key(self, ttl: int) -> str:
        """Returns the ID of the key's lease."""
        lease = self.call("lease/grant", {"TTL": ttl})["ID"]
        self.call("kv/put", pair("/leader", CLIENT, lease=lease))
        return lease

    def watch(self, revision: int, member: str = "e1") -> tuple[Any, list[Any]]:
        """The stream, and a list that receives its events, or the exception that ends it."""
        stream = self.request("/v3/watch", {"create_request": {"start_revision": revision}}, member)
        events: list[Any] = []

        def receive() -> None:
            try:
                for chunk in stream.read_chunked():
                    events.extend(json.loads(chunk)["result"]["events"])
            except OSError as error:
                events.append(error)

        self.client.spawn(receive)
        self.advance(0.05)
        return stream, events

    def freeze(self, *members: str) -> None:
        for member in members:
            self.etcd.processes[member].freeze()
        self.etcd.changed()

    def thaw(self, *members: str) -> None:
        for member in members:
            self.etcd.processes[member].thaw()
        self.etcd.changed()

    def partition(self, *members: str) -> None:
        """Separate these members from the other members. The client reaches all."""
        self.network.blocked_pairs = {
            (a, b) for a in self.members for b in self.members if (a in members) != (b in members)
        }
        self.etcd.changed()


BenchFactory = Callable[[int], Bench]


@pytest.fixture
def bench_of() -> Iterator[BenchFactory]:
    benches: list[Bench] = []

    def create(size: int) -> Bench:
        benches.append(Bench(size))
        return benches[-1]

    yield create
    for bench in benches:
        bench.scheduler.close()
        assert not bench.scheduler.errors


@pytest.fixture
def bench(bench_of: BenchFactory) -> Bench:
    return bench_of(3)


# The majority


@pytest.mark.parametrize(("size", "tolerated_failures"), [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2), (6, 2)])
def test_majority_is_more_than_half_of_the_members(bench_of: BenchFactory, size: int, tolerated_failures: int) -> None:
    """The table is that of https://etcd.io/docs/v3.5/faq/#what-is-failure-tolerance."""
    bench = bench_of(size)
    bench.freeze(*bench.members[:tolerated_failures])
    assert bench.etcd.majority == set(bench.members[tolerated_failures:])
    bench.freeze(bench.members[tolerated_failures])
    assert bench.etcd.majority == set()


@pytest.mark.parametrize(("size", "majority"), [(3, {"e1", "e2"}), (4, set()), (5, {"e3", "e4", "e5"})])
def test_only_the_larger_side_of_a_partition_has_a_majority(
    bench_of: BenchFactory, size: int, majority: set[str]
) -> None:
    bench = bench_of(size)
    bench.partition("e1", "e2")
    assert bench.etcd.majority == majority


def test_member_that_reaches_both_sides_keeps_all_in_the_majority(bench: Bench) -> None:
    bench.network.blocked_pairs = {("e1", "e3")}
    bench.etcd.changed()
    assert bench.etcd.majority == {"e1", "e2", "e3"}


def test_single_member_without_power_has_no_majority(bench_of: BenchFactory) -> None:
    bench = bench_of(1)
    bench.network.off.add("e1")
    bench.etcd.changed()
    assert bench.etcd.majority == set()


def test_killed_member_refuses_connections_until_it_boots(bench: Bench) -> None:
    bench.etcd.processes["e3"].kill()
    bench.etcd.changed()
    with pytest.raises(HTTPError, match="e3 refused"):
        bench.read("/key", "e3")
    bench.etcd.boot("e3")
    bench.etcd.changed()
    assert bench.read("/key", "e3") == []


@pytest.mark.parametrize(
    ("method", "body"), [("kv/put", pair("/key", "new", serializable="1")), ("kv/range", {"key": encode("/key")})]
)
def test_minority_serves_neither_writes_nor_linearizable_reads(bench: Bench, method: str, body: dict[str, str]) -> None:
    bench.partition("e3")
    with pytest.raises(HTTPError):
        bench.call(method, body, "e3")
    assert bench.etcd.get("/key") is None


@pytest.mark.parametrize(
    ("method", "body", "error"),
    [
        ("kv/range", {"key": encode("/key")}, {"code": 14, "message": "etcdserver: request timed out"}),
        ("lease/keepalive", {"ID": "1"}, {"error": {"code": 14, "message": "etcdserver: no leader"}}),
    ],
)
def test_minority_gives_up_after_seven_seconds(bench: Bench, method: str, body: Any, error: Any) -> None:
    """The answers and their delay are those of Debian's etcd 3.5.16, with two of three members suspended."""
    bench.freeze("e2", "e3")
    sent_at = bench.scheduler.now
    response = bench.request(f"/v3/{method}", body, timeout=20)
    assert (response.status, json.loads(response.data)) == (503, error)
    assert bench.scheduler.now - sent_at == pytest.approx(7, abs=0.2)


def test_error_whose_response_is_lost_reaches_nobody(bench: Bench) -> None:
    bench.read("/key")
    bench.freeze("e2", "e3")
    bench.network.blocked_pairs = {("e1", CLIENT)}
    with pytest.raises(HTTPError):
        bench.request("/v3/kv/range", {"key": encode("/key")}, timeout=10)
    assert bench.scheduler.errors == []


def test_minority_serves_stale_serializable_reads_until_it_rejoins(bench: Bench) -> None:
    def value_and_revision(member: str) -> tuple[str, str]:
        reply = bench.call("kv/range", {"key": encode("/key"), "serializable": True}, member)
        return reply["kvs"][0]["value"], reply["header"]["revision"]

    bench.etcd.put("/key", "old")
    bench.partition("e3")
    bench.etcd.put("/key", "new")
    bench.etcd.changed()
    assert [value_and_revision(member) for member in ("e2", "e3")] == [(encode("new"), "3"), (encode("old"), "2")]
    bench.partition()
    assert value_and_revision("e3") == (encode("new"), "3")


def test_minority_still_reports_its_version_and_the_members(bench: Bench) -> None:
    bench.partition("e3")
    versions = json.loads(bench.request("/version", {}, "e3").data)
    assert versions["etcdserver"].startswith("3.5.") and versions["etcdcluster"] == "3.5.0"
    members = bench.call("cluster/member/list", {}, "e3")["members"]
    assert members == [{"clientURLs": [f"http://{member}:2379"]} for member in ("e1", "e2", "e3")]


# Elections


@pytest.mark.parametrize(("lost_member", "elections"), [("e1", 1), ("e3", 0)], ids=["leader", "follower"])
def test_only_losing_the_etcd_leader_causes_an_election(bench: Bench, lost_member: str, elections: int) -> None:
    term = int(bench.call("kv/put", pair("/key", "old"))["header"]["raft_term"])
    bench.freeze(lost_member)
    lost_at = bench.scheduler.now
    header = bench.call("kv/put", pair("/key", "new"), "e2")["header"]
    assert int(header["raft_term"]) == term + elections
    assert bench.etcd.leader in ({"e2", "e3"} if elections else {"e1"})
    shortest, longest = (1, LONGEST_ELECTION_SECONDS) if elections else (0, 0.1)
    assert shortest <= bench.scheduler.now - lost_at <= longest


def test_waiting_write_is_served_when_the_majority_returns(bench: Bench) -> None:
    bench.freeze("e2", "e3")
    with pytest.raises(HTTPError):
        bench.call("kv/put", pair("/key", "late"))
    bench.thaw("e2")
    bench.advance(LONGEST_ELECTION_SECONDS)
    assert bench.etcd.get("/key") == "late"


def test_etcd_that_lost_its_data_starts_with_a_lower_term_and_the_same_id(bench: Bench) -> None:
    old_header = bench.call("kv/put", pair("/old", "value"))["header"]
    _, old_events = bench.watch(revision=3)
    bench.etcd.recreate()
    header = bench.call("kv/put", pair("/new", "value"))["header"]
    assert bench.etcd.get("/old") is None
    assert (header["revision"], header["cluster_id"]) == ("2", old_header["cluster_id"])
    assert int(header["raft_term"]) < int(old_header["raft_term"]) and header["cluster_id"].isdigit()
    assert [type(event) for event in old_events] == [TimeoutError]
    _, events = bench.watch(revision=1)
    assert [event["kv"]["key"] for event in events] == [encode("/new")]


# Leases


def test_expired_lease_deletes_its_keys_and_no_others(bench: Bench) -> None:
    bench.etcd.put("/config", "{}")
    lease = bench.take_leader_key(ttl=30)
    bench.advance(29.5)
    assert bench.read("/leader")[0]["lease"] == lease
    bench.advance(1)
    assert (bench.etcd.get("/leader"), bench.etcd.get("/config")) == (None, "{}")


def test_leases_are_granted_with_their_own_id_and_ttl(bench: Bench) -> None:
    first, second = (bench.call("lease/grant", {"TTL": ttl}) for ttl in (30, 20))
    assert (first["TTL"], second["TTL"]) == ("30", "20")
    assert int(first["ID"]) != int(second["ID"])


def test_keepalive_restarts_the_ttl(bench: Bench) -> None:
    lease = bench.take_leader_key(ttl=30)
    bench.advance(20)
    assert bench.call("lease/keepalive", {"ID": lease}) == {"result": {"ID": lease, "TTL": "30"}}
    bench.advance(29.5)
    assert bench.etcd.get("/leader") == CLIENT
    bench.advance(1)
    assert bench.etcd.get("/leader") is None


def test_expired_lease_can_be_neither_renewed_nor_used(bench: Bench) -> None:
    lease = bench.take_leader_key(ttl=30)
    bench.advance(31)
    assert bench.call("lease/keepalive", {"ID": lease}) == {"result": {"ID": lease}}
    response = bench.request("/v3/kv/put", pair("/leader", CLIENT, lease=lease))
    assert response.status == 404
    assert json.loads(response.data) == {"error": "etcdserver: requested lease not found", "code": 5}
    assert bench.etcd.get("/leader") is None


def test_new_etcd_leader_renews_all_leases(bench: Bench) -> None:
    """It grants the whole TTL plus one election timeout (``Promote`` in etcd's server/lease/lessor.go)."""
    bench.take_leader_key(ttl=30)
    bench.advance(25)
    bench.freeze("e1")
    bench.read("/leader", "e2")  # returns when the election is over
    bench.advance(30.75)
    assert bench.etcd.get("/leader") == CLIENT
    bench.advance(1)
    assert bench.etcd.get("/leader") is None


def test_loss_of_a_follower_renews_no_lease(bench: Bench) -> None:
    bench.take_leader_key(ttl=30)
    bench.advance(25)
    bench.freeze("e3")
    bench.advance(6)
    assert bench.etcd.get("/leader") is None


def test_no_lease_expires_without_a_majority(bench: Bench) -> None:
    bench.take_leader_key(ttl=30)
    bench.freeze("e2", "e3")
    bench.advance(60)
    assert bench.etcd.get("/leader") == CLIENT


# Keys and transactions


def test_each_write_has_its_own_revision(bench: Bench) -> None:
    revisions = [bench.call("kv/put", pair("/key", value))["header"]["revision"] for value in ("old", "new")]
    assert revisions == ["2", "3"]
    assert bench.read("/key") == [pair("/key", "new", create_revision="2", mod_revision="3")]


def test_range_includes_its_first_key_and_excludes_its_end(bench: Bench) -> None:
    for key in ("/c", "/b", "/a", "/d"):
        bench.etcd.put(key, "value")
    assert [entry["key"] for entry in bench.read("/b", range_end=encode("/d"))] == [encode("/b"), encode("/c")]
    assert [entry["key"] for entry in bench.read("/b")] == [encode("/b")]
    assert bench.call("kv/deleterange", {"key": encode("/b"), "range_end": encode("/d")})["deleted"] == "2"
    assert [bench.etcd.get(key) for key in ("/a", "/b", "/c", "/d")] == ["value", None, None, "value"]


def create_key(key: str, value: str) -> dict[str, Any]:
    """Patroni's transaction in a leader race."""
    comparison = {"key": encode(key), "target": "CREATE", "create_revision": 0}
    return {"compare": [comparison], "success": [{"request_put": pair(key, value)}]}


def test_only_the_first_member_wins_the_leader_race(bench: Bench) -> None:
    first, second = (bench.call("kv/txn", create_key("/leader", member)) for member in ("pg-1", "pg-2"))
    assert first["succeeded"] and list(first["responses"][0]) == ["response_put"]
    assert "succeeded" not in second and second["responses"] == []
    assert bench.etcd.get("/leader") == "pg-1"


@pytest.mark.parametrize(
    ("comparison", "holds"),
    [
        ({"target": "VALUE", "value": encode("pg-1")}, True),
        ({"target": "VALUE", "value": encode("pg-2")}, False),
        ({"target": "MOD", "mod_revision": "2"}, True),
        ({"target": "MOD", "mod_revision": "1"}, False),
    ],
)
def test_comparison_selects_the_branch_of_a_transaction(bench: Bench, comparison: dict[str, str], holds: bool) -> None:
    bench.etcd.put("/leader", "pg-1")
    transaction = {
        "compare": [{"key": encode("/leader"), **comparison}],
        "success": [{"request_delete_range": {"key": encode("/leader")}}],
        "failure": [{"request_txn": create_key("/fallback", "value")}],
    }
    reply = bench.call("kv/txn", transaction)
    assert reply.get("succeeded", False) is holds
    assert list(reply["responses"][0]) == ["response_delete_range" if holds else "response_txn"]
    assert (bench.etcd.get("/leader"), bench.etcd.get("/fallback")) == ((None, None) if holds else ("pg-1", "value"))


@pytest.mark.parametrize(
    ("key", "value", "is_created"), [("/leader", "pg-2", True), ("/leader", "pg-1", False), ("/other", "pg-1", True)]
)
def test_simulated_etcd_lets_only_the_preselected_member_create_the_leader_key(
    bench: Bench, key: str, value: str, is_created: bool
) -> None:
    bench.etcd.reserved = "/leader", "pg-2"
    bench.call("kv/txn", create_key(key, value))
    assert bench.etcd.get(key) == (value if is_created else None)


def test_preselecting_the_leader_race_winner_does_not_block_key_updates_or_deletion(bench: Bench) -> None:
    bench.etcd.reserved = "/leader", "pg-2"
    deletion = {**create_key("/leader", "pg-1"), "success": [{"request_delete_range": {"key": encode("/leader")}}]}
    assert bench.call("kv/txn", deletion)["succeeded"]
    bench.etcd.put("/leader", "pg-2")
    comparison = {"key": encode("/leader"), "target": "VALUE", "value": encode("pg-2")}
    assert bench.call("kv/txn", {**create_key("/leader", "pg-1"), "compare": [comparison]})["succeeded"]


# Watches


def test_watch_delivers_each_change_once_from_its_start_revision(bench: Bench) -> None:
    bench.etcd.put("/key", "before")
    bench.etcd.put("/key", "start")
    _, events = bench.watch(revision=3)
    bench.call("kv/deleterange", {"key": encode("/key")})
    assert events == [
        {"kv": pair("/key", "start", create_revision="2", mod_revision="3")},
        {"type": "DELETE", "kv": {"key": encode("/key"), "mod_revision": "4"}},
    ]


@pytest.mark.parametrize("cuts", [{("e3", "e1"), ("e3", "e2")}, {("e3", CLIENT)}], ids=["minority", "client cut off"])
def test_watch_is_silent_during_a_partition_and_catches_up(bench: Bench, cuts: set[tuple[str, str]]) -> None:
    _, events = bench.watch(revision=1, member="e3")
    bench.network.blocked_pairs = cuts
    bench.etcd.changed()
    bench.etcd.put("/key", "value")
    bench.advance(10)
    assert events == []
    bench.partition()
    bench.advance(0.1)
    assert [event["kv"]["key"] for event in events] == [encode("/key")]


def test_watch_from_the_first_revision_replays_the_whole_history(bench: Bench) -> None:
    bench.etcd.put("/key", "value")
    _, events = bench.watch(revision=1)
    assert [event["kv"]["key"] for event in events] == [encode("/key")]


def test_closed_watch_wakes_its_reader_and_delivers_nothing_more(bench: Bench) -> None:
    stream, events = bench.watch(revision=1)
    stream.connection.sock.shutdown()
    bench.etcd.put("/key", "value")
    bench.advance(0.1)
    assert [type(event) for event in events] == [TimeoutError]


# Time-outs


@pytest.mark.parametrize(
    ("connection", "timeout", "retries", "seconds"),
    [
        ("new", 4, 0, 4),
        ("new", 4, 2, 12),
        ("new", Timeout(connect=1, total=4), 0, 1),
        ("open", 4, 0, 4),
        ("open", Timeout(connect=1, total=4), 0, 4),
        ("open", Timeout(connect=1), 0, 1),
        ("closed", Timeout(connect=1, total=4), 0, 1),
    ],
)
def test_request_to_an_unreachable_member_times_out(
    bench: Bench, connection: str, timeout: Any, retries: int, seconds: float
) -> None:
    if connection != "new":
        bench.read("/key")
    if connection == "closed":
        bench.http.clear()
    bench.network.off.add("e1")
    sent_at = bench.scheduler.now
    with pytest.raises(HTTPError):
        bench.request("/v3/kv/range", {"key": encode("/key")}, timeout=timeout, retries=retries)
    assert bench.scheduler.now - sent_at == pytest.approx(seconds, abs=0.1)


def test_partition_between_client_and_member_affects_only_that_member(bench: Bench) -> None:
    bench.network.blocked_pairs = {(CLIENT, "e1")}
    with pytest.raises(HTTPError):
        bench.read("/key", "e1")
    assert bench.read("/key", "e2") == []


def test_watch_of_a_frozen_member_fails_after_the_connect_timeout_without_a_retry(bench: Bench) -> None:
    bench.freeze("e3")
    sent_at = bench.scheduler.now
    with pytest.raises(HTTPError):
        bench.request("/v3/watch", {"create_request": {"start_revision": 1}}, "e3", Timeout(connect=1, total=30))
    assert bench.scheduler.now - sent_at == pytest.approx(1, abs=0.1)
