"""``status`` names a slow disk or a lossy link on real nodes, and takes a distance for neither."""

from __future__ import annotations

import yaml

from labhelpers import incidents
from labhelpers.course.chapters.ch91_slow_faults import LOSSY_LINK
from labhelpers.course.toolkit.challenge import run_scripts
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.lab.api.test_diagnosis import lab, problem_of
from tests.support import cluster_lab
from tests.support.sql import wait_for_sql

__all__ = ["lab"]


def test_link_that_a_rule_on_the_node_makes_lossy_is_named(lab: Lab) -> None:
    values = {"node": cluster_lab.replica_of(lab), "table": "test"}
    run_scripts(lab, LOSSY_LINK.injection, values)
    try:
        problem = problem_of(lab, "packet-loss")
    finally:
        run_scripts(lab, LOSSY_LINK.repair, values)
    assert problem.node == values["node"] and "nft list ruleset" in problem.remedy


def test_distance_is_no_packet_loss(lab: Lab) -> None:
    with incidents.incident(lab, "distance", round_trip_ms=40):
        assert [problem for problem in lab_status(lab.topology).problems if problem.kind == "packet-loss"] == []


def test_slow_disk_of_the_primary_is_named_instead_of_its_standby(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader()
    lab.patroni.patch_config({"synchronous_mode": True})
    try:
        lab.patroni.wait_for_healthy()
        with incidents.incident(lab, "slow-disk", leader, fsync_ms=5000):
            assert problem_of(lab, "postgres-slow-disk").node == leader
            assert not any("standby" in problem.text for problem in lab_status(lab.topology).problems)
    finally:
        lab.patroni.patch_config({"synchronous_mode": None})


def test_remedy_for_a_slow_synchronous_standby_moves_its_role(lab: Lab) -> None:
    lab.patroni.patch_config({"synchronous_mode": True})
    [standby] = [lab.nodes[member.node] for member in lab.patroni.wait_for_healthy().members if member.is_synchronous]
    path, reload = lab.topology.patroni_config, f"systemctl reload {lab.topology.patroni_unit}"
    standby.run(f"cp -a {path} {path}.kept")
    try:
        with incidents.incident(lab, "slow-disk", standby.name, fsync_ms=5000):
            remedy = problem_of(lab, "commits-wait").remedy
            assert all(words in remedy for words in ("nosync: true", path, reload))
            tagged = yaml.safe_load(standby.read(path)) | {"tags": {"nosync": True}}
            standby.run(f"cat > {path} && {reload}", input=yaml.safe_dump(tagged))
            names = f"current_setting('synchronous_standby_names') ~ '^(?!.*{standby.name}).*pg-'"
            wait_for_sql(lab, lab.patroni.wait_for_leader(), names)
    finally:
        standby.run(f"mv {path}.kept {path} && {reload}")
        lab.patroni.patch_config({"synchronous_mode": None})


def test_slow_disk_of_etcd_is_named_with_its_log_line(lab: Lab) -> None:
    follower = next(node for node in lab.topology.etcd if node != lab.etcd.leader())
    with incidents.incident(lab, "slow-disk", follower, fsync_ms=4000):
        problem = problem_of(lab, "etcd-slow-disk")  # its test commits make Patroni write to etcd
    assert problem.node == follower and "slow fdatasync, took 4." in problem.line
