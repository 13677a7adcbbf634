"""Declares chapter 13, on network partitions: at its end all links work, and the cluster is as it was before."""

from __future__ import annotations

import re

from labhelpers.common.i18n import LazyText, tr
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch07_failover import home
from labhelpers.course.chapters.ch11_synchronous_replication import settings
from labhelpers.course.chapters.shared_faults import ETCD_MEMBERS, dropped_packets
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.case_study import AcceptanceTest, CaseStudy, isolated_leader
from labhelpers.course.toolkit.challenge import A_REPLICA, Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell, output_lines, probe
from labhelpers.course.toolkit.questions import LookupTask, question
from labhelpers.lab.lab import Lab

_TIME_OF_DAY = re.compile(r"\d\d:\d\d:\d\d")
_UNREACHABLE = """\
for way in {ways}; do
  timeout $((2 * TIME_FACTOR)) bash -c "</dev/tcp/${{way%:*}}/${{way#*:}}" || echo $way &
done
wait"""


@check("13.network", title=LazyText("Every PostgreSQL node reaches etcd and the other PostgreSQL nodes"))
def network(lab: Lab) -> Findings:
    """Check that every PostgreSQL node can connect to etcd, and to PostgreSQL and Patroni on each node."""
    # Neither Patroni nor etcd reports a single blocked link, so each node tries each endpoint itself.
    endpoints = [f"{node}:2379" for node in lab.topology.etcd]
    endpoints += [f"{node}:{port}" for node in lab.topology.postgres for port in (5432, 8008)]
    facts = yield from probe(lab, lab.topology.postgres, unreachable=_UNREACHABLE.format(ways=" ".join(endpoints)))
    for node, fact in facts.items():
        for endpoint in sorted(fact["unreachable"].split()):
            other = endpoint.partition(":")[0]
            yield Finding(
                "unreachable",
                node,
                observed=tr("{way} does not answer this node", way=endpoint),
                expected=tr("{way} answers", way=endpoint),
                hint=tr("Does {way} answer other nodes? Then the service runs, and the link is down.", way=endpoint),
                remedy=tr("Look at both ends: at the routes of this node, and at the firewalls."),
                command=on_cell(f"{node} {other}" if node != other else node, "ip route\nnft list ruleset"),
            )


ONE_ETCD_MEMBER_LEFT = RepairableFault(
    causes=("network",),
    draws={"node": A_REPLICA, "etcd_member": ETCD_MEMBERS},
    injection=(
        Script("node", """\
for name in e1 e2 e3; do
  [ $name = $etcd_member ] || ip route replace blackhole $(getent hosts $name | cut -d ' ' -f 1)
done"""),
    ),
    repair=(Script("node", "ip route flush type blackhole"),),
)  # fmt: skip
"""A replica reaches only one etcd member."""

CLOSED_API = dropped_packets("tcp dport 8008", tables=("hardening", "baseline", "audit"))
"""The other members cannot query a replica's REST API for its lag, so they reject it as a candidate."""


def _demotion_time(lab: Lab, _node: str = "") -> list[str]:
    """Return the time of day of the latest demotion on any node; nothing if no log has one."""
    script = f"journalctl -qu {lab.topology.patroni_unit} -o cat | grep 'Demoting self' | tail -n 1"
    log_lines = sorted(line for _, line in output_lines(lab, lab.topology.postgres, script))  # they begin with the date
    return _TIME_OF_DAY.findall(log_lines[-1])[:1] if log_lines else []


def _explain_time(lab: Lab, answer: str) -> str:
    time_of_day = _TIME_OF_DAY.search(answer)
    if time_of_day is None:
        return tr("the answer is a time in the form HH:MM:SS")
    if [time_of_day[0]] < _demotion_time(lab):
        return tr("{time} is before the old leader's decision", time=time_of_day[0])
    return tr("at {time}, the old leader had already begun to stop its primary", time=time_of_day[0])


def _unreachable_etcd_members(lab: Lab, _node: str) -> list[str]:
    script = _UNREACHABLE.format(ways=" ".join(f"{node}:2379" for node in lab.topology.etcd))
    return [endpoint.partition(":")[0] for _, endpoint in output_lines(lab, lab.topology.postgres, script)]


def _explain_member(lab: Lab, answer: str) -> str:
    if answer in lab.topology.etcd:
        return tr("all three PostgreSQL nodes reach {member}", member=answer)
    return tr("the answer is one of {members}", members=", ".join(lab.topology.etcd))


CHAPTER = ChapterSpec(
    "13",
    opens_panel=True,
    requires=("start.nodes", "start.healthy", "start.rewind"),
    checks=(network, cluster_findings.alias("13.cluster"), home.alias("13.home"), settings.alias("13.settings")),
    leaves_no_trace=True,
    tasks=(
        question(
            "partition-demotion-time",
            LazyText("Find the time at which the old leader gave up its role"),
            LookupTask("pg-1", _demotion_time),
            LazyText("Read the log of the node that was the leader before the partition. Patroni calls it demoting."),
            "journalctl -u $patroni_unit -o cat | grep -i …",
            explain=_explain_time,
        ),
        question(
            "unreachable-etcd-member",
            LazyText("Find the etcd member that one node cannot reach"),
            LookupTask("pg-1", _unreachable_etcd_members),
            LazyText("A link has two ends: try each etcd member from each PostgreSQL node."),
            "curl -m 2 http://…:2379/health",
            explain=_explain_member,
        ),
    ),
    challenges=(
        Challenge(
            "nobody-else-noticed",
            LazyText(
                "When {etcd_member} was rebooted last night, all went on as usual, except that {node} was missing from "
                "the cluster's list until {etcd_member} was back. This morning the list is complete."
            ),
            (ONE_ETCD_MEMBER_LEFT,),
            ("13.network", "13.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "From {node}, try to reach each etcd member, for example with curl http://e1:2379/health."
                ),
                problem=LazyText("{node} has blackhole routes to every etcd member except {etcd_member}."),
                repair=LazyText("On {node}, remove the routes: ip route flush type blackhole"),
            ),
        ),
        Challenge(
            "second-choice",
            LazyText(
                "{node} streams without delay, and the list shows it in perfect health. But every switchover to it is "
                "refused, and the other replica is accepted."
            ),
            (CLOSED_API,),
            ("13.network", "13.cluster"),
            guidance=Guidance(
                hint=LazyText(
                    "From the leader, try to reach the REST API of {node}: curl -m 3 http://{node}:8008/patroni"
                ),
                problem=LazyText("A firewall rule on {node} drops the other nodes' connections to port 8008."),
                repair=LazyText("On {node}, remove the rule: nft delete table inet {table}"),
            ),
        ),
    ),
    case_study=CaseStudy(
        LazyText(
            "Our network fails in every way. Even if the leader and any one replica are cut off together, no "
            "order may be lost, and we must sell again within 50 seconds."
        ),
        may_lose=False,
        always=(AcceptanceTest("partition", 50, "{leader},{replica} {other},etcd,backup", 60.0),),
        drawn=(
            isolated_leader(50),
            AcceptanceTest("primary-cut-from-etcd", 50, shows_within=45),
            AcceptanceTest("etcd-leader-lost", 50),
        ),
    ),
)
