"""Which member starts first, which have diverged from it, and what the diagnosis advises."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.diagnosis.start_advice import ordered
from labhelpers.lab.diagnosis.start_order import needs_start_order, read_sync_members
from labhelpers.lab.diagnosis.start_plan import diverged_from, first_to_start, newest
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnd, read_wal_ends
from labhelpers.lab.nodes.topology import load_topology

TOPOLOGY = load_topology("test-unit")
STOPPED = [Problem("patroni-stopped", node, "", remedy="bring it up", starts="patroni") for node in TOPOLOGY.postgres]
ETCD_DOWN = Problem("etcd-down", "e1", "", remedy="revive it", starts="etcd")
PRIMARY = {"role": "primary", "state": "running"}
REPLICA = {"role": "replica", "state": "running"}


def by_node(*ends):
    """``...`` stands for a member without data."""
    return {node: end for node, end in zip(TOPOLOGY.postgres, ends, strict=True) if end is not ...}


def nodes_that_print(outputs):
    """A node that is missing in ``outputs`` does not answer."""

    def try_run(names, command, *, timeout):
        assert timeout > 0 and command
        return [
            SimpleNamespace(
                node=name, ok=name in outputs, exited=0 if name in outputs else None, stdout=outputs.get(name)
            )
            for name in names
        ]

    return SimpleNamespace(try_run=try_run)


def lab_with(states=(), statuses=(), holder=None, has_etcd=True, sync=None):
    def from_etcd(value):
        if not has_etcd:
            raise EtcdUnreachableError("e1", "no quorum", TOPOLOGY.lab)
        return value

    return SimpleNamespace(
        topology=TOPOLOGY,
        containers=SimpleNamespace(states=lambda: dict.fromkeys(TOPOLOGY.names, "running") | dict(states)),
        patroni=SimpleNamespace(
            node_status=dict(statuses).get, runs_another=lambda node: "scope" in dict(statuses)[node]
        ),
        etcd=SimpleNamespace(
            leader_key=lambda: from_etcd(holder and SimpleNamespace(holder=holder)),
            patroni_key=lambda name: f"/{name}",
            get=lambda key: from_etcd({"/sync": sync}[key]),
        ),
    )


@pytest.mark.parametrize(
    ("ends", "first"),
    [
        ((WalEnd(3, 100), WalEnd(3, 90, accepts_writes=True), WalEnd(3, 100)), ["pg-2"]),
        ((WalEnd(2, 900, accepts_writes=True), WalEnd(3, 90), WalEnd(3, 100)), ["pg-3"]),
        ((WalEnd(3, 100), WalEnd(3, 100), WalEnd(3, 90)), ["pg-1", "pg-2"]),
        ((WalEnd(3, 100), None, WalEnd(3, 90)), []),
    ],
    ids=["writable", "diverged and ahead", "equal", "unknown"],
)
def test_newest_data_is_found_by_timeline_then_by_position(ends, first):
    assert newest(by_node(*ends)) == first


@pytest.mark.parametrize(
    ("ends", "sync", "first"),
    [
        ((..., WalEnd(3, 90), WalEnd(3, 100)), ["pg-1", "pg-2"], ["pg-2"]),
        ((..., WalEnd(3, 90), WalEnd(3, 100)), ["pg-1", "pg-2", "pg-3"], ["pg-3"]),
        ((..., WalEnd(3, 90), WalEnd(3, 100)), ["pg-1"], ["pg-3"]),
        ((..., WalEnd(2, 90), WalEnd(3, 100)), ["pg-1", "pg-2"], ["pg-3"]),
        ((..., WalEnd(3, 90), WalEnd(3, 100, is_primary=True)), ["pg-1", "pg-2"], ["pg-3"]),
        ((..., WalEnd(3, 90), None), ["pg-1", "pg-2"], []),
    ],
    ids=["synchronous", "quorum", "no standby", "old timeline", "promoted by hand", "unknown"],
)
def test_without_the_primarys_data_a_synchronous_standby_comes_first(ends, sync, first):
    assert first_to_start(by_node(*ends), sync) == first


@pytest.mark.parametrize(
    ("key", "members"),
    [
        ('{"leader": "pg-2", "sync_standby": "pg-1,pg-3"}', ["pg-2", "pg-1", "pg-3"]),
        ('{"leader": "pg-2", "sync_standby": null}', ["pg-2"]),
        ('{"leader": "pg-2", "sync_standby": ""}', ["pg-2"]),
        ('{"leader": null}', []),
        ("[]", []),
        (None, []),
    ],
)
def test_sync_key_names_the_leader_first(key, members):
    assert read_sync_members(lab_with(sync=key)) == members
    assert read_sync_members(lab_with(sync=key, has_etcd=False)) == []


@pytest.mark.parametrize(
    ("own", "other", "has_diverged"),
    [
        (WalEnd(3, 90), WalEnd(3, 100), True),
        (WalEnd(3, 90), WalEnd(3, 90), False),
        (WalEnd(3, 90), WalEnd(3, 90, is_primary=True), False),
        (WalEnd(3, 90), WalEnd(3, 80), False),
        (WalEnd(3, 90, is_primary=True), WalEnd(3, 80, is_primary=True), True),
        (WalEnd(3, 90, accepts_writes=True, is_primary=True), WalEnd(3, 100), False),
        (WalEnd(3, 90), WalEnd(2, 51), True),
        (WalEnd(3, 90), WalEnd(2, 50, is_primary=True), False),
        (WalEnd(3, 90), WalEnd(2, 40, accepts_writes=True), True),
        (WalEnd(3, 90), WalEnd(1, 1), True),
        (WalEnd(3, 90), None, True),
    ],
    ids=[
        *("ahead", "equal", "equal primary", "behind", "two primaries", "read after a writing primary"),
        *("beyond the fork", "at the fork", "still writing", "foreign timeline", "unreadable"),
    ],
)
def test_member_has_diverged_if_it_may_have_wal_that_the_leader_lacks(own, other, has_diverged):
    assert diverged_from("pg-1", by_node(replace(own, forks={2: 50}), other, ...)) == ["pg-2"] * has_diverged


DOWN, UP, NEVER = "unit inactive enabled", "unit active enabled", "unit inactive disabled"


@pytest.mark.parametrize(
    ("lab", "units", "is_needed"),
    [
        (lab_with(), {}, True),
        (lab_with(statuses={"pg-3": PRIMARY}), {}, False),
        (lab_with(statuses={"pg-3": PRIMARY | {"state": "stopped"}}), {}, True),
        (lab_with(statuses={"pg-3": PRIMARY | {"scope": "other"}}), {}, True),
        (lab_with(), dict.fromkeys(TOPOLOGY.postgres, NEVER), False),
        (lab_with(holder="pg-1"), {"pg-1": UP, "pg-2": DOWN, "pg-3": DOWN}, False),
        (lab_with(holder="pg-2"), {"pg-1": UP, "pg-2": DOWN, "pg-3": DOWN}, True),
        (lab_with({"pg-1": "stopped", "pg-2": "stopped"}, {"pg-3": REPLICA}, holder="pg-1"), {}, True),
        (lab_with({"pg-1": "stopped"}, {"pg-2": REPLICA, "pg-3": REPLICA}), {}, False),
        (lab_with({"pg-1": "stopped"}, {"pg-2": REPLICA, "pg-3": REPLICA}, has_etcd=False), {}, True),
        (lab_with({"pg-1": "stopped", "pg-2": "frozen"}, {"pg-3": REPLICA}), {}, True),
        (lab_with(dict.fromkeys(TOPOLOGY.postgres, "frozen")), {}, False),
    ],
)
def test_order_matters_only_if_nobody_leads_and_the_race_has_not_begun(lab, units, is_needed):
    assert needs_start_order(lab, nodes_that_print(units)) == is_needed


def test_order_matters_if_a_partition_keeps_the_others_from_the_race():
    lab = lab_with({"pg-1": "stopped"}, {"pg-2": REPLICA, "pg-3": REPLICA})
    assert needs_start_order(lab, nodes_that_print({}), is_partitioned=True)


MEMBER = (
    f"{DOWN}\ncontrol Database system identifier: 7\ncontrol Database cluster state: in archive recovery\n"
    "control Latest checkpoint's TimeLineID: 1\ncontrol Latest checkpoint location: 0/10\nsetting has_data yes\n"
)
READ = f"{MEMBER}wal 0000000A between 0/20 and 0/30:\nfork 1\t0/20\tno recovery target specified\n"


def test_wal_decides_over_the_control_file_and_a_failed_read_is_unknown():
    ends = read_wal_ends(nodes_that_print({"pg-1": READ, "pg-2": MEMBER, "pg-3": DOWN}), TOPOLOGY)
    assert ends == {"pg-1": WalEnd(10, 0x30, forks={1: 0x20}), "pg-2": None}


@pytest.mark.parametrize(("third", "ranked"), [(DOWN, []), (READ, ["pg-1", "pg-3"])])
def test_different_instances_are_not_ranked_as_one(third, ranked):
    outputs = {"pg-1": READ, "pg-2": READ.replace("identifier: 7", "identifier: 8"), "pg-3": third}
    assert list(read_wal_ends(nodes_that_print(outputs), TOPOLOGY)) == ranked


def test_cut_copy_is_never_advised_as_the_leader():
    outputs = {"pg-1": f"{READ}setting is_cut yes\n", "pg-2": READ.replace("0000000A", "00000002"), "pg-3": DOWN}
    ends = read_wal_ends(nodes_that_print(outputs), TOPOLOGY)
    assert ends["pg-1"] == CUT
    assert ordered(STOPPED, ends, TOPOLOGY)[0].node == "pg-2"


def remedies(ends, sync=()):
    return [problem.remedy for problem in ordered([*STOPPED, ETCD_DOWN], by_node(*ends), TOPOLOGY, sync)]


def test_only_the_member_with_the_newest_data_is_advised_to_start():
    later = "only when pg-2 is the leader: bring it up"
    first, *others = remedies([WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 90)])
    assert first.startswith("start Patroni here first, and on pg-1 and pg-3 only when")
    assert others == [later, "bring it up", later, "with Patroni stopped on pg-1 and pg-3: revive it"]


def test_no_start_is_advised_while_a_members_data_is_unknown():
    assert all(remedy.startswith("first ") and "heal" in remedy for remedy in remedies([WalEnd(3, 90), None, ...]))


def test_members_with_equal_data_start_in_any_order():
    assert remedies([WalEnd(3, 90)] * 3) == [*["bring it up"] * 3, "revive it"]


def test_voters_of_a_quorum_are_not_told_to_wait_for_a_leader():
    assert remedies([..., WalEnd(3, 100), WalEnd(3, 90)], TOPOLOGY.postgres) == [*["bring it up"] * 3, "revive it"]
