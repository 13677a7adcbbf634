"""Each test gets the cluster from a snapshot, and may leave it broken."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.up import ensure_up
from tests.lab.advice import cluster
from tests.support.labs import session_lab


@pytest.fixture(scope="package")
def lab_name() -> Iterator[str]:
    name = session_lab("test-adv")
    ensure_up(name)
    yield name
    with closing(open_lab(name)) as lab:  # other parts may use this lab next
        cluster.restore(lab)


@pytest.fixture
def lab(lab_name: str) -> Iterator[Lab]:
    with closing(open_lab(lab_name)) as lab:
        cluster.restore(lab)
        yield lab
