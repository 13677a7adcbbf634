"""After the runbook for a minor update, every server runs the newly installed files, and no commit is lost.

Debian's archive usually has only the release that the nodes already run. The runbook then reinstalls that release, so
the test compares the times of the installation and of the server's start, instead of version numbers.
"""

from __future__ import annotations

import time

import pytest

from labhelpers.lab.lab import Lab
from tests.runbooks.cluster_state import Baseline, psql
from tests.runbooks.execute import Runbook
from tests.support.instance import BIN

pytestmark = pytest.mark.live


def _members_running_files_installed_since(lab: Lab, since: float) -> set[str]:
    query = f"""
        select change between to_timestamp({since}) and pg_postmaster_start_time()
        from pg_stat_file('{BIN}/postgres')
    """
    return {node for node in lab.topology.postgres if psql(lab, node, query) == "t"}


def test_minor_update(lab: Lab, baseline: Baseline) -> None:
    old_version = psql(lab, "pg-2", "select version()")
    runbook = Runbook(lab, "minor-update")
    start = time.time()
    runbook.run("Preconditions", "Steps", "Verification")
    baseline.assert_intact("pg-3")
    assert _members_running_files_installed_since(lab, start) == {"pg-1", "pg-2", "pg-3"}
    assert len({psql(lab, node, "select version()") for node in lab.topology.postgres}) == 1
    for node in lab.topology.postgres:  # Patroni has started the server, and the package has not
        assert "patroni@" in psql(lab, node, "select pg_read_file('/proc/self/cgroup')")

    start = time.time() - 1  # pg_stat_file() truncates to seconds
    runbook.run("Rollback")
    baseline.assert_intact("pg-3")
    assert _members_running_files_installed_since(lab, start) == {"pg-2"}
    assert psql(lab, "pg-2", "select version()") == old_version
