"""Puts members into states that are hard to read, with PostgreSQL's own programs."""

from __future__ import annotations

import os
import subprocess

from labhelpers.common.waiting import wait_until
from tests.support.cluster_lab import inside
from tests.support.instance import BIN, DATA, UNIT, VERSION
from tests.support.this_machine import WORKSHOP

CLUSTER = f"pg_ctlcluster --skip-systemctl-redirect {VERSION} main"


def cut_rewind(lab, former, leader):
    """Let a stopped former primary diverge, and rewind it until the kernel ends pg_rewind in its first WAL file."""
    lab.nodes[former].run(f"{CLUSTER} start; psql -Xqc 'checkpoint'; {CLUSTER} stop", user="postgres")
    source = f"host={leader} user=rewind password=rewind-pass dbname=postgres"
    rewind = f"ulimit -c 0 -f 4096; {BIN}/pg_rewind -D {DATA} --source-server='{source}'; echo $?"
    result = lab.nodes[former].run(rewind, user="postgres")
    assert result.stdout.split()[-1] == "153", result  # SIGXFSZ


def cut_base_backup(lab, node, leader):
    inside(lab, node, f"systemctl stop {UNIT}; rm -rf {DATA}/*")
    backup = f"PGPASSWORD=rep-pass {BIN}/pg_basebackup -D {DATA} -h {leader} -U replicator -c fast -X none"
    result = lab.nodes[node].run(f"ulimit -c 0 -f 256; {backup}; echo $?", user="postgres")
    assert result.stdout.split()[-1] == "153", result


def interrupt(lab, arguments, is_time, signal):
    """Run a command, and send it the signal as soon as ``is_time()``, unless it has ended by then."""
    with subprocess.Popen([*WORKSHOP, *arguments, "--lab", lab.name], process_group=0) as command:
        wait_until(lambda: command.poll() is not None or is_time(), goal="the moment", timeout=180, every=0.02)
        if command.returncode is None:
            os.killpg(command.pid, signal)
    lab.nodes.close()
