"""Declares chapter 23, on monitoring and alerting: it checks for faults that leave every member looking healthy."""

from __future__ import annotations

import re
from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import PATRONI as PATRONI
from labhelpers.course.chapters.shared_faults import UNIT as UNIT
from labhelpers.course.chapters.shared_faults import change_etcd_file as change_etcd_file
from labhelpers.course.chapters.shared_faults import change_patroni_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge_spec import A_REPLICA, Challenge, Guidance, RepairableFault, edit_config
from labhelpers.course.toolkit.challenge_spec import Script as Script
from labhelpers.course.toolkit.challenge_spec import change_file as change_file
from labhelpers.course.toolkit.check_helpers import on_cell, postgres_cell, query_rows
from labhelpers.course.toolkit.rest_conditions import api
from labhelpers.course.toolkit.transient_task_checks import LookupTask, on, question, task
from labhelpers.lab.lab import Lab

_DELAY = "select current_setting(name) from pg_settings where name = 'recovery_min_apply_delay' and setting <> '0'"


@check("23.candidates", title=LazyText("Every member may become leader"))
def candidates(lab: Lab) -> Findings:
    """Check that no member has a tag that excludes it from failover."""
    for member in lab.patroni.cluster().members:
        if not member.may_lead:
            observed = tr("a tag keeps it from taking over")
            hint = tr("Read every column of the list.")
            remedy = tr("Remove the tag from the node's own file, and reload Patroni.")
            command = on_cell(member.node, f"grep -A3 ^tags: {lab.topology.patroni_config}")
            yield Finding("never-leads", member.node, observed, "nofailover: false", hint, remedy, command)


@check("23.replay", title=LazyText("No replica delays its replay"))
def replay(lab: Lab) -> Findings:
    """Check that ``recovery_min_apply_delay`` is 0 on every PostgreSQL node."""
    for node, delay in query_rows(lab, lab.topology.postgres, _DELAY):
        hint = tr("Compare what the replica has received with what it has replayed.")
        remedy = tr("Remove the delay from the dynamic configuration.")
        command = postgres_cell(
            node, "patronictl edit-config --force -s postgresql.recovery_conf.recovery_min_apply_delay=null"
        )
        yield Finding("replay-delayed", node, f"recovery_min_apply_delay: {delay}", "0", hint, remedy, command)


NEVER_LEADS = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    injection=change_patroni_file(
        "sed -i '/^tags:/,/^[^ ]/{/^tags:/d; /^ /d}' $f\nprintf 'tags:\\n  nofailover: true\\n' >>$f"
    ),
    repair=change_patroni_file("sed -i '/^tags:/d; /^  nofailover:/d' $f"),
)

DELAYED_REPLAY = RepairableFault(
    cause="configuration",
    draws={"delay": ("12h", "18h", "1d")},
    injection=(edit_config("postgresql.recovery_conf.recovery_min_apply_delay=$delay"),),
    repair=(edit_config("postgresql.recovery_conf.recovery_min_apply_delay=null"),),
)


def _previous_leader(history: list[list[Any]]) -> list[str]:
    """Return the leader before the last promotion: pg-1, the first leader, unless the history names another."""
    return [name for line in history[-2:-1] for name in line[4:5] if name] or ["pg-1"]


CHAPTER = ChapterSpec(
    "23",
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(candidates, replay, cluster_findings.alias("23.cluster"), home.alias("23.home")),
    leaves_no_trace=True,
    tasks=(
        question(
            "replay-metric",
            LazyText("Find the metric's name"),
            LookupTask(
                "pg-2", lambda lab, node: re.findall("(?m)^patroni_xlog_paused", lab.patroni.get(node, "metrics"))
            ),
            LazyText("Patroni still calls the WAL xlog."),
            "curl -s pg-2:8008/metrics",
        ),
        task(
            "etcd-alarm",
            LazyText("The alert is silent now, and fires when etcd is unreachable"),
            on("backup", "timeout 5 /etc/alarms/etcd && ! unshare --net timeout 8 /etc/alarms/etcd"),
            LazyText("The script must be executable. A frozen node never answers, so set a time limit."),
            "curl -sf -m 3 http://e1:2379/health",
        ),
        shared_tasks.PROMOTED_MEMBER,
        question(
            "silent-member",
            LazyText("Find the member that did not answer"),
            LookupTask("pg-2", api("history", _previous_leader)),
            LazyText("Look for the last warning before the promotion."),
            "journalctl -u patroni@17-main --reverse",
        ),
    ),
    challenges=(
        Challenge(
            "all-green",
            LazyText(
                "No alert has fired for months. But in the last drill, {node} was the only PostgreSQL node left, and "
                "did not take over."
            ),
            (NEVER_LEADS,),
            ("23.candidates", "23.cluster"),
            guidance=Guidance(
                hint=LazyText("Read the column Tags of patronictl list."),
                problem=LazyText("{node} has the tag nofailover, so it never takes part in the leader race."),
                repair=LazyText("On {node}, remove nofailover from /etc/patroni/17-main.yml, then reload Patroni."),
            ),
        ),
        Challenge(
            "yesterdays-report",
            LazyText("Reports on the replicas lack today's orders. Both stream, and no alert fires."),
            (DELAYED_REPLAY,),
            ("23.replay", "23.cluster"),
            guidance=Guidance(
                hint=LazyText("On the leader, compare flush_lsn with replay_lsn in pg_stat_replication."),
                problem=LazyText("The dynamic configuration delays the replay on every replica by {delay}."),
                repair=LazyText(
                    "Remove the delay: patronictl edit-config -s postgresql.recovery_conf.recovery_min_apply_delay=null"
                ),
            ),
        ),
    ),
)
