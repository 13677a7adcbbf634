"""The order in which the members are started, against a cluster whose first member to ask becomes the leader."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.common.errors import LabError
from labhelpers.incidents.healing.ordered_start import OrderedStart
from labhelpers.lab.diagnosis.wal_ends import WalEnd
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.simulation.settings import Settings

TOPOLOGY = load_topology("test-unit")
MEMBERS = TOPOLOGY.postgres
OLD, NEW, NEW_PRIMARY = WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 100, is_primary=True)


class Cluster:
    """Stands for the nodes and the cluster. ``events`` has what was done to the members, and who won."""

    def __init__(self, *, failing=(), votes=1, sync=(), has_quorum=True, reports=()):
        self.failing, self.votes, self.sync, self.has_quorum = failing, votes, sync, has_quorum
        self.reports = dict(reports)
        self.running, self.events, self.leader = [], [], None

    def try_run(self, names, command, *, timeout):
        verb = command.split()[1]
        for node in names if verb == "start" else ():
            self.events.append(node)
            self.running += [node] * (node not in self.failing)
        if verb == "stop":
            self.running = [node for node in self.running if node not in names]
        return [SimpleNamespace(ok=node in self.running, stdout="") for node in names]

    run = try_run

    def leader_among(self, nodes):
        eligible = [node for node in self.running if node not in self.reports]
        if not self.leader and eligible and len(self.running) >= self.votes:
            self.leader = eligible[0]
            self.events.append(f"{self.leader} leads")
        return self.leader if self.leader in nodes else None

    def status(self, node):
        return {"xlog": {"replayed_location": 100}, **self.reports.get(node, {})} if node in self.running else {}

    def keep_old_data(self, node):
        assert node not in self.running
        self.events.append(f"copy of {node}")
        return "/copy"

    def etcd_has_quorum(self):
        return self.has_quorum

    def sync_members(self):
        return list(self.sync)

    def settings(self):
        return Settings()

    def start(self, *ends, members=MEMBERS, former_leader=None):
        known = {node: end for node, end in zip(MEMBERS, ends, strict=True) if end is not ...}
        driver = SimpleNamespace(cluster=self, nodes=self, topology=TOPOLOGY)
        start = OrderedStart(driver, members, known, former_leader)
        start.stop_others()
        start.run(lambda _: None)
        return self.events


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setenv("WORKSHOP_SLOWNESS", "0.005")


def test_others_start_only_when_the_newest_leads():
    assert Cluster().start(..., NEW, OLD)[:3] == ["pg-2", "pg-2 leads", "pg-1"]


def test_running_patroni_of_a_stale_member_is_stopped_first():
    cluster = Cluster()
    cluster.running = ["pg-1"]
    assert cluster.start(OLD, NEW, OLD)[:2] == ["pg-2", "pg-2 leads"]


@pytest.mark.parametrize("obstacle", [{"failing": ["pg-3"]}, {"reports": {"pg-3": {"tags": {"nofailover": True}}}}])
def test_primary_is_tried_before_an_equal_replica(obstacle):
    assert Cluster(**obstacle).start(OLD, NEW, NEW_PRIMARY)[:3] == ["pg-3", "pg-2", "pg-2 leads"]


def test_former_leader_comes_first_and_the_others_keep_what_it_may_lack():
    events = Cluster().start(OLD, None, NEW, former_leader="pg-1")
    assert events == ["pg-1", "pg-1 leads", "pg-1", "copy of pg-2", "pg-2", "copy of pg-3", "pg-3"]


def test_former_leader_without_data_is_passed_over():
    assert Cluster().start(..., OLD, NEW, former_leader="pg-1")[1] == "pg-3 leads"


def test_in_quorum_mode_the_voters_start_once_the_newest_answers():
    assert Cluster(votes=2, sync=MEMBERS).start(..., OLD, NEW)[:3] == ["pg-3", "pg-2", "pg-3 leads"]


def test_synchronous_standby_leads_and_a_replica_that_is_ahead_keeps_a_copy():
    events = Cluster(sync=["pg-1", "pg-2"]).start(..., OLD, NEW)
    assert events[:2] == ["pg-2", "pg-2 leads"] and events[-2:] == ["copy of pg-3", "pg-3"]


def test_paused_cluster_is_started_without_a_leader_or_a_copy():
    events = Cluster(reports=dict.fromkeys(MEMBERS, {"pause": True})).start(OLD, NEW, WalEnd(2, 900))  # noqa: RUF024
    assert events == ["pg-2", *MEMBERS]


def test_equal_members_need_no_quorum_to_be_started():
    assert Cluster(has_quorum=False).start(NEW, NEW, NEW) == list(MEMBERS)


@pytest.mark.parametrize(
    ("cluster", "ends", "members", "reason"),
    [
        (Cluster(), (OLD, NEW, None), MEMBERS, "the data of pg-3 can't be read"),
        (Cluster(has_quorum=False), (OLD, NEW, OLD), MEMBERS, "etcd has no quorum"),
        (Cluster(failing=["pg-2"]), (OLD, NEW, OLD), MEMBERS, "pg-2, with the newest data, has not become"),
        (Cluster(), (OLD, NEW, OLD), ["pg-1", "pg-3"], "Patroni is disabled or was stopped on pg-2"),
    ],
)
def test_without_a_safe_order_no_other_member_is_started(cluster, ends, members, reason):
    with pytest.raises(LabError, match=reason):
        cluster.start(*ends, members=members)
    assert cluster.running == []
