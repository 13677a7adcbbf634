"""Changes of the configuration on real nodes are listed, and obstacles to a failover are found."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.changes import describe_changes
from labhelpers.lab import exam
from labhelpers.lab.configuration.baseline import record_baseline
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.status import lab_status
from tests.support.cluster_lab import cluster_lab, diverge, replica_of
from tests.support.this_machine import workshop


@pytest.fixture
def lab() -> Iterator[Lab]:
    with closing(cluster_lab()) as lab:
        assert incidents.heal(lab).ok
        record_baseline(lab)
        yield lab


@contextmanager
def changed(lab: Lab, node: str, change: str, undo: str) -> Iterator[None]:
    topology = lab.topology
    names = f"file={topology.patroni_config} data={topology.data_directory} unit={topology.patroni_unit}\n"
    lab.nodes[node].run(names + change)
    try:
        yield
    finally:
        lab.nodes[node].run(names + undo)


def test_switchover_is_not_listed_as_a_configuration_change(lab: Lab) -> None:
    lab.patroni.switchover(replica_of(lab))
    lab.patroni.wait_for_healthy()
    assert describe_changes(lab) == []


def test_rebuild_is_not_listed_as_a_configuration_change(lab: Lab) -> None:
    node, topology = replica_of(lab), lab.topology
    as_installed = (
        f"chgrp adm /var/log/postgresql/*.log; chmod 755 /etc/postgresql/{topology.postgres_version}/*/conf.d"
    )
    lab.nodes[node].run(as_installed)  # an earlier copy of the leader has changed both
    record_baseline(lab)
    diverge(lab, node)
    assert "rebuilt from the leader" in str(incidents.heal(lab))
    assert describe_changes(lab) == []


@pytest.mark.parametrize(
    ("change", "undo", "text"),
    [
        ("echo '[' >>$file", "sed -i '$d' $file", "added `[`"),
        ("sed -i s/rep-pass/hunter/ $file", "sed -i s/hunter/rep-pass/ $file", "replication.password *** → ***"),
        ("chmod u-w /var/log/postgresql/*.log", "chmod u+w /var/log/postgresql/*.log", "440"),
        ("chgrp root $data", "chgrp postgres $data", "→ postgres:root"),
        (
            "cd /run/systemd/system; mkdir $unit.service.d; echo User=x >$unit.service.d/x.conf",
            "rm -r /run/systemd/system/$unit.service.d",
            "x.conf: added `User=x`",
        ),
    ],
    ids=["not YAML", "password", "log", "owner", "drop-in"],
)
def test_configuration_change_is_listed_in_one_line_except_during_a_shift(
    lab: Lab, change: str, undo: str, text: str
) -> None:
    with changed(lab, "pg-3", change, undo):
        _, line = describe_changes(lab)
        with exam.serving(lab.paths, exam=False):
            assert describe_changes(lab) == []
    assert line.startswith("  pg-3 /") and text in line
    assert "rep-pass" not in lab.paths.baseline.read_text(encoding="utf-8")


def test_changes_are_listed_from_chapter_checks_until_a_baseline_exists(lab: Lab) -> None:
    lab.paths.baseline.unlink()
    with changed(lab, "pg-3", "echo 'name: x' >>$file", "sed -i '$d' $file"):
        assert "  pg-3: name: x (expected: name: pg-3)" in describe_changes(lab)


def test_passed_check_keeps_a_latent_fault_in_the_list_of_changes(lab: Lab) -> None:
    with changed(lab, "pg-3", "chown root $file", "chown postgres $file"):
        assert workshop("check", "03", "--lab", lab.name).returncode == 0
        _, line = describe_changes(lab)
    assert "owner and mode" in line and "→ root:" in line


def test_firewall_between_members_is_a_warning(lab: Lab) -> None:
    rule = f"ip saddr {lab.topology.node('pg-1').address} tcp dport 8008 reject"
    block = f"nft 'table ip test {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"
    with changed(lab, "pg-3", block, "nft delete table ip test"):
        [problem] = lab_status(lab.topology).problems
    assert problem.node == "pg-3" and problem.is_warning and "reached from pg-1," in problem.text


def test_heal_does_not_repair_the_unit_of_a_manually_started_patroni(lab: Lab) -> None:
    node = replica_of(lab)
    by_hand = "systemctl stop $unit; systemd-run -Gq -u by-hand -p User=postgres -p KillMode=process patroni $file"
    with changed(lab, node, by_hand, "systemctl stop by-hand; systemctl restart $unit"):
        wait_until(lambda: lab.patroni.node_status(node), goal="Patroni", timeout=30)
        lab.patroni.wait_for_healthy()
        report = incidents.heal(lab)
    assert not report.repaired and "is not the process of" in str(report)
    lab.patroni.wait_for_healthy()
