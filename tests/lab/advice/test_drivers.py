"""The runbook page ``drivers``, which applies chapter 17's advice to three drivers."""

from __future__ import annotations

import os
import re
import subprocess
import textwrap
import time
from contextlib import ExitStack, closing
from pathlib import Path

import psycopg
import pytest

from labhelpers import experiment, incidents
from labhelpers.common.waiting import wait_until
from labhelpers.lab.lab import Lab
from tests.lab.advice.cluster import WAITING_FOR_STANDBY, fail_over, make_synchronous, orders, wait_for_health_checks
from tests.lab.advice.quotes import Command, Sentence, proves
from tests.support import drivers
from tests.support.drivers import Variant
from tests.support.sql import psql, wait_for_sql

NO_QUERY_TIMEOUT = Sentence("17", "Let the proxy end the wait for a frozen leader, not a query or socket timeout")
HOST_LIST = Sentence("17", "with the timeouts below, handles a switchover and a power cut")
CLOSING_PROXY = Command("17", "on-marked-down shutdown-sessions")
CONTROLS = [Variant(driver, is_proxied=False, has_settings=False) for driver in drivers.COMMANDS]
PROXIED = [Variant(driver, is_proxied=True, has_settings=True) for driver in drivers.COMMANDS]
DIRECT_SQLALCHEMY = Variant("SQLAlchemy", is_proxied=False, has_settings=True)
QUERY_TIMEOUTS = {
    "node-postgres": """pool = new Pool({ connectionTimeoutMillis: 2000, query_timeout: 3000 });
pool.on("error", () => {});
""",
    "JDBC": """config.addDataSourceProperty("connectTimeout", "2");
config.addDataSourceProperty("socketTimeout", "3");
""",
}
"""The controls' lines, in place of the page's."""
WORKERS, POOL_SIZE = 3, 10
LOCK_SECONDS = 8
"""Long enough for the controls' timeout to end a statement, and then its rollback."""
WAITING_FOR_LOCK = "from pg_stat_activity where wait_event_type = 'Lock'"
TRANSACTION = """
import { text } from "node:stream/consumers";
import { Pool } from "pg";
let pool;
%s
const insert = (to, key) => to.query("insert into orders values ($1)", [key]);
async function transaction(...keys) {
  const client = await pool.connect();
  try {
    await client.query("begin");
    for (const key of keys) await insert(client, key);
    await client.query("commit");
    console.log(...keys);
  } catch {
    await client.query("rollback").catch(() => {});
  } finally {
    client.release();
  }
}
await transaction(1, 2, 3);
if ((await text(process.stdin)) === "transaction") await transaction(4);
else await insert(pool, 4).then(() => console.log(4));
process.exit();
"""
"""Prints the acknowledged orders. Its input says how the next user of the pool writes."""


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("drivers")
    drivers.install(directory)
    return directory


@proves(HOST_LIST, CLOSING_PROXY)
@pytest.mark.parametrize(
    ("incident", "advised", "controls"),
    [
        ("primary-power-cut", [*PROXIED, DIRECT_SQLALCHEMY], CONTROLS),
        ("primary-frozen", PROXIED, [*CONTROLS, DIRECT_SQLALCHEMY]),  # libpq does not detect a freeze
    ],
    ids=["power-cut", "freeze"],
)
def test_programs_recover_with_the_advice_and_hang_with_the_defaults(
    lab: Lab, directory: Path, incident: str, advised: list[Variant], controls: list[Variant]
) -> None:
    drivers.prepare(lab)

    rows = drivers.measure(lab, directory, incident, advised + controls, timeout=60)

    print(*(f"{variant.name}: {drivers.outcome(row)}" for variant, row in rows.items()), sep="\n")
    assert [variant.name for variant in advised if not rows[variant].recovered] == []
    assert [variant.name for variant in controls if rows[variant].resumed] == []


def order_behind_a_lock(lab: Lab, directory: Path, lines: str, then: str) -> tuple[set[int], set[int]]:
    """Run ``TRANSACTION`` while order 2 is locked, and return the acknowledged orders and the stored ones.

    Args:
        then: ``statement`` or ``transaction`` for the next write, or ``terminate`` to end the waiting backend first.
    """
    psql(lab, "pg-1", "truncate orders")
    login = {"PGHOST": lab.topology.node("pg-1").address, "PGUSER": "app", "PGPASSWORD": lab.secret("app")}
    argv = ["node", "--input-type=module", "--eval", TRANSACTION % lines]
    with closing(psycopg.connect(lab.postgres.conninfo(["pg-1"]))) as holder:
        holder.execute("insert into orders values (2)")
        pipe = subprocess.PIPE
        node = subprocess.Popen(argv, cwd=directory, env=os.environ | login, stdin=pipe, stdout=pipe, text=True)
        wait_for_sql(lab, "pg-1", f"count(*) = 1 {WAITING_FOR_LOCK}")
        if then == "terminate":
            psql(lab, "pg-1", f"select pg_terminate_backend(pid, 10000) {WAITING_FOR_LOCK}")
        else:
            time.sleep(LOCK_SECONDS)
    acknowledged, _ = node.communicate(then, timeout=60)
    return set(map(int, acknowledged.split())), orders(lab, "pg-1")


@proves(NO_QUERY_TIMEOUT)
def test_a_transaction_with_a_plain_release_is_stored_whole_or_not_at_all(lab: Lab, directory: Path) -> None:
    advised, control = drivers.page_lines("node-postgres"), QUERY_TIMEOUTS["node-postgres"]

    for then in ("statement", "transaction"):
        assert order_behind_a_lock(lab, directory, advised, then) == ({1, 2, 3, 4}, {1, 2, 3, 4})
    assert order_behind_a_lock(lab, directory, advised, "terminate") == ({4}, {4})

    assert order_behind_a_lock(lab, directory, control, "statement") == ({4}, set())
    assert order_behind_a_lock(lab, directory, control, "transaction") == ({4}, {1, 2, 4})
    assert order_behind_a_lock(lab, directory, control, "terminate") == (set(), set())  # the process has exited


def program_with_own_role(lab: Lab, directory: Path, role: str, driver: str, lines: str) -> experiment.Program:
    """Return a driver's program with these settings. It connects through HAProxy, as a new role."""
    psql(lab, "pg-1", f"""create user "{role}" password '{lab.secret("app")}' in role app""")
    interpreter, file = drivers.COMMANDS[driver]
    source, page_lines = (directory / file).read_text(encoding="utf-8"), drivers.page_lines(driver)
    [indent] = re.findall(rf"(?m)^ *(?={re.escape(page_lines.splitlines()[0])})", source)
    path = directory / role / file
    path.parent.mkdir(exist_ok=True)
    path.write_text(source.replace(textwrap.indent(page_lines, indent), textwrap.indent(lines, indent)), "utf-8")
    env = {"PGHOST": lab.topology.node("backup").address, "PGPORT": drivers.CLOSING_PORT, "PGUSER": role}
    env |= {"CLASSPATH": drivers.CLASSPATH, "PYTHONPATH": directory}
    return experiment.Program([interpreter, path], name=role, pattern=drivers.PATTERN, env=env)


@proves(NO_QUERY_TIMEOUT)
@pytest.mark.parametrize("cause", ["lock", "standby"])
def test_a_pool_does_not_fill_the_server_while_its_statements_wait(lab: Lab, directory: Path, cause: str) -> None:
    rules = [*lab.patroni.config()["postgresql"]["pg_hba"], "host app +app samenet scram-sha-256"]
    lab.patroni.patch_config({"postgresql": {"pg_hba": rules}})
    drivers.prepare(lab)
    make_synchronous(lab, strict=True)  # the cycle that applies this has also applied the rule
    wait_for_health_checks(lab)
    advised = [program_with_own_role(lab, directory, name, name, drivers.page_lines(name)) for name in drivers.COMMANDS]
    controls = [
        program_with_own_role(lab, directory, f"{name}-control", name, lines) for name, lines in QUERY_TIMEOUTS.items()
    ]

    def waiting(program: experiment.Program) -> int:
        query = f"select count(*) from pg_stat_activity where usename = '{program.name}' and state = 'active'"
        return int(psql(lab, "pg-1", query))

    with experiment.start(lab, "pools", others=advised + controls), ExitStack() as undo:
        if cause == "lock":
            undo.enter_context(psycopg.connect(lab.postgres.conninfo(["pg-1"]))).execute("lock table baskets")
        else:
            for replica in ("pg-2", "pg-3"):  # both, or Patroni would replace the standby and end the wait
                undo.enter_context(incidents.incident(lab, "replica-frozen", replica))
        wait_until(lambda: min(map(waiting, controls)) > 2 * POOL_SIZE, goal="twice a pool's size", timeout=90, every=1)

        # After a lock_timeout, a worker pauses for a moment.
        wait_until(lambda: set(map(waiting, advised)) == {WORKERS}, goal="one backend for each worker", timeout=5)


@proves(NO_QUERY_TIMEOUT)
def test_statement_timeout_ends_the_wait_for_a_standby_only_in_a_procedure_which_then_succeeds(lab: Lab) -> None:
    make_synchronous(lab, strict=True)
    incidents.inject(lab, "partition", "pg-1", "pg-2,pg-3")
    with ExitStack() as stack:
        simple, extended, explicit, procedure = (
            stack.enter_context(closing(psycopg.connect(lab.postgres.conninfo(["pg-1"]), autocommit=True)))
            for _ in range(4)
        )
        for connection in (simple, extended, explicit, procedure):
            connection.execute("set statement_timeout = '1s'")
        simple.pgconn.send_query(b"insert into orders values (1)")
        extended.pgconn.send_query_params(b"insert into orders values ($1)", [b"2"])
        explicit.execute("begin; insert into orders values (3)")
        explicit.pgconn.send_query(b"commit")
        wait_for_sql(lab, "pg-1", f"count(*) = 3 {WAITING_FOR_STANDBY} and query_start < now() - interval '3 s'")

        procedure.execute("do $$ begin insert into orders values (4); commit; end $$")

    assert orders(lab, "pg-1") == {4}
    assert orders(lab, fail_over(lab)) == set()
