"""Declares chapter 22, on etcd maintenance: etcd has no extra member, and the PostgreSQL cluster is healthy."""

from __future__ import annotations

import time

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.course.chapters import shared_tasks
from labhelpers.course.chapters.ch03_etcd import RESTARTS
from labhelpers.course.chapters.ch04_patroni.cluster_checks import cluster_findings
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.chapters.shared_faults import ETCD_MEMBERS, change_etcd_file
from labhelpers.course.toolkit import ChapterSpec, Finding, Findings, check
from labhelpers.course.toolkit.challenge import Challenge, Guidance, RepairableFault, Script
from labhelpers.course.toolkit.check_helpers import on_cell
from labhelpers.course.toolkit.conditions import expect_replication
from labhelpers.course.toolkit.misplaced import misplacement
from labhelpers.course.toolkit.probes import failing_nodes, file_text, not_restarted, rest_api
from labhelpers.course.toolkit.tasks import NotDoneError, task
from labhelpers.lab.diagnosis.divergence import leader_history
from labhelpers.lab.lab import Lab


@check("22.members", title=LazyText("etcd has no member besides the three etcd nodes"))
def members(lab: Lab) -> Findings:
    """Check that every etcd member is one of the three etcd nodes."""
    node = lab.topology.etcd[0]
    for member in lab.etcd.members():
        if member.name not in lab.topology.etcd:
            yield Finding(
                "member-too-many",
                node,
                observed=tr("the member {id} is none of the etcd nodes", id=member.id),
                expected=", ".join(lab.topology.etcd),
                hint=tr("How many members does etcd list, and how many are a majority?"),
                remedy=tr("Remove the member that was added but never started."),
                command=on_cell(node, f"etcdctl member remove {member.id}"),
            )


FOURTH_ETCD_MEMBER = RepairableFault(
    causes=("etcd",),
    draws={"port": ("2380", "2382", "12380")},
    injection=(Script("e1", "until etcdctl member add e4 --peer-urls=http://backup:$port; do sleep 1; done"),),
    repair=(Script("e1", "etcdctl member remove $(etcdctl member list | grep unstarted | cut -d , -f 1)"),),
)
"""A fourth etcd member was added but never started, so a majority needs all three others."""

NO_COMPACTION = RepairableFault(
    causes=("etcd",),
    draws={"node": ETCD_MEMBERS},
    injection=change_etcd_file("sed -i '/^ETCD_AUTO_COMPACTION/d' $f"),
    repair=change_etcd_file("echo ETCD_AUTO_COMPACTION_RETENTION=1h >>$f"),
)

_ETCD_ACCESS = {"password": "dcs-pass", "protocol": "https", "cacert": "/etc/patroni/etcd.pem"}
_BOOTSTRAPPED_AFTER_EDIT = """created=$(stat -c %W /var/lib/etcd/default/member)  # 0 if the file system cannot tell
[ $created = 0 ] || [ $created -ge $(stat -c %Y /etc/default/etcd) ]"""
_SAW_ANOTHER_ETCD = """invocation=$(systemctl show -P InvocationID $patroni_unit)
journalctl -q _SYSTEMD_INVOCATION_ID=$invocation | grep -E 'Old known term|Cluster ID changed'"""


def _reads_etcd(lab: Lab, node: str) -> bool:
    last_seen: float = (lab.patroni.node_status(node) or {}).get("dcs_last_seen", 0)
    return time.time() - last_seen < 10  # the nodes have this machine's clock


def _expect_one_etcd_cluster(lab: Lab) -> None:
    if nodes := failing_nodes(lab, "etcd", "etcdctl --command-timeout ${TIME_FACTOR}s endpoint health"):
        raise NotDoneError(tr("etcd on {nodes} is stopped, or is not part of a quorum", nodes=nodes))
    if len({lab.etcd.status(node).cluster_id for node in lab.topology.etcd}) > 1:
        raise NotDoneError(tr("the etcd nodes have different cluster IDs, so they form separate clusters"))


def _expect_cluster(lab: Lab, *names: str) -> None:
    """Expect that these members read etcd, and are a leader and its streaming replicas."""
    if nodes := failing_nodes(lab, " ".join(names), "! ended $patroni_unit"):
        raise NotDoneError(tr("Patroni on {nodes} is stopped", nodes=nodes))
    if nodes := ", ".join(node for node in names if not _reads_etcd(lab, node)):
        raise NotDoneError(tr("Patroni on {nodes} does not reach etcd, or rejects it; its log says why", nodes=nodes))
    expect_replication(lab, " ".join(names))
    for node in names:  # in an empty DCS, this fails until one HA loop cycle after the election (ha.py)
        rest_api(lab, node, "config")


@task(
    "etcd-member-replaced",
    LazyText("Three healthy etcd members form one cluster"),
    LazyText("Send the commands to e1. When you add the member, etcdctl prints the settings that e3 needs."),
    "etcdctl member list, remove, add --peer-urls=…; journalctl -u etcd",
)
def etcd_member_replaced(lab: Lab) -> None:
    etcd_members = lab.etcd.members()
    if urls := ", ".join(url for member in etcd_members if not member.name for url in member.peer_urls):
        raise NotDoneError(
            tr("a member with the peer URL {urls} has been added, but its etcd has not joined", urls=urls)
        )
    if any(member.is_learner for member in etcd_members):
        raise NotDoneError(tr("the new member is a learner, which does not vote until etcdctl member promote"))
    if (names := sorted(member.name for member in etcd_members)) != sorted(lab.topology.etcd):
        raise NotDoneError(tr("etcd lists the members {names} instead of e1, e2, e3", names=", ".join(names)))
    _expect_one_etcd_cluster(lab)


@task(
    "etcd-accepted",
    LazyText("pg-2 and pg-3 are a leader and a streaming replica"),
    LazyText("Patroni forgets the old Raft term when etcd's cluster ID changes. When is that ID computed?"),
    "ETCD_INITIAL_CLUSTER_TOKEN, /etc/default/etcd, /var/lib/etcd/default/member",
)
def etcd_accepted(lab: Lab) -> None:
    if failing_nodes(lab, "pg-1", "ended $patroni_unit"):
        raise NotDoneError(tr("Patroni on pg-1 has been started, although that member lacked the latest commits"))
    _expect_one_etcd_cluster(lab)
    if not _reads_etcd(lab, "pg-2") and (nodes := failing_nodes(lab, "etcd", _BOOTSTRAPPED_AFTER_EDIT)):
        raise NotDoneError(
            tr(
                "on {nodes}, etcd has kept its data since /etc/default/etcd was changed, so its cluster ID is the same",
                nodes=nodes,
            )
        )
    _expect_cluster(lab, "pg-2", "pg-3")
    if nodes := failing_nodes(lab, "pg-2 pg-3", _SAW_ANOTHER_ETCD):
        raise NotDoneError(
            tr("Patroni on {nodes} has been restarted; to try again, recreate etcd while it runs", nodes=nodes)
        )


@task(
    "cluster-back",
    LazyText("A leader and two streaming replicas"),
    LazyText("Compare the WAL positions, and start Patroni on the most advanced member first, alone."),
    "systemctl start $patroni_unit; curl NODE:8008/primary",
)
def cluster_back(lab: Lab) -> None:
    # An outdated member that is promoted reuses a timeline's number. The others then stream, but cannot replay its WAL.
    if (leader := lab.patroni.known_leader()) and (timeline := rest_api(lab, leader).get("timeline")):
        histories = {node: leader_history(lab.nodes, node, timeline, lab.topology) for node in lab.topology.postgres}
        nodes = ", ".join(node for node, history in histories.items() if history and history != histories[leader])
        if nodes and histories[leader]:
            raise NotDoneError(
                tr(
                    "the leader lacks commits that exist on {nodes}, and a member that has them cannot follow it. Save "
                    "them first: stop Patroni there, and copy the data with cp -a {path} /root. Only then start "
                    "Patroni again and use patronictl reinit, which erases those commits from the member",
                    nodes=nodes,
                    path=lab.topology.data_directory,
                )
            )
    _expect_cluster(lab, *lab.topology.postgres)


@task(
    "dcs-secured",
    LazyText("Patroni reaches etcd with TLS and a password"),
    LazyText("The section etcd3 needs username, password, protocol and cacert. Then restart Patroni."),
    "systemctl restart $patroni_unit; journalctl -u $patroni_unit",
)
def dcs_secured(lab: Lab) -> None:
    # Patroni always verifies the certificate, so it is enough that it reaches an etcd with TLS.
    if nodes := failing_nodes(lab, "etcd", "! curl -sf -m 2 http://$(hostname -I | xargs):2379/version"):
        raise NotDoneError(tr("etcd on {nodes} accepts clients without TLS", nodes=nodes))
    if failing_nodes(lab, "e1", "! etcdctl --command-timeout ${TIME_FACTOR}s get /"):
        raise NotDoneError(tr("etcd accepts clients without a password"))
    # Neither program reports who is logged in. Patroni keeps the user that its file named when it started.
    for node in lab.topology.postgres:
        document, error = read_yaml(file_text(lab, node, "$patroni_config"))
        if error:
            raise NotDoneError(tr("Patroni's file on {node} is not valid YAML: {error}", node=node, error=error))
        settings = section(document, "etcd3")
        missing = [f"etcd3.{key}" for key in ("username", *_ETCD_ACCESS) if key not in settings]
        if problem := misplacement(document, *missing, besides="postgresql.authentication"):
            raise NotDoneError(tr("on {node}, {problem}", node=node, problem=problem))
        if (user := settings.get("username", tr("not set"))) != "patroni":
            raise NotDoneError(
                tr("on {node}, the username for etcd is {user}; it should be patroni", node=node, user=user)
            )
        keys = ", ".join(key for key, value in _ETCD_ACCESS.items() if settings.get(key) != value)
        if keys and not _reads_etcd(lab, node):
            raise NotDoneError(
                tr("{node} does not reach etcd; missing or wrong in its section etcd3: {keys}", node=node, keys=keys)
            )
    if nodes := ", ".join(not_restarted(lab, "postgres", "$patroni_config")):
        raise NotDoneError(
            tr("Patroni on {nodes} was started before its file changed, and a reload is not enough", nodes=nodes)
        )
    _expect_cluster(lab, *lab.topology.postgres)


CHAPTER = ChapterSpec(
    "22",
    requires=("start.nodes", "start.healthy"),
    checks=(members, cluster_findings.alias("22.cluster")),
    leaves_no_trace=True,
    tasks=(etcd_member_replaced, etcd_accepted, cluster_back, shared_tasks.paused, dcs_secured),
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
            needs=("03",),
        ),
    ),
)
