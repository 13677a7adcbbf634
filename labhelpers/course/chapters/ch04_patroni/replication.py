"""Checks the replication role of chapter 04, and the password with which each node logs in as that role."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.config import unparsable
from labhelpers.course.chapters.ch04_patroni.login import Login, login_probes, read_login, unescaped
from labhelpers.course.toolkit import Finding, Findings, check
from labhelpers.course.toolkit.check_helpers import Facts, on_cell, postgres_cell, probe, run_probes
from labhelpers.course.toolkit.logins import is_password_of
from labhelpers.course.toolkit.repair_tests import SWITCHOVERS, switch_over_to_each_node
from labhelpers.lab.lab import Lab


@check("04.replication", title=LazyText("The role for replication can replicate"))
def replication_role(lab: Lab) -> Findings:
    """Check that the replication role exists, may replicate, and accepts the password of every other node."""
    facts = yield from probe(
        lab,
        lab.topology.postgres,
        **login_probes(lab.topology),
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
    for node, fact in facts.items():
        text = fact.require("config", unless="No such file")  # the chapter creates the role before the file
        if text and (findings := list(unparsable(node, lab.topology.patroni_config, text))):
            yield from findings
            return
    roles = dict(line.split("|", 1) for line in facts[primary]["roles"].splitlines()[1:] if "|" in line)
    logins = {node: read_login(fact, lab.topology) for node, fact in facts.items()}
    login = logins[primary].role or "replicator"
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
            command=postgres_cell(
                primary, f"psql -c {_with_password(f'create user {login} replication', logins[primary].password)}"
            ),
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
    logins = {node: login for node, login in logins.items() if login.role and not login.has_certificate}
    refused = list(_logins(lab, logins, primary))
    yield from refused or _hidden_passwords(lab, logins, facts[primary]["verifiers"])


def _no_primary(lab: Lab, facts: dict[str, Facts]) -> Finding:
    """Return why no node accepts writes. Without a replication role, Patroni never promotes the first instance."""
    node, unit = lab.topology.postgres[0], lab.topology.patroni_unit
    fact = facts.get(node)
    login = read_login(fact, lab.topology).role if fact else ""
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
    password = read_login(fact, lab.topology).password
    statements = f"-c 'create user {login}' -c {_with_password(f'alter user {login} login replication', password)}"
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
        starts="patroni",
    )


def _with_password(statement: str, password: str) -> str:
    """Return a statement that also sets a password, quoted for SQL and, in double quotes, for the shell."""
    literal = re.sub(r'([\\"$`])', r"\\\1", password.replace("'", "''"))
    return f"\"{statement} password '{literal}'\""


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


def _logins(lab: Lab, logins: dict[str, Login], primary: str) -> Findings:
    """Try a replication connection to the primary from each other node, with that node's role and password.

    Until Patroni manages the primary, its pg_hba admits no other node, which is not a fault of the role.
    """
    host = lab.topology.node(primary).address
    for node, login in logins.items():
        if node == primary:
            continue
        conninfo = f"host={host} user={login.role} dbname=postgres replication=1 sslmode=prefer"
        script = f'PGCONNECT_TIMEOUT=$((3 * TIME_FACTOR)) psql -XAtc IDENTIFY_SYSTEM "{conninfo}"'
        result = lab.nodes[node].try_run(script, env={"PGPASSWORD": login.password}, timeout=10)
        if result.failed and "password authentication failed" in result.stderr:
            yield _wrong_password(
                lab,
                node,
                login,
                observed=tr("{node} logs in as {login}, and its password is refused", node=node, login=login.role),
                hint=tr("Where does each side get the password from?"),
            )


def _hidden_passwords(lab: Lab, logins: dict[str, Login], verifiers: str) -> Findings:
    """Yield a finding for a wrong or missing password that no login shows: ``trust`` admits its node, or it leads.

    Args:
        verifiers: The primary's rows of ``pg_authid``, as lines of ``rolname|rolpassword``.
    """
    by_role = dict(line.split("|", 1) for line in verifiers.splitlines() if "|" in line)
    for node, login in logins.items():
        if login.role in by_role and not is_password_of(login.role, login.password, by_role[login.role]):
            yield _wrong_password(
                lab,
                node,
                login,
                observed=tr("{node} does not have the password of the role {login}", node=node, login=login.role),
                hint=tr("A wrong password goes unnoticed until PostgreSQL asks for it. Is this node's the right one?"),
            )


def _wrong_password(lab: Lab, node: str, login: Login, *, observed: str, hint: str) -> Finding:
    """Return the finding. Only the trainee knows which password is the right one, so its command changes nothing."""
    command = on_cell(node, f"cat {login.source}")
    if login.source == lab.topology.patroni_config:
        command = on_cell("postgres", f"grep -A2 '^    replication:' {login.source}")
    return Finding(
        "role-password",
        node,
        observed=observed,
        expected=tr("one password, in the role and in the three configurations"),
        hint=hint,
        remedy=tr(
            "Correct the password in {file}, and reload Patroni (for env.conf, restart it). Or, if the role has the "
            "wrong one, type \\password {login} in psql on the leader.",
            file=login.source,
            login=login.role,
        ),
        command=command,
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
    facts, _ = run_probes(lab, lab.topology.postgres, {**login_probes(lab.topology), "passfile": passfile})
    for node, fact in facts.items():
        login = read_login(fact, lab.topology)
        _, has_entry, password_in_use = fact["passfile"].partition(f":*:{login.role}:")
        is_in_file = login.password and login.source == lab.topology.patroni_config
        if has_entry and is_in_file and unescaped(password_in_use) != login.password:
            message = tr(
                "Patroni on {node} still uses an earlier password for {login}. Reload it.", node=node, login=login.role
            )
            raise LabError(message)


PASSWORDS_IN_USE = replace(SWITCHOVERS, run=_switch_over_and_compare_passwords)
