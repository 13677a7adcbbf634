"""Finds the nodes whose etcd or PostgreSQL waits for its disk, from etcd's log and from PostgreSQL's wait events."""

from __future__ import annotations

import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.diagnosis.commit_failures import client_problem
from labhelpers.lab.diagnosis.leader_commit import commits
from labhelpers.lab.diagnosis.node_reports import SECONDS, Runs
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.lab import Lab

RECENT_SECONDS = 30
LEAST_WAIT_SECONDS = 3.0
"""etcd logs each fsync that takes over a second. One such line is common on a busy machine, and does no harm."""
_ETCD_LOG = f"""\
systemctl is-active -q etcd &&
  journalctl -q "_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID etcd)" -S -{RECENT_SECONDS}s -o cat |
  grep 'slow fdatasync'
"""
_TOOK = re.compile(r'"took":"((?:(\d+)h)?(?:(\d+)m)?([\d.]+)s)"')
"""A duration of at least a second as Go writes it, such as ``1m0.5s``."""
_FSYNC_COUNTS = re.compile(r'\netcd_disk_wal_fsync_duration_seconds_(?:bucket\{le="0\.512"\}|count) (\S+)')

SAMPLES = 15
LEAST_SAMPLES = 10
_SAMPLE = (
    "select 'flushing' from pg_stat_activity where lower(wait_event) = 'walsync' limit 1; select from pg_sleep(0.1);"
)
"""Before PostgreSQL 17, the wait event is spelt ``WALSync``."""


def slow_etcd_disks(etcd: Etcd, nodes: Runs, names: Sequence[str]) -> list[Problem]:
    """Return a warning for each of these etcd nodes whose running etcd has just logged slow fsyncs."""
    problems, suspects = [], [name for name in names if not _was_always_quick(etcd, name)]
    for result in nodes.try_run(suspects, _ETCD_LOG, timeout=SECONDS):
        fsyncs = _TOOK.findall(result.stdout)
        waited = sum(
            3600 * int(hours or 0) + 60 * int(minutes or 0) + float(rest) for _, hours, minutes, rest in fsyncs
        )
        if waited >= LEAST_WAIT_SECONDS:
            text = tr("etcd has waited for a slow disk in the last {count} s", count=RECENT_SECONDS)
            line = f"slow fdatasync, took {fsyncs[-1][0]}"
            problems.append(
                Problem("etcd-slow-disk", result.node, text, "journalctl -u etcd", line, _remedy(), is_warning=True)
            )
    return problems


def _was_always_quick(etcd: Etcd, node: str) -> bool:
    """Return whether a member has counted no slow fsync since it started, which is cheaper than reading its log."""
    with suppress_and_log(LabError):  # the log then decides
        counts = _FSYNC_COUNTS.findall(etcd.metrics(node))
        return len(counts) == 2 and counts[0] == counts[1]
    return False


def slow_postgres_disks(lab: Lab, leader: str, nodes: Runs, names: Sequence[str]) -> list[Problem]:
    """Sample the wait events on these PostgreSQL nodes during a test commit, and name those that keep flushing WAL.

    A healthy disk under a heavy load is always flushing too, so call this only after a commit or its replay was late.
    """
    script = f'yes "{_SAMPLE}" | head -n {SAMPLES} | runuser -u postgres -- psql -p {lab.topology.port} -XAtq'
    with ThreadPoolExecutor() as pool:
        sampling = pool.submit(nodes.try_run, names, script, timeout=SECONDS)
        commits(lab, leader)  # from this machine, because a node runs one script at a time
    return [
        client_problem(
            "postgres-slow-disk",
            result.node,
            tr(
                "PostgreSQL waits for a slow disk: pg_stat_activity shows the wait event WalSync in {count} of "
                "{samples} samples",
                count=count,
                samples=SAMPLES,
            ),
            _remedy(),
            is_permanent=False,
        )
        for result in sampling.result()
        if (count := result.stdout.count("flushing")) >= LEAST_SAMPLES
    ]


def _remedy() -> str:
    return tr("find what else uses this disk, or what limits it; a restart does not help")
