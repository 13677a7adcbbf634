"""One real lab, from ``up`` to a click in JupyterLab. Each test continues on the lab that the previous one left.

A plain ``./workshop test`` runs those that are not marked ``slow``. They need no browser, and use sudo as the lab does.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from labhelpers import incidents, recording
from labhelpers.common.i18n import Language
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.catalogue import chapter_files, choose, clone_root
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.snapshots import operations
from tests.lab.wrong_states.case import Case
from tests.lab.wrong_states.catalogue import QUICK_CASES
from tests.lab.wrong_states.runner import try_case
from tests.run import NBVAL
from tests.support import cluster_lab, jupyterlab
from tests.support.course_files import generated_folder
from tests.support.course_lab import CourseLab
from tests.support.instance import EDITION
from tests.support.labs import CHOSEN_LAB, session_lab
from tests.support.real_report import assert_reported
from tests.support.recount import lost_and_acknowledged
from tests.support.this_machine import workshop
from tests.support.trainee import Trainee

pytestmark = [pytest.mark.filterwarnings("ignore")]

OUTPUT = clone_root() / "runs" / "test-failover"
SHORT_LEASE = {"ttl": 20, "loop_wait": 2, "retry_timeout": 6}
"""The shortest ``ttl`` that Patroni accepts, so that each failover takes ten seconds less."""
IS_PRIMARY = "select not pg_is_in_recovery()"


@pytest.fixture(scope="module")
def course() -> CourseLab:
    return CourseLab(session_lab("test-one"))


@pytest.fixture(scope="module")
def lab(course: CourseLab) -> Iterator[Lab]:
    """The cluster that the chapters have built."""
    with closing(open_lab(course.name)) as lab:
        lab.patroni.patch_config(SHORT_LEASE)
        wait_until(lambda: lab.patroni.config()["ttl"] == SHORT_LEASE["ttl"], goal="the short lease", timeout=30)
        yield lab


def test_up_starts_seven_nodes(course: CourseLab) -> None:
    with closing(open_lab(course.name)) as lab:
        assert [cluster_lab.lxc_state(lab, node) for node in lab.topology.names] == ["RUNNING"] * 7


def test_chapter_03_builds_etcd_under_nbval(course: CourseLab) -> None:
    [file] = choose(["03"], chapter_files())
    notebook = generated_folder(EDITION) / "en" / f"{file.name}.ipynb"
    argv = [sys.executable, "-m", "pytest", "-q", "--tb=short", *NBVAL, str(notebook)]
    subprocess.run(argv, cwd=clone_root(), env=os.environ | {CHOSEN_LAB: course.name}, check=True)


@pytest.mark.parametrize(("number", "language"), [("04", "en"), pytest.param("05", "fr", marks=pytest.mark.slow)])
def test_chapter_passes_under_papermill(course: CourseLab, number: str, language: Language) -> None:
    [file] = choose([number], chapter_files())
    record = course.execute(file, language, OUTPUT)
    assert record.outcome == "passed", (OUTPUT / f"{file.name}.log").read_text(encoding="utf-8")
    assert_reported(record, OUTPUT)


@pytest.mark.slow
@pytest.mark.parametrize("case", QUICK_CASES, ids=lambda case: case.name)
def test_checks_of_chapters_03_and_04_judge_a_trainees_attempt(lab: Lab, case: Case) -> None:
    outcome = try_case(lab, case)
    assert outcome.caught and outcome.restored, outcome.line()


def test_frozen_primary_fails_over_and_is_recorded(lab: Lab) -> None:
    old_leader = lab.patroni.wait_for_leader(timeout=30)
    with recording.Session(lab, "frozen").start() as session:

        def commits_since(start: float) -> int:
            attempts = session.recording.attempts
            return sum(attempt.outcome == "acknowledged" and attempt.finished > start for attempt in attempts)

        wait_until(lambda: commits_since(0) >= 20, goal="commits before the incident", timeout=30)
        incidents.inject(lab, "primary-frozen")
        frozen_at = time.monotonic()
        assert cluster_lab.lxc_state(lab, old_leader) == "FROZEN"
        wait_until(lambda: commits_since(frozen_at) >= 20, goal="commits on a new leader", timeout=90)
    outage, [account] = session.outage(), session.account()
    assert outage and outage.old_leader == old_leader and outage.new_leader
    assert cluster_lab.sql(lab, outage.new_leader, IS_PRIMARY) == "t"
    assert outage.seconds and outage.seconds > SHORT_LEASE["ttl"] / 2, "the leader key must expire first"
    recount = lost_and_acknowledged(session.path, str(lab.topology.lxc_path), outage.new_leader)
    assert recount == {account.client: (len(account.lost), account.acknowledged)}


@pytest.mark.slow
def test_heal_brings_the_old_primary_back(lab: Lab) -> None:
    assert incidents.active(lab)
    healed = workshop("heal", "--lab", lab.name)
    assert healed.returncode == 0, healed.stdout + healed.stderr
    assert cluster_lab.left_behind(lab) == []


@pytest.mark.slow
def test_partition_moves_the_leader_to_the_majority_and_is_healed(lab: Lab) -> None:
    old_leader = lab.patroni.wait_for_leader(timeout=30)
    replicas = lab.topology.replicas(old_leader)
    incidents.inject(lab, "partition")
    assert not cluster_lab.reaches(lab, old_leader, replicas[0], 5432)
    wait_until(
        lambda: any(cluster_lab.sql(lab, replica, IS_PRIMARY) == "t" for replica in replicas),
        goal="a promotion in the majority",
        timeout=90,
        every=1,
    )
    assert cluster_lab.sql(lab, old_leader, IS_PRIMARY) != "t"
    report = incidents.heal(lab)
    assert report.ok, report
    assert cluster_lab.left_behind(lab) == []


@pytest.mark.slow
def test_snapshot_brings_a_dropped_table_back(lab: Lab) -> None:
    def on_leader(query: str) -> str:
        return cluster_lab.sql(lab, lab.patroni.wait_for_leader(timeout=30), query)

    on_leader("create table kept as select 42 as answer")
    operations.take(lab, "with-table")
    assert on_leader("drop table kept; select to_regclass('kept') is null") == "t"
    operations.goto(lab, "with-table", keep=False)
    assert on_leader("select answer from kept") == "42"
    assert cluster_lab.left_behind(lab) == []


@pytest.mark.slow
def test_button_in_jupyterlab_freezes_a_node(lab: Lab, tmp_path: Path) -> None:
    [file] = choose(["07"], chapter_files())
    with (
        jupyterlab.serving(tmp_path, lab.name) as server,
        sync_playwright() as playwright,
        closing(jupyterlab.launch(playwright)) as browser,
        jupyterlab.page_of(browser) as page,
    ):
        jupyterlab.open_notebook(page, server, f"en/{file.name}.ipynb")
        Trainee(page).stop("open")
        page.locator("button.workshop-all").click()
        page.locator(".workshop-menu button.workshop-incident-etcd-node-lost").click()
        frozen_chip = page.locator(".workshop-chip.frozen")
        expect(frozen_chip).to_have_count(1, timeout=jupyterlab.PATIENCE_MILLISECONDS)
        [node] = wait_until(
            lambda: [node for node in lab.topology.etcd if cluster_lab.lxc_state(lab, node) == "FROZEN"],
            goal="LXC to report a frozen etcd node",
            timeout=20,
        )
        expect(frozen_chip).to_contain_text(node)
