"""Declares chapter 04, on PostgreSQL and Patroni: Patroni is installed and manages three PostgreSQL instances.

The checks of the running cluster and its clients are in the module ``cluster_checks``.
"""

from __future__ import annotations

import shlex

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import client, cluster_findings, profile
from labhelpers.course.chapters.ch04_patroni.config import (
    PatroniFault,
    config_faults,
    dcs_faults,
    read_yaml,
    replication_login,
)
from labhelpers.course.chapters.shared_faults import REPLICATION_PASSWORD
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import (
    Facts,
    list_installed,
    on_cell,
    postgres_cell,
    probe,
    run_probes,
    start_commands,
)
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.rest_conditions import api, has_hba_rule
from labhelpers.course.toolkit.tasks import LookupTask, on, question, task
from labhelpers.lab.lab import Lab

DCS = "/etc/patroni/dcs.yml"


def _addresses(lab: Lab) -> dict[str, str]:
    return {spec.name: spec.address for spec in lab.topology.nodes}


@check("04.packages", title=LazyText("PostgreSQL, Patroni and pgBackRest are installed"))
def packages(lab: Lab) -> Findings:
    """Check that PostgreSQL, Patroni, its etcd library and pgBackRest are installed on every PostgreSQL node."""
    required = (f"postgresql-{lab.topology.postgres_version}", "patroni", "python3-etcd", "pgbackrest")
    facts = yield from probe(lab, lab.topology.postgres, installed=list_installed(required))
    for node, fact in facts.items():
        missing = [package for package in required if package not in fact["installed"].split()]
        if missing:
            observed = tr("not installed: {missing}", missing=", ".join(missing))
            hint = tr("What does dpkg -l say on this node?")
            remedy = tr("Install them. Name python3-etcd too: Patroni needs it to talk to etcd.")
            install = lab.topology.fill("apt-get install -y $postgres_package patroni python3-etcd pgbackrest")
            command = on_cell(node, install, "--timeout 600")
            yield Finding("package-missing", node, observed, ", ".join(required), hint, remedy, command)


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
    }
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    hint = tr("What would start PostgreSQL when this node boots?")
    for node, fact in facts.items():
        if not fact.ok("there"):
            observed = tr("PostgreSQL is not installed")
            first_hint = tr("Do the previous step first.")
            remedy = tr("Install the four packages.")
            install = lab.topology.fill("apt-get install -y $postgres_package patroni python3-etcd pgbackrest")
            command = on_cell(node, install, "--timeout 600")
            yield Finding("package-missing", node, observed, str(packages.title), first_hint, remedy, command)
            continue
        by_service = fact["service"] == "enabled"
        by_instance = fact["instance"] == "enabled"
        if by_service or by_instance:
            observed = tr("a systemd unit of PostgreSQL is enabled at boot")
            remedy = tr("Two units can start PostgreSQL: postgresql and {unit}. Disable both.", unit=unit)
            command = on_cell(node, f"systemctl disable postgresql {unit}")
            yield Finding("postgresql-enabled", node, observed, "disabled", hint, remedy, command)
        if fact["active"] in ("active", "activating"):
            observed = tr("a systemd unit of PostgreSQL is active")
            first_hint = tr("Which unit do the PostgreSQL processes belong to?")
            remedy = tr("Stop the instance that the package started; Patroni starts its own.")
            command = on_cell(node, f"systemctl disable --now {unit}")
            yield Finding("postgresql-running", node, observed, "inactive", first_hint, remedy, command)


@check("04.dcs", title=LazyText("Patroni knows the three etcd members"))
def dcs(lab: Lab) -> Findings:
    """Check that ``dcs.yml`` on every PostgreSQL node lists the three etcd members under ``etcd3``."""
    facts = yield from probe(lab, lab.topology.postgres, dcs=f"cat {DCS}")
    hosts = ", ".join(f"{node}:2379" for node in lab.topology.etcd)
    repair = f"%%file {DCS} postgres\netcd3:\n  hosts: {hosts}"
    for node, fact in facts.items():
        document, yaml_error = read_yaml(fact["dcs"])
        if not fact["dcs"]:
            faults = [PatroniFault("dcs-missing", tr("{dcs} is missing or empty", dcs=DCS), "etcd3:")]
        elif document is None:
            faults = [PatroniFault("dcs-yaml", tr("not YAML: {why}", why=yaml_error), "etcd3:")]
        else:
            faults = list(dcs_faults(document, _addresses(lab), lab.topology.etcd))
        for fault in faults:
            yield Finding(fault.key, node, fault.observed, fault.expected, *_dcs_hints(fault.key), repair)


def _dcs_hints(key: str) -> tuple[str, str]:
    if key == "dcs-v2":
        hint = tr("Which of etcd's two interfaces does this name mean?")
        return hint, tr("etcd: is the v2 API, off since etcd 3.4. Write etcd3:.")
    if key == "dcs-hosts":
        hint = tr("Are all three there, with the port for clients?")
        return hint, tr("Port 2379 is for clients, 2380 for traffic between members.")
    hint = tr("What does {dcs} contain on this node?", dcs=DCS)
    return hint, tr("Write it again: one section, etcd3, with the three hosts.")


@check("04.config", title=LazyText("Each node has its Patroni configuration"))
def config(lab: Lab) -> Findings:
    """Check the scope, name, DCS and addresses in the Patroni configuration of every PostgreSQL node."""
    path = lab.topology.patroni_config
    facts = yield from probe(lab, lab.topology.postgres, config=f"cat {path}")
    version, scope = lab.topology.postgres_version, lab.topology.scope
    for node, fact in facts.items():
        move_old = f"mv {path} {path}.old\n" if fact["config"] else ""
        repair = on_cell(node, f"{move_old}pg_createconfig_patroni {version} main")
        document, yaml_error = read_yaml(fact["config"])
        if not fact["config"]:
            faults = [PatroniFault("config-missing", tr("{path} is missing", path=path), path)]
        elif document is None:
            faults = [PatroniFault("config-yaml", tr("not YAML: {why}", why=yaml_error), path)]
        else:
            faults = list(config_faults(document, node, scope, _addresses(lab), lab.topology.etcd))
        for fault in faults:
            hint = tr("Compare {path} with that of another node.", path=path)
            remedy = tr(
                "pg_createconfig_patroni writes it from {dcs}: repair that first, then write it again.", dcs=DCS
            )
            yield Finding(fault.key, node, fault.observed, fault.expected, hint, remedy, repair)


@check("04.replication", title=LazyText("The role for replication can replicate"))
def replication(lab: Lab) -> Findings:
    """Check that the replication role exists, may replicate, and accepts the password of every other node."""
    facts = yield from probe(
        lab,
        lab.topology.postgres,
        config=f"cat {lab.topology.patroni_config}",
        roles=_psql(_ROLES),
        socket="ls /run/postgresql/.s.PGSQL.*",
    )
    primary = _primary({node: fact["roles"] for node, fact in facts.items()})
    if primary is None:
        _require_roles(facts)
        observed = tr("no PostgreSQL accepts writes")
        expectation = tr("a PostgreSQL that does, to create the role there")
        hint = tr("Does PostgreSQL run on the first node?")
        remedy = tr("Create the role before Patroni takes over, while PostgreSQL still runs on its own.")
        units = f"postgresql@{lab.topology.instance} {lab.topology.patroni_unit}"
        command = on_cell(lab.topology.postgres[0], f"systemctl status --no-pager {units}")
        yield Finding("no-primary", lab.topology.postgres[0], observed, expectation, hint, remedy, command)
        return
    roles = dict(line.split("|", 1) for line in facts[primary]["roles"].splitlines()[1:] if "|" in line)
    login, password = replication_login(read_yaml(facts[primary]["config"])[0])
    login = login or "replicator"
    expected = f"create user {login} replication password '…'"
    if login not in roles:
        _require_roles(facts)
        observed = tr("there is no role {login}", login=login)
        hint = tr("Which role do the replicas log in with?")
        remedy = tr("Its name and password are in {file}, under authentication.", file=lab.topology.patroni_config)
        command = postgres_cell(primary, f"psql -c \"create user {login} replication password '{password}'\"")
        yield Finding("role-missing", primary, observed, expected, hint, remedy, command)
        return
    if roles[login] != "t|t":
        observed = tr("{login} lacks the right to replicate or to log in", login=login)
        hint = tr("What does \\du say about it?")
        remedy = tr("A role needs the attributes LOGIN and REPLICATION for this.")
        command = postgres_cell(primary, f'psql -c "alter role {login} login replication"')
        yield Finding("role-not-replication", primary, observed, "LOGIN REPLICATION", hint, remedy, command)
        return
    yield from _logins(lab, primary, login, password)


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


def _logins(lab: Lab, primary: str, primary_login: str, primary_password: str) -> Findings:
    """Try a replication connection to the primary from each other node, with that node's role and password.

    The primary's file is the reference: the finding repairs a node that differs from it, and otherwise the role. Until
    Patroni manages the primary, its pg_hba admits no other node, which is not a fault of the role.
    """
    replicas = lab.topology.replicas(primary)
    host = lab.topology.node(primary).address
    facts, _ = run_probes(lab, replicas, {"config": f"cat {lab.topology.patroni_config}"})
    for node, fact in facts.items():
        login, password = replication_login(read_yaml(fact["config"])[0])
        if not login:
            continue
        conninfo = f"host={host} user={login} dbname=postgres replication=1 connect_timeout=3 sslmode=prefer"
        script = f'PGPASSWORD="$REPLICATION" psql -XAtc IDENTIFY_SYSTEM "{conninfo}"'
        result = lab.nodes[node].try_run(script, env={"REPLICATION": password}, timeout=10)
        if result.failed and "password authentication failed" in result.stderr:
            observed = tr("{node} logs in as {login}, and its password is refused", node=node, login=login)
            expected = tr("one password, in the role and in the three configurations")
            hint = tr("Where does each side get the password from?")
            remedy = tr(
                "The role has the password that create user was given; the nodes use the one in {file}.",
                file=lab.topology.patroni_config,
            )
            command = (
                postgres_cell(primary, f"psql -c \"alter role {login} password '{password}'\"")
                if (login, password) == (primary_login, primary_password)
                else on_cell(
                    node,
                    f'sed -i \'/^    replication:/,/password:/{{s/username:.*/username: "{primary_login}"/;'
                    f's/password:.*/password: "{primary_password}"/}}\' {lab.topology.patroni_config}\n'
                    f"systemctl reload {lab.topology.patroni_unit}",
                )
            )
            yield Finding("role-password", node, observed, expected, hint, remedy, command)


@check("04.enabled", title=LazyText("Patroni runs on the three nodes, and starts with each of them"))
def enabled(lab: Lab) -> Findings:
    """Check that the Patroni service is enabled and active on every PostgreSQL node."""
    unit = lab.topology.patroni_unit
    probes = {"enabled": f"systemctl is-enabled {unit}", "active": f"systemctl is-active {unit}"}
    facts = yield from probe(lab, lab.topology.postgres, **probes)
    for node, fact in facts.items():
        if fact["enabled"] != "enabled":
            observed = f"systemctl is-enabled {unit}: {fact['enabled'] or '?'}"
            hint = tr("What happens to this member when its node restarts?")
            remedy = tr("start is for now, enable is for every boot.")
            command = on_cell(node, start_commands(unit, fact["enabled"]))
            yield Finding("patroni-not-enabled", node, observed, "enabled", hint, remedy, command)
        elif fact["active"] not in ("active", "activating"):
            observed = f"systemctl is-active {unit}: {fact['active'] or '?'}"
            hint = tr("It starts at the next boot. And until then?")
            remedy = tr("enable is for every boot, start is for now; --now does both.")
            command = on_cell(node, f"systemctl enable --now {unit}")
            yield Finding("patroni-stopped", node, observed, "active", hint, remedy, command)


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

ANOTHER_NETWORK = RepairableFault(
    cause="configuration",
    draws={"network": ("192.168.56.0/24", "172.16.4.0/24", "192.168.1.0/24")},
    injection=(_application_from("$network"), Script("leader", _DISCONNECT_APPLICATION, "postgres")),
    repair=(_application_from("samenet"),),
)

_SERVICE_STATE = "systemctl is-active $patroni_unit; systemctl is-enabled $patroni_unit"
_HBA_DATABASES = api("config", lambda config: sorted({rule.split()[1] for rule in config["postgresql"]["pg_hba"]}))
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
        task(
            "first-patroni",
            LazyText("Patroni runs on pg-1, and starts with it"),
            on("pg-1", "systemctl is-enabled $patroni_unit && active $patroni_unit"),
            LazyText("The service is called $patroni_unit."),
            "systemctl enable --now",
            observe=listing(LazyText("the service is {values}"), "pg-1", _SERVICE_STATE),
        ),
        question(
            "postgres-unit",
            LazyText("Find the systemd unit that runs PostgreSQL on pg-3"),
            LookupTask("pg-3", _POSTGRES_UNIT),
            LazyText("Find the process ID of the PostgreSQL server. systemd knows the unit of every process."),
            "pgrep -o postgres; systemctl status PID",
            explain=_other_unit,
        ),
        task(
            "app-rule",
            LazyText("The dynamic configuration has the rule for app"),
            on("pg-1", has_hba_rule("host +app +app ")),
            LazyText(
                "patronictl edit-config can read a file. One option merges the file in, another replaces everything."
            ),
            "patronictl edit-config --apply … --force",
            observe=listing(
                LazyText("the rule for app is missing; the rules apply to these databases: {values}"),
                "pg-1",
                _HBA_DATABASES,
            ),
        ),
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
