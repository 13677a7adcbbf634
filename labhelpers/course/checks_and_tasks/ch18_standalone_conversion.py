"""Declares chapter 18, on converting a standalone server: the course's own cluster must stay healthy meanwhile."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.checks_and_tasks.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.checks_and_tasks.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.course.toolkit.challenge_spec import A_REPLICA, Challenge, Guidance, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.describe_lab_for_task_card import listing
from labhelpers.course.toolkit.rest_conditions import api, in_shop
from labhelpers.course.toolkit.task_and_question_builders import LookupTask, on, question, task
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
    injection=(Script("node", "systemctl enable -q postgresql postgresql@17-main"),),
    repair=(Script("node", "systemctl disable -q postgresql postgresql@17-main"),),
)

_SHOP_IDENTIFIER = f"{BIN}/pg_controldata /var/lib/postgresql/17/shop | awk '/system identifier/ {{print $NF}}'"
_CONNECT_AS_APP = "psql -w -h pg-1 -p 5433 -U app -c '' 2>&1"
_REMOTE_RULES = "rules /etc/patroni/17-shop.yml | grep ^host | grep -vE ' (127|::1)' | tr -s ' '"
_KEEPS_CONNECTION_LIMIT = api(
    "config", lambda config: int(config["postgresql"]["parameters"]["max_connections"]) >= 200
)


def _explain_identifier(lab: Lab, answer: str) -> str | None:
    if answer == lab.etcd.get(patroni_key("17-shop", "initialize")):
        return tr("this is the identifier in the DCS, which comes from the empty instance")
    return None


def _has_forgotten_shop(lab: Lab, node: str) -> bool:
    return lab.etcd.contents(node).keys().isdisjoint(patroni_key("17-shop", name) for name in ("initialize", "config"))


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
        task(
            "shop-open",
            LazyText("The shop lets the application in"),
            on("pg-1", f"{_CONNECT_AS_APP} | grep 'no password supplied'"),
            LazyText("Compare /etc/postgresql/17/shop with the copy in /root/shop-configuration."),
            "diff -r; cp -a; systemctl reload postgresql@17-shop",
            observe=listing(
                LazyText("a new connection as app gets: {values}"),
                "pg-1",
                f"{_CONNECT_AS_APP} | sed -n '1s/.*failed: //p'",
            ),
        ),
        task(
            "shop-forgotten",
            LazyText("Nothing prevents a new bootstrap of 17-shop"),
            on("e1", _has_forgotten_shop),
            LazyText("A cluster is more than its data directories. Look at what the DCS holds about 17-shop."),
            "patronictl remove",
            observe=lambda _: tr("Patroni would still wait for a leader of 17-shop"),
        ),
        task(
            "shop-rules",
            LazyText("Patroni's file has a rule for the application"),
            on("pg-1", f"{_REMOTE_RULES} | grep -E '^host(ssl)? (app|all) (app|all) ' | grep -v reject"),
            LazyText("The rules are in the list pg_hba, below bootstrap.dcs. Keep the list's indentation."),
            "- host app app samenet scram-sha-256",
            observe=listing(
                LazyText("no rule in Patroni's file admits app; its rules for remote clients are: {values}"),
                "pg-1",
                _REMOTE_RULES,
            ),
        ),
        task(
            "shop-limits",
            LazyText("A restart would keep the shop's limits"),
            on("pg-1", in_shop(_KEEPS_CONNECTION_LIMIT)),
            LazyText('List the cluster 17-shop, and read the column "Pending restart reason".'),
            "patronictl list 17-shop; patronictl edit-config 17-shop -p …",
            observe=lambda _: tr("a restart would lower one of the shop's limits"),
        ),
    ),
    challenges=(
        Challenge(
            "new-disk",
            LazyText("{node} was reinstalled on a new disk. Its Patroni starts, and is gone a few seconds later."),
            (FOREIGN_DATA,),
            ("18.cluster",),
            guidance=Guidance(
                hint=LazyText("On {node}, read why Patroni exits: journalctl -u patroni@17-main -n 20"),
                problem=LazyText(
                    "The data directory on {node} belongs to a new instance, with another system identifier."
                ),
                repair=LazyText(
                    "On {node}, move /var/lib/postgresql/17/main away and start Patroni, which then copies the leader."
                ),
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
                    "On {node}, see which units start at boot: systemctl is-enabled postgresql postgresql@17-main"
                ),
                problem=LazyText("Debian's own PostgreSQL units are enabled on {node}."),
                repair=LazyText("On {node}, disable both: systemctl disable postgresql postgresql@17-main"),
            ),
        ),
    ),
)
