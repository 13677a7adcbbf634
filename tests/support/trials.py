"""Runs ``workshop trial`` with an application that keeps a log of its own, by which its figures are judged."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from itertools import pairwise
from pathlib import Path
from typing import Any

from labhelpers.lab.lab import open_lab
from tests.support.cluster_lab import lxc_state
from tests.support.labs import session_lab
from tests.support.this_machine import WORKSHOP

TIMEOUTS = "connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1"
SHORT_LEASE = {"ttl": 20, "loop_wait": 2, "retry_timeout": 6}
_SETUP = "import psycopg; psycopg.connect(autocommit=True).execute('create table orders (id uuid primary key)')"
_ORDERS = """\
import sys, time, uuid, psycopg
log = open(f"orders-{time.time_ns()}.log", "w", buffering=1)
while True:
    try:
        with psycopg.connect(sys.argv[1], autocommit=True) as connection:
            while True:
                connection.execute("insert into orders values (%s)", [key := uuid.uuid4()])
                log.write(f"{time.monotonic()}\\n")
                print(key)
                time.sleep(0.05)
    except psycopg.Error:
        time.sleep(0.2)
"""


def lab_name() -> str:
    return session_lab("test-try")


def member_file(folder: Path, name: str = "db1", local: dict[str, Any] | None = None, **dynamic: Any) -> str:
    """Write a member's file with a short lease, and return its path."""
    config = {"scope": "shop", "name": name, "bootstrap": {"dcs": SHORT_LEASE | dynamic}, **(local or {})}
    (folder / f"{name}.yml").write_text(json.dumps(config))
    return str(folder / f"{name}.yml")


def with_program(folder: Path, conninfo: str = TIMEOUTS) -> list[str]:
    """Write the application, and return the options that run it."""
    (folder / "orders.py").write_text(_ORDERS)
    setup, program = shlex.join([sys.executable, "-c", _SETUP]), shlex.join([sys.executable, "orders.py", conninfo])
    return ["--setup", setup, "--program", program, "--stored", "select id from orders"]


def logged_outages(folder: Path) -> list[float]:
    """Return the longest time between two commits in the application's own log of each run."""
    logs = (map(float, path.read_text().split()) for path in sorted(folder.glob("orders-*.log")))
    return [max(later - earlier for earlier, later in pairwise(times)) for times in logs]


def start(folder: Path, *arguments: str, **options: Any) -> subprocess.Popen[str]:
    argv = [*WORKSHOP, "trial", "--json", "--lab", lab_name(), *arguments]
    env = os.environ | {"PGPORT": "1"}  # the user's own libpq variables must reach nothing
    return subprocess.Popen(argv, cwd=folder, env=env, stdout=subprocess.PIPE, text=True, **options)


def finish(process: subprocess.Popen[str]) -> tuple[int, Any]:
    """Return the exit status and the document of a trial, which must have stopped its lab."""
    output, _ = process.communicate()
    print(output)
    with open_lab(lab_name()) as lab:
        assert {lxc_state(lab, node) for node in lab.topology.names} == {"STOPPED"}
    return process.returncode, json.loads(output)


def trial(folder: Path, *arguments: str) -> tuple[int, Any]:
    return finish(start(folder, *arguments))
