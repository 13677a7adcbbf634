"""A cluster that is half updated to the newest Patroni fails over both ways, and loses no synchronous commit."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from labhelpers import experiment, incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.execution import start_states
from labhelpers.lab.edition import NEXT_EDITION
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.packages import DIRECTORY, NEWEST_PATRONI, provide
from tests.lab.runbooks.execute import Runbook, install_functions
from tests.support import cluster_lab
from tests.support.instance import EDITION
from tests.support.recount import lost_and_acknowledged
from tests.support.this_machine import workshop

TIMES = {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}
OLD, NEW = EDITION.patroni_version, NEXT_EDITION.patroni_version

pytestmark = pytest.mark.skipif(OLD == NEW, reason="the lab has the newest Patroni")


@pytest.fixture
def lab(lab_name: str) -> Iterator[Lab]:
    with closing(open_lab(lab_name)) as lab:
        start_states.prepare(lab, "20", keep=False)
        provide(lab, NEWEST_PATRONI)
        install_functions(lab)
        yield lab


def running_version(lab: Lab, node: str) -> str:
    return cluster_lab.inside(lab, node, f"curl -s {node}:8008/patroni | jq -r .patroni.version").stdout[:3]


def update(lab: Lab, node: str, package: str) -> str:
    """Install a package as the runbook does, and return the version that then runs."""
    Runbook(lab, "minor-update", patroni=package).run("Afterwards", only_on=node)
    lab.patroni.wait_for_healthy()
    return running_version(lab, node)


def fail_over(lab: Lab) -> tuple[str, str]:
    """Cut the leader's power while a client writes, and heal. Return the old and the new leader's versions."""
    leader = lab.patroni.wait_for_leader()
    wait_until(
        lambda: any(member.is_synchronous for member in lab.patroni.cluster().replicas), goal="a standby", timeout=60
    )
    old_version = running_version(lab, leader)
    with experiment.start(lab, f"from-{old_version}") as run:
        incidents.inject(lab, "primary-power-cut")
        new_leader = lab.patroni.wait_for_leader(*lab.topology.replicas(leader), timeout=90)
        experiment.wait_for_writes(run)
    outage = run.outage()
    assert outage and outage.new_leader == new_leader
    [(lost, acknowledged)] = lost_and_acknowledged(run.path, str(lab.topology.lxc_path), new_leader).values()
    print(f"From {old_version}: {lost} of {acknowledged} commits lost, {outage.seconds:.0f} s without writes")
    assert lost == 0 < acknowledged

    report = incidents.heal(lab)
    assert report.ok, report
    assert cluster_lab.left_behind(lab) == []
    return old_version, running_version(lab, new_leader)


@pytest.mark.parametrize("mode", [True, "quorum"], ids=["synchronous", "quorum"])
def test_half_updated_cluster_fails_over_both_ways_in_strict_mode(lab: Lab, mode: bool | str) -> None:
    lab.patroni.patch_config({**TIMES, "synchronous_mode": mode, "synchronous_mode_strict": True})
    new, old = f"{DIRECTORY}/{NEWEST_PATRONI}/*.deb", lab.topology.fill("$patroni_deb")
    for replica in lab.topology.replicas(lab.patroni.wait_for_leader()):
        assert update(lab, replica, new) == NEW
    assert fail_over(lab) == (OLD, NEW)

    replicas = lab.topology.replicas(lab.patroni.wait_for_leader())
    [updated] = [replica for replica in replicas if running_version(lab, replica) == NEW]
    assert update(lab, updated, old) == OLD
    assert fail_over(lab) == (NEW, OLD)

    assert update(lab, lab.patroni.wait_for_leader(), new) == NEW
    status = workshop("status", "--lab", lab.name)
    assert status.returncode == 0, status.stdout + status.stderr
