"""Declares chapter 20, on rolling updates, after which each node runs the installed version of Patroni."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import PAUSED, UNIT
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell, output_lines
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import listing
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.rest_conditions import api, leads_or_streams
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
    injection=(Script("node", "dpkg --force-confold -i /var/cache/apt/archives/patroni_$patroni_version*.deb"),),
    repair=(Script("node", f"systemctl restart {UNIT}"),),
)

_RUNNING_VERSION = api("patroni", lambda status: [status["patroni"]["version"]])
_INSTALLED_AT = "to_timestamp($(stat -c %Y /var/lib/dpkg/info/patroni.list))"
_POSTGRES_KEPT_RUNNING = f'holds "select pg_postmaster_start_time() < {_INSTALLED_AT}"'
_PATRONI_WAS_RESTARTED = f'[ -z "$({_OUTDATED.format(unit=UNIT)})" ]'
_VERSIONS = listing(LazyText("the running versions of Patroni: {values}"), "postgres", _RUNNING_VERSION)


def _minor_version(lab: Lab, node: str) -> str | None:
    return next((version.rpartition(".")[0] for version in _RUNNING_VERSION(lab, node) or ()), None)


def _runs_course_patroni(lab: Lab, node: str) -> bool:
    return _minor_version(lab, node) == lab.topology.edition.patroni_version


def _runs_new_patroni(lab: Lab, node: str) -> bool:
    return _minor_version(lab, node) not in (None, lab.topology.edition.patroni_version)


def _explain_version(lab: Lab, answer: str) -> str | None:
    if answer in lab.nodes["pg-1"].try_run("patroni --version").stdout.split()[-1:]:
        return tr("{version} is the version on disk", version=answer)
    return None


def _observe_restarts(lab: Lab) -> str:
    restored = " ".join(node for node in lab.topology.postgres if _runs_course_patroni(lab, node))
    if restarted_nodes := on(restored, _POSTGRES_KEPT_RUNNING)(lab):
        return tr("PostgreSQL has stopped since the installation, on {nodes}", nodes=", ".join(restarted_nodes))
    if outdated_nodes := on(restored, _PATRONI_WAS_RESTARTED)(lab):
        return tr("Patroni has not been restarted since the installation, on {nodes}", nodes=", ".join(outdated_nodes))
    return _VERSIONS(lab)


CHAPTER = ChapterSpec(
    "20",
    requires=("start.nodes", "start.healthy"),
    checks=(running, cluster_findings.alias("20.cluster"), home.alias("20.home")),
    leaves_no_trace=True,
    tasks=(
        question(
            "running-version",
            LazyText("Find the version that runs"),
            LookupTask("pg-1", _RUNNING_VERSION),
            LazyText("Ask the running process for its version, not the program on disk."),
            "curl pg-1:8008/patroni",
            explain=_explain_version,
        ),
        task(
            "members-updated",
            LazyText("All members run the new Patroni"),
            on("postgres", _runs_new_patroni, leads_or_streams),
            LazyText("Clients do not notice the restart of a replica, and the leader can be made a replica."),
            "systemctl daemon-reload; systemctl restart $patroni_unit; patronictl switchover",
            observe=_VERSIONS,
        ),
        task(
            "only-patroni-restarted",
            LazyText("The course's Patroni runs again, and PostgreSQL was not restarted"),
            on(
                "postgres",
                _runs_course_patroni,
                _PATRONI_WAS_RESTARTED,
                _POSTGRES_KEPT_RUNNING,
                leads_or_streams,
            ),
            LazyText("Every member must have entered maintenance mode before its Patroni stops."),
            "patronictl pause --wait; dpkg; systemctl restart $patroni_unit",
            observe=_observe_restarts,
        ),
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
