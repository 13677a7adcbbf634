"""Declares chapter 04, on PostgreSQL and Patroni: Patroni is installed and manages three PostgreSQL instances.

The checks of Patroni's files and service are in ``service``, and those of the running cluster in ``cluster_checks``.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import APP_RULE, client, cluster_findings, profile
from labhelpers.course.chapters.ch04_patroni.config import read_yaml, replication_login
from labhelpers.course.chapters.ch04_patroni.service import FIRST_PATRONI, config, dcs, enabled
from labhelpers.course.chapters.shared_faults import REPLICATION_PASSWORD, trusted_login
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import BadPractice, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.check_helpers import Facts, list_installed, on_cell, postgres_cell, probe, run_probes
from labhelpers.course.toolkit.logins import expect_password, is_password_of
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, rest_api
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.repair_tests import SWITCHOVERS, switch_over_to_each_node
from labhelpers.course.toolkit.tasks import END, NotDoneError, task
from labhelpers.lab.lab import Lab
from labhelpers.simulation.allowlist import section


@check("04.packages", title=LazyText("PostgreSQL, Patroni and pgBackRest are installed"))
def packages(lab: Lab) -> Findings:
    """Check that PostgreSQL, Patroni, its etcd library and pgBackRest are installed on every PostgreSQL node."""
    required = (f"postgresql-{lab.topology.postgres_version}", "patroni", "python3-etcd", "pgbackrest", "less")
    facts = yield from probe(lab, lab.topology.postgres, installed=list_installed(required))
    for node, fact in facts.items():
        missing = [package for package in required if package not in fact["installed"].split()]
        if missing:
            install = lab.topology.fill("apt-get install -y $postgres_package patroni python3-etcd pgbackrest less")
            yield Finding(
                "package-missing",
                node,
                observed=tr("not installed: {missing}", missing=", ".join(missing)),
                expected=", ".join(required),
                hint=tr("What does dpkg -l say on this node?"),
                remedy=tr("Install them. Name python3-etcd too: Patroni needs it to talk to etcd."),
                command=on_cell(node, install, "--timeout 600"),
            )


@check("04.disabled", title=LazyText("Only Patroni starts PostgreSQL"))
def disabled(lab: Lab) -> Findings:
    """Check that Debian's own PostgreSQL units are neither enabled nor active."""
    version = lab.topology.postgres_version
    unit = f"postgresql@{version}-main"
    probes = {
        "there": "systemctl cat postgresql",
        "service": "systemctl is-enabled postgresql",
        "instance": f"systemctl is-enabled {unit}",
        "active": f"systemctl is-active {unit}",
        "unmanaged": f"! systemctl is-active -q {lab.topology.patroni_unit} && pg_isready -q -t 1 -p 5432",
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    hint = tr("What would start PostgreSQL when this node boots?")
    for node, fact in facts.items():
        if not fact.ok("there"):
            first_hint = tr("Do the previous step first.")
            install = lab.topology.fill("apt-get install -y $postgres_package patroni python3-etcd pgbackrest less")
            yield Finding(
                "package-missing",
                node,
                observed=tr("PostgreSQL is not installed"),
                expected=str(packages.title),
                hint=first_hint,
                remedy=tr("Install the four packages."),
                command=on_cell(node, install, "--timeout 600"),
            )
            continue
        # "enabled-runtime" is harmless: it means that the service postgresql would start the instance.
        if "enabled" in (fact["service"], fact["instance"]):
            yield Finding(
                "postgresql-enabled",
                node,
                observed=tr("a systemd unit of PostgreSQL is enabled at boot"),
                expected="disabled",
                hint=hint,
                remedy=tr("Two units can start PostgreSQL: postgresql and {unit}. Disable both.", unit=unit),
                command=on_cell(node, f"systemctl disable postgresql {unit}"),
            )
        if fact["active"] in ("active", "activating"):
            first_hint = tr("Which unit do the PostgreSQL processes belong to?")
            yield Finding(
                "postgresql-running",
                node,
                observed=tr("a systemd unit of PostgreSQL is active"),
                expected="inactive",
                hint=first_hint,
                remedy=tr("Stop the instance that the package started; Patroni starts its own."),
                command=on_cell(node, f"systemctl disable --now {unit}"),
            )
        elif fact.ok("unmanaged"):
            first_hint = tr("Was it started by hand, with pg_ctl or pg_ctlcluster?")
            yield Finding(
                "postgresql-running",
                node,
                observed=tr("PostgreSQL is running, although neither its unit nor Patroni is active"),
                expected="down",
                hint=first_hint,
                remedy=tr("Stop it the same way; Patroni starts its own."),
                command=postgres_cell(node, f"pg_ctlcluster {version} main stop"),
            )


@check("04.replication", title=LazyText("The role for replication can replicate"))
def replication(lab: Lab) -> Findings:
    """Check that the replication role exists, may replicate, and accepts the password of every other node."""
    facts = yield from probe(
        lab,
        lab.topology.postgres,
        config=f"cat {lab.topology.patroni_config}",
        roles=_psql(_ROLES),
        verifiers=_psql("select rolname, rolpassword from pg_authid where rolreplication or rolsuper"),
        socket="ls /run/postgresql/.s.PGSQL.*",
    )
    primary = _primary({node: fact["roles"] for node, fact in facts.items()})
    if primary is None:
        _require_roles(facts)
        if len(facts) == len(lab.topology.postgres):  # otherwise the primary may be a node that did not answer
            yield _no_primary(lab, facts)
        return
    roles = dict(line.split("|", 1) for line in facts[primary]["roles"].splitlines()[1:] if "|" in line)
    logins = {node: replication_login(read_yaml(fact["config"])[0]) for node, fact in facts.items()}
    login, password = logins[primary]
    login = login or "replicator"
    expected = f"create user {login} replication password '…'"
    if login not in roles:
        _require_roles(facts)
        yield Finding(
            "role-missing",
            primary,
            observed=tr("there is no role {login}", login=login),
            expected=expected,
            hint=tr("Which role do the replicas log in with?"),
            remedy=tr("Its name and password are in {file}, under authentication.", file=lab.topology.patroni_config),
            command=postgres_cell(primary, f"psql -c \"create user {login} replication password '{password}'\""),
        )
        return
    if roles[login] != "t|t":
        yield Finding(
            "role-not-replication",
            primary,
            observed=tr("{login} lacks the right to replicate or to log in", login=login),
            expected="LOGIN REPLICATION",
            hint=tr("What does \\du say about it?"),
            remedy=tr("A role needs the attributes LOGIN and REPLICATION for this."),
            command=postgres_cell(primary, f'psql -c "alter role {login} login replication"'),
        )
        return
    logins[primary] = login, password
    yield from list(_logins(lab, logins, primary)) or _hidden_passwords(
        lab, logins, primary, facts[primary]["verifiers"]
    )


def _no_primary(lab: Lab, facts: dict[str, Facts]) -> Finding:
    """Return why no node accepts writes. Without a replication role, Patroni never promotes the first instance."""
    node, unit = lab.topology.postgres[0], lab.topology.patroni_unit
    fact = facts.get(node)
    login, password = replication_login(read_yaml(fact["config"])[0]) if fact else ("", "")
    if not fact or not fact["roles"] or not login or f"{login}|t|t" in fact["roles"].splitlines():
        observed, expected = tr("no PostgreSQL accepts writes"), tr("a primary")
        return Finding(
            "no-primary",
            node,
            observed=observed,
            expected=expected,
            hint=tr("Once you have stopped Debian's instance, only Patroni starts PostgreSQL. Does Patroni run here?"),
            remedy=tr("Start Patroni, or read in its log why it does not promote the instance."),
            command=on_cell(node, f"systemctl is-active {unit}; journalctl -u {unit} -n 20 --no-pager"),
        )
    control = f"sudo -iu postgres pg_ctlcluster {lab.topology.postgres_version} main"
    statements = f"-c 'create user {login}' -c \"alter user {login} login replication password '{password}'\""
    return Finding(
        "role-missing",
        node,
        observed=tr("no role {login} may replicate, so Patroni keeps PostgreSQL read-only", login=login),
        expected=f"create user {login} replication",
        hint=tr("Patroni needs this role before it can promote the instance. Was it created on this node?"),
        remedy=tr("Stop Patroni, start PostgreSQL as a primary, create the role, stop PostgreSQL, and start Patroni."),
        command=on_cell(
            node,
            f"systemctl stop {unit}\nrm -f {lab.topology.data_directory}/standby.signal\n{control} start\n"
            f"sudo -iu postgres psql {statements}\n{control} stop\nsystemctl start {unit}",
        ),
    )


_ROLES = "select pg_is_in_recovery(); select rolname, rolreplication, rolcanlogin from pg_roles where rolname !~ '^pg_'"


def _require_roles(facts: dict[str, Facts]) -> None:
    """Raise if a PostgreSQL that has a socket could not be queried: it may be the primary, and have the role."""
    for fact in facts.values():
        if fact["socket"] or fact["roles"]:
            fact.require("roles")


def _psql(sql: str) -> str:
    statements = " ".join(f"-c {shlex.quote(part)}" for part in sql.split("; "))
    return f"cd /; su postgres -c {shlex.quote('psql -XAt ' + statements)}"


def _primary(role_listings: dict[str, str]) -> str | None:
    """Return the node that accepts writes. Among several (before Patroni), prefer one with a replication role."""
    writable = [node for node, text in role_listings.items() if text.splitlines()[:1] == ["f"]]
    for node in writable:
        if any("|t|t" in line and not line.startswith("postgres|") for line in role_listings[node].splitlines()[1:]):
            return node
    return writable[0] if writable else None


def _logins(lab: Lab, logins: dict[str, tuple[str, str]], primary: str) -> Findings:
    """Try a replication connection to the primary from each other node, with that node's role and password.

    The primary's file is the reference: the finding repairs a node that differs from it, and otherwise the role. Until
    Patroni manages the primary, its pg_hba admits no other node, which is not a fault of the role.
    """
    host = lab.topology.node(primary).address
    for node, (login, password) in logins.items():
        if node == primary or not login:
            continue
        conninfo = f"host={host} user={login} dbname=postgres replication=1 connect_timeout=3 sslmode=prefer"
        script = f'PGPASSWORD="$REPLICATION" psql -XAtc IDENTIFY_SYSTEM "{conninfo}"'
        result = lab.nodes[node].try_run(script, env={"REPLICATION": password}, timeout=10)
        if result.failed and "password authentication failed" in result.stderr:
            yield Finding(
                "role-password",
                node,
                observed=tr("{node} logs in as {login}, and its password is refused", node=node, login=login),
                expected=tr("one password, in the role and in the three configurations"),
                hint=tr("Where does each side get the password from?"),
                remedy=_password_remedy(lab),
                command=(
                    _alter_role(primary, login, password)
                    if logins[node] == logins[primary]
                    else _set_login(lab, node, *logins[primary])
                ),
            )


def _hidden_passwords(lab: Lab, logins: dict[str, tuple[str, str]], primary: str, verifiers: str) -> Findings:
    """Yield a finding for a wrong password that no connection shows: a ``trust`` rule admits its node, or it leads.

    Args:
        verifiers: The primary's rows of ``pg_authid``, as lines of ``rolname|rolpassword``.
    """
    by_role = dict(line.split("|", 1) for line in verifiers.splitlines() if "|" in line)
    known = {node: login for node, login in logins.items() if all(login) and login[0] in by_role}
    wrong = {node: login for node, login in known.items() if not is_password_of(*login, by_role[login[0]])}
    correct = next((login for node, login in known.items() if node not in wrong), None)
    for node, (login, password) in wrong.items():
        yield Finding(
            "role-password",
            node,
            observed=tr("{node} has a password for {login} that is not the role's", node=node, login=login),
            expected=tr("one password, in the role and in the three configurations"),
            hint=tr("A wrong password goes unnoticed until PostgreSQL asks for it. Is this node's the right one?"),
            remedy=_password_remedy(lab),
            command=_set_login(lab, node, *correct) if correct else _alter_role(primary, login, password),
        )


def _password_remedy(lab: Lab) -> str:
    return tr(
        "The role has the password that create user was given; the nodes use the one in {file}.",
        file=lab.topology.patroni_config,
    )


def _alter_role(primary: str, login: str, password: str) -> str:
    return postgres_cell(primary, f"psql -c \"alter role {login} password '{password}'\"")


def _set_login(lab: Lab, node: str, login: str, password: str) -> str:
    """Return the cell that sets the replication role and its password in a node's file."""
    return on_cell(
        node,
        f'sed -i \'/^    replication:/,/password:/{{s/username:.*/username: "{login}"/;'
        f's/password:.*/password: "{password}"/}}\' {lab.topology.patroni_config}\n'
        f"systemctl reload {lab.topology.patroni_unit}",
    )


def _switch_over_and_compare_passwords(lab: Lab) -> None:
    try:
        switch_over_to_each_node(lab)
    except WaitTimeoutError:  # a replica that can't log in does not follow the new leader
        _expect_current_passwords(lab)
        raise
    _expect_current_passwords(lab)


def _expect_current_passwords(lab: Lab) -> None:
    """Expect that no Patroni still has an earlier password than its file.

    A replica's password file shows this only after a switchover: while the replica streams, Patroni does not update it
    (``_check_primary_conninfo`` in Patroni's postgresql/config.py).
    """
    passfile = _psql("show primary_conninfo") + r" | grep -oP 'passfile=\K\S+' | xargs -r head -n 1"
    probes = {"config": f"cat {lab.topology.patroni_config}", "passfile": passfile}
    facts, _ = run_probes(lab, lab.topology.postgres, probes)
    for node, fact in facts.items():
        login, password = replication_login(read_yaml(fact["config"])[0])
        _, has_entry, escaped_password = fact["passfile"].partition(f":*:{login}:")
        if has_entry and password and re.sub(r"\\(.)", r"\1", escaped_password) != password:
            message = tr(
                "Patroni on {node} still uses an earlier password for {login}. Reload it.", node=node, login=login
            )
            raise LabError(message)


PASSWORDS_IN_USE = replace(SWITCHOVERS, run=_switch_over_and_compare_passwords)

_NO_WIDER_RULE = """\
holds "select count(*) = 0 from pg_hba_file_rules
  where database && '{app,all}' and user_name && '{app,all}'
    and address not in ('127.0.0.1', '::1') and auth_method <> 'reject'
    and ('all' = any(database || user_name || address) or netmask::inet < '255.255.255.0')"
"""


@task(
    "app-rule",
    LazyText("The rules of pg_hba.yml are in effect on the three nodes"),
    LazyText("patronictl edit-config can read a file. One option merges the file in, another replaces everything."),
    "patronictl edit-config --apply … --force",
    holds_until=END,
)
def app_rule(lab: Lab) -> None:
    settings = rest_api(lab, "pg-1", "config")
    if "ttl" not in settings or "use_pg_rewind" not in section(settings, "postgresql"):
        raise NotDoneError(
            tr(
                "the dynamic configuration has lost other settings, such as ttl or use_pg_rewind; "
                "the solution explains how to restore them"
            )
        )
    rules = settings["postgresql"].get("pg_hba")
    if not isinstance(rules, list):
        raise NotDoneError(tr("postgresql.pg_hba in the dynamic configuration is not a list of rules"))
    if not any(APP_RULE.match(str(rule)) for rule in rules):
        raise NotDoneError(
            misplacement(settings, "postgresql.pg_hba")
            or tr("postgresql.pg_hba in the dynamic configuration has no rule for app")
        )
    expect_password(lab, "app", "dbname=app")
    expect_password(lab, "replicator", "replication=true")
    expect_password(lab, "replicator", "replication=true hostaddr=127.0.0.1")  # Patroni reads the timeline this way
    if nodes := failing_nodes(lab, "postgres", _NO_WIDER_RULE):
        raise NotDoneError(
            tr("on {nodes}, the rule for app admits more roles, databases or addresses than the draft", nodes=nodes)
        )


def _application_from(network: str) -> Script:
    """Return a script that sets the network of the application's line in ``pg_hba``."""
    return Script(
        "leader",
        "before=$(patronictl show-config)\n"
        f'after=$(sed -E "s#(host +app +app +)[^ ]+#\\1{network}#" <<<"$before")\n'
        '[ "$after" != "$before" ]\npatronictl edit-config --force --replace - <<<"$after"',
        "postgres",
    )


# pg_hba.conf applies only to new connections.
_DISCONNECT_APPLICATION = """\
until grep -qF $network "$(psql -XAtc 'show hba_file')"; do sleep 0.5; done
psql -X -c "select pg_reload_conf()" -c "select pg_sleep(1)" \\
  -c "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'app'"
"""

_OPEN_TO_EVERY_ADDRESS = BadPractice(
    run_sql(
        "select line_number from pg_hba_file_rules where auth_method <> 'reject' "
        "and (address = 'all' or netmask in ('0.0.0.0', '::')) and user_name && array['all', 'app'] "
        "and database && array['all', 'app']"
    ),
    LazyText("Line {found} of pg_hba.conf admits the application from every address. Name only its network."),
)

ANOTHER_NETWORK = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"network": ("192.168.56.0/24", "172.16.4.0/24", "192.168.1.0/24")},
    injection=(_application_from("$network"), Script("leader", _DISCONNECT_APPLICATION, "postgres")),
    repair=(_application_from("samenet"),),
    bad_practices=(trusted_login("app"), _OPEN_TO_EVERY_ADDRESS),
)

_POSTGRES_UNIT = """\
pid=$(head -n 1 $data_dir/postmaster.pid) &&
  unit=$(grep -om 1 '[^/]*[.]service$' "/proc/$pid/cgroup") && echo "$unit" && echo "${unit%.service}"
"""


def _other_unit(lab: Lab, answer: str) -> str | None:
    unit = answer.removesuffix(".service")
    if unit == "postgresql":
        return tr("the unit postgresql has no process of its own: it only starts the units of the instances")
    if unit == f"postgresql@{lab.topology.instance}":
        return tr("the server's process is not in that unit: look at its state with systemctl status")
    return None


CHAPTER = ChapterSpec(
    "04",
    requires=("start.nodes", "start.no-patroni", "start.etcd"),
    checks=(packages, disabled, dcs, config, replication, enabled, cluster_findings, client, profile),
    tasks=(
        FIRST_PATRONI,
        question(
            "postgres-unit",
            LazyText("Find the systemd unit that runs PostgreSQL on pg-3"),
            LookupTask("pg-3", _POSTGRES_UNIT),
            LazyText("Find the process ID of the PostgreSQL server. systemd knows the unit of every process."),
            "pgrep -o postgres; systemctl status PID",
            explain=_other_unit,
        ),
        app_rule,
    ),
    challenges=(
        Challenge(
            "silent-replica",
            LazyText(
                "{node} has received nothing since its Patroni was restarted. The other replica follows the leader "
                "without delay."
            ),
            (REPLICATION_PASSWORD,),
            ("04.replication", "04.cluster"),
            PASSWORDS_IN_USE,
            guidance=Guidance(
                hint=LazyText("Read the last lines of PostgreSQL's log on {node}, in /var/log/postgresql."),
                problem=LazyText("Patroni's file on {node} has a wrong password for the replication role."),
                repair=LazyText(
                    "On {node}, copy the replication password from another node into $patroni_config, then "
                    "restart Patroni."
                ),
            ),
        ),
        Challenge(
            "locked-out",
            LazyText(
                "Since somebody tidied up last night, the application cannot connect to any of the three PostgreSQL "
                "nodes. On the nodes themselves, psql works."
            ),
            (ANOTHER_NETWORK,),
            ("04.client", "04.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "PostgreSQL logs why it refuses a connection. Read its log on the leader, in /var/log/postgresql."
                ),
                problem=LazyText(
                    "The pg_hba rule for app in the dynamic configuration allows only {network}, which is not the "
                    "application's network."
                ),
                repair=LazyText(
                    "With patronictl edit-config, replace {network} by samenet. Do not edit pg_hba.conf, which "
                    "Patroni overwrites."
                ),
            ),
            stops_writes=True,
        ),
    ),
)
