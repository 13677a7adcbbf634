"""Declares chapter 07, on failover after the loss of the primary.

It checks that pg-1 is the leader, pg_rewind is usable, and all nodes have the same data.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings, divergence_remedy
from labhelpers.course.chapters.ch04_patroni.replication import PASSWORDS_IN_USE
from labhelpers.course.chapters.shared_faults import (
    FROZEN_ETCD_MEMBER,
    PAUSED,
    REPLICATION_PASSWORD,
    change_patroni_file,
    login_name,
    superuser_login,
    trusted_login,
)
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import CaseStudy, acceptance_tests
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    BadPractice,
    Challenge,
    Guidance,
    RepairableFault,
    Script,
    run_sql,
)
from labhelpers.course.toolkit.check_helpers import Facts, leader_or_first, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.conditions import expect_members, expect_streaming
from labhelpers.course.toolkit.logins import expect_password, expect_valid_rules
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import END, NotDoneError, problem_of, task
from labhelpers.lab.clients.postgres import SqlError
from labhelpers.lab.lab import Lab

HOME = "pg-1"
UNDEFINED_TABLE = "42P01"
"""The SQLSTATE of a missing table: https://www.postgresql.org/docs/current/errcodes-appendix.html"""


_READ_CONFIG = """\
read_config() {{ python3 -c "
import yaml
rewind = yaml.safe_load(open('/etc/patroni/{instance}.yml'))['postgresql']['authentication'].get('rewind') or {{}}
print(rewind.get('$1') or '')"; }}
"""

_REWIND_LOGIN = """\
export PGUSER=$(read_config username) PGPASSWORD=$(read_config password) PGCONNECT_TIMEOUT=$((5 * TIME_FACTOR))
[ -n "$PGUSER" ] || {{ echo unset; exit 1; }}
psql -X -h {leader} -d postgres -Atc "select length(pg_read_binary_file('global/pg_control')) > 0, count(*) \
from pg_ls_dir('.', true, false) as f, pg_stat_file('PG_VERSION', true)" 2>&1
"""
"""A script that repeats the first steps of pg_rewind: log in on the leader, read a file, list a directory."""

_GRANTS = (
    "grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), "
    "pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to "
)

_ROLE = f"""\
psql -q -v ON_ERROR_STOP=1 <<'SQL'
\\getenv password REWIND_PASSWORD
select not exists (select from pg_roles where rolname = 'rewind') as missing \\gset
\\if :missing
  create role rewind;
\\endif
alter role rewind login password :'password';
{_GRANTS}rewind;
SQL"""


@check("07.home", title=LazyText("pg-1 is the leader, and automatic failover is on"), is_momentary=True)
def home(lab: Lab) -> Findings:
    """Check that pg-1 is the leader and that the cluster is not paused, as the experiments require."""
    cluster = lab.patroni.cluster()
    if cluster.leader is None:
        yield from cluster_findings.body(lab)
    elif cluster.leader.node != HOME:
        yield Finding(
            "not-home",
            HOME,
            observed=tr("leader: {leader}", leader=cluster.leader.node),
            expected=tr("leader: {home}", home=HOME),
            hint=tr("The experiments start with pg-1 as the leader."),
            remedy=tr("Make it leader again."),
            command=postgres_cell(HOME, f"patronictl switchover --candidate {HOME} --force"),
        )
    if cluster.paused:
        yield Finding(
            "paused",
            HOME,
            observed=tr("the cluster is paused: no replica would be promoted"),
            expected=tr("not paused"),
            hint=tr("Who paused it, and is the reason gone?"),
            remedy=tr("End the pause."),
            command=postgres_cell(HOME, "patronictl resume"),
        )


@check("07.rewind", title=LazyText("Patroni can use pg_rewind"))
def rewind_findings(lab: Lab) -> Findings:
    """Check that each node's rewind role can log in on the leader and read files. ``start.rewind`` reuses this."""
    leader = lab.patroni.leader() or HOME
    prelude = _READ_CONFIG.format(instance=lab.topology.instance)
    script = prelude + _REWIND_LOGIN.format(leader=lab.topology.node(leader).address)
    facts = yield from probe(lab, lab.topology.postgres, login=script, user=prelude + "read_config username")
    for node, fact in facts.items():
        if not fact.ok("login"):
            yield _rewind_finding(lab, node, fact)


def _rewind_finding(lab: Lab, node: str, fact: Facts) -> Finding:
    last_line = fact["login"].splitlines()[-1] if fact["login"] else tr("no answer")
    expected = tr("the rewind role logs in on the leader and reads files")
    if last_line == "unset":
        hint = tr(
            "Look below authentication: in /etc/patroni/{instance}.yml of this node.", instance=lab.topology.instance
        )
        remedy = tr(
            "The section is there, commented out. Uncomment it and set the password on every node, then reload Patroni."
        )
        return Finding(
            "rewind-unset",
            node,
            observed=tr("no rewind role in the configuration"),
            expected=expected,
            hint=hint,
            remedy=remedy,
            command=_write_login(lab, node),
        )
    if "permission denied" in last_line:
        return Finding(
            "rewind-grant",
            node,
            observed=last_line,
            expected=expected,
            hint=tr("As which role does pg_rewind log in on the leader, and what does it do there?"),
            remedy=tr("Grant it the four functions, in the database postgres of the leader."),
            command=postgres_cell("leader", f'psql -c "{_GRANTS}{fact["user"] or "rewind"}"'),
        )
    return Finding(
        "rewind-login",
        node,
        observed=last_line,
        expected=expected,
        hint=tr("Which line of pg_hba lets the role in, and does the role have this password?"),
        remedy=tr(
            "Three things must match: role and password on the leader, the same in the node's file, a line in pg_hba."
        ),
        command=(
            _open_pg_hba()
            if "no pg_hba.conf entry" in last_line
            else postgres_cell("leader", _ROLE, "--secret REWIND_PASSWORD=rewind") + "\n\n" + _write_login(lab, node)
        ),
    )


def _write_login(lab: Lab, node: str) -> str:
    """Return a cell that writes the rewind role and password into the node's file, replacing any existing ones."""
    path = lab.topology.patroni_config
    return on_cell(
        node,
        f"sed -i -E '/^#? *rewind:/,/^#? *password:/d' {path}\n"
        f'sed -i "s/^  authentication:/&\\n    rewind:\\n      username: rewind\\n      password: $REWIND_PASSWORD/" '
        f"{path}\nsystemctl reload {lab.topology.patroni_unit}",
        "--secret REWIND_PASSWORD=rewind",
    )


def _open_pg_hba() -> str:
    """Return a cell that adds the pg_hba line for the rewind role to the dynamic configuration."""
    line = "host    postgres        rewind          samenet                 scram-sha-256"
    return postgres_cell(
        "leader", f'patronictl show-config | sed "/pg_hba:/a\\  - {line}" | patronictl edit-config --replace - --force'
    )


@check("07.one-history", title=LazyText("The three PostgreSQL nodes hold the same data"))
def one_history(lab: Lab) -> Findings:
    """Check that every PostgreSQL node has the leader's timeline and number of rows in ``commits``."""
    leader = lab.patroni.leader() or HOME
    try:
        histories = {node: _history(lab, node) for node in lab.topology.postgres}
    except SqlError as error:
        if error.sqlstate != UNDEFINED_TABLE:
            raise
        yield Finding(
            "commits-missing",
            error.node,
            observed=tr("there is no table commits"),
            expected=tr("the table in which the clients write"),
            hint=tr("Who creates this table, and when?"),
            remedy=tr(
                "The test clients of a recording create this table. Start a recording, and stop it once they write."
            ),
            command='from labhelpers import experiment\nexperiment.start(lab, "07-commits").stop()',
        )
        return
    for node, (rows, timeline) in histories.items():
        if (rows, timeline) != histories[leader]:
            yield Finding(
                "other-history",
                node,
                observed=tr("{rows} rows in commits, timeline {timeline}", rows=rows, timeline=timeline),
                expected=tr(
                    "{leader_rows} rows, timeline {leader_timeline}, as on {leader}",
                    leader_rows=histories[leader][0],
                    leader_timeline=histories[leader][1],
                    leader=leader,
                ),
                hint=tr("Does the node follow the leader? Look at timeline and state, not at the lag."),
                remedy=divergence_remedy(),
                command=command_hint("heal", lab.topology.lab),
            )


def _history(lab: Lab, node: str) -> tuple[int, int]:
    """Return the number of rows in the clients' table on a node, and the node's timeline."""
    status = lab.patroni.node_status(node, timeout=10) or {}
    _, rows = lab.postgres.query(node, "select count(*) from commits")
    return int(rows[0][0]), int(status.get("timeline") or 0)


def _rewind_role_sql(statement: str) -> Script:
    """Return a script that runs SQL on the leader, with ``$role`` set to the configured rewind role."""
    return Script("leader", f'role={login_name("rewind")}\npsql -X -v ON_ERROR_STOP=1 -c "{statement}"', "postgres")


_GRANTED_TO_PUBLIC = BadPractice(
    run_sql(
        "select oid::regprocedure from pg_proc where proname in ('pg_ls_dir', 'pg_stat_file', 'pg_read_binary_file') "
        "and has_function_privilege('public', oid, 'execute')"
    ),
    LazyText(
        "Every role may execute {found}, which gives access to the instance's files. Revoke it from PUBLIC, and grant "
        "it to the rewind role only."
    ),
)

REWIND_RIGHTS = RepairableFault(
    causes=("postgresql",),
    draws={
        "function": ("pg_read_binary_file(text)", "pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)")
    },
    injection=(_rewind_role_sql("revoke execute on function $function from $role"),),
    repair=(_rewind_role_sql(f"{_GRANTS}$role"),),
    bad_practices=(superuser_login("leader", "rewind"), _GRANTED_TO_PUBLIC),
)


def _rewind_login(name: str) -> tuple[Script, Script]:
    """Return the scripts that change the name of the rewind role in the node's Patroni configuration."""
    script = f'name={name}\nsed -i -E "/^    rewind:/,/password:/s/(username: *)[^ ]+/\\1$name/" $f'
    return change_patroni_file(script)


_FIND_REWIND_ROLE = "select rolname from pg_roles where rolname ~ 'rewind'"

REWIND_LOGIN = RepairableFault(
    causes=("patroni", "postgresql"),
    draws={"node": A_REPLICA, "login": ("rewinder", "pg_rewind", "replicator", "postgres")},
    injection=_rewind_login("$login"),
    repair=_rewind_login(f'$(runuser -u postgres -- psql -XAtc "{_FIND_REWIND_ROLE}")'),
    bad_practices=(superuser_login("node", "rewind"), trusted_login(login_name("rewind"))),
)


@task(
    "pg-1-thawed",
    LazyText("pg-1 is thawed"),
    LazyText("Work on the host. lxc-unfreeze takes the same arguments as lxc-freeze."),
    "sudo lxc-unfreeze -n …",
)
def pg_1_thawed(lab: Lab) -> None:
    if (state := lab.containers.state(HOME)) == "frozen":
        raise NotDoneError(tr("pg-1 is still frozen"))
    if state != "running":
        raise NotDoneError(tr("{node} is stopped instead of frozen (lxc-start starts it)", node=HOME))


def _rows(lab: Lab, node: str, table: str) -> list[tuple[tuple[object, ...], str]]:
    """Return each row of a table like ``commits``, with the ID of the transaction that wrote it."""
    _, rows = lab.postgres.query(node, f"select client::text, sequence::bigint, at::timestamptz, xmin from {table}")
    return [(row[:3], row[3]) for row in rows]


@task(
    "rescued-rows",
    LazyText("A table named rescued holds the rows that only the old primary has"),
    LazyText(
        "The old primary still answers queries: copy its table "
        "commits into rescued on the leader, then delete the rows that the leader has too."
    ),
    "psql -h … -U app -c 'copy commits to stdout' | psql -h … -U app -c 'copy … from stdin'",
)
def rescued_rows(lab: Lab) -> None:
    leader = leader_or_first(lab)
    try:
        rescued = [row for row, _ in _rows(lab, leader, "rescued")]
    except SqlError as error:
        if error.sqlstate == UNDEFINED_TABLE:
            raise NotDoneError(tr("the database app on {leader} has no table rescued", leader=leader)) from error
        raise NotDoneError(
            tr("the role app cannot read client, sequence and at from rescued ({error})", error=error)
        ) from error
    on_leader, on_old_primary = dict(_rows(lab, leader, "commits")), dict(_rows(lab, HOME, "commits"))
    # Replication preserves a row's transaction ID, whereas a copy gets a new one.
    if copies := [on_leader[row] for row, xmin in on_old_primary.items() if on_leader.get(row, xmin) != xmin]:
        raise NotDoneError(
            tr("rows of pg-1 were inserted into commits on the leader (where xmin = {xmin})", xmin=copies[0])
        )
    lost = on_old_primary.keys() - on_leader.keys()
    if missing := {row[:2] for row in lost} - {row[:2] for row in rescued}:
        raise NotDoneError(tr("rows that only pg-1 has, and that are not in rescued: {count}", count=len(missing)))
    if surplus := on_leader.keys() & rescued:
        raise NotDoneError(tr("rows in rescued that the leader already has in commits: {count}", count=len(surplus)))
    if not lost.issubset(rescued):
        raise NotDoneError(tr("rescued has the right rows, but not their original values in the column at"))
    if lost and len(rescued) > len(lost):  # once pg-1 is repaired, there is nothing to compare with
        raise NotDoneError(
            tr("rows in rescued that are duplicates, or not from pg-1: {count}", count=len(rescued) - len(lost))
        )


@task(
    "pg-1-follows",
    LazyText("pg-1 streams on the leader's timeline"),
    LazyText(
        "A restart does not help: pg-1 needs a new copy of the leader's data. "
        "That erases any row that you did not rescue."
    ),
    "patronictl reinit $instance … --force",
)
def pg_1_follows(lab: Lab) -> None:
    expect_members(lab)
    timelines = {member.node: member.timeline for member in lab.patroni.cluster().members}
    actual, expected = timelines.get(HOME), timelines.get(leader_or_first(lab))
    if actual and expected and actual != expected:
        raise NotDoneError(
            tr("pg-1 is on timeline {actual}, and the leader on {expected}", actual=actual, expected=expected)
        )
    expect_streaming(lab, HOME)
    if not (actual and expected):
        raise NotDoneError(tr("the list of members does not show all timelines yet"))


@task(
    "rewind-rule",
    LazyText("The rule for the role rewind is in effect on the three nodes"),
    LazyText(
        "The rules are listed below postgresql, pg_hba. Each has five fields: host, the database, the role, "
        "the clients' network, and the authentication method."
    ),
    "sudo -iu postgres patronictl edit-config",
    holds_until=END,
)
def rewind_rule(lab: Lab) -> None:
    config = lab.patroni.config()
    if not isinstance(rules := section(config, "postgresql").get("pg_hba", []), list):
        raise NotDoneError(
            tr("postgresql.pg_hba is no longer a list of rules (edit-config has printed the earlier ones)")
        )
    if not (rule := next((" ".join(line.split()) for line in map(str, rules) if "rewind" in line), "")):
        raise NotDoneError(
            misplacement(config, "postgresql.pg_hba")
            or tr("no rule under postgresql.pg_hba in the dynamic configuration names the role rewind")
        )
    servers = " ".join(lab.topology.postgres)
    # First, or the old rules might still admit the other roles.
    problem = problem_of(expect_password, lab, "rewind", "dbname=postgres", servers=servers)
    for role, options in (("app", "dbname=app"), ("replicator", "replication=true")):
        if "pg_hba.conf" in (refusal := problem_of(expect_password, lab, role, options, servers=servers)):
            raise NotDoneError(
                tr(
                    "{refusal}. A new pg_hba list replaces the old one, so put the earlier rules back (edit-config has "
                    "printed them)",
                    refusal=refusal,
                )
            )
    expect_valid_rules(lab, "postgres")
    if problem:
        raise NotDoneError(tr("{problem}; its rule reads: {rule}", problem=problem, rule=rule))


CHAPTER = ChapterSpec(
    "07",
    opens_panel=True,
    requires=("start.nodes", "start.healthy"),
    checks=(cluster_findings.alias("07.cluster"), home, rewind_findings, one_history),
    tasks=(
        shared_tasks.pg_1_frozen,
        shared_tasks.PROMOTION_LINE,
        pg_1_thawed,
        question(
            "candidate-lag",
            LazyText("Find the largest lag with which a replica may be promoted, in bytes"),
            LookupTask("pg-2", lambda lab, _: [Settings.from_config(lab.patroni.config()).maximum_lag_bytes]),
            LazyText("One command of patronictl shows the dynamic configuration. Look for lag in its output."),
            "patronictl show-config",
        ),
        rescued_rows,
        pg_1_follows,
        rewind_rule,
    ),
    challenges=(
        Challenge(
            "slow-return",
            LazyText(
                "After last night's failover, the old primary came back as a full copy, hours later. The month "
                "before, it was back within a minute."
            ),
            (REWIND_RIGHTS,),
            ("07.rewind", "07.cluster"),
            guidance=Guidance(
                hint=LazyText("As which role does pg_rewind log in on the leader, and what does it do there?"),
                problem=LazyText("The rewind role may not execute {function}, so pg_rewind fails."),
                repair=LazyText(
                    "On the leader, in the database postgres, grant EXECUTE on {function} to the rewind role."
                ),
            ),
        ),
        Challenge(
            "copied-again",
            LazyText(
                "Each time {node} fails as the leader, it has to be copied again from scratch. The two others come "
                "back by themselves within a minute."
            ),
            (REWIND_LOGIN,),
            ("07.rewind", "07.cluster"),
            guidance=Guidance(
                hint=LazyText("Compare the section authentication of $patroni_config on {node} and on another node."),
                problem=LazyText("Patroni's file on {node} has the wrong user name for pg_rewind: {login}."),
                repair=LazyText(
                    "On {node}, copy the rewind user name from another node into $patroni_config, then reload Patroni."
                ),
            ),
        ),
        Challenge(
            "after-the-storm",
            LazyText(
                "After a power failure, three people repaired things in the night, each of them in a hurry. In the "
                "morning the application works, and nobody would bet that it survives the next failure."
            ),
            (REPLICATION_PASSWORD, PAUSED, FROZEN_ETCD_MEMBER),
            ("06.etcd", "03.enabled", "04.enabled", "04.replication", "07.cluster"),
            PASSWORDS_IN_USE,
            needs=("04", "06"),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "We count clicks, and can lose a few. But if a machine fails, we must be back in less than half a minute."
        ),
        may_lose=True,
        always=acceptance_tests(30, "primary-frozen"),
        drawn=acceptance_tests(30, "primary-power-cut", "postgres-crash", "replica-power-cut"),
    ),
)
