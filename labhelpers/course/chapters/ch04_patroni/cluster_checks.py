"""Checks of chapter 04 for the running cluster, its clients and patronictl."""

from __future__ import annotations

import re
from collections.abc import Sequence

from labhelpers.common.errors import PatroniUnreachableError, PostgresUnreachableError, quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters.ch04_patroni.config import read_yaml, unparsable
from labhelpers.course.toolkit import Finding, Findings, check, check_helpers
from labhelpers.course.toolkit.check_helpers import Facts, all_running, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.etcd_remedies import etcd_wide_findings
from labhelpers.lab.clients.postgres import SqlError
from labhelpers.lab.cluster import Cluster, Member
from labhelpers.lab.diagnosis import Problem, health_problems
from labhelpers.lab.diagnosis.node_reports import IS_NOT_CLONING, log_path
from labhelpers.lab.lab import Lab


@check("04.cluster", title=LazyText("A leader and two streaming replicas"))
def cluster_findings(lab: Lab) -> Findings:
    """Check that the cluster has a leader that commits and two replicas that replay. Later chapters reuse this."""
    stopped = list(all_running(lab, lab.topology.postgres + lab.topology.etcd))
    yield from stopped
    down = {finding.node for finding in stopped}
    data_directory = lab.topology.data_directory
    controldata = f"{lab.topology.bin_directory}/pg_controldata -D {data_directory}"
    unit = lab.topology.patroni_unit
    probes = {
        "active": f"systemctl is-active {unit}",
        "enabled": f"systemctl is-enabled {unit}",
        "system": f"control=$({controldata}) && {IS_NOT_CLONING} && "
        "sed -n 's/^Database system identifier: *//p' <<<$control",
        "log": f"journalctl -qu {unit} -n 25 -o cat",
    }
    facts = yield from probe(lab, [node for node in lab.topology.postgres if node not in down], **probes)
    inactive = [node for node, fact in facts.items() if fact["active"] != "active"]
    try:
        cluster = lab.patroni.cluster()
    except PatroniUnreachableError as error:
        yield from (_patroni_stopped(lab, node, facts[node]) for node in inactive)
        if not inactive and not stopped:
            yield check_helpers.no_answer(error)
        return
    problems = [problem for problem in health_problems(lab, cluster, lab.nodes) if not problem.is_warning]
    yield from _cluster_wide_findings(lab, problems)
    yield from _member_findings(lab, cluster, facts, problems)
    for problem in problems:
        looks_healthy = problem.affects_clients or problem.kind in ("patroni-silent", "timeline-unknown")
        if looks_healthy and problem.node in facts:
            yield _service_finding(lab, problem)


def _service_finding(lab: Lab, problem: Problem) -> Finding:
    """Return the finding for a member that the DCS lists as working, but that does not do its work."""
    advice = tr("To repair it: {remedy}", remedy=problem.remedy)
    node = problem.node or ""
    return Finding(
        problem.kind,
        node,
        observed=problem.text,
        expected=tr("every Patroni answers, a client can commit, and the replicas replay the commit"),
        hint=tr("The list of members can't show this. Ask this node itself, as a client would."),
        remedy=advice,
        command=_show_logs(lab, node),
    )


def _show_logs(lab: Lab, node: str) -> str:
    log = log_path(lab.topology)
    return on_cell(node, f"tail -n 15 {log}; journalctl -u {lab.topology.patroni_unit} -n 8 --no-pager")


def _cluster_wide_findings(lab: Lab, problems: Sequence[Problem]) -> Findings:
    """Yield findings for problems of the whole cluster, which may occur although every member works."""
    yield from etcd_wide_findings(lab, problems)
    for problem in problems:
        if problem.kind == "paused":
            yield Finding(
                "paused",
                lab.topology.postgres[0],
                observed=problem.text,
                expected=tr("the cluster is not paused"),
                hint=tr("What does patronictl list say below the table?"),
                remedy=tr("Resume the cluster: while it is paused, Patroni promotes no replica."),
                command=postgres_cell("leader" if lab.patroni.leader() else lab.topology.postgres[0], problem.remedy),
            )
        elif problem.kind == "member-name":
            node, path = problem.node or "", lab.topology.patroni_config
            command = on_cell(
                node, f"sed -i 's/^name: .*/name: \"{node}\"/' {path}\nsystemctl restart {lab.topology.patroni_unit}"
            )
            yield Finding(
                "member-name",
                node,
                observed=problem.text,
                expected=f"name: {node}",
                hint=tr("Which member name does this node's Patroni configuration set?"),
                remedy=problem.remedy,
                command=command,
                starts="patroni",
            )
        elif problem.kind == "postgres-hangs":
            yield check_helpers.hanging(problem)
        elif problem.kind == "rest-protected":
            node = problem.node or ""
            yield Finding(
                "rest-protected",
                node,
                observed=problem.text,
                expected=tr("Patroni accepts the requests of the other nodes"),
                hint=tr("What is in the section restapi of its Patroni configuration?"),
                remedy=problem.remedy,
                command=on_cell(node, f"grep -A12 '^restapi:' {lab.topology.patroni_config}"),
            )


def _member_findings(lab: Lab, cluster: Cluster, facts: dict[str, Facts], problems: Sequence[Problem]) -> Findings:
    """Yield findings for a missing leader, and for members that are stopped, absent or not streaming."""
    leader = cluster.leader
    leader_node = leader.node if leader else ""
    members = {member.node: member for member in cluster.members}
    for node, fact in facts.items():
        if leader and node != leader_node and _other_system(fact, facts.get(leader_node)):
            yield not_wiped(lab, node)
        elif fact["active"] != "active":
            yield _patroni_stopped(lab, node, fact)
        elif node not in members:
            advice = tr("It must reach the etcd members and have the same scope.")
            yield Finding(
                "member-missing",
                node,
                observed=tr("Patroni runs but is not listed"),
                expected=tr("a member of the cluster"),
                hint=tr("What does its Patroni say in its log?"),
                remedy=advice,
                command=on_cell(node, f"journalctl -u {lab.topology.patroni_unit} -n 20 --no-pager"),
            )
    if leader is None:
        yield _no_leader(lab, problems)
    else:
        yield from _state_findings(lab, members, leader, facts, problems)


def _no_leader(lab: Lab, problems: Sequence[Problem]) -> Finding:
    node = lab.topology.postgres[0]
    blockers = [problem for problem in problems if problem.prevents_leader]
    advice = next((problem.remedy for problem in blockers if problem.remedy), "") or tr(
        "A leader that can't read its own timeline waits forever: does the replication role exist?"
    )
    return Finding(
        "no-leader",
        node,
        observed="; ".join(problem.text_with_proof for problem in blockers) or tr("there is no leader"),
        expected=tr("one leader"),
        hint=tr("What are the members waiting for? Read their logs."),
        remedy=advice,
        command=on_cell("postgres", f"journalctl -u {lab.topology.patroni_unit} -n 8 --no-pager"),
    )


def _state_findings(
    lab: Lab, members: dict[str, Member], leader: Member, facts: dict[str, Facts], problems: Sequence[Problem]
) -> Findings:
    """Yield findings for the listed members that have diverged, are in another state, or are on another timeline."""
    leader_node = leader.node
    problem_by_node = {
        problem.node: problem for problem in problems if problem.kind != "member-name" and not problem.affects_clients
    }
    for node, member in members.items():
        if node not in facts or _other_system(facts[node], facts.get(leader_node)):
            continue
        expected_state = "running" if member is leader else "streaming"
        problem = problem_by_node.get(node)
        if problem is not None and problem.diverged:
            yield _diverged(lab, problem)
        elif member.state != expected_state or (problem is not None and problem.kind == "wal-removed"):
            explanation = f" — {problem.text_with_proof}" if problem else ""
            remedy = problem.remedy if problem else ""
            yield _not_streaming(lab, node, f"{member.role} {member.state}{explanation}", expected_state, remedy)
        elif member.timeline != leader.timeline:
            advice = divergence_remedy()
            yield Finding(
                "timeline-differs",
                node,
                observed=f"timeline {member.timeline}" + (f" — {problem.text_with_proof}" if problem else ""),
                expected=f"timeline {leader.timeline} ({leader_node})",
                hint=tr("The member is listed, but its timeline history differs: what does its PostgreSQL log say?"),
                remedy=advice,
                command=command_hint("heal", lab.topology.lab),
            )


def divergence_remedy() -> str:
    """Return the remedy for a member that may still catch up, whose data must not be deleted on suspicion."""
    return tr(
        "It may still be catching up. If this lasts, heal the lab: that rebuilds the node from the leader only "
        "if it has really diverged, and keeps a copy of its data."
    )


def _diverged(lab: Lab, problem: Problem) -> Finding:
    return Finding(
        "diverged",
        problem.node or "",
        observed=problem.text_with_proof,
        expected=tr("the leader's history"),
        hint=tr("Where did the leader's timeline fork from its own?"),
        remedy=tr("It has diverged from the leader. Heal the lab: that rebuilds it, and keeps a copy of its data."),
        command=command_hint("heal", lab.topology.lab),
    )


def _other_system(fact: Facts, leader: Facts | None) -> bool:
    """Return whether a node's system identifier is known to differ from the leader's."""
    return bool(fact["system"] and leader and leader["system"] and fact["system"] != leader["system"])


def _patroni_stopped(lab: Lab, node: str, fact: Facts) -> Finding:
    unit = lab.topology.patroni_unit
    if "system ID mismatch" in fact["log"]:
        return not_wiped(lab, node)
    return Finding(
        "patroni-stopped",
        node,
        observed=f"systemctl is-active {unit}: {fact['active'] or '?'}",
        expected="active",
        hint=tr("Was it started here? Its log says how it stopped."),
        remedy=tr("Start Patroni on this node."),
        command=on_cell(node, check_helpers.start_commands(unit, fact["enabled"])),
        starts="patroni",
    )


def not_wiped(lab: Lab, node: str) -> Finding:
    """Return the finding for a node whose data directory holds an instance that is not the cluster's."""
    unit, version = lab.topology.patroni_unit, lab.topology.postgres_version
    return Finding(
        "replica-not-wiped",
        node,
        observed=tr("its data belongs to another PostgreSQL instance: the one that the package created"),
        expected=tr("a copy of the leader"),
        hint=tr("Patroni does not overwrite this data directory. Which instance created it?"),
        remedy=tr("Move the directory away; Patroni then copies the leader by itself."),
        command=on_cell(
            node,
            f"systemctl stop {unit}\ncd /var/lib/postgresql/{version}\nmv main main.$(date +%s)\n"
            f"install -d -o postgres -g postgres -m 700 main\nsystemctl start {unit}",
        ),
        starts="patroni",
    )


def _not_streaming(lab: Lab, node: str, observed: str, expected: str, remedy: str) -> Finding:
    hint = tr("Which line do its logs repeat?") if remedy else tr("A copy takes a few seconds. Is it still running?")
    advice = tr("If this lasts, the node's PostgreSQL log says what is refused.")
    if remedy:
        advice = tr("To repair it: {remedy}", remedy=remedy)
    return Finding(
        "member-state",
        node,
        observed=observed,
        expected=expected,
        hint=hint,
        remedy=advice,
        command=_show_logs(lab, node),
    )


@check("04.client", title=LazyText("An application can connect to each node"))
def client(lab: Lab) -> Findings:
    """Check that the application can connect to every PostgreSQL node with its privileges, also after a switchover."""
    yield from all_running(lab, lab.topology.postgres)
    reported_keys: set[str] = set()
    for node in lab.topology.postgres:
        if lab.containers.state(node) != "running":
            continue
        finding = _client_finding(lab, node)
        if finding and (finding.key == "hba-missing" or finding.key not in reported_keys):
            reported_keys.add(finding.key)
            yield finding
    if not reported_keys:
        yield from _rules_added_by_hand(lab)


APP_RULE = re.compile(r"host\w*\s+(app|all)\s+(app|all)\s+(?!\s|127\.|::1)")
"""Matches a rule of ``pg_hba`` that applies to the application on another machine."""


def _rules_added_by_hand(lab: Lab) -> Findings:
    """Yield a finding for each node whose pg_hba.conf has a rule for the application that Patroni will erase."""
    topology = lab.topology
    facts = yield from probe(
        lab,
        [node for node in topology.postgres if lab.containers.state(node) == "running"],
        hba=topology.fill("cat $config_dir/pg_hba.conf"),
        local=f"cat {topology.patroni_config}",
        dynamic=f"cat {topology.data_directory}/patroni.dynamic.json",  # the version that this node has applied
    )
    for node, fact in facts.items():
        local, dynamic = (read_yaml(fact.require(name, unless="No such file"))[0] for name in ("local", "dynamic"))
        if local is None and fact["local"]:
            yield from unparsable(node, topology.patroni_config, fact["local"])
            continue
        rules = section(local, "postgresql").get("pg_hba") or section(dynamic, "postgresql").get("pg_hba")
        if not isinstance(rules, list):
            continue  # Patroni leaves the file alone
        known = [str(rule).split() for rule in rules]
        for line in fact.require("hba").splitlines():
            if APP_RULE.match(line) and line.split() not in known:
                yield Finding(
                    "hba-by-hand",
                    node,
                    observed=tr("this rule is only in pg_hba.conf: {rule}", rule=quoted(line)),
                    expected=tr("the rule is in the dynamic configuration"),
                    hint=tr("Patroni rewrites pg_hba.conf at a restart or a switchover. From which setting?"),
                    remedy=tr("Add the entry to postgresql.pg_hba, so that all nodes get it, and the next leader too."),
                    command=_add_app_rule(lab),
                )


def _add_app_rule(lab: Lab) -> str:
    return postgres_cell(
        "leader",
        f'patronictl show-config | sed "/pg_hba:/a\\  - host app app {lab.topology.subnet} scram-sha-256" |\n'
        "  patronictl edit-config --replace - --force",
    )


CLIENT_SECONDS = 10.0
_RIGHTS = "select has_schema_privilege('public', 'CREATE'), pg_has_role('pg_monitor', 'MEMBER')"


def _client_finding(lab: Lab, node: str) -> Finding | None:
    """Return a finding if the application cannot connect from the host or lacks a privilege, otherwise None."""
    try:
        _, rows = lab.postgres.query(node, _RIGHTS, timeout=CLIENT_SECONDS)
    except PostgresUnreachableError as error:
        return check_helpers.why_unreachable(lab, node) or _refused(lab, node, error)
    except SqlError as error:
        return _refused(lab, node, PostgresUnreachableError(node, str(error)))
    may_create, may_monitor = rows[0]
    leader = "leader"
    if not may_create:
        return Finding(
            "client-rights",
            node,
            observed=tr("app is not allowed to create tables in its database"),
            expected=tr("app owns the database app"),
            hint=tr("Who owns the database?"),
            remedy=tr("Make app its owner."),
            command=postgres_cell(leader, 'psql -c "alter database app owner to app"'),
        )
    if not may_monitor:
        return Finding(
            "client-monitor",
            node,
            observed=tr("app is not a member of pg_monitor"),
            expected="pg_monitor",
            hint=tr("Later chapters read statistics as app."),
            remedy=tr("Grant the role pg_monitor."),
            command=postgres_cell(leader, 'psql -c "grant pg_monitor to app"'),
        )
    return None


def _refused(lab: Lab, node: str, error: PostgresUnreachableError) -> Finding:
    """Return the finding that explains why the application's connection failed."""
    reason = error.reason
    set_password = postgres_cell(
        "leader",
        "psql -q -v ON_ERROR_STOP=1 <<'SQL'\n"
        "\\getenv password APP_PASSWORD\n"
        "select not exists (select from pg_roles where rolname = 'app') as missing \\gset\n"
        "\\if :missing\n  create role app in role pg_monitor;\n\\endif\n"
        "alter role app login password :'password';\nSQL",
        "--secret APP_PASSWORD=app",
    )
    if re.search(r"no pg_hba\.conf entry", reason):
        return Finding(
            "hba-missing",
            node,
            observed=tr("no pg_hba.conf entry for app from the lab's network"),
            expected=f"host app app {lab.topology.subnet} scram-sha-256",
            hint=tr("pg_hba.conf says who may connect, and from where. Patroni writes that file."),
            remedy=tr("Add the entry to postgresql.pg_hba, so that all nodes get it, and the next leader too."),
            command=_add_app_rule(lab),
        )
    if "password authentication failed" in reason:
        return Finding(
            "client-password",
            node,
            observed=tr("app's password is refused, or there is no role app"),
            expected=tr("role app with the lab's secret as password"),
            hint=tr("PostgreSQL gives the same error for a wrong password and a missing role. What does \\du say?"),
            remedy=tr("Create the role, or give it the lab's secret."),
            command=set_password,
        )
    if re.search(r'database "app" does not exist', reason):
        return Finding(
            "client-database",
            node,
            observed=tr("there is no database app"),
            expected="create database app owner app",
            hint=tr("What does \\l say?"),
            remedy=tr("Create it, owned by app."),
            command=postgres_cell("leader", 'psql -c "create database app owner app"'),
        )
    return check_helpers.no_answer(error)


@check("04.profile", title=LazyText("patronictl finds its configuration"))
def profile(lab: Lab) -> Findings:
    """Check that a login shell of postgres sets ``PATRONICTL_CONFIG_FILE`` on every PostgreSQL node."""
    path = lab.topology.patroni_config
    # Discard anything that the login scripts print.
    variable = "su - postgres -c 'printenv PATRONICTL_CONFIG_FILE >&3' 3>&1 >/dev/null"
    facts = yield from probe(lab, lab.topology.postgres, variable=variable)
    for node, fact in facts.items():
        if fact["variable"] != path:
            magic = f"%%file /var/lib/postgresql/.profile {node} --owner postgres:postgres --append"
            yield Finding(
                "profile",
                node,
                observed=f"PATRONICTL_CONFIG_FILE={fact['variable'] or '—'}",
                expected=path,
                hint=tr("Log in there as postgres: which file does patronictl read?"),
                remedy=tr("Export PATRONICTL_CONFIG_FILE in the .profile of postgres."),
                command=f"{magic}\nexport PATRONICTL_CONFIG_FILE={path}",
            )
