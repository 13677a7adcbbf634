"""Chapter 17: the limits of ``shutdown-sessions`` and of ``tcp_user_timeout``."""

from __future__ import annotations

import select
import time
from contextlib import closing
from typing import Any

import psycopg
import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch17_client_routing.route_comparison import set_up
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import wait_for_health_checks
from tests.lab.advice.quotes import Command, Sentence, proves
from tests.support.sql import psql

HARD_STOP = Command("17", "hard-stop-after")
RAISE_TIMEOUT = Sentence("17", "raise it above your longest wait for a lock")
LAB_TIMEOUT = Command("17", "tcp_user_timeout=3000")
HAPROXY_CFG = "/etc/haproxy/haproxy.cfg"
SHUTDOWN_SESSIONS_PORT = 5001
LOCK_SECONDS, ROWS = 10, 300_000


def connect_through_haproxy(lab: Lab) -> psycopg.Connection[Any]:
    wait_for_health_checks(lab)
    address, password = lab.topology.node("backup").address, lab.secret("app")
    return psycopg.connect(host=address, port=SHUTDOWN_SESSIONS_PORT, user="app", password=password, connect_timeout=10)


def still_waits(connection: psycopg.Connection[Any]) -> bool:
    return not select.select([connection], [], [], 0)[0]


@proves(HARD_STOP)
def test_hard_stop_after_ends_the_wait_of_a_connection_from_before_a_reload(lab: Lab) -> None:
    set_up(lab)
    proxy = lab.nodes["backup"]
    chapters_file = proxy.read(HAPROXY_CFG)
    proxy.run(f"sed -i /{HARD_STOP.text}/d {HAPROXY_CFG} && systemctl restart haproxy")
    # After a reload, a connection stays in the old process, which keeps its own settings.
    with closing(connect_through_haproxy(lab)) as control:
        proxy.write(HAPROXY_CFG, chapters_file)
        proxy.run("systemctl reload haproxy")
        with closing(connect_through_haproxy(lab)) as advised:
            proxy.run("systemctl reload haproxy")
            incidents.inject(lab, "primary-frozen")
            start = time.monotonic()
            for connection in (control, advised):
                connection.pgconn.send_query(b"insert into orders values (1)")
            wait_until(lambda: not still_waits(advised), goal="the end of the connection", timeout=75)
            print(f"The wait ended after {time.monotonic() - start:.0f} s.")
            lab.patroni.wait_for_leader("pg-2", "pg-3")
            assert still_waits(control)


def load_behind_a_lock(lab: Lab, option: str) -> None:
    """Copy 30 MB into a table whose first row another transaction holds for ``LOCK_SECONDS``."""
    conninfo = lab.postgres.conninfo(["pg-1"])
    with closing(psycopg.connect(conninfo)) as holder, psycopg.connect(f"{conninfo} {option}") as loader:
        holder.execute("insert into bulk values (0)")
        holder.pgconn.send_query(f"select pg_sleep({LOCK_SECONDS}); rollback".encode())
        with loader.cursor().copy("copy bulk from stdin") as copy:
            for key in range(ROWS):
                copy.write_row((key, "x" * 100))


@proves(RAISE_TIMEOUT, LAB_TIMEOUT)
def test_a_copy_survives_a_wait_for_a_lock_that_is_shorter_than_tcp_user_timeout(lab: Lab) -> None:
    psql(lab, "pg-1", "set role app; create table bulk (key int primary key, item text)")

    with pytest.raises(psycopg.OperationalError):  # the control
        load_behind_a_lock(lab, LAB_TIMEOUT.text)
    assert psql(lab, "pg-1", "select count(*) from bulk") == "0"

    load_behind_a_lock(lab, f"tcp_user_timeout={3 * LOCK_SECONDS * 1000}")
    assert psql(lab, "pg-1", "select count(*) from bulk") == str(ROWS)
