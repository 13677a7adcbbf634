"""Chapter 17: the proxies' files, and the limits of ``shutdown-sessions`` and of ``tcp_user_timeout``."""

from __future__ import annotations

import re
import select
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

import psycopg
import pytest

from labhelpers import incidents
from labhelpers.common.waiting import wait_until
from labhelpers.course.chapters.ch17_client_routing.route_comparison import set_up
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.host import as_root
from tests.lab.advice.cluster import wait_for_health_checks
from tests.lab.advice.quotes import Command, Sentence, proves
from tests.support.drivers import libpq_options
from tests.support.sql import psql, wait_for_sql

HARD_STOP = Command("17", "hard-stop-after")
RAISE_TIMEOUT = Sentence("17", "raise both above your longest wait for a lock")
CLIENT_PROBES = Command("17", "option clitcpka")
USER_TIMEOUT = Command("17", "tcp_user_timeout=10000")
LOST_PACKET = Sentence("17", "one lost packet ends no connection")
KEEPS_COPY = Sentence("17", "keeps a copy of one that you have edited")
SHORT_TIMEOUTS = {"connect_timeout": 2, "tcp_user_timeout": 3000, "keepalives_idle": 2, "keepalives_interval": 1}
HAPROXY_CFG = "/etc/haproxy/haproxy.cfg"
SHUTDOWN_SESSIONS_PORT = 5001
LOCK_SECONDS, ROWS = 20, 300_000


def connect_through_haproxy(lab: Lab, **options: Any) -> psycopg.Connection[Any]:
    wait_for_health_checks(lab)
    login = f"host={lab.topology.node('backup').address} user=app password={lab.secret('app')} connect_timeout=10"
    return psycopg.connect(login, port=SHUTDOWN_SESSIONS_PORT, **options)


def still_waits(connection: psycopg.Connection[Any]) -> bool:
    return not select.select([connection], [], [], 0)[0]


@proves(KEEPS_COPY)
def test_set_up_keeps_and_names_a_copy_of_each_edited_file(lab: Lab, capsys: pytest.CaptureFixture[str]) -> None:
    proxy, files = lab.nodes["backup"], [HAPROXY_CFG, "/etc/pgbouncer/pgbouncer.ini", "/etc/pgbouncer/userlist.txt"]
    set_up(lab)  # replaces Debian's files
    set_up(lab)  # finds its own
    assert proxy.run("find /etc/haproxy /etc/pgbouncer -name '*.*.*'").stdout == ""
    originals = [proxy.read(file) for file in files]
    proxy.run(f"echo '; mine' | tee -a {' '.join(files)}")

    set_up(lab)

    copies = re.findall(r"kept as (\S+)\.$", capsys.readouterr().out, re.M)
    assert [proxy.read(copy) for copy in copies] == [f"{text}; mine\n" for text in originals]
    assert [proxy.read(file) for file in files] == originals
    assert proxy.run(f"stat -c %a {copies[-1]} {files[-1]}").stdout.split() == ["640", "640"]  # they hold a password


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


def retry_after_a_network_stall(lab: Lab) -> None:
    """Lose a commit's packets until the client gives up, and then write the same order again."""
    proxy, insert = lab.nodes["backup"], "insert into orders values (1)"
    rule = f"type filter hook input priority 0; tcp dport {SHUTDOWN_SESSIONS_PORT} drop;"
    with closing(connect_through_haproxy(lab, **libpq_options())) as first:
        first.execute(insert)
        # A proxy that still had to retransmit its answer would find out without a probe.
        unacknowledged = f"ss -Htn state established sport {SHUTDOWN_SESSIONS_PORT} | awk '$2'"
        wait_until(lambda: not proxy.run(unacknowledged).stdout, goal="the client's acknowledgement", timeout=10)
        proxy.run(f"nft 'table inet stall {{ chain input {{ {rule} }}; }}'")
        with pytest.raises(psycopg.OperationalError):
            first.commit()
    proxy.run("nft delete table inet stall")
    with connect_through_haproxy(lab, options="-c lock_timeout=20s") as retry:
        retry.execute(insert)


@proves(CLIENT_PROBES)
def test_haproxy_frees_the_locks_of_a_client_that_gave_up_during_a_network_stall(lab: Lab) -> None:
    set_up(lab)
    retry_after_a_network_stall(lab)
    assert psql(lab, "pg-1", "delete from orders returning 'saved'").startswith("saved")

    lab.nodes["backup"].run(f"sed -i '/{CLIENT_PROBES.text}/d' {HAPROXY_CFG} && systemctl restart haproxy")
    with pytest.raises(psycopg.errors.LockNotAvailable):  # the control
        retry_after_a_network_stall(lab)


def load_behind_a_lock(lab: Lab, option: str) -> None:
    """Copy 30 MB into a table whose first row another transaction holds for ``LOCK_SECONDS``."""
    conninfo = lab.postgres.conninfo(["pg-1"])
    with closing(psycopg.connect(conninfo)) as holder, psycopg.connect(f"{conninfo} {option}") as loader:
        holder.execute("insert into bulk values (0)")
        holder.pgconn.send_query(f"select pg_sleep({LOCK_SECONDS}); rollback".encode())
        with loader.cursor().copy("copy bulk from stdin") as copy:
            for key in range(ROWS):
                copy.write_row((key, "x" * 100))


@proves(RAISE_TIMEOUT, USER_TIMEOUT)
def test_a_copy_survives_a_wait_for_a_lock_that_is_shorter_than_tcp_user_timeout(lab: Lab) -> None:
    psql(lab, "pg-1", "set role app; create table bulk (key int primary key, item text)")

    with pytest.raises(psycopg.OperationalError):  # the control
        load_behind_a_lock(lab, USER_TIMEOUT.text)
    assert psql(lab, "pg-1", "select count(*) from bulk") == "0"

    load_behind_a_lock(lab, f"tcp_user_timeout={3 * LOCK_SECONDS * 1000}")
    assert psql(lab, "pg-1", "select count(*) from bulk") == str(ROWS)


@contextmanager
def one_lost_packet(lab: Lab, ports: list[str]) -> Iterator[None]:
    """Drop the next packet from ``pg-1`` to each of these ports of the host."""
    table, source = f"inet {lab.topology.lab}-loss", lab.topology.node("pg-1").address
    rules = "".join(f"ip saddr {source} tcp dport {port} numgen inc mod 100000 0 counter drop;" for port in ports)
    as_root(["nft", f"table {table} {{ chain input {{ type filter hook input priority 0; {rules} }}; }}"])
    try:
        yield
        assert re.findall(r"packets (\d+)", as_root(["nft", f"list table {table}"]).stdout) == ["1"] * len(ports)
    finally:
        as_root(["nft", f"delete table {table}"])


@proves(LOST_PACKET)
def test_a_long_statement_survives_a_lost_keepalive(lab: Lab) -> None:
    login = f"host={lab.topology.node('pg-1').address} user=app password={lab.secret('app')}"
    sleeping = "from pg_stat_activity where wait_event = 'PgSleep' and query_start < now() - interval '1 s'"

    def sleep(options: dict[str, Any]) -> None:
        with psycopg.connect(login, **options) as connection:
            connection.execute("select pg_sleep(25)")

    with ThreadPoolExecutor() as pool:
        advised, control = pool.submit(sleep, libpq_options()), pool.submit(sleep, SHORT_TIMEOUTS)
        wait_for_sql(lab, "pg-1", f"count(*) = 2 {sleeping}")
        with one_lost_packet(lab, psql(lab, "pg-1", f"select client_port {sleeping}").split()):
            assert isinstance(control.exception(), psycopg.OperationalError)
            assert advised.exception() is None
