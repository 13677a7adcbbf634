"""Declares chapter 23, on monitoring and alerting: it checks for faults that leave every member looking healthy."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import UNIT, change_patroni_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, edit_config
from labhelpers.course.toolkit.check_helpers import leader_or_first, on_cell, postgres_cell, query_rows
from labhelpers.course.toolkit.probes import script_output
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

_DELAY = "select current_setting(name) from pg_settings where name = 'recovery_min_apply_delay' and setting <> '0'"
_RULES = "/etc/prometheus/local.rules.yml"
_RULE_TEST_CASES = Path(__file__).with_name("failsafe_rule_test.yml").read_text(encoding="utf-8")
_RULE_TEST = f"promtool test rules /dev/stdin <<<{shlex.quote(_RULE_TEST_CASES)}"


@check("23.candidates", title=LazyText("Every member may become leader"))
def candidates(lab: Lab) -> Findings:
    """Check that no member has a tag that excludes it from failover."""
    for member in lab.patroni.cluster().members:
        if not member.may_lead:
            yield Finding(
                "never-leads",
                member.node,
                observed=tr("a tag keeps it from taking over"),
                expected="nofailover: false",
                hint=tr("Read every column of patronictl list."),
                remedy=tr("Remove the tag from the node's own file, and reload Patroni."),
                command=on_cell(member.node, f"grep -A3 ^tags: {lab.topology.patroni_config}"),
            )


@check("23.replay", title=LazyText("No replica delays its replay"))
def replay(lab: Lab) -> Findings:
    """Check that ``recovery_min_apply_delay`` is 0 on every PostgreSQL node."""
    for node, delay in query_rows(lab, lab.topology.postgres, _DELAY):
        yield Finding(
            "replay-delayed",
            node,
            observed=f"recovery_min_apply_delay: {delay}",
            expected="0",
            hint=tr("Compare what the replica has received with what it has replayed."),
            remedy=tr("Remove the delay from the dynamic configuration."),
            command=postgres_cell(
                node, "patronictl edit-config --force -s postgresql.recovery_conf.recovery_min_apply_delay=null"
            ),
        )


NEVER_LEADS = RepairableFault(
    causes=("patroni",),
    draws={"node": A_REPLICA},
    injection=change_patroni_file(
        "sed -i '/^tags:/,/^[^ ]/{/^tags:/d; /^ /d}' $f\nprintf 'tags:\\n  nofailover: true\\n' >>$f"
    ),
    repair=change_patroni_file("sed -i '/^tags:/d; /^  nofailover:/d' $f"),
)

DELAYED_REPLAY = RepairableFault(
    causes=("configuration", "postgresql"),
    draws={"delay": ("12h", "18h", "1d")},
    injection=(edit_config("postgresql.recovery_conf.recovery_min_apply_delay=$delay"),),
    repair=(edit_config("postgresql.recovery_conf.recovery_min_apply_delay=null"),),
)


def _promotion_times(lab: Lab, _: str) -> list[str]:
    """Return the time of the leader's last promotion. The journal and Patroni each add one, and they may differ."""
    script = f"journalctl -qu {UNIT} | grep 'promoted self' | tail -n 1 | grep -oE '[0-9]+:[0-9]+:[0-9]+'"
    return LookupTask(leader_or_first(lab), script).answers(lab)


def _explain_metric(_: Lab, answer: str) -> str | None:
    if answer.startswith("patroni_xlog_"):
        return tr("while nothing is written, this metric is the same on a connected and on a disconnected replica")
    if answer in ("patroni_replica", "patroni_postgres_running"):
        return tr("this metric stays at 1 on a disconnected replica")
    return None


def _explain_time(lab: Lab, answer: str) -> str | None:
    if re.fullmatch(r"\d\d:\d\d:\d\d", answer):
        return tr("the last promotion in the log of {node} has another time", node=leader_or_first(lab))
    return tr("give the time alone, as HH:MM:SS")


@task(
    "failsafe-rule",
    LazyText("One alert fires after five minutes of failsafe mode"),
    LazyText("Find the metric at /metrics. patroni.rules.yml shows a file's structure, and how to aggregate."),
    f"promtool check rules {_RULES}",
)
def failsafe_rule(lab: Lab) -> None:
    report = script_output(lab, "backup", f"[ -e {_RULES} ] && promtool check rules {_RULES} 2>&1")
    if not report:
        raise NotDoneError(tr("{path} does not exist", path=_RULES))
    if "SUCCESS" not in report:
        raise NotDoneError(
            tr("promtool rejects the file: {error}", error=" ".join(report.rpartition(f"{_RULES}:")[2].split()))
        )
    report = script_output(lab, "backup", f"{_RULE_TEST} 2>&1")
    if 'expr: "ALERTS' in report:
        raise NotDoneError(tr("an alert fires although failsafe mode has not been active for five minutes"))
    if "got: {}" in report:
        raise NotDoneError(tr("several alerts fire instead of one for the cluster"))
    if "time: 25m" in report:
        raise NotDoneError(tr("no alert fires when all three members have reported failsafe mode for five minutes"))
    if "SUCCESS" not in report:
        raise NotDoneError(tr("no alert fires if one of the members does not answer Prometheus"))


CHAPTER = ChapterSpec(
    "23",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind", "start.no-archiving"),
    checks=(candidates, replay, cluster_findings.alias("23.cluster"), home.alias("23.home")),
    leaves_no_trace=True,
    tasks=(
        question(
            "streaming-metric",
            LazyText("Find the metric's name"),
            LookupTask(
                "pg-2",
                lambda lab, node: re.findall("(?m)^patroni_postgres_streaming", lab.patroni.get(node, "metrics")),
            ),
            LazyText("Each metric has a line that begins with # HELP and describes it."),
            "curl -s pg-2:8008/metrics",
            explain=_explain_metric,
        ),
        question(
            "promotion-time",
            LazyText("Find the time of the promotion"),
            LookupTask("pg-2", _promotion_times),
            LazyText('Find the leader, then search its log for the last line with "promoted self".'),
            "journalctl -u $patroni_unit",
            explain=_explain_time,
        ),
        failsafe_rule,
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
                repair=LazyText("On {node}, remove nofailover from $patroni_config, then reload Patroni."),
            ),
            needs=("16",),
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
            needs=("16",),
        ),
    ),
)
