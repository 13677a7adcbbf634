"""Declares chapter 26, on security: no suspicious callback is left, and PostgreSQL presents its current certificate."""

from __future__ import annotations

import re
import shlex

from labhelpers.common.errors import quoted
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.chapters.shared_faults import DATA, PATRONI, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, postgres_cell, probe
from labhelpers.course.toolkit.conditions import expect_streaming
from labhelpers.course.toolkit.misplaced import misplacement, stored_in_vain
from labhelpers.course.toolkit.probes import (
    TOOLS,
    failing_nodes,
    not_restarted,
    rest_api,
    script_output,
    script_outputs,
)
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.clients.transport import patroni_service
from labhelpers.lab.lab import Lab

_TEMPORARY_DIRECTORY = re.compile(r"/tmp/|/dev/shm/")
_DRAFT = "/etc/patroni/patroni.yml"
_REPLICATION = "postgresql.authentication.replication"
_DEBIAN_KEY = "/etc/ssl/private/ssl-cert-snakeoil.key"
_FINGERPRINT = "openssl x509 -noout -fingerprint"
_HANDSHAKE = "timeout $((5 * TIME_FACTOR)) openssl s_client -connect localhost:5432 -starttls postgres"


@check("26.callbacks", title=LazyText("No callback uses a temporary directory"))
def callbacks(lab: Lab) -> Findings:
    """Check that no callback in the dynamic configuration names a directory to which every user can write."""
    commands = (lab.patroni.config().get("postgresql") or {}).get("callbacks") or {}
    for event, command in commands.items():
        if _TEMPORARY_DIRECTORY.search(str(command)):
            node = leader_or_first(lab)
            cell = postgres_cell(node, f"patronictl edit-config --force -s postgresql.callbacks.{event}=null")
            yield Finding(
                "suspicious-callback",
                node,
                observed=tr("the callback {event} runs {command}", event=event, command=command),
                expected=tr("only your own callbacks"),
                hint=tr("Which commands does the dynamic configuration contain?"),
                remedy=tr("Remove the callback from the dynamic configuration."),
                command=cell,
            )


@check("26.certificates", title=LazyText("PostgreSQL presents the certificate that is in its file"))
def certificates(lab: Lab) -> Findings:
    """Check that each PostgreSQL that uses TLS has loaded the present content of its ``ssl_cert_file``."""
    facts = yield from probe(
        lab,
        lab.topology.postgres,
        ssl=lab.topology.fill(f"{TOOLS}sql 'show ssl'"),
        presented=f"{_HANDSHAKE} | {_FINGERPRINT}",
        stored=lab.topology.fill(f'{TOOLS}cd {DATA} && {_FINGERPRINT} -in "$(sql "show ssl_cert_file")"'),
    )
    for node, fact in facts.items():
        if fact.require("ssl") == "on" and fact["presented"] != fact.require("stored"):
            cell = on_cell(node, lab.topology.fill("grep -i -B 1 'SSL configuration' $log_file"))
            yield Finding(
                "old-certificate",
                node,
                observed=tr("PostgreSQL presents another certificate than the one in ssl_cert_file"),
                expected=tr("the certificate in the file"),
                hint=tr("Has PostgreSQL been reloaded, and what did it log then?"),
                remedy=tr("Make sure that postgres can read the certificate and its key, then reload Patroni."),
                command=cell,
            )


INTRUDERS_CALLBACK = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"file": ("visitor", "hello", "was-here")},
    injection=(
        edit_config("\"postgresql.callbacks.on_reload=sh -c 'id > /tmp/$file'\""),
        Script("leader", f"rm -f /tmp/$file\nuntil [ -s /tmp/$file ]; do systemctl reload {UNIT}; sleep 1; done"),
    ),
    repair=(edit_config("postgresql.callbacks.on_reload=null"),),
)

UNREADABLE_KEY = RepairableFault(
    causes=("postgresql",),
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

_RELOADED = f"journalctl -u {UNIT} --since @$(stat -c %.6Y {PATRONI}) | grep 'Reloading PostgreSQL configuration'"
_OLD_PASSWORD_LOGINS = """\
for role in $(sql "select usename from pg_user where userepl or usename = 'replicator'"); do
  for login in "user=$role replication=true host=$(hostname)" "user=$role dbname=postgres host=localhost"; do
    psql -Xw "$login password=rep-pass" -c 'SHOW port' &>/dev/null && echo "$login" && exit
  done
done"""


def _loaded_file(lab: Lab, node: str) -> object:
    """Expect that Patroni has loaded its file, and return it: a leader does not use its replication settings."""
    if not (text := script_output(lab, node, f"runuser -u postgres cat {PATRONI}")):
        raise NotDoneError(tr("Patroni's file on {node} is empty, or postgres cannot read it", node=node))
    config, error = read_yaml(text)
    if error:
        raise NotDoneError(tr("Patroni's file on {node} is not valid YAML: {error}", node=node, error=error))
    if not_restarted(lab, node, PATRONI) and failing_nodes(lab, node, _RELOADED):
        raise NotDoneError(
            tr("Patroni on {node} has not been reloaded since its file was changed, or the reload failed", node=node)
        )
    return config


def _misplaced(lab: Lab, node: str, document: object, path: str, besides: str = "") -> str:
    """Return a clause on a setting that is elsewhere in the node's file, or in the dynamic configuration."""
    if problem := misplacement(document, path, besides=besides):
        return tr("on {node}, {problem}", node=node, problem=problem)
    return stored_in_vain(lab, path.rpartition(".")[2])


def _expect_protected(lab: Lab, node: str) -> None:
    restapi = section(document := _loaded_file(lab, node), "restapi")
    lab.patroni.node_status(node)  # makes the client notice a change to or from HTTPS
    url = patroni_service(lab.topology, node, lab.topology.scope).endpoint.url
    request = f"curl -sk -m 3 -o /dev/null -w '%{{http_code}}' -X PATCH {url}/config"
    for sender, status in script_outputs(lab, "postgres", request).items():
        if status in ("000", "403"):
            raise NotDoneError(
                tr("the REST API of {node} does not accept requests from {sender}", node=node, sender=sender)
            )
        if status != "401":
            keys = ", ".join(map(str, restapi))
            raise NotDoneError(
                _misplaced(lab, node, document, "restapi.authentication", besides="postgresql.authentication")
                or tr("{node} asks for no password (keys under restapi: {keys})", node=node, keys=keys)
            )
    if script_output(lab, "backup", request) != "403":
        if not isinstance(restapi.get("allowlist"), list):
            raise NotDoneError(
                _misplaced(lab, node, document, "restapi.allowlist")
                or tr("{node} accepts any address: restapi.allowlist is missing, or is not a YAML list", node=node)
            )
        raise NotDoneError(tr("{node} accepts the address of backup", node=node))
    if script_output(lab, node, f"{request} -u admin:api-pass") != "411":  # admitted, but the request has no body
        raise NotDoneError(tr("{node} refuses the user admin with the password api-pass", node=node))
    if reason := lab.patroni.refusal(node):
        raise NotDoneError(
            tr(
                "{node} refuses this notebook, whose address is {address} ({reason})",
                node=node,
                address=lab.topology.gateway,
                reason=reason,
            )
        )


def _expect_verified_replication(lab: Lab, node: str) -> None:
    settings = section(document := _loaded_file(lab, node), *_REPLICATION.split("."))
    if "sslmode" not in settings and (problem := _misplaced(lab, node, document, f"{_REPLICATION}.sslmode")):
        raise NotDoneError(problem)
    if (mode := settings.get("sslmode", "prefer")) != "verify-full":
        raise NotDoneError(
            tr("as a replica, {node} uses sslmode={mode}, which does not verify the name", node=node, mode=mode)
        )
    variables = shlex.join(f"PG{str(key).removesuffix('name').upper()}={value}" for key, value in settings.items())
    login = f'export {variables}; sql IDENTIFY_SYSTEM -wd "host={node} replication=true" 2>&1 >/dev/null'
    if error := script_output(lab, node, f"{login} | sed 's/.*port 5432 failed: //; q'"):
        raise NotDoneError(
            tr("a connection with the replication settings of {node} fails: {error}", node=node, error=error)
        )
    if node != lab.patroni.leader():
        expect_streaming(lab, node)
        if failing_nodes(lab, node, "holds \"select conninfo ~ 'sslmode=verify-full' from pg_stat_wal_receiver\""):
            raise NotDoneError(tr("{node} has not yet reconnected with its new settings", node=node))


@task(
    "api-protected",
    LazyText("Changes need the password and an allowed address"),
    LazyText(
        "allowlist must be a YAML list, such as [a, b], of all three members and the gateway that ip route "
        "shows. Patroni reads its file again only at a reload."
    ),
    "restapi: authentication, allowlist; systemctl reload $patroni_unit",
    holds_until="task.password-rotated",
)
def api_protected(lab: Lab) -> None:
    for node in lab.topology.postgres:
        _expect_protected(lab, node)


@task(
    "leader-verified",
    LazyText("Every member verifies the leader's certificate"),
    LazyText("Where does the user in primary_conninfo come from? The leader's file needs the change too."),
    "postgresql.authentication.replication: sslmode, sslrootcert; systemctl reload $patroni_unit",
    holds_until="task.password-rotated",
)
def leader_verified(lab: Lab) -> None:
    for node in lab.topology.postgres:
        _expect_verified_replication(lab, node)


@task(
    "own-file",
    LazyText("pg-3 runs with the corrected file, and is protected"),
    LazyText("For the third mistake, compare the keys under restapi with those on pg-2, letter by letter."),
    "patroni --validate-config --ignore-listen-port; cp; systemctl restart $patroni_unit",
)
def own_file(lab: Lab) -> None:
    if failing_nodes(lab, "pg-3", f"cmp {_DRAFT} {PATRONI}"):
        raise NotDoneError(tr("the file that Patroni's service reads is not a copy of {draft}", draft=_DRAFT))
    validate = f"runuser -u postgres -- patroni --validate-config --ignore-listen-port {PATRONI}"
    if error := script_output(lab, "pg-3", f'errors=$({validate} 2>&1) || tail -n 2 <<<"$errors"'):
        raise NotDoneError(tr("patroni --validate-config still rejects the file: {error}", error=quoted(error)))
    if not_restarted(lab, "pg-3", PATRONI):
        raise NotDoneError(tr("Patroni has not been restarted since its file was changed"))
    _expect_protected(lab, "pg-3")
    _expect_verified_replication(lab, "pg-3")
    member = section({member["name"]: member for member in rest_api(lab, "pg-1", "cluster")["members"]}, "pg-3")
    if member.get("host") not in ("pg-3", lab.topology.node("pg-3").address) or member.get("port") != 5432:
        raise NotDoneError(
            tr("patronictl list does not show {node} with the address and port of its PostgreSQL", node="pg-3")
        )
    if not member.get("api_url", "").startswith("https:"):
        raise NotDoneError(tr("the REST API of pg-3 does not use TLS"))


@task(
    "password-rotated",
    LazyText("The old replication password is useless, and the replicas stream"),
    LazyText("A role has one password, but a cluster can have two replication roles."),
    "create role replicator_2; systemctl reload $patroni_unit; alter role replicator nologin",
)
def password_rotated(lab: Lab) -> None:
    if login := script_output(lab, leader_or_first(lab), _OLD_PASSWORD_LOGINS):
        raise NotDoneError(tr("rep-pass is still accepted for {login}", login=login))
    for node in lab.topology.postgres:
        _expect_verified_replication(lab, node)


CHAPTER = ChapterSpec(
    "26",
    requires=("start.nodes", "start.healthy"),
    checks=(callbacks, certificates, cluster_findings.alias("26.cluster")),
    leaves_no_trace=True,
    tasks=(api_protected, leader_verified, own_file, password_rotated),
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
