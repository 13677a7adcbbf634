"""Declares chapter 14, on DCS failsafe mode: at its end pg-1 leads and accepts writes, and failsafe mode is off."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import HOME, home
from labhelpers.course.chapters.shared_faults import PROTECTED_API
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import AcceptanceTest, CaseStudy, acceptance_tests
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, edit_config
from labhelpers.course.toolkit.check_helpers import accepts_writes, postgres_cell
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.lab.lab import Lab


@check("14.writer", title=LazyText("One PostgreSQL node accepts writes, and it is the leader"))
def writer(lab: Lab) -> Findings:
    """Check that exactly one PostgreSQL node accepts writes, as the leader. Ignore nodes that do not answer."""
    states = lab.containers.states()
    writable = [node for node in lab.topology.postgres if states.get(node) == "running" and accepts_writes(lab, node)]
    if not writable:
        key, observed = "no-writer", tr("no PostgreSQL node accepts writes")
        if sum(states.get(node) == "running" for node in lab.topology.etcd) == 1:
            observed = tr("no PostgreSQL node accepts writes, and one etcd member alone has no quorum")
    elif len(writable) > 1:
        key, observed = "several-writers", tr("several nodes accept writes: {nodes}", nodes=", ".join(writable))
    elif not lab.etcd.has_quorum():  # failsafe mode also adopts a PostgreSQL that was promoted by hand
        key, observed = "no-quorum", tr("{node} accepts writes without a leader key from etcd", node=writable[0])
    elif not lab.patroni.node_status(writable[0], timeout=3) or lab.patroni.leader() != writable[0]:
        key = "writer-not-leader"
        observed = tr("{node} accepts writes, but its Patroni does not report it as the leader", node=writable[0])
    else:
        return
    yield Finding(
        key,
        " ".join(writable or lab.topology.postgres),
        observed=observed,
        expected=tr("one PostgreSQL node, the leader"),
        hint=tr("What does Patroni need before it may promote a PostgreSQL?"),
        remedy=tr("Patroni needs the leader key. Does etcd have a quorum to grant it?"),
        command=command_hint("status", lab.topology.lab),
    )


@check("14.settings", title=LazyText("Failsafe mode is off, as before"))
def settings(lab: Lab) -> Findings:
    """Check that ``failsafe_mode`` is off."""
    if Settings.from_config(lab.patroni.config()).failsafe:
        yield Finding(
            "failsafe-left",
            HOME,
            observed="failsafe_mode: true",
            expected=tr("failsafe_mode off"),
            hint=tr("Which line of patronictl show-config is new?"),
            remedy=tr("Remove failsafe_mode with patronictl edit-config."),
            command=postgres_cell(HOME, "patronictl edit-config --force -s failsafe_mode=null"),
        )


FAILSAFE = RepairableFault(
    causes=("configuration", "patroni"),
    draws={"setting": ("true", "on", "yes")},
    injection=(edit_config("failsafe_mode=$setting"),),
    repair=(edit_config("failsafe_mode=null"),),
    repaired_if="14.settings",
)
"""Failsafe mode is on: a leader that loses the DCS stays primary as long as every member acknowledges it."""

_LOGGED_TIMEOUT = (
    r"log | grep -oP 'Request failed to pg-3.*timeout=\K[0-9.]+' | tail -n 1 | LC_ALL=C xargs -r printf %.0f"
)
"""A script that prints the timeout of the leader's last failed call to pg-3, in whole seconds."""


def _explain_field(lab: Lab, answer: str) -> str | None:
    if answer in ("role", "state", "timeline"):
        return tr("{field} has the same value on a leader that reaches etcd", field=answer)
    if answer in ("dcs_last_seen", "cluster_unlocked"):
        return tr("{field} looks the same on a leader that has lost etcd and demoted itself", field=answer)
    return None


CHAPTER = ChapterSpec(
    "14",
    opens_panel=True,
    requires=("start.nodes", "start.healthy"),
    checks=(writer, cluster_findings.alias("14.cluster"), home.alias("14.home"), settings),
    leaves_no_trace=True,
    tasks=(
        shared_tasks.dcs_frozen,
        question(
            "failsafe-timeout",
            LazyText("Find how many seconds the leader waits for a member"),
            LookupTask("pg-1", _LOGGED_TIMEOUT),
            LazyText("The leader logged its failed call to pg-3 just before it demoted itself."),
            "journalctl -u $patroni_unit -o cat | grep pg-3",
            explain=lambda lab, answer: tr("the call to pg-3 had another timeout; those for port 2379 concern etcd"),
        ),
        question(
            "failsafe-field",
            LazyText("Find the REST API field that shows failsafe mode in action"),
            # The field itself disappears when the partition ends.
            LookupTask("pg-1", "log | grep -q 'failsafe mode is enabled' && echo failsafe_mode_is_active"),
            LazyText("Ask the REST API of the primary, and look for a field that a healthy leader does not report."),
            "curl -s http://pg-1:8008/patroni | jq",
            explain=_explain_field,
        ),
    ),
    challenges=(
        Challenge(
            "monthly-drill",
            LazyText(
                "Each month somebody cuts the leader off from the etcd members, and a replica takes over. This month "
                "nobody took over, and the application noticed nothing."
            ),
            (FAILSAFE,),
            ("14.settings", "14.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "In patronictl show-config, look for a setting that lets the leader continue without the DCS."
                ),
                problem=LazyText(
                    "failsafe_mode is on, so a leader that loses etcd stays the primary while it reaches all other "
                    "members."
                ),
                repair=LazyText(
                    "The drill expects a failover, so turn the mode off: patronictl edit-config -s failsafe_mode=null"
                ),
            ),
        ),
        Challenge(
            "long-weekend",
            LazyText(
                "A colleague changed two settings, so that the application could write over a weekend without etcd. "
                "On Saturday it could not, and now both changes have to be undone."
            ),
            (PROTECTED_API, FAILSAFE),
            ("14.settings", "14.cluster"),
            needs=("26",),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "Another team runs etcd, and it is often away for a minute. Neither that nor a crash of "
            "PostgreSQL may stop us for more than twenty seconds."
        ),
        may_lose=False,
        always=(AcceptanceTest("dcs-lost", 20, shows_within=60), AcceptanceTest("postgres-crash", 20)),
        drawn=acceptance_tests(20, "dcs-majority-lost", "primary-cut-from-etcd", shows_within=60),
        needs=("04.client",),
    ),
)
