"""The alerts that chapter 23 has no time to show fire in their incidents, and a switchover causes no warning."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator

import nbformat
import pytest
import yaml

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import MONITORING, clone_root
from labhelpers.course.authoring.installer import install
from labhelpers.course.chapters.ch23_monitoring import prometheus_alerts as alerts
from labhelpers.course.execution import start_states
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lab.lab import Lab
from tests.support.course_files import generated_folder
from tests.support.instance import CONFIG, EDITION, UNIT

ADAPT_PROMETHEUS = r"""
set -e
sed -i 's/, replication: asynchronous//' /etc/prometheus/prometheus.yml
sed -i 's/\[1m\]/[10s]/' /etc/prometheus/patroni.rules.yml
systemctl stop prometheus
rm -r /var/lib/prometheus/metrics2/*  # the series with the old label would count for five more minutes
systemctl start prometheus
"""
"""Expects a synchronous standby, and keeps the range below the chapter's shortened ``for``."""
FILL_ETCD = """\
echo ETCD_QUOTA_BACKEND_BYTES=16000000 >> /etc/default/etcd
systemctl restart etcd
for i in $(seq 20); do head -c 1000000 /dev/zero | etcdctl put /filler; done
etcdctl alarm list | grep NOSPACE
"""


@pytest.fixture(scope="module", autouse=True)
def prometheus(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Execute chapter 23 up to the cell that loads the rules."""
    if EDITION != DEFAULT_EDITION:
        install(EDITION)
    start_states.prepare(lab, "23", keep=False)
    notebook = nbformat.read(generated_folder(EDITION) / "en" / "23_monitoring.ipynb", as_version=4)
    cells = [cell for cell in notebook.cells if cell.cell_type == "code"]
    (last,) = (index for index, cell in enumerate(cells) if "promtool test rules" in cell.source)
    notebook.cells = cells[: last + 1]
    path = tmp_path_factory.mktemp("chapter") / "23_monitoring.ipynb"
    nbformat.write(notebook, path)
    record = execute_notebook(path, path.with_stem("executed"), lab=lab.name, language="en")
    assert record.outcome == "passed", record.reason
    lab.nodes["backup"].run(ADAPT_PROMETHEUS)
    lab.patroni.patch_config({"loop_wait": 2})  # shortened like "for", which must span several HA loop cycles


@pytest.fixture(autouse=True)
def alerts_end_after_the_repair(lab: Lab) -> Iterator[None]:
    yield
    report = incidents.heal(lab)
    assert report.ok, report
    enable_mode(lab, "sync")


def enable_mode(lab: Lab, mode: str) -> str:
    """Turn ``sync`` or ``quorum`` mode on, wait until the alerts have ended, and return a synchronous standby."""

    def standby() -> str | None:
        nodes = lab.topology.postgres
        return next((node for node in nodes if (lab.patroni.node_status(node) or {}).get(f"{mode}_standby")), None)

    lab.patroni.patch_config({"synchronous_mode": "quorum" if mode == "quorum" else True})
    wait_until(standby, goal=f"a {mode} standby", timeout=60)
    alerts.wait_until_quiet(lab)
    return wait_until(standby, goal=f"a {mode} standby", timeout=60)  # Patroni may have chosen another one meanwhile


def critical_count(lab: Lab) -> int:
    return len(alerts.values(lab, 'ALERTS{severity="critical", alertstate="firing"}'))


def promotion_count(lab: Lab) -> float:
    """Return the value of the rule ``NewTimeline``, which may still be firing from an earlier test."""
    groups = yaml.safe_load((MONITORING / "patroni.rules.yml").read_text(encoding="utf-8"))["groups"]
    (expression,) = (rule["expr"] for group in groups for rule in group["rules"] if rule["alert"] == "NewTimeline")
    return sum(alerts.values(lab, expression))


@pytest.mark.parametrize("mode", ["sync", "quorum"])
def test_switchover_fires_only_the_alert_for_a_new_timeline(lab: Lab, mode: str) -> None:
    standby = enable_mode(lab, mode)
    start, earlier_promotions = time.time(), promotion_count(lab)
    lab.patroni.switchover(standby)
    lab.patroni.wait_for_healthy()
    alerts.wait_until_quiet(lab)
    print(alerts.confirm_none_fired(lab, start))
    alerts.wait_for(lab, "NewTimeline")
    assert promotion_count(lab) == earlier_promotions + 1


@pytest.mark.parametrize("mode", ["sync", "quorum"])
def test_alert_fires_when_the_last_synchronous_standby_is_lost_although_a_replica_streams(lab: Lab, mode: str) -> None:
    standby = enable_mode(lab, mode)
    (other,) = set(lab.topology.replicas(lab.patroni.wait_for_leader())) - {standby}
    lab.nodes[other].run(f"echo 'tags: {{nosync: true}}' >> {CONFIG} && systemctl reload {UNIT}")
    try:
        lab.nodes[standby].run(f"systemctl stop {UNIT}")
        alerts.wait_for(lab, "NoSynchronousStandby")
        assert alerts.values(lab, "sum(patroni_postgres_streaming)") == [1]
        assert critical_count(lab) == 1
    finally:
        lab.nodes[other].run(f"sed -i '/^tags:/d' {CONFIG} && systemctl reload {UNIT}")
        lab.nodes[standby].run(f"systemctl start {UNIT}")


def test_forgotten_pause_fires_one_alert_for_the_cluster(lab: Lab) -> None:
    enable_mode(lab, "sync")
    lab.patroni.patch_config({"pause": True})
    try:
        alerts.wait_for(lab, "ClusterPaused")
        assert alerts.values(lab, 'count(ALERTS{alertstate="firing", severity!="info"})') == [1]
    finally:
        lab.patroni.patch_config({"pause": None})


def test_etcd_quota_alert_fires_until_the_documented_repair(lab: Lab) -> None:
    enable_mode(lab, "sync")
    lab.nodes["e3"].run(FILL_ETCD)
    try:
        alerts.wait_for(lab, "EtcdNoSpace")
        assert critical_count(lab) == 1
    finally:
        page = (clone_root() / "notebooks/en/runbooks/alerts.md").read_text(encoding="utf-8")
        (repair,) = re.findall(r"(?s)## EtcdNoSpace.*?```bash\n(.*?)```", page)
        lab.nodes["e1"].run(repair)
    alerts.wait_until_quiet(lab)


def test_slow_disk_fires_one_alert_for_its_etcd_member_while_the_probe_commits(lab: Lab) -> None:
    enable_mode(lab, "sync")
    follower = next(node for node in lab.topology.etcd if node != lab.etcd.leader())
    with incidents.incident(lab, "slow-disk", follower, fsync_ms=600):
        alerts.wait_for(lab, "EtcdSlowDisk")
        assert alerts.values(lab, 'count(ALERTS{alertstate="firing", severity!="info"})') == [1]
        assert alerts.values(lab, f'ALERTS{{alertname="EtcdSlowDisk", instance="{follower}:2379"}}') == [1]


@pytest.mark.parametrize(("incident", "is_synchronous"), [("patroni-crash", False), ("patroni-frozen", True)])
def test_split_brain_alert_fires_although_patroni_reports_one_primary(
    lab: Lab, incident: str, is_synchronous: bool
) -> None:
    """As in chapter 12. The probe commits on the old primary, pg-1; in synchronous mode, its commits hang there."""
    enable_mode(lab, "quorum")  # any replica may be the candidate
    lab.patroni.switchover("pg-1")
    lab.patroni.wait_for_healthy()
    enable_mode(lab, "sync")
    if not is_synchronous:
        lab.patroni.patch_config({"synchronous_mode": None})
        is_off = "psql -Atc 'show synchronous_standby_names' | grep -x ''"
        wait_until(lambda: lab.nodes["pg-1"].try_run(is_off, user="postgres").ok, goal="asynchronous mode", timeout=30)
    incidents.inject(lab, incident)
    alerts.wait_for(lab, "SplitBrain")
    assert alerts.values(lab, "sum(patroni_primary)") == [1]
    assert bool(alerts.values(lab, 'ALERTS{alertname="WriteProbeFailing"}')) == is_synchronous
