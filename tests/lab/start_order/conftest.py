"""A cluster with a short HA loop and a table, to which each test returns."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from labhelpers import incidents
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from tests.support import cluster_lab
from tests.support.writing_client import TABLE

SNAPSHOT = "start-order"


@pytest.fixture(scope="package")
def trial() -> Iterator[Lab]:
    lab = cluster_lab.trial_lab()  # where a rewind works, a wrong leader leaves no copy of the lost commits
    before = operations.take(lab, "before-start-order", replace=True).snapshot
    lab.patroni.patch_config({"loop_wait": 2})
    lab.postgres.query(lab.patroni.wait_for_leader(), f"drop table if exists {TABLE}; create table {TABLE} (id int)")
    operations.take(lab, SNAPSHOT, replace=True)
    yield lab
    operations.goto(lab, before.name, keep=False)
    incidents.auto_undo.stop(lab)
    lab.close()


@pytest.fixture
def lab(trial: Lab) -> Lab:
    operations.goto(trial, SNAPSHOT, keep=False)
    return trial
