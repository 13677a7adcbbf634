"""Puts members into states that are hard to read, with PostgreSQL's own programs."""

from __future__ import annotations

import os
import subprocess

from labhelpers.common.waiting import wait_until
from tests.support.cluster_lab import inside, sql
from tests.support.instance import BIN, CONFIG, DATA, UNIT, VERSION
from tests.support.this_machine import WORKSHOP

CLUSTER = f"pg_ctlcluster --skip-systemctl-redirect {VERSION} main"
WAYS_TO_RUN = ("not enabled", "by hand")


def run_patroni(lab, replica, way):
    """Let a replica's Patroni run in one of the ``WAYS_TO_RUN``, in which no boot would start it."""
    lab.nodes[replica].run(f"systemctl disable {UNIT}")
    if way == "by hand":
        lab.nodes[replica].run(f"systemctl stop {UNIT}")
        lab.nodes[replica].run(f"setsid -f patroni {CONFIG} </dev/null &>/tmp/patroni.log", user="postgres")
        await_streaming(lab, replica)


def await_streaming(lab, replica):
    def streams():
        return sql(lab, replica, "select status from pg_stat_wal_receiver") == "streaming"

    wait_until(streams, goal=f"{replica} to stream", timeout=90, every=0.5)


def freeze_and_disconnect(lab, replica, leader):
    """Without its connection, no later WAL waits in the replica's socket."""
    lab.containers.freeze(replica)
    sender = f"from pg_stat_replication where application_name = '{replica}'"
    assert sql(lab, leader, f"select pg_terminate_backend(pid, 10000) {sender}") == "t"


def promote_and_rewind(lab, replica):
    """Promote a replica by hand, and let Patroni rewind it. The abandoned timeline loses only its history file."""
    lab.nodes[replica].run(f"systemctl stop {UNIT}")
    lab.nodes[replica].run(f"{CLUSTER} start && {CLUSTER} promote && {CLUSTER} stop", user="postgres")
    [*_, history] = lab.nodes[replica].run(f"ls {DATA}/pg_wal/*.history").stdout.split()
    lab.nodes[replica].run(f"systemctl start {UNIT}")
    await_streaming(lab, replica)
    lab.nodes[replica].run(f"[ ! -e {history} ] && ls {history.removesuffix('.history')}????????????????")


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
