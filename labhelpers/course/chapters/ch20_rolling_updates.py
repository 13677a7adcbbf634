"""Declares chapter 20, on rolling updates, after which each node runs the installed version of Patroni."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import PAUSED, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell
from labhelpers.course.toolkit.conditions import expect_replication
from labhelpers.course.toolkit.probes import failing_nodes, not_restarted, rest_api, script_output, script_outputs
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.lab import Lab

_INSTALLED_FILES = "/var/lib/dpkg/info/patroni.list"
"""dpkg writes this file at each installation of the package."""


@check("20.running", title=LazyText("The installed Patroni is the one that runs"))
def running(lab: Lab) -> Findings:
    """Check that Patroni was started after its package was installed, on every PostgreSQL node."""
    unit = lab.topology.patroni_unit
    for node in not_restarted(lab, "postgres", _INSTALLED_FILES):
        yield Finding(
            "not-restarted",
            node,
            observed=tr("Patroni was started before its package was installed"),
            expected=tr("a restart after the installation"),
            hint=tr("Compare /var/log/dpkg.log with the start of the service."),
            remedy=tr("Restart Patroni there. On the leader, switch over first."),
            command=on_cell(node, f"systemctl restart {unit}"),
            starts="patroni",
        )


NOT_RESTARTED = RepairableFault(
    causes=("patroni",),
    draws={"node": A_REPLICA},
    injection=(Script("node", "dpkg --force-confold -i $patroni_deb"),),
    repair=(Script("node", f"systemctl restart {UNIT}"),),
    repaired_if="20.running",
)

_PATRONI_STARTED_AT = "$(systemctl show -P ExecMainStartTimestamp --timestamp=unix $patroni_unit | tr -d @)"
_RESTORED_AT = f"dpkg-query -W patroni | grep -q '\t$patroni_version[.]' && stat -c %Y {_INSTALLED_FILES}"


def _running_version(lab: Lab, node: str) -> str:
    return str(rest_api(lab, node)["patroni"]["version"])


def _explain_version(lab: Lab, answer: str) -> str | None:
    version = answer.rpartition(" ")[2]
    if _running_version(lab, "pg-1").startswith(f"{version}."):
        return tr("give all three parts of the version number")
    if f" {version}." in script_output(lab, "pg-1", "patroni --version") + ".":
        return tr("{version} is the version on disk", version=version)
    return None


@task(
    "members-updated",
    LazyText("All members run the new Patroni"),
    LazyText("Clients do not notice the restart of a replica, and the leader can be made a replica."),
    "systemctl daemon-reload; systemctl restart $patroni_unit; patronictl switchover",
)
def members_updated(lab: Lab) -> None:
    expect_replication(lab)
    if lab.patroni.config().get("pause"):
        raise NotDoneError(tr("the cluster is paused, which disables automatic failover"))
    prefix = f"{lab.topology.edition.patroni_version}."
    if nodes := ", ".join(node for node in lab.topology.postgres if _running_version(lab, node).startswith(prefix)):
        raise NotDoneError(tr("the Patroni process on {nodes} still runs the previous version", nodes=nodes))
    started_postgres = f'holds "select pg_postmaster_start_time() > to_timestamp({_PATRONI_STARTED_AT})"'
    if nodes := failing_nodes(lab, "postgres", started_postgres):
        raise NotDoneError(
            tr("Patroni on {nodes} was restarted without its PostgreSQL, as when failover is disabled", nodes=nodes)
        )


@task(
    "only-patroni-restarted",
    LazyText("The course's Patroni runs again, and PostgreSQL was not restarted"),
    LazyText("Every member must have entered maintenance mode before its Patroni stops."),
    "patronictl pause --wait; dpkg; systemctl restart $patroni_unit",
)
def only_patroni_restarted(lab: Lab) -> None:
    expect_replication(lab)
    times = script_outputs(lab, "postgres", _RESTORED_AT)
    first = min(filter(None, times.values()), default=None)
    kept_running = f'holds "select pg_postmaster_start_time() < to_timestamp({first})"'
    if first and (nodes := failing_nodes(lab, "postgres", kept_running)):
        raise NotDoneError(
            tr("PostgreSQL on {nodes} has restarted since the package was installed on the first node", nodes=nodes)
        )
    if nodes := ", ".join(node for node, time in times.items() if not time):
        raise NotDoneError(tr("the course's version of Patroni is not installed on {nodes}", nodes=nodes))
    if nodes := ", ".join(not_restarted(lab, "postgres", _INSTALLED_FILES)):
        raise NotDoneError(tr("Patroni has not been restarted since the installation, on {nodes}", nodes=nodes))


CHAPTER = ChapterSpec(
    "20",
    requires=("start.nodes", "start.healthy"),
    checks=(running, cluster_findings.alias("20.cluster"), home.alias("20.home")),
    leaves_no_trace=True,
    tasks=(
        question(
            "running-version",
            LazyText("Find the version that runs"),
            LookupTask("pg-1", lambda lab, node: [_running_version(lab, node)]),
            LazyText("Ask the running process for its version, not the program on disk."),
            "curl pg-1:8008/patroni",
            explain=_explain_version,
        ),
        members_updated,
        only_patroni_restarted,
    ),
    challenges=(
        Challenge(
            "closed-ticket",
            LazyText(
                "A security update is installed on all three PostgreSQL nodes. The "
                "vulnerability scanner still reports one of them."
            ),
            (NOT_RESTARTED,),
            ("20.running", "20.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "On each PostgreSQL node, compare Patroni's start time with its installation time in "
                    "/var/log/dpkg.log."
                ),
                problem=LazyText("Patroni on {node} was not restarted after its package was installed."),
                repair=LazyText(
                    "On {node}, run systemctl restart $patroni_unit. patronictl restart would restart only PostgreSQL."
                ),
            ),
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
