"""Problems of a cluster on real nodes are diagnosed correctly, and nothing is changed."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.incidents.prediction.inputs import read_member_details
from labhelpers.lab.diagnosis import Problem
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.support import cluster_lab
from tests.support.instance import BIN, CONFIG, DATA, UNIT, VERSION
from tests.support.this_machine import workshop


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    lab = cluster_lab.cluster_lab()
    assert incidents.heal(lab).ok
    yield lab
    incidents.heal(lab)
    incidents.auto_undo.stop(lab)
    lab.close()


def problem_of(lab: Lab, kind: str, timeout: float = 60) -> Problem:
    def find_problem() -> Problem | None:
        return next((problem for problem in lab_status(lab.topology).problems if problem.kind == kind), None)

    return wait_until(
        find_problem, goal=kind, timeout=timeout, every=1.0, last_state=lambda: str(lab_status(lab.topology).problems)
    )


def inode(lab: Lab, node: str) -> str:
    return cluster_lab.inside(lab, node, f"stat -c %i {DATA}/PG_VERSION").stdout.strip()


def restart_pending(lab: Lab, node: str) -> bool:
    return any(member.pending_restart for member in lab.patroni.cluster().members if member.name == node)


def test_setting_that_keeps_postgresql_from_starting_is_reported_with_its_line(lab: Lab) -> None:
    node = cluster_lab.replica_of(lab)
    before = inode(lab, node)
    lab.patroni.patch_config({"postgresql": {"parameters": {"shared_buffers": "900GB"}}})
    try:
        wait_until(partial(restart_pending, lab, node), goal="a pending restart", timeout=60)
        lab.nodes[node].run(f"systemctl restart {UNIT}", timeout=60)
        problem = problem_of(lab, "start-failed")
    finally:
        lab.patroni.patch_config({"postgresql": {"parameters": {"shared_buffers": None}}})
    assert problem.node == node and not problem.diverged and "Cannot allocate memory" in problem.line
    assert before and inode(lab, node) == before
    assert incidents.heal(lab).ok
    assert inode(lab, node) == before, "its data was deleted"


def test_manually_promoted_member_is_reported_with_both_timelines_and_rebuilt(lab: Lab) -> None:
    node = cluster_lab.replica_of(lab)
    before = inode(lab, node)
    lab.nodes[node].run(
        f"systemctl stop {UNIT}; cd /\n"
        f"runuser -u postgres -- touch {DATA}/standby.signal\npg_ctlcluster {VERSION} main start\n"
        f"runuser -u postgres -- {BIN}/pg_ctl -D {DATA} -w promote\n"
        "runuser -u postgres -- psql -qc 'create table strayed (n int)' -c checkpoint\n"
        f"pg_ctlcluster {VERSION} main stop -m fast\nsystemctl start {UNIT}",
        timeout=120,
    )
    problem = problem_of(lab, "diverged")
    assert problem.node == node and problem.diverged and problem.text.count("timeline") >= 2
    report = incidents.heal(lab)
    assert report.ok and any(node in repair for repair in report.repaired), report
    assert inode(lab, node) != before
    assert cluster_lab.sql(lab, node, "select count(*) from pg_class where relname = 'strayed'") == "0"


def is_made_again(lab: Lab, node: str) -> bool:
    """Heal the lab: the node has another data directory then, without the table that only it had."""
    before = inode(lab, node)
    report = incidents.heal(lab)
    assert report.ok and any(node in repair for repair in report.repaired), report
    stray_tables = cluster_lab.sql(lab, node, "select count(*) from pg_class where relname = 'strayed'")
    return inode(lab, node) != before and stray_tables == "0"


@pytest.mark.parametrize("is_overtaken", [False, True], ids=["ahead", "overtaken"])
def test_manually_written_replica_is_diverged_although_on_the_leaders_timeline(lab: Lab, is_overtaken: bool) -> None:
    """It streams with a lag of 0. Once the leader has written more, its replay stops."""
    node = cluster_lab.replica_of(lab)
    lab.nodes[node].run(
        f"systemctl stop {UNIT}; cd /; pg_ctlcluster {VERSION} main stop -m fast || true\n"
        f"rm {DATA}/standby.signal; pg_ctlcluster {VERSION} main start\n"
        f"runuser -u postgres -- psql -qc 'create table strayed (n int)'\nsystemctl start {UNIT}",
        timeout=120,
    )
    if is_overtaken:
        lab.patroni.wait_for_healthy(timeout=60)
        cluster_lab.sql(
            lab, lab.patroni.wait_for_leader(), "select pg_logical_emit_message(false, '', repeat('x', 2000000))"
        )
        wait_until(lambda: problem_of(lab, "diverged").line, goal="the line that it repeats", timeout=60)
    problem = problem_of(lab, "diverged")
    assert problem.node == node and problem.diverged and "too, at" in problem.text
    assert [finding.node for finding in run_check(lab, "04.cluster").findings] == [node]
    assert is_made_again(lab, node)


def test_divergence_is_detected_when_timeline_numbers_are_equal(lab: Lab) -> None:
    """The replica was promoted by hand, then the cluster promoted another: both are on the next timeline."""
    leader = lab.patroni.wait_for_leader()
    node, other = lab.topology.replicas(leader)
    lab.nodes[node].run(
        f"systemctl stop {UNIT}; cd /; runuser -u postgres -- touch {DATA}/standby.signal\n"
        f"pg_ctlcluster {VERSION} main start\n"
        "runuser -u postgres -- psql -qXc 'select pg_promote()' -c 'create table strayed (n int)'\n"
        f"pg_ctlcluster {VERSION} main stop -m fast",
        timeout=120,
    )
    lab.patroni.switchover(other)
    lab.nodes[node].run(f"systemctl start {UNIT}")
    problem = problem_of(lab, "diverged")
    assert problem.node == node and problem.diverged and "too, at" in problem.text
    assert is_made_again(lab, node)


def test_restart_of_the_leaders_patroni_in_a_pause_leaves_no_restart_pending(lab: Lab) -> None:
    """Patroni then removes the recovery settings from the file of a leader that was started as a replica."""
    cluster_lab.ensure_app(lab)  # status reads pg_settings as this role
    leader = cluster_lab.replica_of(lab)
    lab.patroni.switchover(leader)
    lab.patroni.wait_for_healthy(timeout=60)
    patronictl = f"patronictl -c {CONFIG}"
    lab.nodes[leader].run(f"{patronictl} pause --wait; systemctl restart {UNIT}", timeout=60)
    wait_until(lambda: lab.patroni.node_status(leader), goal="Patroni", timeout=60)
    lab.nodes[leader].run(f"{patronictl} resume --wait; systemctl reload {UNIT}", timeout=60)
    pending = "select name from pg_settings where pending_restart"
    wait_until(lambda: "recovery_target" in cluster_lab.sql(lab, leader, pending), goal="the flag", timeout=60)
    assert lab_status(lab.topology).problems == ()
    assert not read_member_details(lab.nodes, lab.topology, [leader])[leader].has_pending_restart


def test_suspended_postmaster_of_the_leader_is_reported_with_its_process(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader()
    lab.nodes[leader].run(f"kill -STOP $(head -n 1 {DATA}/postmaster.pid)")
    problem = problem_of(lab, "postgres-hangs")
    assert problem.node == leader and problem.remedy.startswith("kill -CONT ")
    for name in ("04.replication", "04.cluster", "04.client"):
        assert "postgres-hangs" in [finding.key for finding in run_check(lab, name).findings], name
    report = incidents.heal(lab)
    assert report.ok and any(leader in repair for repair in report.repaired), report
    assert lab_status(lab.topology).problems == ()


def test_heal_leaves_a_trainees_own_mount_alone(lab: Lab) -> None:
    node, disk = cluster_lab.replica_of(lab), "/var/lib/postgresql/scratch"
    lab.nodes[node].run(f"mkdir {disk}; mount -t tmpfs tmpfs {disk}; touch {disk}/kept")
    try:
        report = incidents.heal(lab)
        assert report.ok and report.repaired == []
        lab.nodes[node].run(f"test -e {disk}/kept")
    finally:
        lab.nodes[node].run(f"umount {disk}; rmdir {disk}")


def test_nofailover_on_all_members_is_diagnosed_after_a_power_cut(lab: Lab) -> None:
    nodes = lab.topology.postgres
    config = lab.patroni.config()
    short_lease = {"ttl": 20, "loop_wait": 5, "retry_timeout": 5}
    lab.patroni.patch_config(short_lease)
    lab.nodes.run(
        nodes,
        f"cp -a {CONFIG} {CONFIG}.kept; printf 'tags:\\n  nofailover: true\\n' >>{CONFIG}; systemctl reload {UNIT}",
    )
    try:
        wait_until(
            lambda: all(member.tags.get("nofailover") is True for member in lab.patroni.cluster().members),
            goal="the tags in use",
            timeout=60,
        )
        [stopped_node] = incidents.inject(lab, "primary-power-cut").nodes
        problem = problem_of(lab, "no-leader-nofailover")
        survivors = [node for node in nodes if node != stopped_node]
        assert "nofailover" in problem.text and all(node in problem.text for node in survivors)
        lab.nodes.run(survivors, f"mv {CONFIG}.kept {CONFIG}; systemctl reload {UNIT}")
        assert lab.patroni.wait_for_leader(*survivors, timeout=60)
    finally:
        incidents.heal(lab, wait=False)
        lab.nodes.run(nodes, f"if [ -e {CONFIG}.kept ]; then mv {CONFIG}.kept {CONFIG}; fi; systemctl reload {UNIT}")
        lab.patroni.wait_for_leader(timeout=60)
        lab.patroni.patch_config({name: config.get(name) for name in short_lease})
    assert incidents.heal(lab).ok


def test_removed_etcd_member_is_added_back_without_losing_keys(lab: Lab) -> None:
    [member_id] = [member.id for member in lab.etcd.members() if member.name == "e3"]
    cluster = lab.etcd.status("e1").cluster_id
    # For some seconds after a member came, etcd lets none go.
    lab.nodes["e1"].run(f"until etcdctl member remove {member_id}; do sleep 0.5; done", timeout=30)
    problem = problem_of(lab, "etcd-removed")
    assert problem.node == "e3" and "removed from the cluster" in problem.line
    result = run_check(lab, "03.cluster")
    assert any("member add e3" in finding.command for finding in result.findings), result
    assert not any(finding.command.startswith("%%on etcd") for finding in result.findings), "it would wipe all three"
    report = incidents.heal(lab)
    assert report.ok and any("e3" in repair for repair in report.repaired), report
    assert [lab.etcd.status(node).cluster_id for node in lab.topology.etcd] == [cluster] * 3
    assert len(lab.etcd.members()) == 3 and lab.etcd.leader_key(via="e3") is not None


def test_etcd_nospace_alarm_is_reported_and_disarmed(lab: Lab) -> None:
    """Raised by hand; the cluster looks well, and nobody could take the lead."""
    alarm = '{"action": "ACTIVATE", "alarm": "NOSPACE"}'
    lab.nodes["e1"].run(f"curl -sf http://127.0.0.1:2379/v3/maintenance/alarm -d '{alarm}'")
    assert lab.patroni.wait_for_healthy(timeout=30)
    assert "NOSPACE" in problem_of(lab, "etcd-full").text
    assert "etcd-full" in [finding.key for finding in run_check(lab, "04.cluster").findings]
    report = incidents.heal(lab)
    assert report.ok and report.repaired, report
    lab.nodes["e1"].run("etcdctl put workshop-test x && etcdctl del workshop-test")


def test_etcd_member_that_never_started_is_reported_and_counts_in_the_prediction(lab: Lab) -> None:
    add = f"etcdctl member add e4 --peer-urls=http://{lab.topology.network}.104:2380"
    lab.nodes["e1"].run(f"until {add}; do sleep 0.5; done", timeout=30)
    try:
        problem = problem_of(lab, "etcd-member-absent")
        assert "3 of 4" in problem.text and not incidents.heal(lab).ok
        with incidents.incident(lab, "etcd-node-lost") as incident:
            assert "2 of 4" in problem_of(lab, "etcd-no-majority").text
        assert incident.prediction.mechanism == "read-only"
    finally:
        [member_id] = [member.id for member in lab.etcd.members() if not member.name]
        lab.nodes["e1"].run(f"until etcdctl member remove {member_id}; do sleep 0.5; done", timeout=60)
    assert incidents.heal(lab).ok


def test_stopped_etcd_is_shown_apart_from_its_container(lab: Lab) -> None:
    lab.nodes["e3"].run("systemctl stop etcd")
    nodes = {node.name: (node.state, node.service) for node in lab_status(lab.topology).nodes}
    assert incidents.heal(lab).ok
    assert nodes["e3"] == ("running", "unreachable") and nodes["e1"] == nodes["pg-1"] == ("running", "answering")


def test_consequences_of_a_lost_etcd_majority_get_no_remedy(lab: Lab) -> None:
    leader = lab.patroni.wait_for_leader(timeout=60)
    with incidents.incident(lab, "dcs-majority-lost"):
        wait_until(
            lambda: cluster_lab.sql(lab, leader, "select pg_is_in_recovery()") == "t", goal="a demotion", timeout=90
        )
        problems = lab_status(lab.topology).problems
    assert incidents.heal(lab).ok
    assert problems[0].kind == "etcd-no-majority" and not any(problem.remedy for problem in problems)


@pytest.mark.parametrize("command", ["up", "heal"])
def test_missing_firewall_rules_are_noticed_by_doctor_and_restored(lab: Lab, command: str) -> None:
    table = ("table", "ip", lab.topology.group.replace("-", "_"))
    cluster_lab.command("nft", "delete", *table).check_returncode()
    doctor = workshop("doctor", "--lab", lab.name)
    assert workshop(command, "--lab", lab.name).returncode == 0
    assert doctor.returncode == 1 and "rules are not loaded" in doctor.stdout
    assert "masquerade" in cluster_lab.command("nft", "list", *table).stdout


def test_dynamic_configuration_that_patroni_rejects_is_reported(lab: Lab) -> None:
    parameters = lab.patroni.config()["postgresql"].get("parameters")
    lab.patroni.patch_config({"postgresql": {"parameters": "max_connections = 200"}})
    try:
        problem = problem_of(lab, "config-refused")
    finally:
        lab.patroni.patch_config({"postgresql": {"parameters": parameters}})
    assert "AttributeError" in problem.text and "name: value" in problem.remedy
    wait_until(lambda: not lab_status(lab.topology).problems, goal="no problem", timeout=60, every=1.0)
