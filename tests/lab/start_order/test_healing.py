"""On real nodes: without a leader, healing starts the member with the newest data first, and loses no commit."""

from __future__ import annotations

import signal

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.checks import run_check
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.lab.start_order.states import cut_base_backup, cut_rewind, interrupt
from tests.support import cluster_lab
from tests.support.cluster_lab import inside, sql
from tests.support.instance import BIN, CONFIG, DATA, UNIT, VERSION
from tests.support.writing_client import TABLE, WritingClient

START_BY_HAND = f"pg_ctlcluster --skip-systemctl-redirect {VERSION} main start"


def heal(lab: Lab) -> incidents.HealReport:
    report = incidents.heal(lab)
    assert report.ok, report
    return report


def members(lab: Lab) -> tuple[str, ...]:
    """The leader, then the replicas."""
    leader = lab.patroni.wait_for_leader()
    return leader, *lab.topology.replicas(leader)


def insert(lab: Lab, node: str, number: int) -> None:
    lab.postgres.query(node, f"insert into {TABLE} values ({number})")


def stored(lab: Lab) -> list[int]:
    with lab.postgres.connect(lab.patroni.wait_for_leader()) as connection:
        return [number for (number,) in connection.execute(f"select id from {TABLE} order by id")]


def stop_one_by_one(lab: Lab) -> tuple[str, ...]:
    """Stop Patroni on each member, the leader last, with a commit before each stop."""
    nodes = members(lab)
    for number, node in enumerate(reversed(nodes)):
        insert(lab, nodes[0], number)
        lab.nodes[node].run(f"systemctl stop {UNIT}")
    return nodes


def advice(lab: Lab) -> dict[str | None, str]:
    problems = lab_status(lab.topology).problems
    return {problem.node: problem.remedy for problem in reversed(problems) if problem.remedy}


def test_primary_that_was_started_by_hand_stays_the_primary(lab: Lab) -> None:
    primary, *replicas = stop_one_by_one(lab)
    lab.nodes.run([primary, *replicas], START_BY_HAND)
    with WritingClient(lab.postgres.conninfo(attributes="read-write"), first_number=10) as client:
        remedies = advice(lab)
        assert "start Patroni here first" in remedies[primary]
        assert all(f"only when {primary} is the leader" in remedies[node] for node in replicas)
        commands = {finding.node: finding.command for finding in run_check(lab, "04.enabled").findings}
        assert "heal" in commands[replicas[0]] and "systemctl" in commands[primary]
        assert not any("old data" in note for note in heal(lab).notes)
        assert lab.patroni.leader() == primary
        assert client.lost() == set()


def test_replicas_that_wait_for_etcd_do_not_pass_the_stopped_primary(lab: Lab) -> None:
    primary, *replicas = stop_one_by_one(lab)
    lab.nodes.run(lab.topology.etcd, "systemctl stop etcd")
    lab.nodes.run(replicas, f"systemctl start {UNIT}")
    assert "with Patroni stopped on" in advice(lab)["e1"]
    heal(lab)
    assert (lab.patroni.leader(), stored(lab)) == (primary, [0, 1, 2])


def test_node_that_lost_power_first_does_not_lead(lab: Lab) -> None:
    primary, *replicas = members(lab)
    for number, node in enumerate([*replicas, primary]):
        insert(lab, primary, number)
        lab.containers.kill(node)
    wait_until(lambda: lab.etcd.leader_key() is None, goal="the leader key to expire", timeout=60, every=1)
    heal(lab)
    assert (lab.patroni.leader(), stored(lab)) == (primary, [0, 1, 2])
    assert cluster_lab.left_outside(lab) == []


def test_diverged_member_that_is_ahead_does_not_lead_and_keeps_its_data(lab: Lab) -> None:
    former = lab.patroni.wait_for_leader()
    lab.nodes[former].run(f"systemctl stop {UNIT}")
    wait_until(lambda: lab.patroni.known_leader() not in (None, former), goal="a failover", timeout=60, every=1)
    leader = lab.patroni.wait_for_leader()
    insert(lab, leader, 1)
    lab.nodes.run([node for node in lab.topology.postgres if node != leader], f"systemctl stop {UNIT}")
    lab.nodes[leader].run(f"systemctl stop {UNIT}")
    lab.nodes[former].run(START_BY_HAND)
    sql(lab, former, "create table only_here as select generate_series(1, 100000)")
    assert "start Patroni here first" in advice(lab)[leader]
    report = heal(lab)
    assert (lab.patroni.leader(), stored(lab)) == (leader, [1])
    copy = next(note for note in report.notes if note.startswith(f"{former}: its old data")).split()[7].rstrip(".")
    single_user = f"{BIN}/postgres --single -D {copy} -c config_file=/dev/null -c data_directory={copy} postgres"
    counted = lab.nodes[former].run(single_user, user="postgres", input="select count(*) from only_here\n")
    assert '"100000"' in counted.stdout and copy != DATA


def test_no_other_member_is_started_if_the_one_with_the_newest_data_fails(lab: Lab) -> None:
    primary, *replicas = stop_one_by_one(lab)
    lab.nodes[primary].run(f"cp -a {CONFIG} {CONFIG}.kept; echo '[' >>{CONFIG}")
    try:
        report = incidents.heal(lab)
        assert not report.ok and f"{primary}, with the newest data, has not become the leader" in str(report)
        assert not any(result.ok for result in lab.nodes.try_run(replicas, f"systemctl is-active {UNIT}"))
    finally:
        lab.nodes[primary].run(f"mv {CONFIG}.kept {CONFIG}")
    heal(lab)
    assert stored(lab) == [0, 1, 2]


def rows_on(lab: Lab, node: str) -> list[tuple[int]]:
    return lab.postgres.query(node, f"table {TABLE} order by id")[1]


def fail_over(lab: Lab) -> tuple[str, str, str]:
    """Stop the leader's Patroni, and return it, the new leader and its replica."""
    former = lab.patroni.wait_for_leader()
    lab.nodes[former].run(f"systemctl stop {UNIT}")
    leader = lab.patroni.wait_for_leader(*lab.topology.replicas(former), timeout=60)
    [replica] = set(lab.topology.postgres) - {former, leader}
    insert(lab, leader, 1)
    wait_until(lambda: rows_on(lab, replica) == [(1,)], goal="the replay", timeout=60)
    return former, leader, replica


@pytest.mark.parametrize("cut", [cut_rewind, cut_base_backup])
def test_cut_copy_is_no_recovery_and_is_rebuilt(lab: Lab, cut) -> None:
    former, leader, replica = fail_over(lab)
    cut(lab, former, leader)
    lab.nodes[replica].run(f"systemctl stop {UNIT}")
    insert(lab, leader, 2)
    lab.nodes[leader].run(f"systemctl stop {UNIT}")
    remedies = advice(lab)
    assert "start Patroni here first" in remedies[leader] and "patronictl remove" not in str(remedies)
    heal(lab)
    assert (lab.patroni.leader(), stored(lab), rows_on(lab, former)) == (leader, [1, 2], [(1,), (2,)])
    assert inside(lab, former, f"ls -d {DATA}.diverged-*").returncode == 0


def test_standby_whose_wal_ends_with_its_last_file_has_its_new_timeline(lab: Lab) -> None:
    _, leader, replica = fail_over(lab)
    end = sql(lab, leader, "select pg_switch_wal()")
    caught_up = f"select pg_last_wal_replay_lsn() >= '{end}'"
    wait_until(lambda: sql(lab, replica, caught_up) == "t", goal="the replay", timeout=30, every=0.02)
    last = sql(lab, leader, f"select pg_walfile_name('{end}')")
    inside(lab, leader, f"systemctl kill -s KILL {UNIT}; rm -rf {DATA}/*")
    later_files = f"ls | grep -E '^[0-9A-F]{{24}}$' | awk '$0 > \"{last}\"'"  # recycled, or begun a moment later
    inside(lab, replica, f"systemctl kill -s KILL {UNIT}; cd {DATA}/pg_wal && rm -f $({later_files})")
    lab.etcd.release_leader_key(lab.topology.etcd)
    heal(lab)
    assert (lab.patroni.leader(), stored(lab)) == (replica, [1])


def test_preallocated_wal_files_do_not_hide_the_end(lab: Lab) -> None:
    primary, *_ = stop_one_by_one(lab)
    # So many that one of them comes first in the directory, whatever its order is.
    lab.nodes[primary].run(
        f"cd {DATA}/pg_wal; last=$(ls | grep -E '^[0-9A-F]{{24}}$' | tail -n 1)\n"
        "for n in $(seq 100); do truncate -s 16M ${last:0:16}$(printf %08X $((0x${last:16} + n))); done",
        user="postgres",
    )
    assert "start Patroni here first" in advice(lab)[primary]


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL])
def test_interrupted_healing_keeps_the_members_from_etcd_until_the_next(lab: Lab, how) -> None:
    primary, *replicas = members(lab)
    for number, node in enumerate([*replicas, primary]):
        insert(lab, primary, number)
        lab.containers.kill(node)
    lab.etcd.release_leader_key(lab.topology.etcd)
    interrupt(lab, ["heal"], lambda: lab.containers.state(replicas[0]) == "running", how)

    def runs_patroni() -> bool:
        lab.containers.start(replicas[0])  # the signal may have ended its lxc-start too
        return inside(lab, replicas[0], f"systemctl is-active {UNIT}").returncode == 0

    wait_until(runs_patroni, goal="Patroni", timeout=60, every=0.5)
    assert not any(cluster_lab.reaches(lab, replicas[0], member, 2379) for member in lab.topology.etcd)
    heal(lab)
    assert (lab.patroni.leader(), stored(lab)) == (primary, [0, 1, 2])
    assert cluster_lab.left_outside(lab) == []
