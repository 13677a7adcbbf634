"""Declares chapter 18, on converting a standalone server: the course's own cluster must stay healthy meanwhile."""

from __future__ import annotations

import shlex

import yaml

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.chapters.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.check_helpers import ReadFailedError
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.rest_conditions import SHOP
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab

FOREIGN_DATA = RepairableFault(
    cause="postgresql",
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
    cause="postgresql",
    draws={"node": A_REPLICA},
    injection=(Script("node", "systemctl enable -q postgresql postgresql@$instance"),),
    repair=(Script("node", "systemctl disable -q postgresql postgresql@$instance"),),
)

_SHOP_IDENTIFIER = f"{BIN}/pg_controldata /var/lib/postgresql/$version/shop | awk '/system identifier/ {{print $NF}}'"
_ADMITS_APP = "psql -w -h pg-1 -p 5433 -U app -c '' 2>&1 | grep 'no password supplied'"
_ORIGINAL_FILES = " && ".join(
    f"cmp /root/shop-configuration/{name} /etc/postgresql/$version/shop/{name}"
    for name in ("postgresql.conf", "pg_hba.conf")
)
_SHOP_PARAMETERS = {"max_connections": "200", "max_locks_per_transaction": "256", "wal_level": "logical"}
_SHOP_SLOT = {"type": "logical", "database": "app", "plugin": "pgoutput"}
_ORIGINAL_SETTINGS = " && ".join(
    f'[ "$(sql "show {name}" -p 5433)" = {value} ]' for name, value in _SHOP_PARAMETERS.items()
)
_TRY_RULES = f"""\
cd "$(mktemp -d)" || exit
trap '{BIN}/pg_ctl stop -D data -m immediate &>/dev/null; rm -rf "$PWD"' EXIT
{BIN}/initdb -N -A peer --no-locale data >/dev/null || exit
cat >data/pg_hba.conf
{BIN}/pg_ctl start -D data -l log -o "-p 5439 -h '*' -k $PWD -c log_line_prefix= -c fsync=off -c ssl=on \
  -c ssl_cert_file=/etc/ssl/certs/ssl-cert-snakeoil.pem \
  -c ssl_key_file=/etc/ssl/private/ssl-cert-snakeoil.key" &>/dev/null ||
  {{ grep -m 1 -B 1 ^CONTEXT log | sed -n '1s/^LOG: */verdict: /p' | grep . || grep -m 1 FATAL log; exit; }}
psql -Xw -h "$(hostname)" -p 5439 -U app -c '' 2>&1 | sed -E 's/.*(FATAL|fe_sendauth): */verdict: /; q'
"""
"""Connects as app to a temporary instance whose ``pg_hba.conf`` is the standard input, and prints the server's verdict.

No server has these rules before Patroni starts, and the shop's own must stay as they are.
"""
_verdicts: dict[tuple[str, str], str] = {}
"""The results of ``_TRY_RULES`` by lab and rules. The card polls, and each trial needs an ``initdb``."""


def _bootstrap_mapping(lab: Lab, *keys: str) -> dict[str, object]:
    """Return a mapping below ``bootstrap.dcs`` in the shop's file; empty if it is missing or the file is invalid."""
    with suppress_and_log(yaml.YAMLError, LookupError, TypeError, ValueError):
        value = yaml.safe_load(script_output(lab, "pg-1", "cat /etc/patroni/$version-shop.yml"))
        for key in ("bootstrap", "dcs", *keys):
            value = value[key]
        return dict(value)
    return {}


def _wrong_parameters(lab: Lab) -> list[str]:
    """Return the parameters that the first restart would lower, or leave unfit for ``pg_rewind``."""
    parameters = _bootstrap_mapping(lab, "postgresql", "parameters")
    wrong = [name for name, value in _SHOP_PARAMETERS.items() if str(parameters.get(name)) != value]
    if str(parameters.get("wal_log_hints", "on")).lower() not in ("on", "true"):
        wrong.append("wal_log_hints")
    return wrong


def _has_shop_parameters(lab: Lab, _: str) -> bool:
    return not _wrong_parameters(lab)


def _yaml_problem(lab: Lab) -> str | None:
    document, reason = read_yaml(script_output(lab, "pg-1", "cat /etc/patroni/$version-shop.yml"))
    return tr("not YAML: {why}", why=reason) if document is None else None


def _describe_parameters(lab: Lab) -> str:
    if problem := _yaml_problem(lab):
        return problem
    return tr(
        "missing or wrong in bootstrap.dcs.postgresql.parameters: {names}", names=", ".join(_wrong_parameters(lab))
    )


def _has_slot(lab: Lab, _: str) -> bool:
    return _SHOP_SLOT.items() <= _bootstrap_mapping(lab, "slots", "cdc").items()


def _rules_refusal(lab: Lab) -> str | None:
    """Return PostgreSQL's reason to reject the rules in the shop's file, or to refuse app; None if it admits app."""
    lines = _bootstrap_mapping(lab, "postgresql").get("pg_hba")
    rules = "\n".join(map(str, lines)) if isinstance(lines, list) else ""
    if (lab.name, rules) not in _verdicts:
        # The trial connects from the server's own node, which the application does not.
        remote_rules = shlex.quote(rules.replace("samehost", "::1/128"))
        script = f"flock -o /run/lock/shop-rules runuser -u postgres -- bash -c {shlex.quote(_TRY_RULES)}"
        output = script_output(lab, "pg-3", f"cd / && {script} 2>&1 <<<{remote_rules}")
        if "verdict: " not in output:
            raise ReadFailedError("pg-3", output)
        _verdicts[lab.name, rules] = output.partition("verdict: ")[2]
    verdict = _verdicts[lab.name, rules]
    return None if verdict in ("no password supplied", 'role "app" does not exist') else verdict


def _describe_rule_and_slot(lab: Lab) -> str:
    if problem := _yaml_problem(lab):
        return problem
    if not _has_slot(lab, "pg-1"):
        return tr("bootstrap.dcs does not declare the slot cdc with its type, database and plugin")
    return tr("with the rules in Patroni's file, PostgreSQL would not admit app: {reason}", reason=_rules_refusal(lab))


def _explain_identifier(lab: Lab, answer: str) -> str | None:
    if answer == lab.etcd.get(patroni_key(lab.topology.fill(SHOP), "initialize")):
        return tr("this is the identifier in the DCS, which comes from the empty instance")
    return None


def _has_forgotten_shop(lab: Lab, node: str) -> bool:
    scope = lab.topology.fill(SHOP)
    return lab.etcd.contents(node).keys().isdisjoint(patroni_key(scope, name) for name in ("initialize", "config"))


def _describe_shop(lab: Lab) -> str:
    if on("pg-1", "pg_isready -p 5433")(lab):
        return tr("the shop is down")
    if on("pg-1", _ADMITS_APP)(lab):
        return tr("the shop is running, but refuses app")
    if on("pg-1", _ORIGINAL_FILES)(lab):
        return tr("the shop is running, but with other configuration files than before")
    return tr("the files are restored, but the shop still runs with other settings, some of which need a restart")


def _describe_shop_keys(lab: Lab) -> str:
    if patroni_key(lab.topology.fill(SHOP), "initialize") in lab.etcd.contents("e1"):
        return tr("Patroni would still wait for a leader of the shop's cluster")
    return tr("the DCS still holds the dynamic configuration of the failed attempt")


CHAPTER = ChapterSpec(
    "18",
    opens_panel=True,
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
        task(
            "shop-open",
            LazyText("The shop runs with its original configuration"),
            on("pg-1", _ORIGINAL_FILES, _ADMITS_APP, _ORIGINAL_SETTINGS),
            LazyText("Compare /etc/postgresql/$version/shop with the copy in /root/shop-configuration."),
            "diff -r; cp -a; systemctl restart postgresql@$version-shop",
            observe=_describe_shop,
        ),
        task(
            "shop-forgotten",
            LazyText("Nothing prevents a new bootstrap of the shop's cluster"),
            on("e1", _has_forgotten_shop),
            LazyText("A cluster is more than its data directories. Look at what the DCS holds about $version-shop."),
            "patronictl remove",
            observe=_describe_shop_keys,
        ),
        task(
            "shop-limits",
            LazyText("Patroni's file has the shop's parameters"),
            on("pg-1", _has_shop_parameters),
            LazyText("They belong in bootstrap.dcs.postgresql.parameters. pg_rewind needs checksums or wal_log_hints."),
            "max_connections: 200; …",
            observe=_describe_parameters,
        ),
        task(
            "shop-rules",
            LazyText("Patroni's file has a rule for the application, and the shop's slot"),
            on("pg-1", _has_slot, lambda lab, _: not _rules_refusal(lab)),
            LazyText(
                "The rules go in the list pg_hba, and the section slots at the same level as "
                "ttl. Look at pg_replication_slots."
            ),
            "- host app app samenet scram-sha-256; slots: {cdc: …}",
            observe=_describe_rule_and_slot,
        ),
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
