"""Declares chapter 18, on converting a standalone server: the course's own cluster must stay healthy meanwhile."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.chapters.shared_faults import BIN, DATA, UNIT
from labhelpers.course.toolkit import ChapterSpec
from labhelpers.course.toolkit.challenge_spec import A_REPLICA, Challenge, RepairableFault, Script, run_sql
from labhelpers.course.toolkit.rest_conditions import LEADS, api, in_shop
from labhelpers.course.toolkit.transient_task_checks import LookupTask, on, question, task
from labhelpers.lab.clients.etcd import patroni_key
from labhelpers.lab.lab import Lab

FOREIGN_DATA = RepairableFault(
    cause="postgresql",
    draws={"node": A_REPLICA},
    injection=(
        Script("node", f"systemctl stop {UNIT}\nrm -rf {DATA}/*\nrunuser -u postgres -- {BIN}/initdb -N -D {DATA}\n"
               f"systemctl start {UNIT}"),
    ),
    repair=(Script("node", f"systemctl stop {UNIT}\nrm -rf {DATA}/*\nsystemctl start {UNIT}"), run_sql("checkpoint")),
)  # fmt: skip
"""A replica has the empty instance that Debian creates, with another system identifier."""

STARTS_AT_BOOT = RepairableFault(
    cause="postgresql",
    draws={"node": A_REPLICA},
    injection=(Script("node", "systemctl enable -q postgresql postgresql@17-main"),),
    repair=(Script("node", "systemctl disable -q postgresql postgresql@17-main"),),
)

_LEADS_SHOP = (in_shop(LEADS), in_shop(api("config", lambda config: config["ttl"])))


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
            LookupTask("pg-1", "sql 'select system_identifier from pg_control_system()' -p 5433"),
            LazyText("It is in the control file of the instance."),
            "psql -p 5433 -c 'select * from pg_control_system()'",
        ),
        task(
            "empty-shop-leads",
            LazyText("Patroni runs 17-shop on pg-2"),
            on("pg-2", *_LEADS_SHOP),
            LazyText("The commands are those of chapter 04, with another name."),
            "pg_createconfig_patroni --port=…; systemctl start patroni@…",
        ),
        task(
            "shop-open",
            LazyText("The shop lets the application in"),
            on("pg-1", "psql -w -h pg-1 -p 5433 -U app -c '' 2>&1 | grep 'no password supplied'"),
            LazyText("PostgreSQL reads /etc/postgresql/17/shop/pg_hba.conf at a reload."),
            "cp -a; systemctl reload postgresql@17-shop",
        ),
        task(
            "shop-forgotten",
            LazyText("The DCS has forgotten 17-shop"),
            on("e1", _has_forgotten_shop),
            LazyText("patronictl has a command for it, which takes the cluster's name."),
            "patronictl remove",
        ),
        task(
            "shop-rules",
            LazyText("Patroni's file has a rule for the application"),
            on(
                "pg-1",
                "rules /etc/patroni/17-shop.yml | grep -E '^host(ssl)? +(app|all) +(app|all) ' | grep -vE ' "
                "(127|::1)|reject'",
            ),
            LazyText("The list is below bootstrap.dcs. Keep its indentation."),
            "- host app app samenet scram-sha-256",
        ),
        task(
            "shop-leads",
            LazyText("pg-1 is the shop's leader"),
            on("pg-1", *_LEADS_SHOP),
            LazyText("Leave PostgreSQL running."),
            "systemctl start patroni@…",
        ),
        task(
            "shop-followed",
            LazyText("Patroni runs 17-shop on pg-2"),
            on("pg-2", "active patroni@17-shop"),
            LazyText("Its configuration is still there, and it has no data."),
            "systemctl start patroni@…",
        ),
    ),
    challenges=(
        Challenge(
            "new-disk",
            LazyText("{node} was reinstalled on a new disk. Its Patroni starts, and is gone a few seconds later."),
            (FOREIGN_DATA,),
            ("18.cluster",),
        ),
        Challenge(
            "early-riser",
            LazyText(
                "The move to Patroni went well. An auditor says that after its next boot, {node} may start PostgreSQL "
                "outside Patroni's control."
            ),
            (STARTS_AT_BOOT,),
            ("04.disabled", "18.cluster"),
        ),
    ),
)
