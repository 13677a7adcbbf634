"""Declares chapter 18, on converting a standalone server: the course's own cluster must stay healthy meanwhile."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import is_on
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.chapters.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.check_helpers import ReadFailedError
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, file_text, script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import END, NotDoneError, task
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab

SHOP = "$version-shop"

FOREIGN_DATA = RepairableFault(
    causes=("postgresql",),
    draws={"node": A_REPLICA},
    injection=(
        Script("node", f"systemctl stop {UNIT}\nrm -rf {DATA}/*\nrunuser -u postgres -- {BIN}/initdb -N -D {DATA}\n"
               f"systemctl start {UNIT}"),
    ),
    repair=(
        Script("node", f"systemctl stop {UNIT}\n"
               f"mv -T --backup=numbered {DATA} {DATA}.old\nsystemctl start {UNIT}"),
        run_sql("checkpoint"),
    ),
)  # fmt: skip
"""A replica has the empty instance that Debian creates, with another system identifier."""

STARTS_AT_BOOT = RepairableFault(
    causes=("postgresql",),
    draws={"node": A_REPLICA},
    injection=(Script("node", "systemctl enable -q postgresql postgresql@$instance"),),
    repair=(Script("node", "systemctl disable -q postgresql postgresql@$instance"),),
)

_SHOP_IDENTIFIER = f"{BIN}/pg_controldata /var/lib/postgresql/$version/shop | awk '/system identifier/ {{print $NF}}'"
_SHOP_PARAMETERS = {"max_connections": "200", "max_locks_per_transaction": "256", "wal_level": "logical"}
_SHOP_SLOT = {"type": "logical", "database": "app", "plugin": "pgoutput"}
_TRY_RULES = f"""\
cd "$(mktemp -d)" || exit
trap '{BIN}/pg_ctl stop -D data -m immediate &>/dev/null; rm -rf "$PWD"' EXIT
{BIN}/initdb -N -A peer --no-locale data >/dev/null || exit
cat >data/pg_hba.conf
{BIN}/pg_ctl start -D data -l log -o "-p 5439 -h '*' -k $PWD -c log_line_prefix= -c fsync=off -c ssl=on \
  -c ssl_cert_file=/etc/ssl/certs/ssl-cert-snakeoil.pem \
  -c ssl_key_file=/etc/ssl/private/ssl-cert-snakeoil.key" &>/dev/null ||
  {{ grep -m 1 -B 1 ^CONTEXT log | sed -n '1s/^LOG: */verdict: /p' | grep . || grep -m 1 FATAL log; exit; }}
for login in user=app 'user=replicator replication=true' 'user=rewind dbname=postgres'; do
  psql -Xw -h "$(hostname)" -p 5439 -d "$login" -c '' 2>&1 | sed -E 's/.*(FATAL|fe_sendauth): */verdict: /; q'
done
"""
"""Prints the verdict on each of the shop's roles of a temporary instance whose ``pg_hba.conf`` is the standard input.

No server has these rules before Patroni starts, and the shop's own must stay as they are.
"""
_verdicts: dict[tuple[str, str], list[str]] = {}
"""The results of ``_TRY_RULES`` by lab and rules. The card polls, and each trial needs an ``initdb``."""


def shop_query(lab: Lab, node: str, query: str) -> str:
    """Return the result of a query in the shop's database, as ``psql -At`` prints it."""
    return script_output(lab, node, f"sql {shlex.quote(query)} -p 5433 -d app")


def _read_file(lab: Lab) -> object:
    """Return the shop's file, unless an edit has damaged the file."""
    document, reason = read_yaml(script_output(lab, "pg-1", f"runuser -u postgres cat /etc/patroni/{SHOP}.yml"))
    if document is None:
        raise NotDoneError(tr("Patroni could not read its file as YAML: {reason}", reason=reason))
    for path in ("etcd3", "postgresql.data_dir", "bootstrap.dcs.postgresql.pg_hba"):
        *parents, key = path.split(".")
        if not section(document, *parents).get(key):
            raise NotDoneError(
                tr("Patroni's file has lost {key}; if a section appears twice, only the last one counts", key=path)
            )
    if section(document, "postgresql").get("pg_hba"):
        raise NotDoneError(tr("the local setting postgresql.pg_hba would replace all the rules in bootstrap.dcs"))
    return document


def _expect_values(values: Mapping[str, object], expected: Mapping[str, str]) -> None:
    for name in expected:
        if str(values[name]) != expected[name]:
            raise NotDoneError(
                tr("Patroni's file has {name}: {value}, unlike the running shop", name=name, value=values[name])
            )


def _rule_verdicts(lab: Lab, rules: str) -> list[str]:
    if (lab.name, rules) not in _verdicts:
        # The trial connects from the server's own node, which the application does not.
        remote_rules = shlex.quote(rules.replace("samehost", "::1/128"))
        script = f"flock -o /run/lock/shop-rules runuser -u postgres -- bash -c {shlex.quote(_TRY_RULES)}"
        output = script_output(lab, "pg-3", f"cd / && {script} 2>&1 <<<{remote_rules}")
        if "verdict: " not in output:
            raise ReadFailedError("pg-3", output)
        _verdicts[lab.name, rules] = [verdict.strip() for verdict in output.split("verdict: ")[1:]]
    return _verdicts[lab.name, rules]


def _explain_identifier(lab: Lab, answer: str) -> str | None:
    if answer == lab.etcd.get(patroni_key(lab.topology.fill(SHOP), "initialize")):
        return tr("this is the identifier in the DCS, which comes from the empty instance")
    return None


@task(
    "shop-open",
    LazyText("The shop runs with its original configuration"),
    LazyText("Compare /etc/postgresql/$version/shop with the copy in /root/shop-configuration."),
    "diff -r; cp -a; systemctl restart postgresql@$version-shop",
    holds_until="task.shop-rules",
)
def shop_open(lab: Lab) -> None:
    if failing_nodes(lab, "pg-1", "pg_isready -p 5433"):
        raise NotDoneError(tr("the shop is down"))
    for name in ("postgresql.conf", "pg_hba.conf"):
        copies = (f"/root/shop-configuration/{name}", f"/etc/postgresql/$version/shop/{name}")
        original, current = (re.sub("#.*", "", file_text(lab, "pg-1", path)).split() for path in copies)
        if current != original:
            raise NotDoneError(tr("the shop is running, but its {file} differs from the original", file=name))
    if failing_nodes(lab, "pg-1", "PGPORT=5433 admits app app"):
        raise NotDoneError(tr("the files are restored, but the running server still applies other rules to app"))
    for name, expected in _SHOP_PARAMETERS.items():
        if (value := shop_query(lab, "pg-1", f"show {name}")) != expected:
            raise NotDoneError(
                tr("the files are restored, but the server was started with {name} = {value}", name=name, value=value)
            )
    if shop_query(lab, "pg-1", "select database from pg_replication_slots where slot_name = 'cdc'") != "app":
        raise NotDoneError(tr("the database app has lost its logical slot cdc"))


@task(
    "shop-forgotten",
    LazyText("Nothing prevents a new bootstrap of the shop's cluster"),
    LazyText("A cluster is more than its data directories. Look at what the DCS holds about $version-shop."),
    "patronictl remove",
    holds_until="task.shop-rules",
)
def shop_forgotten(lab: Lab) -> None:
    if nodes := failing_nodes(lab, "pg-1 pg-2", f"ended patroni@{SHOP}"):
        raise NotDoneError(tr("the shop's Patroni is running on {nodes}, which is too early", nodes=nodes))
    if failing_nodes(lab, "pg-2", "! test -e /var/lib/postgresql/$version/shop/PG_VERSION"):
        raise NotDoneError(tr("pg-2 has an instance shop again, which could not join the new cluster"))
    if lab.etcd.get(patroni_key(lab.topology.fill(SHOP), "initialize")) is not None:
        raise NotDoneError(tr("Patroni would still wait for a leader of the shop's cluster"))
    if lab.etcd.get(patroni_key(lab.topology.fill(SHOP), "config")) is not None:
        raise NotDoneError(tr("the DCS still holds the dynamic configuration of the failed attempt"))


@task(
    "shop-limits",
    LazyText("Patroni's file has the shop's parameters"),
    LazyText("They belong in bootstrap.dcs.postgresql.parameters. pg_rewind needs checksums or wal_log_hints."),
    "max_connections: 200; …",
    holds_until=END,
)
def shop_limits(lab: Lab) -> None:
    document, path = _read_file(lab), "bootstrap.dcs.postgresql.parameters"
    parameters = section(document, *path.split("."))
    if names := [name for name in _SHOP_PARAMETERS if name not in parameters]:
        raise NotDoneError(
            misplacement(document, *(f"{path}.{name}" for name in names))
            or tr("on pg-1, bootstrap.dcs.postgresql.parameters lacks {names}", names=", ".join(names))
        )
    _expect_values(parameters, _SHOP_PARAMETERS)
    if not is_on(parameters.get("wal_log_hints", "on")):
        raise NotDoneError(tr("with this value of wal_log_hints, pg_rewind would not work"))


@task(
    "shop-rules",
    LazyText("Patroni's file has a rule for the application, and the shop's slot"),
    LazyText(
        "The rules go in the list pg_hba, and the section slots at the same level as ttl. Look at pg_replication_slots."
    ),
    "- host app app samenet scram-sha-256; slots: {cdc: …}",
    holds_until=END,
)
def shop_rules(lab: Lab) -> None:
    document = _read_file(lab)
    bootstrap = section(document, "bootstrap", "dcs")
    slot, rules = section(bootstrap, "slots", "cdc"), section(bootstrap, "postgresql")["pg_hba"]
    if not slot.keys() >= _SHOP_SLOT.keys():
        raise NotDoneError(
            misplacement(document, "bootstrap.dcs.slots", "bootstrap.dcs.slots.cdc", "bootstrap.dcs.slots.cdc.plugin")
            or tr("bootstrap.dcs.slots does not declare the slot cdc with its type, database and plugin")
        )
    _expect_values(slot, _SHOP_SLOT)
    if not isinstance(rules, list):
        raise NotDoneError(tr("pg_hba is not a YAML list"))
    for verdict in _rule_verdicts(lab, "\n".join(map(str, rules))):
        if verdict.startswith('role "'):  # authentication has succeeded, but the temporary instance has no roles
            raise NotDoneError(tr("the rules would admit {role} without a password", role=verdict.split('"')[1]))
        if verdict != "no password supplied":
            raise NotDoneError(tr("with the rules in Patroni's file, PostgreSQL reports: {reason}", reason=verdict))


CHAPTER = ChapterSpec(
    "18",
    requires=("start.nodes", "start.healthy"),
    checks=(cluster_findings.alias("18.cluster"),),
    leaves_no_trace=True,
    tasks=(
        question(
            "shop-identity",
            LazyText("Find the shop's system identifier"),
            LookupTask("pg-1", _SHOP_IDENTIFIER),
            LazyText("The identifier is in the instance's control file, which you can read without a server."),
            "pg_controldata",
            explain=_explain_identifier,
        ),
        shop_open,
        shop_forgotten,
        shop_limits,
        shop_rules,
    ),
    challenges=(
        Challenge(
            "new-disk",
            LazyText("{node} was reinstalled on a new disk. Its Patroni starts, and is gone a few seconds later."),
            (FOREIGN_DATA,),
            ("18.cluster",),
            guidance=Guidance(
                hint=LazyText("On {node}, read why Patroni exits: journalctl -u $patroni_unit -n 20"),
                problem=LazyText(
                    "The data directory on {node} belongs to a new instance, with another system identifier."
                ),
                repair=LazyText("On {node}, move $data_dir away and start Patroni, which then copies the leader."),
            ),
        ),
        Challenge(
            "early-riser",
            LazyText(
                "The move to Patroni went well. An auditor says that after its next boot, {node} may start PostgreSQL "
                "outside Patroni's control."
            ),
            (STARTS_AT_BOOT,),
            ("04.disabled", "18.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "On {node}, see which units start at boot: systemctl is-enabled postgresql postgresql@$instance"
                ),
                problem=LazyText("Debian's own PostgreSQL units are enabled on {node}."),
                repair=LazyText("On {node}, disable both: systemctl disable postgresql postgresql@$instance"),
            ),
        ),
    ),
)
