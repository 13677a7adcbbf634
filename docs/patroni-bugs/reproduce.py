"""Reproduces one of three bugs in Patroni on loopback, with real Patroni, etcd and PostgreSQL.

Usage: ``python3 reproduce.py {stale-leader,exit-without-quorum,quorum-loss}``, as an ordinary user on Linux.

It needs ``patroni``, ``etcd`` and PostgreSQL's programs on ``PATH``, and only Python's standard library. It uses the
ports 5441-5443, 8001-8003, 23791-23793, 23799 and 23801-23803, and keeps data and logs in a new temporary directory.
The last line of its output is the verdict. The exit status is 0 if the bug appeared, and otherwise 1.
"""

from __future__ import annotations

import argparse
import base64
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

MEMBERS = (1, 2, 3)
ROWS = 20
TIMES = {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}
"""Shorter than the defaults only to save time; 20 s is the lowest ``ttl`` that Patroni accepts."""
ETCD, GATEWAY = "127.0.0.1:23791", "127.0.0.1:23799"
STARTED_AT = time.monotonic()


def report(text: str) -> None:
    """Print a line with the seconds since the start."""
    print(f"{time.monotonic() - STARTED_AT:4.0f} s  {text}", flush=True)


def becomes_true(condition: Callable[[], object], seconds: float) -> bool:
    """Return whether a condition holds within that many seconds."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.5)
    return True


def wait_until(description: str, condition: Callable[[], object], seconds: float = 90) -> None:
    """Wait for a condition and print its description, or exit without a verdict."""
    if not becomes_true(condition, seconds):
        sys.exit(f"No verdict. Waited {seconds} s in vain until: {description}")
    report(description)


def read_key(name: str) -> str | None:
    """Return one of the cluster's keys in etcd: empty if it is missing, None if etcd does not answer."""
    request = json.dumps({"key": base64.b64encode(f"/service/demo/{name}".encode()).decode()}).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://{ETCD}/v3/kv/range", request, timeout=2) as response:
            return "".join(base64.b64decode(key["value"]).decode() for key in json.load(response).get("kvs", []))
    except OSError:
        return None


class Cluster:
    """The processes of one reproduction. Member N is called pg-N."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="patroni-bug-"))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}

    def start(self, name: str, *command: str) -> None:
        """Start a program, with its output in ``NAME.log``."""
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                command, stdout=log, stderr=log, cwd=self.folder, env=self.environment
            )

    def stop(self, name: str, signal_number: signal.Signals) -> None:
        """Send a signal to a program, and wait until it has exited."""
        self.processes[name].send_signal(signal_number)
        self.processes[name].wait()
        report(f"{name} has exited on {signal_number.name}")

    def start_etcd(self, number: int, size: int) -> None:
        """Start one member of an etcd cluster of that size."""
        peers = ",".join(f"etcd-{peer}=http://127.0.0.1:2380{peer}" for peer in range(1, size + 1))
        client_url, peer_url = f"http://127.0.0.1:2379{number}", f"http://127.0.0.1:2380{number}"
        self.start(
            f"etcd-{number}", "etcd", f"--name=etcd-{number}", f"--initial-cluster={peers}",
            f"--listen-client-urls={client_url}", f"--advertise-client-urls={client_url}",
            f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}",
        )  # fmt: skip

    def start_gateway(self) -> None:
        """Start etcd's TCP proxy. Stopping it cuts off its client from etcd, without a firewall."""
        self.start("gateway", "etcd", "gateway", "start", f"--endpoints={ETCD}", f"--listen-addr={GATEWAY}")

    def start_patroni(self, member: int, synchronous_mode: bool | str = False, etcd: str = ETCD) -> None:
        """Write a member's configuration, and start its Patroni."""
        api, postgres = f"127.0.0.1:800{member}", f"127.0.0.1:544{member}"
        settings = {**TIMES, "synchronous_mode": synchronous_mode, "postgresql": {"use_pg_rewind": True}}
        configuration = {
            "scope": "demo",
            "name": f"pg-{member}",
            "etcd3": {"hosts": etcd, "use_proxies": etcd == GATEWAY},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"dcs": settings, "initdb": ["data-checksums", "no-sync", {"auth": "trust"}]},
            "watchdog": {"mode": "off"},
            "postgresql": {
                "listen": postgres,
                "connect_address": postgres,
                "data_dir": str(self.folder / f"pg-{member}"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": ""},
                "basebackup": {"checkpoint": "fast"},
            },
        }
        (self.folder / f"pg-{member}.yml").write_text(json.dumps(configuration, indent=2))
        self.start(f"pg-{member}", "patroni", f"pg-{member}.yml")

    def start_members(self, synchronous_mode: bool | str, etcd_of_third: str = ETCD) -> None:
        """Start pg-1 as the leader, with an empty table, and two replicas."""
        self.start_patroni(1, synchronous_mode)
        wait_until("pg-1 is the leader", lambda: read_key("leader") == "pg-1")
        self.sql(1, "CREATE TABLE t (n int)")
        self.start_patroni(2, synchronous_mode)
        self.start_patroni(3, synchronous_mode, etcd_of_third)
        wait_until("both replicas stream from pg-1", lambda: self.standbys(1) == 2)

    def sql(self, member: int, statement: str) -> str | None:
        """Return the output of a statement, or None if it failed or took more than 5 s."""
        command = ["psql", "-XAt", "-h", "127.0.0.1", "-p", f"544{member}", "-U", "postgres", "-c", statement]
        try:
            return subprocess.check_output(
                command, stderr=subprocess.STDOUT, text=True, timeout=5, env=self.environment
            ).strip()
        except subprocess.SubprocessError:
            return None

    def standbys(self, member: int, condition: str = "true") -> int:
        """Return the number of standbys that stream from a member and meet an SQL condition."""
        statement = f"SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND {condition}"
        return int(self.sql(member, statement) or 0)

    def insert_rows(self, member: int) -> int:
        """Commit rows one by one until one fails, and return how many were acknowledged without a warning."""
        count = 0
        while count < ROWS and self.sql(member, f"INSERT INTO t VALUES ({count})") == "INSERT 0 1":
            count += 1
        names = self.sql(member, "SHOW synchronous_standby_names")
        report(f"pg-{member} acknowledged {count} commits, with synchronous_standby_names = {names}")
        return count

    def has_lost_rows(self, acknowledged_rows: int) -> bool:
        """Wait until the cluster is whole again, and return whether every member lacks acknowledged rows."""
        wait_until("two replicas stream again", lambda: any(self.standbys(member) == 2 for member in MEMBERS))
        counts = [int(self.sql(member, "SELECT count(*) FROM t") or "no answer") for member in MEMBERS]
        report(f"the leader is {read_key('leader')}; rows on pg-1, pg-2, pg-3: {counts}")
        return max(counts) < acknowledged_rows

    def signal_postgres(self, member: int, signal_number: signal.Signals) -> None:
        """Send a signal to a member's postmaster and its children, if they run."""
        with suppress(FileNotFoundError, ProcessLookupError):
            postmaster = int((self.folder / f"pg-{member}/postmaster.pid").read_text().split()[0])
            children = Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split()
            for pid in (postmaster, *map(int, children)):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal_number)

    def close(self) -> None:
        """Kill all processes. Data and logs stay."""
        for process in self.processes.values():
            process.kill()
            process.wait()
        for member in MEMBERS:
            self.signal_postgres(member, signal.SIGKILL)


def stale_leader(cluster: Cluster) -> bool:
    """A former leader recreates the leader key, and its successor's synchronous commits are rewound."""
    cluster.start_etcd(1, size=1)
    cluster.start_members(synchronous_mode=True)
    wait_until("/sync names a standby", lambda: json.loads(read_key("sync") or "{}").get("sync_standby"))
    time.sleep(2 * TIMES["loop_wait"])  # so that the HA loop is idle, and blocks at the start of a cycle
    cluster.signal_postgres(1, signal.SIGSTOP)
    report("the PostgreSQL of pg-1 is suspended")
    wait_until("another member is the leader", lambda: read_key("leader") in ("pg-2", "pg-3"))
    successor, replica = (2, 3) if read_key("leader") == "pg-2" else (3, 2)
    wait_until("it has a synchronous standby", lambda: cluster.standbys(successor, "sync_state = 'sync'"))
    wait_until("/history has its timeline", lambda: read_key("history"))
    acknowledged_rows = cluster.insert_rows(successor)
    cluster.stop(f"pg-{replica}", signal.SIGTERM)
    cluster.stop(f"pg-{successor}", signal.SIGTERM)
    wait_until("there is no leader key", lambda: read_key("leader") == "")
    cluster.signal_postgres(1, signal.SIGCONT)
    becomes_true(lambda: read_key("leader"), seconds=10)
    report(f"the PostgreSQL of pg-1 is resumed; the leader key is {read_key('leader')!r}")
    cluster.start_patroni(successor)
    cluster.start_patroni(replica)
    return cluster.has_lost_rows(acknowledged_rows)


def exit_without_quorum(cluster: Cluster) -> bool:
    """Patroni exits if it starts while etcd answers but has no quorum."""
    for number in (1, 2, 3):
        cluster.start_etcd(number, size=3)
    wait_until("etcd has a quorum", lambda: read_key("leader") is not None)
    cluster.stop("etcd-2", signal.SIGKILL)
    cluster.stop("etcd-3", signal.SIGKILL)
    cluster.start_patroni(1)
    patroni = cluster.processes["pg-1"]
    if becomes_true(lambda: patroni.poll() is not None, seconds=60):
        lines = (cluster.folder / "pg-1.log").read_text().splitlines()  # queued messages may follow the traceback
        error = next((line for line in reversed(lines) if line.startswith("etcd.")), lines[-1])
        report(f"Patroni has exited with status {patroni.returncode}: {error}")
        return "EtcdConnectionFailed" in error
    report("Patroni is still waiting; etcd-2 starts again")
    cluster.start_etcd(2, size=3)
    wait_until("pg-1 is the leader", lambda: read_key("leader") == "pg-1")
    return False


def quorum_loss(cluster: Cluster) -> bool:
    """A replica votes for a new leader, and continues to confirm the old primary's commits."""
    cluster.start_etcd(1, size=1)
    wait_until("etcd answers", lambda: read_key("leader") is not None)
    cluster.start_gateway()
    cluster.start_members(synchronous_mode="quorum", etcd_of_third=GATEWAY)
    wait_until("/sync has both replicas", lambda: json.loads(read_key("sync") or "{}").get("quorum") == 1)
    cluster.stop("pg-1", signal.SIGKILL)  # only Patroni: PostgreSQL continues
    time.sleep(TIMES["ttl"] / 2)  # so that the member key of pg-3 outlives the leader key
    cluster.stop("gateway", signal.SIGKILL)
    becomes_true(lambda: cluster.sql(2, "SELECT pg_is_in_recovery()") == "f", seconds=TIMES["ttl"] + 10)
    report(f"the leader key is {read_key('leader')!r}")
    acknowledged_rows = cluster.insert_rows(1)
    cluster.start_gateway()
    cluster.start_patroni(1)
    return cluster.has_lost_rows(acknowledged_rows)


def main() -> int:
    """Run the reproduction that the command line names, and return the exit status."""
    bugs = {"stale-leader": stale_leader, "exit-without-quorum": exit_without_quorum, "quorum-loss": quorum_loss}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bug", choices=bugs)
    reproduce = bugs[parser.parse_args().bug]
    cluster = Cluster()
    report(f"data and logs are in {cluster.folder}")
    try:
        is_reproduced = reproduce(cluster)
    finally:
        cluster.close()
    report("REPRODUCED" if is_reproduced else "not reproduced")
    return 0 if is_reproduced else 1


if __name__ == "__main__":
    sys.exit(main())
