"""Declares chapter 20, on rolling updates, after which each node runs the installed version of Patroni."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import PAUSED, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge_spec import A_REPLICA, Challenge, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell, output_lines
from labhelpers.course.toolkit.rest_conditions import STREAMS, api
from labhelpers.course.toolkit.transient_task_checks import LookupTask, on, question, task
from labhelpers.lab.lab import Lab

_OUTDATED = """\
started=$(systemctl show -P ExecMainStartTimestamp --timestamp=unix {unit})
[ -z "$started" ] || [ "${{started#@}}" -ge "$(stat -c %Y /var/lib/dpkg/info/patroni.list)" ] || echo outdated"""


@check("20.running", title=LazyText("The installed Patroni is the one that runs"))
def running(lab: Lab) -> Findings:
    """Check that Patroni was started after its package was installed, on every PostgreSQL node."""
    unit = lab.topology.patroni_unit
    for node, _ in output_lines(lab, lab.topology.postgres, _OUTDATED.format(unit=unit)):
        observed = tr("Patroni was started before its package was installed")
        hint = tr("Compare /var/log/dpkg.log with the start of the service.")
        remedy = tr("Restart Patroni there. On the leader, switch over first.")
        command = on_cell(node, f"systemctl restart {unit}")
        yield Finding("not-restarted", node, observed, tr("a restart after the installation"), hint, remedy, command)


NOT_RESTARTED = RepairableFault(
    cause="patroni",
    draws={"node": A_REPLICA},
    injection=(Script("node", "dpkg --force-confold -i /var/cache/apt/archives/patroni_4.0*.deb"),),
    repair=(Script("node", f"systemctl restart {UNIT}"),),
)

_RUNS_NEW_PATRONI = api("patroni", lambda status: status["patroni"]["version"] >= "4.1")

CHAPTER = ChapterSpec(
    "20",
    requires=("start.nodes", "start.healthy"),
    checks=(running, cluster_findings.alias("20.cluster"), home.alias("20.home")),
    leaves_no_trace=True,
    tasks=(
        task(
            "patroni-updated",
            LazyText("The new Patroni is installed"),
            on(
                "postgres",
                "installed patroni && dpkg --compare-versions $(dpkg-query -W -f '${Version}' patroni) ge 4.1",
            ),
            LazyText("apt-get also takes the paths of files."),
            "apt-get install /srv/packages/…/*.deb",
        ),
        question(
            "running-version",
            LazyText("Find the version that runs"),
            LookupTask("pg-1", api("patroni", lambda status: [status["patroni"]["version"]])),
            LazyText("Ask the process, not the program on the disk."),
            "curl pg-1:8008/patroni",
        ),
        task(
            "replicas-updated",
            LazyText("Both replicas stream with the new Patroni"),
            on("pg-2 pg-3", STREAMS, _RUNS_NEW_PATRONI),
            LazyText("patronictl restart would only restart PostgreSQL."),
            "systemctl daemon-reload; systemctl restart",
        ),
        task(
            "first-updated",
            LazyText("pg-1 streams with the new Patroni"),
            on("pg-1", STREAMS, _RUNS_NEW_PATRONI),
            LazyText("Once it is a replica, clients do not notice its restart."),
            "patronictl switchover; systemctl restart",
        ),
        shared_tasks.PAUSED,
    ),
    challenges=(
        Challenge(
            "closed-ticket",
            LazyText(
                "A security update is installed on all three PostgreSQL nodes. The scanner still reports one of them."
            ),
            (NOT_RESTARTED,),
            ("20.running", "20.cluster"),
        ),
        Challenge(
            "quiet-since-patch-day",
            LazyText(
                "A colleague was called away in the middle of an update. Since then, the cluster has not passed a"
                " single failover drill."
            ),
            (NOT_RESTARTED, PAUSED),
            ("20.running", "20.cluster"),
        ),
    ),
)
