"""Which member starts first, and what the diagnosis advises."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.diagnosis.start_order import WalEnd, diverged_from, newest, ordered
from labhelpers.lab.nodes.topology import load_topology

TOPOLOGY = load_topology("test-unit")
START = f"systemctl start {TOPOLOGY.patroni_unit}"
STOPPED = [Problem("patroni-stopped", node, "", remedy=START) for node in TOPOLOGY.postgres]


def by_node(*ends: WalEnd | None) -> dict[str, WalEnd | None]:
    return dict(zip(TOPOLOGY.postgres, ends, strict=True))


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
def test_newest_data_is_found_by_timeline_then_by_position(ends: list[WalEnd | None], first: list[str]) -> None:
    assert newest(by_node(*ends)) == first


def test_only_the_member_with_the_newest_data_is_advised_to_start() -> None:
    first, *others = ordered(STOPPED, by_node(WalEnd(3, 90), WalEnd(3, 100), WalEnd(3, 90)), TOPOLOGY)
    assert (first.node, first.kind) == ("pg-2", "start-first")
    later = f"only when pg-2 is the leader: {START}"
    assert [problem.remedy for problem in others] == [later, START, later]


def test_no_start_is_advised_while_a_members_data_is_unknown() -> None:
    problems = ordered(STOPPED, by_node(WalEnd(3, 90), None, WalEnd(3, 90)), TOPOLOGY)
    assert all("heal" in problem.remedy and START not in problem.remedy for problem in problems)


def test_members_with_equal_data_start_in_any_order() -> None:
    assert ordered(STOPPED, by_node(*[WalEnd(3, 90)] * 3), TOPOLOGY) == STOPPED


def test_replica_that_was_read_after_a_writing_primary_has_not_diverged() -> None:
    nodes = SimpleNamespace(try_run=lambda *_, **__: [SimpleNamespace(ok=True, stdout="2\t0/32\tswitchover\n")])
    ends = by_node(WalEnd(3, 90, accepts_writes=True, is_primary=True), WalEnd(3, 100), WalEnd(2, 60))
    assert diverged_from("pg-1", ends, nodes, TOPOLOGY) == ["pg-3"]
