"""The runbooks for etcd lose no commit, whereas restarting Patroni in the order of the nodes' names does."""

from __future__ import annotations

import re

import pytest

from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.runbooks.cluster_state import Baseline
from tests.runbooks.execute import Runbook
from tests.support.instance import DATA, SCOPE, UNIT

pytestmark = pytest.mark.live

LOSE_DATA = "systemctl stop etcd && rm -rf /var/lib/etcd/default/member"


def _wait_for_demotion(lab: Lab) -> None:
    def is_replica() -> bool:
        status = lab.patroni.node_status("pg-2") or {}
        return (status.get("role"), status.get("state")) == ("replica", "running")

    wait_until(is_replica, goal="pg-2 to be demoted", timeout=60)


def _position(controldata: str) -> tuple[int, int]:
    """Apply the runbook's rule to its output: the highest timeline, then the highest location."""
    timelines = re.findall(r"timeline(?:id)?: +(\d+)", controldata, re.I)
    locations = re.findall(r"location: +(\w+)/(\w+)", controldata)
    return max(map(int, timelines)), max(int(high, 16) << 32 | int(low, 16) for high, low in locations)


def test_replace_etcd_member(lab: Lab, baseline: Baseline) -> None:
    old_ids = {member.name: member.id for member in lab.etcd.members()}
    lab.nodes["e3"].run(LOSE_DATA)
    Runbook(lab, "replace-etcd-member").run("Preconditions", "Steps", "Verification")
    baseline.assert_intact("pg-2")
    assert [member.name for member in lab.etcd.members() if member.id != old_ids[member.name]] == ["e3"]


@pytest.mark.parametrize(
    ("lost_members", "recreation"),
    [(["e1", "e2", "e3"], "Option 1: recreate etcd empty"), (["e2", "e3"], "Option 2: restore etcd from a snapshot")],
    ids=["data", "quorum"],
)
def test_restore_etcd(lab: Lab, baseline: Baseline, lost_members: list[str], recreation: str) -> None:
    lab.nodes["e1"].run("etcdctl role add auditor && etcdctl snapshot save /root/etcd-snapshot.db")
    snapshot = lab.nodes["e1"].run("gzip < /root/etcd-snapshot.db | base64").stdout
    lab.nodes.run(["e2", "e3"], "base64 -d | gunzip > /root/etcd-snapshot.db", input=snapshot)
    # The snapshot becomes outdated, as a real one is.
    lab.patroni.patch_config({"maximum_lag_on_failover": 2_000_000})
    copy = f"{DATA}/patroni.dynamic.json"
    lab.nodes["pg-2"].run(f"until grep 2000000 {copy}; do sleep 0.2; done")
    lab.nodes.run(lost_members, LOSE_DATA)
    _wait_for_demotion(lab)

    runbook = Runbook(lab, "restore-etcd")
    runbook.run("Preconditions", "Stop Patroni and etcd")
    outputs = runbook.run("Choose the leader")
    assert max(outputs, key=lambda node: (_position(outputs[node]), node == "pg-2")) == "pg-2"
    runbook.run(recreation, "Start Patroni", "Verification")

    baseline.assert_intact("pg-2", changed=["dcs.maximum_lag_on_failover"])
    lab.patroni.wait_for_healthy()
    assert ("auditor" in lab.nodes["e2"].run("etcdctl role list").stdout) == ("snapshot" in recreation)


def test_etcd_is_restored_when_postgresql_outlives_patroni(lab: Lab, baseline: Baseline) -> None:
    """Killing Patroni stands in for a race: a Patroni that is stopped while it starts PostgreSQL leaves it running."""
    lab.nodes.run(["etcd"], LOSE_DATA)
    _wait_for_demotion(lab)
    lab.nodes["pg-2"].run(f"systemctl kill --kill-whom=main --signal=KILL {UNIT}")
    Runbook(lab, "restore-etcd").run(
        "Preconditions", "Stop Patroni and etcd", "Option 1: recreate etcd empty", "Start Patroni", "Verification"
    )
    baseline.assert_intact("pg-2")


def test_old_procedure_for_an_empty_etcd_loses_commits(lab: Lab, baseline: Baseline) -> None:
    """A draft of chapter 22 recreated etcd as it was, and restarted Patroni on pg-1, pg-2 and pg-3."""
    lab.nodes["e1"].run(
        f"""export ETCDCTL_ENDPOINTS=e1:2379,e2:2379,e3:2379
        for election in 1 2 3 4 5; do
          etcdctl move-leader $(etcdctl endpoint status | awk -F ', ' '$5 == "false" {{print $2; exit}}')
        done
        etcdctl put /postgresql-common/{SCOPE}/test 1 && etcdctl del /postgresql-common/{SCOPE}/test
        now=$(date +%s)
        for node in pg-2 pg-3; do
          until curl -s $node:8008/patroni | jq -e ".dcs_last_seen > $now + 1"; do sleep 0.5; done
        done"""
    )
    lab.nodes.run(["etcd"], LOSE_DATA)
    lab.nodes.run(["etcd"], "sed -i \"s/STATE='existing'/STATE='new'/\" /etc/default/etcd && systemctl start etcd")
    _wait_for_demotion(lab)
    lab.nodes["pg-1"].run(f"systemctl restart {UNIT}")
    lab.patroni.wait_for_leader("pg-1")  # it takes seconds, in which a person logs in to the next node
    lab.nodes.run(["pg-2", "pg-3"], f"systemctl restart {UNIT}")
    lost = baseline.client.lost()
    print(f"The old procedure lost {len(lost)} acknowledged commits.")
    assert lost
