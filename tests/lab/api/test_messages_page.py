"""The first commands of the page of messages show the cause in the situation of their entry."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.runbook_pages import read_runbook
from labhelpers.lab.diagnosis.etcd import DATA, FILE
from labhelpers.lab.lab import Lab
from tests.support import cluster_lab
from tests.support.instance import EDITION, UNIT


@pytest.fixture
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


def first_output(lab: Lab, node: str, heading: str) -> str:
    """Run the command of an entry until it prints something."""
    page = read_runbook(notebooks_directory() / "src/runbooks/messages.md", EDITION)["en"]
    command = page.split(f"### {heading}\n")[1].split("```")[1].removeprefix("bash\n")
    return wait_until(lambda: lab.nodes[node].try_run(command).stdout, goal=heading, timeout=60, every=1.0)


def test_members_that_are_down_are_named_without_a_quorum(lab: Lab) -> None:
    lab.nodes.run(["e2", "e3"], "systemctl stop etcd")
    output = first_output(lab, "e1", "Patroni could not reach the DCS")
    down = [node for node in lab.topology.etcd if f"Failed to get the status of endpoint {node}" in output]
    assert down == ["e2", "e3"]


def test_cycle_before_a_stall_is_shown_in_spite_of_tracebacks(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader()
    node = lab.nodes[leader]
    node.run(f"journalctl --rotate --vacuum-time=1s; systemctl reload {UNIT}")
    node.run(f"until journalctl -u {UNIT} | grep 'no action'; do sleep 0.5; done")
    node.run(f"systemctl kill --kill-whom=main -s STOP {UNIT}")
    node.try_run(f"for check in 1 2 3; do curl -m 1 {leader}:8008/primary; done")
    other = next(name for name in lab.topology.postgres if name != leader)
    wait_until(
        lambda: (member := lab.patroni.cluster(other).leader) and member.node != leader, goal="a failover", timeout=90
    )
    node.run(f"systemctl kill --kill-whom=main -s CONT {UNIT}")
    assert "the leader with the lock" in first_output(lab, leader, "The leader lost the leader key")


def test_etcd_member_with_another_cluster_id_is_shown_and_healed(lab: Lab) -> None:
    lab.nodes["e3"].run(
        f"systemctl stop etcd; rm -r {DATA}; cp -a {FILE} {FILE}.kept\n"
        f"printf 'ETCD_INITIAL_CLUSTER_TOKEN=other\\nETCD_INITIAL_CLUSTER_STATE=new\\n' >>{FILE}\n"
        "journalctl --rotate --vacuum-time=1s; systemctl start --no-block etcd"
    )
    try:
        assert "local-member-cluster-id" in first_output(lab, "e3", "An etcd member cannot join")
    finally:
        lab.nodes["e3"].run(f"mv {FILE}.kept {FILE}")
    report = incidents.heal(lab)
    assert report.healthy and "etcd member outside the cluster" in str(report)
