"""The plan of a start, judged by a model of a cluster that knows which commits each member has."""

from __future__ import annotations

from itertools import count

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labhelpers.lab.diagnosis.start_plan import Race, StartFacts, StartPlan, plan_start
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnd

NODES = ("pg-1", "pg-2", "pg-3")
OLD, NEW, NEW_PRIMARY = WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 100, is_primary=True)
nodes = st.sampled_from(NODES)


class History:
    """Each member's WAL is a list of records, each a timeline and a number that no other record has."""

    def __init__(self, is_synchronous):
        self.numbers, self.is_synchronous = count(), is_synchronous
        self.wal = {node: [(1, -1)] for node in NODES}
        self.primary, self.standby, self.last_ran_as_primary = "pg-1", "pg-2", {"pg-1"}
        self.acknowledged = set()

    def follows(self, node):
        return self.wal[node] == self.wal[self.primary][: len(self.wal[node])]

    def commit(self, _):
        self.wal[self.primary].append((self.wal[self.primary][-1][0], next(self.numbers)))
        if not self.is_synchronous:
            self.acknowledged.update(self.wal[self.primary])

    def stream(self, node):
        """The member catches up, after a rewind if it has diverged."""
        if node != self.primary:
            self.wal[node] = list(self.wal[self.primary])
            self.last_ran_as_primary.discard(node)
            if node == self.standby:
                self.acknowledged.update(self.wal[node])

    def fail_over(self, node):
        timeline = self.wal[self.primary][-1][0]
        may_lead = node == self.standby or not self.is_synchronous
        if node != self.primary and may_lead and self.follows(node) and self.wal[node][-1][0] == timeline:
            self.wal[node].append((timeline + 1, next(self.numbers)))
            [self.standby] = set(NODES) - {node, self.primary}
            self.primary = node
            self.last_ran_as_primary.add(node)
            self.acknowledged &= set(self.wal[node])  # the rest was lost by the failover, not by the start
            if self.is_synchronous:
                self.stream(self.standby)

    def end(self, node):
        wal = self.wal[node]
        forks = {timeline: index for index, (timeline, _) in enumerate(wal, 1) if timeline != wal[-1][0]}
        return WalEnd(wal[-1][0], len(wal), is_primary=node in self.last_ran_as_primary, forks=forks)


@settings(max_examples=400, derandomize=True, deadline=None)
@given(
    is_synchronous=st.booleans(),
    steps=st.lists(st.tuples(st.sampled_from(["commit", "commit", "stream", "fail_over"]), nodes), max_size=14),
    damage=st.dictionaries(nodes, st.sampled_from(["empty", "empty", "cut", "unreadable", "disabled"]), max_size=1),
    former_leader=st.none() | nodes,
)
def test_no_member_may_lead_that_lacks_an_acknowledged_commit_of_another(is_synchronous, steps, damage, former_leader):
    history = History(is_synchronous)
    for step, node in steps:
        getattr(history, step)(node)
    records = {node: set(history.wal[node]) for node in NODES if damage.get(node) not in ("empty", "cut")}
    ends = {node: None if damage.get(node) == "unreadable" else history.end(node) for node in records}
    ends |= {node: CUT for node in damage if damage[node] == "cut"}
    members = [node for node in NODES if damage.get(node) != "disabled"]
    sync = [history.primary, history.standby] if is_synchronous else []

    plan = plan_start(StartFacts(ends, members, former_leader=former_leader, sync=sync))

    if plan.refusal:
        assert {"unreadable", "disabled"} & set(damage.values()) and not plan.races and not plan.members
        return
    assert plan.races and list(plan.members) == members and "unreadable" not in damage.values()
    for race in plan.races:
        for leader in race.candidates:
            assert leader in members and history.acknowledged & set().union(*records.values()) <= records[leader]
            ahead = {node for node in members if not records.get(node, set()) <= records[leader]}
            assert ahead | {node for node in damage if damage[node] == "cut"} == set(plan.diverged)
            assert ahead.isdisjoint(race.voters) and set(race.voters) <= records.keys()


def plan(*ends, **facts):
    known = {node: end for node, end in zip(NODES, ends, strict=True) if end is not ...}
    return plan_start(StartFacts(known, NODES, **facts))


def test_primary_is_tried_before_an_equal_replica():
    assert plan(OLD, NEW, NEW_PRIMARY).races == [Race(["pg-3"], []), Race(["pg-2"], [])]


def test_former_leader_breaks_a_tie_and_nothing_else():
    assert plan(NEW, NEW, OLD, former_leader="pg-2").races[0].candidates == ["pg-2"]
    assert plan(NEW, OLD, OLD, former_leader="pg-2").races == [Race(["pg-1"], [])]
    assert "pg-1 can't be read" in plan(None, NEW, OLD, former_leader="pg-2").refusal


def test_nobody_starts_during_a_restore():
    assert plan(NEW, NEW, WalEnd(4, 50), restoring=["pg-3"]) == StartPlan()


def test_former_leader_has_finished_its_own_recovery_even_if_it_is_behind():
    recovered = plan(NEW, OLD, NEW, restoring=["pg-2"], former_leader="pg-2")
    assert (recovered.races, recovered.diverged) == ([Race(["pg-2"], [])], ["pg-1", "pg-3"])


def test_node_that_was_restored_beside_a_running_cluster_is_left_alone():
    beside = plan(NEW_PRIMARY, NEW, WalEnd(4, 50), restoring=["pg-3"], former_leader="pg-1")
    assert beside.races[0].candidates == ["pg-1"] and beside.members == ["pg-1", "pg-2"]


@pytest.mark.parametrize("has_quorum", [True, False])
def test_cut_copy_is_not_started_even_if_no_other_member_has_data(has_quorum):
    assert "pg-2 can't be read" in plan(..., CUT, ..., has_quorum=has_quorum).refusal


def test_without_a_quorum_only_equal_members_are_started():
    assert plan(NEW, NEW, NEW, has_quorum=False) == StartPlan(members=list(NODES))
    assert plan(NEW, NEW, OLD, has_quorum=False) == StartPlan(refusal="etcd has no quorum")
