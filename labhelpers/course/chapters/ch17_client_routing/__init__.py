"""Declares chapter 17, on client routing with libpq, HAProxy and PgBouncer.

It checks that the proxies route to the leader, and that an order can safely be sent twice.

The check of the routing reads HAProxy's statistics page, so it does not depend on how HAProxy's file is written.
"""

from __future__ import annotations

import configparser
import re
from collections.abc import Collection
from string import ascii_lowercase

from labhelpers.common.errors import failure_reason, quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_tasks import FREEZE_HINT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import CaseStudy, acceptance_tests
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script, change_file
from labhelpers.course.toolkit.check_helpers import (
    PROBE_SECONDS,
    Facts,
    ReadFailedError,
    leader_or_first,
    on_cell,
    postgres_cell,
    probe,
)
from labhelpers.course.toolkit.conditions import expect_frozen
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import task
from labhelpers.lab.clients.postgres import SqlError
from labhelpers.lab.lab import Lab

HAPROXY = "/etc/haproxy/haproxy.cfg"
PGBOUNCER = "/etc/pgbouncer/pgbouncer.ini"
STATUS = "curl -sf 'http://127.0.0.1:7000/;csv' | cut -d, -f1,2,18"
TAKES_CONNECTIONS = ("UP", "no check")
"""The states in which a server receives connections. A server without a health check always receives them."""
QUERY_SECONDS = 10
_THROUGH_POOLER = f"""timeout {QUERY_SECONDS} psql -Xw -h $(hostname) -p 6432 -U app -d app -At \\
  -c "select pg_is_in_recovery(), current_setting('transaction_read_only')" """
QUICK_SECONDS = 2.0
SHORTEST_INTERVAL_SECONDS = 0.1
DEFAULT_CHECK_OPTIONS = {"inter": "2s", "rise": "2"}
"""HAProxy's defaults (https://docs.haproxy.org/3.0/configuration.html#5.2)."""

_LOADED = f"test $(($(date +%s) - $(ps -o etimes= -C haproxy | sort -n | head -n 1))) -ge $(stat -c %Y {HAPROXY})"
"""A command that fails if HAProxy's newest process is older than its file. A reload starts a new process."""
_UNIQUE_INDEXES = """select key, item from orders limit 0;
select (select string_agg(pg_get_indexdef(indexrelid, n, true), ', ') from generate_series(1, indnkeyatts) n),
       indisvalid and indimmediate and indpred is null
from pg_index where indrelid = 'orders'::regclass and indisunique"""
"""The columns of each unique index, and whether ``ON CONFLICT`` can use it. It fails on another chapter's table."""


def _leader_proxies(names: Collection[str]) -> list[str]:
    """Leave out the proxy for the replicas, and those that a trainee has added beside the chapter's."""
    return [name for name in ("leader", "leader-closes") if name in names] or sorted(set(names) - {"replicas"})


@check("17.haproxy", title=LazyText("HAProxy routes to the leader, and to no other node"))
def haproxy(lab: Lab) -> Findings:
    """Check that each of the proxies for writes routes to the leader and to no other PostgreSQL node."""
    leader = leader_or_first(lab)
    facts = yield from probe(lab, lab.topology.backup, status=STATUS)
    for node, fact in facts.items():
        rows = [line.split(",") for line in fact["status"].splitlines()]
        servers = [row for row in rows if len(row) == 3 and row[1] in lab.topology.postgres]
        if not servers:
            yield Finding(
                "haproxy-silent",
                node,
                observed=tr("HAProxy is not running, or its statistics list no PostgreSQL node"),
                expected=tr("its statistics page answers on port 7000"),
                hint=tr("Does the service run, and is its file as in the chapter?"),
                remedy=tr("Let HAProxy check its file, then start it."),
                command=on_cell(node, f"haproxy -c -f {HAPROXY}\nsystemctl restart haproxy\nsystemctl status haproxy"),
            )
            continue
        for proxy in _leader_proxies({proxy for proxy, _, _ in servers}):
            up = [server for name, server, state in servers if name == proxy and state.startswith(TAKES_CONNECTIONS)]
            if up != [leader]:
                observed = tr("{proxy} passes connections on to: {up}", proxy=proxy, up=", ".join(up) or tr("nobody"))
                remedy = tr(
                    "Only the leader answers 200 to /primary, on Patroni's port: each server needs check port 8008. "
                    "After a change of leader, wait a few seconds."
                )
                yield Finding(
                    "wrong-servers",
                    node,
                    observed=observed,
                    expected=leader,
                    hint=tr("What does HAProxy ask each node, on which port, and who answers 200?"),
                    remedy=remedy,
                    command=on_cell(node, f"grep -E 'httpchk|server ' {HAPROXY}\n{STATUS}"),
                )


@check("17.pooler", title=LazyText("PgBouncer goes through HAProxy, and accepts writes"))
def pooler(lab: Lab) -> Findings:
    """Check that a query through PgBouncer could write on the leader, and that its file names no PostgreSQL node."""
    facts = yield from probe(lab, lab.topology.backup, file=f"cat {PGBOUNCER}")
    for node, fact in facts.items():
        environment = {"PGPASSWORD": lab.secret("app")}
        query = lab.nodes[node].try_run(_THROUGH_POOLER, env=environment, timeout=PROBE_SECONDS)
        if query.failed:
            no_answer = tr("no answer within {seconds} s", seconds=QUERY_SECONDS)  # PgBouncer waits for a server
            reason = no_answer if query.exited == 124 else failure_reason(query)
            yield Finding(
                "pooler-stopped",
                node,
                observed=tr("a query through PgBouncer fails: {reason}", reason=reason),
                expected=tr("{service} answers", service="PgBouncer"),
                hint=tr("Does PgBouncer run, and does HAProxy route to the leader? What does PgBouncer's log say?"),
                remedy=tr("Repair HAProxy first, if its check fails. Then correct PgBouncer's file, and restart it."),
                command=on_cell(node, "tail /var/log/postgresql/pgbouncer.log\nsystemctl restart pgbouncer"),
            )
            continue
        target = _pool_target(fact)
        hosts = [host for name in lab.topology.postgres for host in (name, lab.topology.node(name).address)]
        if any(re.search(rf"host=\S*{re.escape(host)}\b", target) for host in hosts):
            command = on_cell(
                node, f"sed -i 's/^app *=.*/app = host=127.0.0.1 port=5001/' {PGBOUNCER}\nsystemctl restart pgbouncer"
            )
            yield Finding(
                "pooler-bypasses",
                node,
                observed=f"app = {target}",
                expected="app = host=127.0.0.1 port=5001",
                hint=tr("Where does PgBouncer send the application when the leader changes?"),
                remedy=tr("PgBouncer connects to one address only, which should be HAProxy's."),
                command=command,
            )
        elif query.stdout.startswith("t|"):
            hint = tr("Has PgBouncer read its file since it was changed, and does HAProxy route only to the leader?")
            yield Finding(
                "pooler-on-replica",
                node,
                observed=tr("a query through PgBouncer reaches a replica"),
                expected=tr("the present leader"),
                hint=hint,
                remedy=tr("Restart PgBouncer, so that it reads its file and opens new server connections."),
                command=on_cell(node, "systemctl restart pgbouncer"),
            )
        elif query.stdout.strip() == "f|on":
            remedy = tr(
                "A client's SET stays on the pooled connection: restart PgBouncer, and use SET LOCAL. If that does not "
                "help, default_transaction_read_only is set for the role, the database or the server."
            )
            yield Finding(
                "pooler-read-only",
                node,
                observed=tr("a transaction through PgBouncer reaches the leader, but is read-only"),
                expected="transaction_read_only = off",
                hint=tr("What can a client leave behind on a server connection that the pool gives to the next one?"),
                remedy=remedy,
                command=on_cell(node, "systemctl restart pgbouncer"),
            )


def _pool_target(fact: Facts) -> str:
    """Return the connection string that PgBouncer's file has for the database ``app``, or else for any database."""
    parser = configparser.ConfigParser(delimiters=("=",), interpolation=None, strict=False)
    try:  # an indented line would continue the previous one
        parser.read_file(map(str.strip, fact.require("file").splitlines()), PGBOUNCER)
    except configparser.Error as error:
        raise ReadFailedError(fact.node, quoted(re.sub(r"\s+", " ", str(error)))) from error
    return parser.get("databases", "app", fallback=parser.get("databases", "*", fallback=""))


@check("17.quick", title=LazyText("HAProxy notices a new leader within two seconds"))
def quick(lab: Lab) -> Findings:
    """Check that HAProxy's loaded configuration marks a new leader as up within two seconds.

    HAProxy's statistics do not include the interval. It is therefore read from the file, which HAProxy must have
    accepted and loaded.
    """
    validation = f"haproxy -c -f {HAPROXY}"
    facts = yield from probe(lab, lab.topology.backup, file=f"cat {HAPROXY}", valid=validation, loaded=_LOADED)
    for node, fact in facts.items():
        delay_seconds = seconds_until_up(fact["file"])
        servers = _check_options(fact["file"])
        interval = min(_seconds(value) for options in servers for name, value in options.items() if name != "rise")
        edit = f"sed -i 's/default-server inter .*/default-server inter 1s fall 2 rise 1/' {HAPROXY}"
        command = on_cell(node, f"{edit}\nsystemctl reload haproxy")
        if not fact.ok("valid"):
            notices, *alerts = re.split(r" ?\[ALERT\] \(\d+\) : ", fact.errors.get("valid", ""))
            command = on_cell(node, f"{validation} && systemctl reload haproxy")
            yield Finding(
                "haproxy-invalid",
                node,
                observed=tr("HAProxy rejects its file: {reason}", reason=alerts[0] if alerts else notices),
                expected=tr("a valid configuration"),
                hint=tr("After a failed reload, HAProxy continues with its former configuration."),
                remedy=tr("Correct the line that the message names, then reload HAProxy."),
                command=command,
            )
        elif delay_seconds > QUICK_SECONDS:
            yield Finding(
                "slow-checks",
                node,
                observed=tr("a new leader counts as up after {needed} s", needed=f"{delay_seconds:g}"),
                expected=tr("after two seconds at most"),
                hint=tr("How often does HAProxy run its health check, and how many successes does it require?"),
                remedy=tr("Lower inter or rise: HAProxy needs inter × rise to notice a new leader."),
                command=command,
            )
        elif interval < SHORTEST_INTERVAL_SECONDS:
            yield Finding(
                "frequent-checks",
                node,
                observed=tr("the health checks are only {interval} ms apart", interval=f"{interval * 1000:g}"),
                expected="≥ 100 ms",
                hint=tr("Which unit does HAProxy assume for a time that has none?"),
                remedy=tr("Write the interval with its unit. Each health check makes Patroni query PostgreSQL."),
                command=command,
            )
        elif findings := list(haproxy.body(lab)):
            yield from findings
        elif not fact.ok("loaded"):
            yield Finding(
                "not-reloaded",
                node,
                observed=tr("HAProxy has not read its file since it was changed"),
                expected=tr("the file is in use"),
                hint=tr("When does HAProxy read its configuration file?"),
                remedy=tr("Reload HAProxy. A restart would close the open connections at once."),
                command=on_cell(node, "systemctl reload haproxy"),
            )


def seconds_until_up(config: str) -> float:
    """Return the longest time that HAProxy needs to mark a server as up, given the content of ``haproxy.cfg``."""
    return max(map(_rise_seconds, _check_options(config)))


def _check_options(config: str) -> list[dict[str, str]]:
    """Return the intervals and ``rise`` of each server."""
    defaults = section = dict(DEFAULT_CHECK_OPTIONS)
    proxy, servers = "", dict[str, list[dict[str, str]]]()
    for keyword, rest in re.findall(r"^\s*([\w-]+)([^#\n]*)", config, re.MULTILINE):
        options = dict(re.findall(r"\s(inter|downinter|fastinter|rise)\s+(\d+(?:us|ms|[smhd])?)", rest))
        if keyword == "defaults":
            defaults = section = dict(DEFAULT_CHECK_OPTIONS)
        elif keyword in ("listen", "backend"):
            proxy, section = rest.strip(), dict(defaults)
        elif keyword == "default-server":
            section.update(options)
        elif keyword == "server":
            servers.setdefault(proxy, []).append(section | options)
    return [options for proxy in _leader_proxies(servers) for options in servers[proxy]] or [defaults]


def _rise_seconds(options: dict[str, str]) -> float:
    first, further = (_seconds(options.get(name, options["inter"])) for name in ("downinter", "fastinter"))
    return first + (int(options["rise"].rstrip(ascii_lowercase)) - 1) * further


def _seconds(time: str) -> float:
    """Return an HAProxy time value in seconds. A value without a unit is in milliseconds."""
    number = time.rstrip(ascii_lowercase)
    unit = time.removeprefix(number) or "ms"
    return int(number) * {"us": 1e-6, "ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}[unit]


@check("17.orders", title=LazyText("The table orders refuses a second order with the same key"))
def orders(lab: Lab) -> Findings:
    """Check that the table ``orders`` has a unique index on ``key``, and none on ``item``."""
    leader = leader_or_first(lab)
    create = "drop table if exists orders; set role app; create table orders (key text primary key, item text)"
    command = postgres_cell("leader", f"psql -d app -c '{create}'")
    try:
        _, indexes = lab.postgres.query(leader, _UNIQUE_INDEXES)
    except SqlError as error:
        if error.sqlstate not in ("42P01", "42703"):
            raise
        yield Finding(
            "orders-missing",
            leader,
            observed=error.message,
            expected=tr("the chapter's table orders"),
            hint=tr("Which cell creates it?"),
            remedy=tr("Run the cell that orders a lamp twice."),
            command=command,
        )
        return
    if ("item", True) in indexes:
        observed = tr("item is unique, so nobody else could order a lamp")
    elif ("key", False) in indexes and ("key", True) not in indexes:
        observed = tr("the unique index on key is partial, deferrable or invalid")
    elif not indexes:
        observed = tr("the table orders would accept the same order twice")
    elif ("key", True) not in indexes:
        observed = tr("({columns}) is unique, but two orders can still have the same key", columns=indexes[0][0])
    else:
        return
    yield Finding(
        "key-not-unique",
        leader,
        observed=observed,
        expected="primary key (key)",
        hint=tr("What could PostgreSQL compare to see that the second attempt is the same order?"),
        remedy=tr("Remove the duplicate rows, then make key the primary key."),
        command=command,
    )


def _set_health_check(path: str) -> Script:
    """Return a script that sets the path of HAProxy's health checks, except that of the port for reads."""
    return change_file(
        "backup", HAPROXY, f'sed -i -E "/^listen replicas/,/^listen/!s#(httpchk +OPTIONS +)[^ ]+#\\1{path}#" $f'
    )


WRONG_HEALTH_CHECK = RepairableFault(
    causes=("proxy",),
    draws={"path": ("/health", "/read-only")},
    injection=(_set_health_check("$path"), Script("backup", "systemctl reload haproxy")),
    repair=(_set_health_check("/primary"), Script("backup", "systemctl reload haproxy")),
)
"""HAProxy routes connections to every healthy PostgreSQL node, not only to the leader."""


def _set_pool_target(target: str) -> Script:
    return change_file("backup", PGBOUNCER, f'sed -i -E "s#^app *=.*#app = {target}#" $f')


POOLER_BYPASSES_HAPROXY = RepairableFault(
    causes=("proxy",),
    draws={"node": A_REPLICA},
    injection=(_set_pool_target("host=$node port=5432"), Script("backup", "systemctl restart pgbouncer")),
    repair=(_set_pool_target("host=127.0.0.1 port=5001"), Script("backup", "systemctl restart pgbouncer")),
)
"""PgBouncer connects directly to a replica, as if that node had been the leader earlier."""


@task("pg-2-frozen", LazyText("pg-2 is frozen"), FREEZE_HINT, "sudo lxc-freeze -n …", holds_until="task.check-status")
def pg_2_frozen(lab: Lab) -> None:
    expect_frozen(lab, "pg-2")


def _check_statuses(lab: Lab, node: str) -> list[str]:
    """Return both results of a frozen node's health check, even after a thaw. The solution shows the first."""
    row = script_output(lab, node, "curl -s -m 3 'localhost:7000/;csv' | grep ^leader,pg-2,")
    # L7TOUT becomes L4TOUT once the frozen node's queue of pending connections is full.
    return ["L7TOUT", "L4TOUT"] if "L7TOUT" in row else ["L4TOUT", "L7TOUT"]


def _explain_status(_: Lab, answer: str) -> str | None:
    return tr("200 is the leader's answer; ask a replica") if answer == "200" else None


def _explain_check_status(_: Lab, answer: str) -> str | None:
    if answer in ("l7ok", "l7sts", "200", "503"):
        return tr("that result belongs to a server that answers; if pg-2 has been thawed, freeze it again")
    return tr("DOWN is the server's status; check_status gives the reason for it") if answer == "down" else None


CHAPTER = ChapterSpec(
    "17",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(haproxy, pooler, quick, orders, cluster_findings.alias("17.cluster"), home.alias("17.home")),
    tasks=(
        question(
            "replica-status",
            LazyText("Find the status that a replica gives at /primary"),
            LookupTask("pg-2", lambda lab, node: [503]),
            LazyText("Send the request yourself. The HTTP status is in the first line of the response."),
            "curl -i pg-2:8008/primary",
            explain=_explain_status,
        ),
        pg_2_frozen,
        question(
            "check-status",
            LazyText("Find the result of HAProxy's last health check of pg-2"),
            LookupTask("backup", _check_statuses),
            LazyText("The first line of the CSV names the columns. Look for check_status."),
            "curl -s 'backup:7000/;csv' | cut -d, -f1,2,18,37",
            explain=_explain_check_status,
        ),
    ),
    challenges=(
        Challenge(
            "one-in-three",
            LazyText(
                "Since the proxy's configuration was tidied up, most orders are refused, and a few go through. The "
                "cluster is healthy, and nobody has touched it."
            ),
            (WRONG_HEALTH_CHECK,),
            ("17.haproxy", "17.cluster"),
            guidance=Guidance(
                hint=LazyText("On the node backup, read the health check (httpchk) in /etc/haproxy/haproxy.cfg."),
                problem=LazyText("HAProxy's health check asks for {path}, to which replicas also answer 200."),
                repair=LazyText(
                    "In /etc/haproxy/haproxy.cfg, let the httpchk under defaults ask for /primary, then reload HAProxy."
                ),
            ),
        ),
        Challenge(
            "since-tuesday",
            LazyText(
                "On Tuesday the leader changed as planned, and since then every order that goes through the pool is "
                "refused. Reading works, and so do the applications that do not use the pool."
            ),
            (POOLER_BYPASSES_HAPROXY,),
            ("17.pooler", "17.cluster"),
            guidance=Guidance(
                hint=LazyText("On the node backup, read the section databases of /etc/pgbouncer/pgbouncer.ini."),
                problem=LazyText("PgBouncer connects directly to {node}, which is a replica."),
                repair=LazyText(
                    "In /etc/pgbouncer/pgbouncer.ini, send app to HAProxy (host=127.0.0.1 port=5001), then restart "
                    "PgBouncer."
                ),
            ),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "Our application uses port 5000 of HAProxy and has no time limit. Nobody can change it. Whatever "
            "happens to the leader, it must write again within 50 seconds."
        ),
        may_lose=True,
        always=acceptance_tests(50, "primary-frozen"),
        drawn=acceptance_tests(50, "primary-power-cut", "postgres-crash", "primary-shutdown"),
        needs=("04.client", "07.rewind", "17.haproxy"),
        proxy_port=5000,
    ),
)
