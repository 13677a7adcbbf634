"""Declares chapter 26, on security: no suspicious callback is left, and PostgreSQL presents its current certificate."""

from __future__ import annotations

import re

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import DATA, PATRONI, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import (
    A_REPLICA,
    Challenge,
    Guidance,
    RepairableFault,
    Script,
    edit_config,
)
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.probes import TOOLS, script_output
from labhelpers.course.toolkit.rest_conditions import STREAMS, api, leads_or_streams
from labhelpers.lab.clients.transport import patroni_service
from labhelpers.lab.lab import Lab

_TEMPORARY_DIRECTORY = re.compile(r"/tmp/|/dev/shm/")
_DRAFT = "/etc/patroni/patroni.yml"
_DEBIAN_KEY = "/etc/ssl/private/ssl-cert-snakeoil.key"
_FINGERPRINT = "openssl x509 -noout -fingerprint"
_HANDSHAKE = "timeout 5 openssl s_client -connect localhost:5432 -starttls postgres"


@check("26.callbacks", title=LazyText("No callback uses a temporary directory"))
def callbacks(lab: Lab) -> Findings:
    """Check that no callback in the dynamic configuration names a directory to which every user can write."""
    commands = (lab.patroni.config().get("postgresql") or {}).get("callbacks") or {}
    for event, command in commands.items():
        if _TEMPORARY_DIRECTORY.search(str(command)):
            node = leader_or_first(lab)
            observed = tr("the callback {event} runs {command}", event=event, command=command)
            hint = tr("Which commands does the dynamic configuration contain?")
            remedy = tr("Remove the callback from the dynamic configuration.")
            cell = postgres_cell(node, f"patronictl edit-config --force -s postgresql.callbacks.{event}=null")
            yield Finding("suspicious-callback", node, observed, tr("only your own callbacks"), hint, remedy, cell)


@check("26.certificates", title=LazyText("PostgreSQL presents the certificate that is in its file"))
def certificates(lab: Lab) -> Findings:
    """Check that each PostgreSQL that uses TLS has loaded the present content of its ``ssl_cert_file``."""
    facts = yield from probe(
        lab,
        lab.topology.postgres,
        presented=f"{_HANDSHAKE} | {_FINGERPRINT}",
        stored=lab.topology.fill(f'{TOOLS}cd {DATA} && {_FINGERPRINT} -in "$(sql "show ssl_cert_file")"'),
    )
    for node, fact in facts.items():
        if fact.ok("presented") and fact["presented"] != fact.require("stored"):
            observed = tr("PostgreSQL presents another certificate than the one in ssl_cert_file")
            hint = tr("Has PostgreSQL been reloaded, and what did it log then?")
            remedy = tr("Make sure that postgres can read the certificate and its key, then reload Patroni.")
            cell = on_cell(node, lab.topology.fill("grep -i -B 1 'SSL configuration' $log_file"))
            yield Finding("old-certificate", node, observed, tr("the certificate in the file"), hint, remedy, cell)


INTRUDERS_CALLBACK = RepairableFault(
    cause="configuration",
    draws={"file": ("visitor", "hello", "was-here")},
    injection=(
        edit_config("\"postgresql.callbacks.on_reload=sh -c 'id > /tmp/$file'\""),
        Script("leader", f"rm -f /tmp/$file\nuntil [ -s /tmp/$file ]; do systemctl reload {UNIT}; sleep 1; done"),
    ),
    repair=(edit_config("postgresql.callbacks.on_reload=null"),),
)

UNREADABLE_KEY = RepairableFault(
    cause="postgresql",
    draws={"node": A_REPLICA},
    injection=(
        Script(
            "node",
            "make-ssl-cert generate-default-snakeoil --force-overwrite\n"
            f"chown root:root {_DEBIAN_KEY}\nchmod 600 {_DEBIAN_KEY}",
        ),
        Script("node", "psql -Xc 'select pg_reload_conf()'", "postgres"),
    ),
    repair=(Script("node", f"chgrp ssl-cert {_DEBIAN_KEY}\nchmod 640 {_DEBIAN_KEY}\nsystemctl reload {UNIT}"),),
)
"""A renewed key that only root can read. PostgreSQL keeps the old certificate, and would fail at its next start."""


def _protection_problem(lab: Lab, node: str) -> str | None:
    """Say what is wrong, unless the API needs the task's password, refuses backup, and accepts this machine."""
    lab.patroni.node_status(node)  # makes the client notice a change to or from HTTPS
    url = patroni_service(lab.topology, node, lab.topology.scope).endpoint.url
    request = f"curl -sk -m 3 -o /dev/null -w '%{{http_code}}' -X PATCH {url}/config"
    statuses = {script_output(lab, sender, request) for sender in lab.topology.postgres}
    if "000" in statuses:
        return tr("the REST API of {node} does not answer every member", node=node)
    if "403" in statuses:
        return tr("{node} refuses the address of a member", node=node)
    if statuses != {"401"}:
        return tr("{node} does not ask for a password", node=node)
    if script_output(lab, "backup", request) != "403":
        return tr("{node} accepts the address of backup", node=node)
    if script_output(lab, node, f"{request} -u admin:api-pass") != "411":  # admitted, but the request has no body
        return tr("{node} refuses the user admin with the password api-pass", node=node)
    if reason := lab.patroni.refusal(node):
        return tr("{node} refuses this notebook ({reason})", node=node, reason=reason)
    return None


def _observe_protection(lab: Lab) -> str:
    problems = (_protection_problem(lab, node) for node in lab.topology.postgres)
    return next(filter(None, problems), tr("not done yet"))


def _draft_problem(lab: Lab, node: str) -> str | None:
    """Name the first step that is missing for a member to run with the corrected draft; None if there is none."""
    if on(node, f"cmp {_DRAFT} {PATRONI}")(lab):
        return tr("the file that Patroni's service reads is not a copy of {draft}", draft=_DRAFT)
    if on(node, f"runuser -u postgres -- patroni --validate-config --ignore-listen-port {PATRONI}")(lab):
        return tr("patroni --validate-config still rejects the file")
    if on(node, _RESTARTED)(lab):
        return tr("Patroni has not been restarted since its file was changed")
    if not STREAMS(lab, node):
        return tr("not streaming: {nodes}", nodes=node)
    if not _publishes_own_address(lab, node):
        return tr("patronictl list does not show {node} with the address and port of its PostgreSQL", node=node)
    return _protection_problem(lab, node)


def _publishes_own_address(lab: Lab, node: str) -> bool:
    members = api("cluster", lambda cluster: cluster["members"])(lab, node) or []
    own = [(node, host, 5432) for host in (node, lab.topology.node(node).address)]
    return any((member["name"], member.get("host"), member.get("port")) in own for member in members)


_IS_PRIMARY = "holds 'select not pg_is_in_recovery()'"
_RESTARTED = f"""\
started=$(systemctl show -P ExecMainStartTimestamp --timestamp=unix {UNIT})
[ "${{started#@}}" -ge "$(stat -c %Y {PATRONI})" ]"""
_RELOADED = f'! {_IS_PRIMARY} || holds "select pg_conf_load_time() >= to_timestamp($(stat -c %.6Y {PATRONI}))"'
"""A leader does not use its replication settings. But when Patroni loads them, it reloads PostgreSQL too."""
_EXPORT_LOGIN = f"""\
eval "$(python3 -c 'import shlex, sys, yaml
for key, value in yaml.safe_load(sys.stdin)["postgresql"]["authentication"]["replication"].items():
    print("export", shlex.quote("PG%s=%s" % (key.replace("username", "user").upper(), value)))' <{PATRONI})"
"""
"""Exports the replication settings of Patroni's file as libpq's environment variables."""
_LOGS_IN = _EXPORT_LOGIN + 'sql IDENTIFY_SYSTEM -w -d "host=$(hostname) replication=true"'
_VERIFIES_LEADER = f"""\
{_EXPORT_LOGIN}[ "$PGSSLMODE" = verify-full ] && unset PGUSER &&
  {{ {_IS_PRIMARY} || holds "select conninfo ~ 'sslmode=verify-full' from pg_stat_wal_receiver"; }}"""
_REFUSES_OLD_PASSWORD = """\
login() { psql -Xw "user=replicator password=rep-pass $1" -c 'SHOW port'; }
! login "host=$(hostname) replication=true" && ! login 'host=localhost dbname=postgres'"""
_REPLICA_HAS_NEW_PASSWORD = f"{_IS_PRIMARY} || ! grep ':rep-pass$' /var/lib/postgresql/$instance.pgpass"
_SSLMODE = "sql 'show primary_conninfo' | grep -o 'sslmode=[a-z-]*'"


def _describe_broken_replication(lab: Lab) -> str | None:
    if nodes := on("postgres", _LOGS_IN)(lab):
        error = script_output(lab, nodes[0], f"{_LOGS_IN} 2>&1 >/dev/null | sed 's/.*port 5432 failed: //; q'")
        return tr("a connection with the replication settings of {node} fails: {error}", node=nodes[0], error=error)
    if nodes := on("postgres", _RELOADED)(lab):
        return tr("Patroni on {node} has not been reloaded since its file was changed", node=nodes[0])
    nodes = on("postgres", leads_or_streams)(lab)
    return tr("not streaming: {nodes}", nodes=", ".join(nodes)) if nodes else None


def _observe_verification(lab: Lab) -> str:
    leader = leader_or_first(lab)
    if problem := _describe_broken_replication(lab):
        return problem
    if on("postgres", _VERIFIES_LEADER)(lab) == [leader]:
        return tr("{node} would not verify the leader's certificate after a switchover", node=leader)
    return listing(LazyText("the replicas connect with: {values}"), " ".join(lab.topology.replicas(leader)), _SSLMODE)(
        lab
    )


def _observe_rotation(lab: Lab) -> str:
    if problem := _describe_broken_replication(lab):
        return problem
    if on("postgres", _REFUSES_OLD_PASSWORD)(lab):
        return tr("replicator can still log in with the old password")
    nodes = ", ".join(on("postgres", _REPLICA_HAS_NEW_PASSWORD)(lab))
    return tr("the old password is refused, but Patroni has no valid one on {nodes}", nodes=nodes)


CHAPTER = ChapterSpec(
    "26",
    requires=("start.nodes", "start.healthy"),
    checks=(callbacks, certificates, cluster_findings.alias("26.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "api-protected",
            LazyText("Changes need the password and an allowed address"),
            on("postgres", lambda lab, node: not _protection_problem(lab, node)),
            LazyText(
                "allowlist must be a YAML list, such as [a, b], of all three members and the gateway that ip route "
                "shows. Patroni reads its file again only at a reload."
            ),
            "restapi: authentication, allowlist; systemctl reload $patroni_unit",
            observe=_observe_protection,
        ),
        task(
            "leader-verified",
            LazyText("Every member verifies the leader's certificate"),
            on("postgres", _VERIFIES_LEADER, _LOGS_IN, _RELOADED, leads_or_streams),
            LazyText("Where does the user in primary_conninfo come from? The leader's file needs the change too."),
            "postgresql.authentication.replication: sslmode, sslrootcert; systemctl reload $patroni_unit",
            observe=_observe_verification,
        ),
        task(
            "own-file",
            LazyText("pg-3 runs with the corrected file, and is protected"),
            on("pg-3", lambda lab, node: not _draft_problem(lab, node)),
            LazyText("For the third mistake, compare the keys under restapi with those on pg-2, letter by letter."),
            "patroni --validate-config --ignore-listen-port; cp; systemctl restart $patroni_unit",
            observe=lambda lab: _draft_problem(lab, "pg-3") or tr("not done yet"),
        ),
        task(
            "password-rotated",
            LazyText("The old replication password is useless, and the replicas stream"),
            on("postgres", _REFUSES_OLD_PASSWORD, _REPLICA_HAS_NEW_PASSWORD, _LOGS_IN, _RELOADED, leads_or_streams),
            LazyText("A role has one password, but a cluster can have two replication roles."),
            "create role replicator_2; systemctl reload $patroni_unit; alter role replicator nologin",
            observe=_observe_rotation,
        ),
    ),
    challenges=(
        Challenge(
            "uninvited-guest",
            LazyText(
                "The file /tmp/{file} has appeared on the leader, and it belongs to postgres. A colleague says that "
                "it comes back some time after it is deleted."
            ),
            (INTRUDERS_CALLBACK,),
            ("26.callbacks", "26.cluster"),
            guidance=Guidance(
                hint=LazyText("Search the output of patronictl show-config for the name of the file."),
                problem=LazyText("A callback in the dynamic configuration writes /tmp/{file} at each reload."),
                repair=LazyText(
                    "Run patronictl edit-config -s postgresql.callbacks.on_reload=null. In production, also treat "
                    "all members as compromised."
                ),
            ),
        ),
        Challenge(
            "renewal-day",
            LazyText(
                "A colleague has renewed the certificate of one PostgreSQL node, and reloaded the server. Its "
                "clients still receive the old certificate."
            ),
            (UNREADABLE_KEY,),
            ("26.certificates", "26.cluster"),
            guidance=Guidance(
                hint=LazyText("Search PostgreSQL's log on each node for SSL. Do not restart PostgreSQL."),
                problem=LazyText("On {node}, postgres cannot read the new key, so PostgreSQL would not start again."),
                repair=LazyText(
                    "On {node}, give the file in ssl_key_file the group ssl-cert and the mode 640, then reload Patroni."
                ),
            ),
        ),
    ),
)
