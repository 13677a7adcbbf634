"""Declares chapter 91, on slow disks, packet loss and distance: at its end the cluster is as it was before."""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.course.chapters import ch11_synchronous_replication, ch14_failsafe_mode
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.shared_faults import dropped_packets
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance
from labhelpers.course.toolkit.check_helpers import all_running, on_cell
from labhelpers.course.toolkit.probes import rest_api
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.diagnosis.packet_loss import lossy_links, lost_pings
from labhelpers.lab.lab import Lab

TTL_SECONDS = 20
"""The lease that the chapter's first step sets."""


@check("91.links", title=LazyText("No packets are lost between the nodes"))
def links(lab: Lab) -> Findings:
    """Check with ``ping`` that no link between the nodes of etcd and PostgreSQL is lossy."""
    nodes = (*lab.topology.etcd, *lab.topology.postgres)
    yield from all_running(lab, nodes)
    for problem in lossy_links(lost_pings(lab.nodes, nodes, lab.topology)):
        yield Finding(
            problem.kind,
            problem.node or "",
            observed=problem.text,
            expected=tr("an answer to every ping"),
            hint=tr("Which node do the lossy links have in common?"),
            remedy=tr("Look for a firewall rule that drops some of the packets."),
            command=on_cell(problem.node or " ".join(nodes), "nft list ruleset"),
        )


@task(
    "survives-slow-etcd",
    LazyText("The leader can stay the primary while etcd does not answer"),
    LazyText("Chapter 14 has a setting with which the leader asks the other members instead."),
    "patronictl edit-config --force -s failsafe_…",
)
def survives_slow_etcd(lab: Lab) -> None:
    settings = Settings.from_config(lab.patroni.config())
    if settings.paused:
        raise NotDoneError(tr("the cluster is paused, so Patroni would not react to a failure"))
    if (ttl := settings.timing.ttl_seconds) > TTL_SECONDS:
        message = LazyText("a ttl of {ttl:g} s instead of {limit} s would delay every failover")
        raise NotDoneError(message.translate(ttl=ttl, limit=TTL_SECONDS))
    if not settings.failsafe:
        raise NotDoneError(tr("the leader would still demote itself once its requests to etcd have timed out"))
    for node in lab.topology.postgres:
        if set(rest_api(lab, node, "failsafe") or ()) != set(lab.topology.postgres):
            raise NotDoneError(tr("failsafe mode is on, but {node} does not list all three members yet", node=node))


def _not_the_disk(lab: Lab, answer: str) -> str | None:
    """Say what a message of etcd is about, unless it is the one that names the disk."""
    answer = answer.lower()
    if "fdatasync" in answer:
        return None
    if "slow disk" in answer:
        return tr("etcd's leader only guesses there; a slow member has measured the wait")
    if any(words in answer for words in ("took too long", "timed out", "leader", "election", "deadline")):
        return tr("that is an effect, which a slow network would have too")
    if "fsync" in answer:
        return tr("that is close, but etcd's message names a variant of that system call: copy it from the log")
    return tr("that is not the message in which a member reports how long it waited for its disk")


def _explain_wait_event(lab: Lab, answer: str) -> str | None:
    if answer == "io":
        return tr("that is the type of the wait event; its name is in the column wait_event")
    if answer == "walwrite":
        return tr("that session queues behind the process that waits for the disk")
    if answer == "clientread" or answer.endswith("main"):
        return tr("a process with that wait event is idle")
    return None


LOSSY_LINK = dropped_packets("numgen random mod 100 < 20", tables=("shaping", "qos", "trial"))
"""A replica loses a fifth of the packets from the other nodes."""

CHAPTER = ChapterSpec(
    "91",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(
        links,
        cluster_findings.alias("91.cluster"),
        home.alias("91.home"),
        ch14_failsafe_mode.settings.alias("91.failsafe"),
        ch11_synchronous_replication.settings.alias("91.replication"),
    ),
    leaves_no_trace=True,
    tasks=(
        question(
            "slow-disk-message",
            LazyText("Find the message in which etcd names its disk"),
            LookupTask("e1", "echo slow fdatasync"),
            LazyText("Only the slow members have it, at the level warn. It names a system call."),
            "journalctl -u etcd -o cat | grep -i sync",
            objection=_not_the_disk,
        ),
        survives_slow_etcd,
        question(
            "disk-wait-event",
            LazyText("Find the wait event of a commit that waits for the disk"),
            LookupTask("pg-1", "echo WalSync"),
            LazyText("pg_stat_activity says what each session waits for. Look for the type IO."),
            "select wait_event_type, wait_event, query from pg_stat_activity",
            explain=_explain_wait_event,
        ),
        ch11_synchronous_replication.synchronous,
    ),
    challenges=(
        Challenge(
            "slow-lane",
            LazyText(
                "{node} falls behind during every large import, while the other replica keeps up. Its disk and its "
                "processors are idle, and the list shows it as streaming."
            ),
            (LOSSY_LINK,),
            ("91.links", "91.cluster"),
            guidance=Guidance(
                hint=LazyText("From the leader, measure the link to each replica: ping -q -c 100 -i 0.01 {node}"),
                problem=LazyText("A firewall rule on {node} drops a fifth of the packets from the other nodes."),
                repair=LazyText("On {node}, remove the rule: nft delete table inet {table}"),
            ),
        ),
    ),
)
