"""Declares chapter 22, on etcd maintenance: etcd has no extra member, and the PostgreSQL cluster is healthy."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch03_etcd import RESTARTS
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.shared_faults import ETCD_MEMBERS, change_etcd_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell
from labhelpers.course.toolkit.legacy import on, task
from labhelpers.course.toolkit.observations import MEMBER_ROLES, listing
from labhelpers.course.toolkit.rest_conditions import LEADS, STREAMS, THREE_MEMBERS, api
from labhelpers.lab.diagnosis.divergence import leader_history
from labhelpers.lab.lab import Lab


@check("22.members", title=LazyText("etcd has no member besides the three etcd nodes"))
def members(lab: Lab) -> Findings:
    """Check that every etcd member is one of the three etcd nodes."""
    node = lab.topology.etcd[0]
    for member in lab.etcd.members():
        if member.name not in lab.topology.etcd:
            observed = tr("the member {id} is none of the etcd nodes", id=member.id)
            hint = tr("How many members does etcd list, and how many are a majority?")
            remedy = tr("Remove the member that was added but never started.")
            command = on_cell(node, f"etcdctl member remove {member.id}")
            yield Finding("member-too-many", node, observed, ", ".join(lab.topology.etcd), hint, remedy, command)


FOURTH_ETCD_MEMBER = RepairableFault(
    cause="etcd",
    draws={"port": ("2380", "2382", "12380")},
    injection=(Script("e1", "until etcdctl member add e4 --peer-urls=http://backup:$port; do sleep 1; done"),),
    repair=(Script("e1", "etcdctl member remove $(etcdctl member list | grep unstarted | cut -d , -f 1)"),),
)
"""A fourth etcd member was added but never started, so a majority needs all three others."""

NO_COMPACTION = RepairableFault(
    cause="etcd",
    draws={"node": ETCD_MEMBERS},
    injection=change_etcd_file("sed -i '/^ETCD_AUTO_COMPACTION/d' $f"),
    repair=change_etcd_file("echo ETCD_AUTO_COMPACTION_RETENTION=1h >>$f"),
)


def _seconds_without_dcs(status: Mapping[str, Any]) -> float:
    return time.time() - status["dcs_last_seen"]  # the nodes have this machine's clock


_SEES_LEADER = api("patroni", lambda status: not status.get("cluster_unlocked") and _seconds_without_dcs(status) < 10)
_SEES_CONFIGURATION = api("config")
"""In an empty DCS, the leader writes the configuration one HA loop cycle after it has taken the leader key (ha.py)."""
_VERIFIES_ETCD = """\
python3 -c 'import sys, yaml
etcd = yaml.safe_load(sys.stdin)["etcd3"]
sys.exit(etcd.get("protocol") != "https" or not etcd.get("cacert"))' <$patroni_config"""
_ETCD_WITHOUT_TLS = on("e1", "etcdctl --user root:root-pass member list | grep https://")
"""Patroni always verifies etcd's certificate, so reaching an etcd with TLS proves that its settings are right."""
_DCS_SILENCE = listing(
    LazyText("seconds since Patroni last reached etcd: {values}"),
    "postgres",
    api("patroni", lambda status: [round(_seconds_without_dcs(status))]),
)


def _observe_dcs_access(lab: Lab) -> str:
    if nodes := on("postgres", _VERIFIES_ETCD)(lab):
        return tr("the file on {nodes} does not make Patroni use TLS and verify etcd", nodes=", ".join(nodes))
    return _DCS_SILENCE(lab)


def _leads_or_follows(lab: Lab, node: str) -> object:
    """Return a true value for the leader, or for a streaming replica that sees a leader key in etcd."""
    return LEADS(lab, node) or (STREAMS(lab, node) and _SEES_LEADER(lab, node))


def _observe_etcd_members(lab: Lab) -> str:
    listed = lab.etcd.members()
    if any(not member.name for member in listed):
        return tr("a member has been added, but its etcd has not joined the cluster")
    if any(member.is_learner for member in listed):
        return tr("the new member is a learner, which does not vote until etcdctl member promote")
    names = ", ".join(sorted(member.name for member in listed))
    unhealthy = ", ".join(on("etcd", "etcdctl --command-timeout 1s endpoint health")(lab))
    return tr("etcd lists the members {names}; not healthy: {nodes}", names=names, nodes=unhealthy or "—")


def _has_other_history(lab: Lab, node: str) -> bool:
    """Return whether a member has a timeline with the number of the leader's, but with another origin.

    An outdated member that is promoted reuses a timeline's number. The others then report that they stream, although
    they cannot replay its WAL.
    """
    leader = next((name for name in lab.topology.postgres if LEADS(lab, name)), None)
    if leader is None or not (timeline := api("patroni", lambda status: status["timeline"])(lab, leader)):
        return False
    own, leaders = (leader_history(lab.nodes, name, timeline, lab.topology) for name in (node, leader))
    return bool(own and leaders) and own != leaders


def _observe_recovery(lab: Lab) -> str:
    if nodes := [node for node in lab.topology.postgres if _has_other_history(lab, node)]:
        return tr(
            "the leader lacks commits that exist on {nodes}. A member that has them cannot follow it; once its "
            "Patroni runs, patronictl reinit rebuilds it, and discards those commits",
            nodes=", ".join(nodes),
        )
    return MEMBER_ROLES(lab)


CHAPTER = ChapterSpec(
    "22",
    requires=("start.nodes", "start.healthy"),
    checks=(members, cluster_findings.alias("22.cluster")),
    leaves_no_trace=True,
    tasks=(
        task(
            "etcd-member-replaced",
            LazyText("Three healthy etcd members form one cluster"),
            on(
                "etcd", "[ \"$(etcdctl member list | grep -c ', started,')\" = 3 ] && etcdctl endpoint health --cluster"
            ),
            LazyText("Send the commands to e1. When you add the member, etcdctl prints the settings that e3 needs."),
            "etcdctl member list, remove, add --peer-urls=…; journalctl -u etcd",
            observe=_observe_etcd_members,
        ),
        task(
            "etcd-accepted",
            LazyText("pg-2 and pg-3 are a leader and a streaming replica"),
            on("pg-2 pg-3", _leads_or_follows, _SEES_CONFIGURATION),
            LazyText("Patroni forgets the old Raft term when etcd's cluster ID changes. When is that ID computed?"),
            "ETCD_INITIAL_CLUSTER_TOKEN, /etc/default/etcd, /var/lib/etcd/default/member",
            observe=MEMBER_ROLES,
        ),
        task(
            "cluster-back",
            LazyText("A leader and two streaming replicas"),
            on("postgres", _leads_or_follows, _SEES_CONFIGURATION, lambda lab, node: not _has_other_history(lab, node)),
            LazyText("Compare the WAL positions, and start Patroni on the most advanced member first, alone."),
            "systemctl start $patroni_unit; curl NODE:8008/primary",
            observe=_observe_recovery,
        ),
        shared_tasks.paused,
        task(
            "dcs-secured",
            LazyText("Patroni reaches etcd with TLS and a password"),
            on(
                "postgres",
                api("patroni", lambda status: _seconds_without_dcs(status) < 8),
                lambda lab, _: not _ETCD_WITHOUT_TLS(lab),
                THREE_MEMBERS,
            ),
            LazyText("The section etcd3 needs username, password, protocol and cacert. Then restart Patroni."),
            "systemctl restart $patroni_unit; journalctl -u $patroni_unit",
            observe=_observe_dcs_access,
        ),
    ),
    challenges=(
        Challenge(
            "fourth-chair",
            LazyText(
                "Somebody began to replace an etcd member, then gave up. All three are healthy, yet etcd no longer "
                "survives the loss of one."
            ),
            (FOURTH_ETCD_MEMBER,),
            ("22.members", "22.cluster"),
            RESTARTS,
            guidance=Guidance(
                hint=LazyText("On an etcd member, count the lines of etcdctl member list."),
                problem=LazyText("A fourth etcd member was added and never started, so the quorum is three."),
                repair=LazyText("Remove the unstarted member with etcdctl member remove and its ID."),
            ),
        ),
        Challenge(
            "six-months",
            LazyText(
                "An etcd member was reinstalled from outdated instructions. Whenever it is etcd's leader, etcd's "
                "database keeps growing."
            ),
            (NO_COMPACTION,),
            ("03.compaction", "22.cluster"),
            RESTARTS,
            guidance=Guidance(
                hint=LazyText("Compare /etc/default/etcd on the three etcd members."),
                problem=LazyText("etcd on {node} has no automatic compaction."),
                repair=LazyText(
                    "On {node}, add ETCD_AUTO_COMPACTION_RETENTION=1h to /etc/default/etcd, then restart etcd."
                ),
            ),
        ),
    ),
)
