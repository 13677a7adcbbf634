"""Declares chapter 04, on PostgreSQL and Patroni: Patroni is installed and manages three PostgreSQL instances.

The checks of the running cluster and its clients are in the module ``cluster``.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import TYPE_CHECKING

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster import client, cluster_findings, profile
from labhelpers.course.chapters.ch04_patroni.patroni_config import (
    PatroniFault,
    config_faults,
    dcs_faults,
    read_yaml,
    replication_login,
)
from labhelpers.course.chapters.shared_faults import REPLICATION_PASSWORD
from labhelpers.course.toolkit.challenge_spec import Challenge, RepairableFault, Script
from labhelpers.course.toolkit.chapter_spec import ChapterSpec
from labhelpers.course.toolkit.check_helpers import list_installed, on_cell, run_probes, start_commands
from labhelpers.course.toolkit.check_spec import check
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.task_checks import on, task

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

DCS = "/etc/patroni/dcs.yml"


def _addresses(lab: Lab) -> dict[str, str]:
    return {spec.name: spec.address for spec in lab.topology.nodes}


@check("04.packages", title=LazyText("PostgreSQL, Patroni and pgBackRest are installed"))
def packages(lab: Lab) -> Iterator[Finding]:
    """Check that PostgreSQL, Patroni, its etcd library and pgBackRest are installed on every PostgreSQL node."""
    required = (f"postgresql-{lab.topology.postgres_version}", "patroni", "python3-etcd", "pgbackrest")
    facts, unreachable = run_probes(lab, lab.topology.postgres, {"installed": list_installed(required)})
    yield from unreachable
    for node, fact in facts.items():
        missing = [package for package in required if package not in fact["installed"].split()]
        if missing:
            yield Finding(
                "package-missing",
                node,
                tr("not installed: {missing}", missing=", ".join(missing)),
                ", ".join(required),
                tr("What does dpkg -l say on this node?"),
                tr("Install them. Name python3-etcd too: Patroni needs it to talk to etcd."),
                on_cell(node, "apt-get install -y postgresql patroni python3-etcd pgbackrest", "--timeout 600"),
            )


@check("04.disabled", title=LazyText("Only Patroni starts PostgreSQL"))
def disabled(lab: Lab) -> Iterator[Finding]:
    """Check that Debian's own PostgreSQL units are neither enabled nor active."""
    version = lab.topology.postgres_version
    unit = f"postgresql@{version}-main"
    facts, unreachable = run_probes(
        lab,
        lab.topology.postgres,
        {
            "there": "systemctl cat postgresql",
            "service": "systemctl is-enabled postgresql",
            "instance": f"systemctl is-enabled {unit}",
            "active": f"systemctl is-active {unit}",
        },
    )
    yield from unreachable
    hint = tr("What would start PostgreSQL when this node boots?")
    for node, fact in facts.items():
        if not fact.ok("there"):
            yield Finding(
                "package-missing",
                node,
                tr("PostgreSQL is not installed"),
                "04.packages",
                tr("Do the previous step first."),
                tr("Install the four packages."),
                on_cell(node, "apt-get install -y postgresql patroni python3-etcd pgbackrest", "--timeout 600"),
            )
            continue
        by_service = fact["service"] == "enabled"
        by_instance = fact["instance"] == "enabled"
        if by_service or by_instance:
            enabled_unit = "postgresql" if by_service else unit
            yield Finding(
                "postgresql-enabled",
                node,
                f"systemctl is-enabled {enabled_unit}: enabled",
                "disabled",
                hint,
                tr("Two units can do it: postgresql and {unit}. Disable both.", unit=unit),
                on_cell(node, f"systemctl disable postgresql {unit}"),
            )
        if fact["active"] in ("active", "activating"):
            yield Finding(
                "postgresql-running",
                node,
                f"systemctl is-active {unit}: {fact['active']}",
                "inactive",
                tr("Which unit do the PostgreSQL processes belong to?"),
                tr("Stop the instance that the package started; Patroni starts its own."),
                on_cell(node, f"systemctl disable --now {unit}"),
            )


@check("04.dcs", title=LazyText("Patroni knows the three etcd members"))
def dcs(lab: Lab) -> Iterator[Finding]:
    """Check that ``dcs.yml`` on every PostgreSQL node lists the three etcd members under ``etcd3``."""
    facts, unreachable = run_probes(lab, lab.topology.postgres, {"dcs": f"cat {DCS}"})
    yield from unreachable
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
        return (
            tr("Which of etcd's two interfaces does this name mean?"),
            tr("etcd: is the v2 API, off since etcd 3.4. Write etcd3:."),
        )
    if key == "dcs-hosts":
        return (
            tr("Are all three there, with the port for clients?"),
            tr("Port 2379 is for clients, 2380 for traffic between members."),
        )
    return (
        tr("What does {dcs} contain on this node?", dcs=DCS),
        tr("Write it again: one section, etcd3, with the three hosts."),
    )


@check("04.config", title=LazyText("Each node has its Patroni configuration"))
def config(lab: Lab) -> Iterator[Finding]:
    """Check the scope, name, DCS and addresses in the Patroni configuration of every PostgreSQL node."""
    path = lab.topology.patroni_config
    facts, unreachable = run_probes(lab, lab.topology.postgres, {"config": f"cat {path}"})
    yield from unreachable
    version = lab.topology.postgres_version
    for node, fact in facts.items():
        move_old = f"mv {path} {path}.old\n" if fact["config"] else ""
        repair = on_cell(node, f"{move_old}pg_createconfig_patroni {version} main")
        document, yaml_error = read_yaml(fact["config"])
        if not fact["config"]:
            faults = [PatroniFault("config-missing", tr("{path} is missing", path=path), path)]
        elif document is None:
            faults = [PatroniFault("config-yaml", tr("not YAML: {why}", why=yaml_error), path)]
        else:
            faults = list(config_faults(document, node, lab.topology.scope, _addresses(lab), lab.topology.etcd))
        for fault in faults:
            yield Finding(
                fault.key,
                node,
                fault.observed,
                fault.expected,
                tr("Compare {path} with that of another node.", path=path),
                tr("pg_createconfig_patroni writes it from {dcs}: repair that first, then write it again.", dcs=DCS),
                repair,
            )


@check("04.replication", title=LazyText("The role for replication can replicate"))
def replication(lab: Lab) -> Iterator[Finding]:
    """Check that the replication role exists, may replicate, and accepts the password of every other node."""
    facts, unreachable = run_probes(
        lab, lab.topology.postgres, {"config": f"cat {lab.topology.patroni_config}", "roles": _psql(_ROLES)}
    )
    yield from unreachable
    primary = _primary({node: fact["roles"] for node, fact in facts.items()})
    if primary is None:
        yield Finding(
            "no-primary",
            lab.topology.postgres[0],
            tr("no PostgreSQL accepts writes"),
            tr("a PostgreSQL that does, to create the role there"),
            tr("Does PostgreSQL run on the first node?"),
            tr("Create the role before Patroni takes over, while PostgreSQL still runs on its own."),
            on_cell(
                lab.topology.postgres[0],
                f"systemctl status --no-pager postgresql@{lab.topology.instance} {lab.topology.patroni_unit}",
            ),
        )
        return
    roles = dict(line.split("|", 1) for line in facts[primary]["roles"].splitlines()[1:] if "|" in line)
    login, password = replication_login(read_yaml(facts[primary]["config"])[0])
    login = login or "replicator"
    expected = f"create user {login} replication password '…'"
    if login not in roles:
        yield Finding(
            "role-missing",
            primary,
            tr("there is no role {login}", login=login),
            expected,
            tr("Which role do the replicas log in with?"),
            tr("Its name and password are in {file}, under authentication.", file=lab.topology.patroni_config),
            on_cell(primary, f"psql -c \"create user {login} replication password '{password}'\"", "--user postgres"),
        )
        return
    if roles[login] != "t|t":
        yield Finding(
            "role-not-replication",
            primary,
            tr("{login} lacks the right to replicate or to log in", login=login),
            "LOGIN REPLICATION",
            tr("What does \\du say about it?"),
            tr("A role needs the attributes LOGIN and REPLICATION for this."),
            on_cell(primary, f'psql -c "alter role {login} login replication"', "--user postgres"),
        )
        return
    yield from _logins(lab, primary, login, password)


_ROLES = "select pg_is_in_recovery(); select rolname, rolreplication, rolcanlogin from pg_roles where rolname !~ '^pg_'"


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


def _logins(lab: Lab, primary: str, primary_login: str, primary_password: str) -> Iterator[Finding]:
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
        result = lab.nodes[node].try_run(
            f'PGPASSWORD="$REPLICATION" psql -XAtc IDENTIFY_SYSTEM "{conninfo}"',
            env={"REPLICATION": password},
            timeout=10,
        )
        if result.failed and "password authentication failed" in result.stderr:
            yield Finding(
                "role-password",
                node,
                tr("{node} logs in as {login}, and its password is refused", node=node, login=login),
                tr("one password, in the role and in the three configurations"),
                tr("Where does each side get the password from?"),
                tr(
                    "The role has the password that create user was given; the nodes use the one in {file}.",
                    file=lab.topology.patroni_config,
                ),
                on_cell(primary, f"psql -c \"alter role {login} password '{password}'\"", "--user postgres")
                if (login, password) == (primary_login, primary_password)
                else on_cell(
                    node,
                    f'sed -i \'/^    replication:/,/password:/{{s/username:.*/username: "{primary_login}"/;'
                    f's/password:.*/password: "{primary_password}"/}}\' {lab.topology.patroni_config}\n'
                    f"systemctl reload {lab.topology.patroni_unit}",
                ),
            )


@check("04.enabled", title=LazyText("Patroni runs on the three nodes, and starts with each of them"))
def enabled(lab: Lab) -> Iterator[Finding]:
    """Check that the Patroni service is enabled and active on every PostgreSQL node."""
    unit = lab.topology.patroni_unit
    probes = {"enabled": f"systemctl is-enabled {unit}", "active": f"systemctl is-active {unit}"}
    facts, unreachable = run_probes(lab, lab.topology.postgres, probes)
    yield from unreachable
    for node, fact in facts.items():
        if fact["enabled"] != "enabled":
            yield Finding(
                "patroni-not-enabled",
                node,
                f"systemctl is-enabled {unit}: {fact['enabled'] or '?'}",
                "enabled",
                tr("What happens to this member when its node restarts?"),
                tr("start is for now, enable is for every boot."),
                on_cell(node, start_commands(unit, fact["enabled"])),
            )
        elif fact["active"] not in ("active", "activating"):
            yield Finding(
                "patroni-stopped",
                node,
                f"systemctl is-active {unit}: {fact['active'] or '?'}",
                "active",
                tr("It starts at the next boot. And until then?"),
                tr("enable is for every boot, start is for now; --now does both."),
                on_cell(node, f"systemctl enable --now {unit}"),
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


ANOTHER_NETWORK = RepairableFault(
    cause="configuration",
    draws={"network": ("192.168.56.0/24", "172.16.4.0/24", "192.168.1.0/24")},
    injection=(_application_from("$network"),),
    repair=(_application_from("samenet"),),
)

CHAPTER = ChapterSpec(
    "04",
    requires=("start.nodes", "start.no-patroni", "start.etcd"),
    checks=(packages, disabled, dcs, config, replication, enabled, cluster_findings, client, profile),
    tasks=(
        task(
            "first-patroni",
            LazyText("Patroni runs on pg-1, and starts with it"),
            on("pg-1", "systemctl is-enabled patroni@17-main && active patroni@17-main"),
            LazyText("The service is called patroni@17-main."),
            "systemctl enable --now",
        ),
        task(
            "visitor-gone",
            LazyText("On pg-3, postgresql is stopped and not marked as failed"),
            on("pg-3", "ended postgresql && ! systemctl is-failed postgresql@17-main"),
            LazyText("systemd remembers a failure until you tell it to forget."),
            "systemctl stop; systemctl reset-failed",
        ),
        task(
            "app-rule",
            LazyText("The dynamic configuration has the rule for app"),
            on("pg-1", "api cluster . && api config '.postgresql.pg_hba | any(test(\"^host +app +app \"))'"),
            LazyText("As postgres on pg-1: edit-config can apply a file."),
            "patronictl edit-config --apply … --force",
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
        ),
        Challenge(
            "locked-out",
            LazyText(
                "Since somebody tidied up last night, the application cannot connect to any of the three PostgreSQL "
                "nodes. On the nodes themselves, psql works."
            ),
            (ANOTHER_NETWORK,),
            ("04.client", "04.cluster"),
        ),
    ),
)
