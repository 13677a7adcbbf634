"""Chapter 04, second half: the cluster, its clients, and patronictl."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import PatroniUnreachableError, PostgresUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.toolkit.check import check
from labhelpers.course.toolkit.etcd_remedies import etcd_wide_findings
from labhelpers.course.toolkit.finding import Finding
from labhelpers.course.toolkit.probes import (
    Facts,
    all_running,
    hanging,
    no_answer,
    on_cell,
    run_probes,
    started,
    why_silent,
)
from labhelpers.lab.clients.postgres import SqlError
from labhelpers.lab.cluster_state import Cluster
from labhelpers.lab.diagnosis import Problem, diagnose

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


@check("04.cluster", title=LazyText("A leader and two streaming replicas"))
def cluster_findings(lab: Lab) -> Iterator[Finding]:
    """The problems of the cluster. Also used by the chapters that need a healthy one."""
    stopped = list(all_running(lab, lab.topology.postgres + lab.topology.etcd))
    yield from stopped
    down = {finding.node for finding in stopped}
    data = lab.topology.data_directory
    controldata = f"/usr/lib/postgresql/{lab.topology.postgres_version}/bin/pg_controldata -D {data}"
    unit = lab.topology.patroni_unit
    facts, silent = run_probes(
        lab,
        [node for node in lab.topology.postgres if node not in down],
        {
            "active": f"systemctl is-active {unit}",
            "enabled": f"systemctl is-enabled {unit}",
            "system": controldata + " | sed -n 's/^Database system identifier: *//p'",
            "log": f"journalctl -qu {unit} -n 25 -o cat",
        },
    )
    yield from silent
    inactive = [node for node, fact in facts.items() if fact["active"] != "active"]
    try:
        seen = lab.patroni.cluster()
    except PatroniUnreachableError as error:
        yield from (_patroni_stopped(lab, node, facts[node]) for node in inactive)
        if not inactive and not stopped:
            yield no_answer(error)
        return
    troubles = diagnose(seen, lab.patroni, lab.etcd, lab.nodes, lab.containers.states(), lab.topology)
    yield from _general(lab, troubles)
    yield from _members(lab, seen, facts, troubles)


def _general(lab: Lab, troubles: Sequence[Problem]) -> Iterator[Finding]:
    """Problems of the cluster as a whole, which may occur although every member works."""
    yield from etcd_wide_findings(lab, troubles)
    for trouble in troubles:
        if trouble.kind == "paused":
            yield Finding(
                "paused",
                lab.topology.postgres[0],
                trouble.text,
                tr("Patroni watches over the cluster"),
                tr("What does patronictl list say below the table?"),
                tr("End the pause: while it lasts, nobody is promoted."),
                on_cell(
                    "leader" if lab.patroni.leader() else lab.topology.postgres[0], trouble.remedy, "--user postgres"
                ),
            )
        elif trouble.kind == "member-name":
            node, path = trouble.node or "", lab.topology.patroni_config
            yield Finding(
                "member-name", node, trouble.text, f"name: {node}",
                tr("Which name does its Patroni file give it?"),
                trouble.remedy,
                on_cell(node, f"sed -i 's/^name: .*/name: \"{node}\"/' {path}\n"
                            f"systemctl restart {lab.topology.patroni_unit}"),
            )  # fmt: skip
        elif trouble.kind == "postgres-hangs":
            yield hanging(trouble)
        elif trouble.kind == "rest-protected":
            node = trouble.node or ""
            yield Finding(
                "rest-protected",
                node,
                trouble.text,
                tr("Patroni accepts what the other nodes send"),
                tr("What does its file say below restapi?"),
                trouble.remedy,
                on_cell(node, f"grep -A12 '^restapi:' {lab.topology.patroni_config}"),
            )


def _members(lab: Lab, seen: Cluster, facts: dict[str, Facts], troubles: Sequence[Problem]) -> Iterator[Finding]:
    leader = seen.leader
    leads = leader.node if leader else ""
    listed = {member.node: member for member in seen.members}
    told = {trouble.node: trouble for trouble in troubles if trouble.kind != "member-name"}
    for node, fact in facts.items():
        if leader and node != leads and _other_system(fact, facts.get(leads)):
            yield _not_wiped(lab, node)
        elif fact["active"] != "active":
            yield _patroni_stopped(lab, node, fact)
        elif node not in listed:
            yield Finding(
                "member-missing",
                node,
                tr("Patroni runs but is not listed"),
                tr("a member of the cluster"),
                tr("What does its Patroni say in its log?"),
                tr("It must reach the etcd members and have the same scope."),
                on_cell(node, f"journalctl -u {lab.topology.patroni_unit} -n 20 --no-pager"),
            )
    if leader is None:
        node = lab.topology.postgres[0]
        why = [trouble for trouble in troubles if trouble.bars]
        yield Finding(
            "no-leader",
            node,
            "; ".join(trouble.said for trouble in why) or tr("there is no leader"),
            tr("one leader"),
            tr("What are they waiting for? Their logs say so."),
            next((trouble.remedy for trouble in why if trouble.remedy), "")
            or tr("A leader that can't read its own timeline waits forever: does the replication role exist?"),
            on_cell("postgres", f"journalctl -u {lab.topology.patroni_unit} -n 8 --no-pager"),
        )
        return
    for node, member in listed.items():
        if node not in facts or _other_system(facts[node], facts.get(leads)):
            continue
        wanted = "running" if member is leader else "streaming"
        trouble = told.get(node)
        if trouble is not None and trouble.diverged:
            yield _diverged(trouble, leads)
        elif member.state != wanted or (trouble is not None and trouble.kind == "wal-removed"):
            why_not = f" — {trouble.said}" if trouble else ""
            remedy = trouble.remedy if trouble else ""
            yield _not_streaming(lab, node, f"{member.role} {member.state}{why_not}", wanted, remedy)
        elif member.timeline != leader.timeline:
            yield Finding(
                "timeline-differs",
                node,
                f"timeline {member.timeline}" + (f" — {trouble.said}" if trouble else ""),
                f"timeline {leader.timeline} ({leads})",
                tr("It is in the same list, but its history differs: what does its PostgreSQL log say?"),
                heal_only_the_diverged(),
                command_hint("heal", lab.topology.lab),
            )


def heal_only_the_diverged() -> str:
    """The remedy for a member that may still catch up: its data must not be deleted on a suspicion."""
    return tr(
        "It may still be catching up. If this lasts, heal the lab: that rebuilds the node from the leader only "
        "if it has really diverged."
    )


def _diverged(trouble: Problem, leads: str) -> Finding:
    return Finding(
        "diverged",
        trouble.node or "",
        trouble.said,
        tr("the leader's history"),
        tr("Where did the leader's timeline fork from its own?"),
        tr("It has diverged from the leader; rebuild it from the leader."),
        on_cell(leads, f"{trouble.remedy} --force", "--user postgres"),
    )


def _other_system(fact: Facts, leader: Facts | None) -> bool:
    return bool(fact["system"] and leader and leader["system"] and fact["system"] != leader["system"])


def _patroni_stopped(lab: Lab, node: str, fact: Facts) -> Finding:
    unit = lab.topology.patroni_unit
    if "system ID mismatch" in fact["log"]:
        return _not_wiped(lab, node)
    return Finding(
        "patroni-stopped",
        node,
        f"systemctl is-active {unit}: {fact['active'] or '?'}",
        "active",
        tr("Was it started here? Its log says how it stopped."),
        tr("Start Patroni on this node."),
        on_cell(node, started(unit, fact["enabled"])),
    )


def _not_wiped(lab: Lab, node: str) -> Finding:
    unit, version = lab.topology.patroni_unit, lab.topology.postgres_version
    return Finding(
        "replica-not-wiped",
        node,
        tr("its data belongs to another PostgreSQL instance: the one that the package created"),
        tr("a copy of the leader"),
        tr("Patroni does not overwrite this data. Whose is it?"),
        tr("Move the directory away; Patroni then copies the leader by itself."),
        on_cell(
            node,
            f"systemctl stop {unit}\ncd /var/lib/postgresql/{version}\nmv main main.$(date +%s)\n"
            f"install -d -o postgres -g postgres -m 700 main\nsystemctl start {unit}",
        ),
    )


def _not_streaming(lab: Lab, node: str, found: str, wanted: str, remedy: str) -> Finding:
    return Finding(
        "member-state",
        node,
        found,
        wanted,
        tr("Which line do its logs repeat?") if remedy else tr("A copy takes a few seconds. Is it still running?"),
        tr("To repair it: {remedy}", remedy=remedy)
        if remedy
        else tr("If this lasts, the node's PostgreSQL log says what is refused."),
        on_cell(
            node,
            f"tail -n 15 /var/log/postgresql/postgresql-{lab.topology.instance}.log; "
            f"journalctl -u {lab.topology.patroni_unit} -n 8 --no-pager",
        ),
    )


@check("04.client", title=LazyText("An application can connect to each node"))
def client(lab: Lab) -> Iterator[Finding]:
    yield from all_running(lab, lab.topology.postgres)
    said_for_all: set[str] = set()
    for node in lab.topology.postgres:
        if lab.containers.state(node) != "running":
            continue
        finding = _as_client(lab, node)
        if finding and (finding.key == "hba-missing" or finding.key not in said_for_all):
            said_for_all.add(finding.key)
            yield finding


CLIENT_SECONDS = 10.0
_RIGHTS = "select has_schema_privilege('public', 'CREATE'), pg_has_role('pg_monitor', 'MEMBER')"


def _as_client(lab: Lab, node: str) -> Finding | None:
    """Connect from this machine as the application does; the finding, or None if all is well."""
    try:
        _, rows = lab.postgres.query(node, _RIGHTS, timeout=CLIENT_SECONDS)
    except PostgresUnreachableError as error:
        return why_silent(lab, node) or _refused(lab, node, error)
    except SqlError as error:
        return _refused(lab, node, PostgresUnreachableError(node, str(error)))
    may_create, may_watch = rows[0]
    leader = "leader"
    if not may_create:
        return Finding(
            "client-rights",
            node,
            tr("app is not allowed to create tables in its database"),
            tr("app owns the database app"),
            tr("Who owns the database?"),
            tr("Make app its owner."),
            on_cell(leader, 'psql -c "alter database app owner to app"', "--user postgres"),
        )
    if not may_watch:
        return Finding(
            "client-monitor",
            node,
            tr("app is not a member of pg_monitor"),
            "pg_monitor",
            tr("Later chapters read statistics as app."),
            tr("Grant the role pg_monitor."),
            on_cell(leader, 'psql -c "grant pg_monitor to app"', "--user postgres"),
        )
    return None


def _refused(lab: Lab, node: str, error: PostgresUnreachableError) -> Finding:
    reason = error.reason
    give = on_cell(
        "leader",
        "psql -q -v ON_ERROR_STOP=1 <<'SQL'\n"
        "\\getenv password APP_PASSWORD\n"
        "select not exists (select from pg_roles where rolname = 'app') as missing \\gset\n"
        "\\if :missing\n  create role app in role pg_monitor;\n\\endif\n"
        "alter role app login password :'password';\nSQL",
        "--user postgres --secret APP_PASSWORD=app",
    )
    if re.search(r"no pg_hba\.conf entry", reason):
        return Finding(
            "hba-missing",
            node,
            tr("no pg_hba.conf entry for app from the lab's network"),
            f"host app app {lab.topology.subnet} scram-sha-256",
            tr("pg_hba.conf says who may connect, and from where. Patroni writes that file."),
            tr("Add the entry to postgresql.pg_hba, so that all nodes get it, and the next leader too."),
            on_cell(
                "leader",
                f'patronictl show-config | sed "/pg_hba:/a\\  - host app app {lab.topology.subnet} scram-sha-256" |\n'
                "  patronictl edit-config --replace - --force",
                "--user postgres",
            ),
        )
    if "password authentication failed" in reason:
        return Finding(
            "client-password",
            node,
            tr("app's password is refused, or there is no role app"),
            tr("role app with the lab's secret as password"),
            tr("PostgreSQL does not say which of the two. What does \\du say?"),
            tr("Create the role, or give it the lab's secret."),
            give,
        )
    if re.search(r'database "app" does not exist', reason):
        return Finding(
            "client-database",
            node,
            tr("there is no database app"),
            "create database app owner app",
            tr("What does \\l say?"),
            tr("Create it, owned by app."),
            on_cell("leader", 'psql -c "create database app owner app"', "--user postgres"),
        )
    return no_answer(error)


@check("04.profile", title=LazyText("patronictl finds its configuration"))
def profile(lab: Lab) -> Iterator[Finding]:
    path = lab.topology.patroni_config
    # What the login itself prints goes nowhere.
    variable = "su - postgres -c 'printenv PATRONICTL_CONFIG_FILE >&3' 3>&1 >/dev/null"
    facts, silent = run_probes(lab, lab.topology.postgres, {"variable": variable})
    yield from silent
    for node, fact in facts.items():
        if fact["variable"] != path:
            yield Finding(
                "profile",
                node,
                f"PATRONICTL_CONFIG_FILE={fact['variable'] or '—'}",
                path,
                tr("Log in there as postgres: which file does patronictl read?"),
                tr("Export the variable in the .profile of postgres."),
                f"%%file /var/lib/postgresql/.profile {node} --owner postgres:postgres --append\nexport "
                f"PATRONICTL_CONFIG_FILE={path}",
            )
