"""Builds the repair instructions shown when a check finds an etcd problem.

**Invariant.** No remedy deletes working data. If the other etcd members form a running cluster, or one of them holds
Patroni's keys, only the member outside the cluster joins again, and the others keep their data.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from labhelpers.common.errors import EtcdUnreachableError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.toolkit.check_helpers import host_cell, on_cell, run_probes
from labhelpers.course.toolkit.finding import Finding
from labhelpers.lab.clients.etcd import EtcdMember
from labhelpers.lab.diagnosis import Problem, rejoin
from labhelpers.lab.diagnosis.etcd import DATA, SET_DATA_ASIDE
from labhelpers.lab.lab import Lab

RECLAIM_SPACE = """\
revision=$(etcdctl endpoint status -w json | jq '.[0].Status.header.revision')
etcdctl compact --physical $revision
etcdctl defrag --cluster
etcdctl alarm disarm"""


def rejoin_instructions(lab: Lab, node: str) -> tuple[str, str]:
    """Explain how to return an etcd member to the cluster of the other members.

    Returns:
        The instructions, and the cell to type.
    """
    holders = _nodes_with_keys(lab)
    others, members = _working_cluster(lab, node, holders)
    if others:
        text = LazyText(
            "The cluster of {others} works and keeps its data. Only {node} joins it again, as a new member."
        )
        return text.translate(others=", ".join(others), node=node), on_cell(
            node, rejoin(node, members, others, lab.topology)
        )
    if holders:
        text = LazyText(
            "Delete nothing: {listed} has the keys of Patroni's cluster. Start all three, then read their logs."
        )
        command = on_cell("etcd", "systemctl start --no-block etcd; journalctl -u etcd -n 20 --no-pager")
        return text.translate(listed=", ".join(holders)), command
    remedy = tr(
        "A member bootstraps only without data. Stop all three, move their data away, then start them together."
    )
    # A member that starts while another still runs finds the old cluster, so each step ends on all nodes first.
    steps = ("systemctl stop etcd", SET_DATA_ASIDE, "systemctl start --no-block etcd")
    nodes, ssh = " ".join(lab.topology.etcd), command_hint("ssh", lab.name)
    return remedy, host_cell("\n".join(f"for node in {nodes}; do {ssh} $node '{step}'; done" for step in steps))


def _nodes_with_keys(lab: Lab) -> list[str]:
    """Return the etcd nodes whose files contain Patroni's keys. This needs no running etcd and no quorum."""
    facts, _ = run_probes(lab, lab.topology.etcd, {"keys": f"grep -rqaF /{lab.topology.scope}/ {DATA}"})
    return [node for node, fact in facts.items() if fact.ok("keys")]


def _working_cluster(lab: Lab, node: str, holders: Iterable[str]) -> tuple[list[str], tuple[EtcdMember, ...]]:
    """Return the nodes and the members of the etcd cluster that works without ``node``.

    A cluster of one member counts only if it has Patroni's keys; otherwise it was created by mistake.
    """
    clusters: dict[str, list[str]] = {}
    members: dict[str, tuple[EtcdMember, ...]] = {}
    for other in lab.topology.etcd:
        try:
            status = lab.etcd.status(other)
            if other == node or not status.leader_id:
                continue
            members[status.cluster_id] = lab.etcd.members(via=other)
        except EtcdUnreachableError:
            continue
        clusters.setdefault(status.cluster_id, []).append(other)
    working = {
        cluster: nodes for cluster, nodes in clusters.items() if len(members[cluster]) > 1 or set(nodes) & set(holders)
    }
    if not working:
        return [], ()
    cluster = max(
        working, key=lambda cluster_id: (bool(set(working[cluster_id]) & set(holders)), len(working[cluster_id]))
    )
    return working[cluster], members[cluster]


def etcd_wide_findings(lab: Lab, problems: Iterable[Problem]) -> Iterator[Finding]:
    """Report the problems of etcd as a whole: it answers and has a quorum, but accepts no writes.

    Args:
        problems: The problems that the diagnosis found. Those of other kinds are skipped.
    """
    for problem in problems:
        if problem.kind not in _HINTS:
            continue
        hint, second, command = _HINTS[problem.kind]()
        node = lab.topology.etcd[0]
        yield Finding(
            problem.kind,
            node,
            observed=problem.text,
            expected=tr("etcd accepts writes"),
            hint=hint,
            remedy=second,
            command=on_cell(node, command),
        )


_HINTS = {
    "etcd-full": lambda: (
        tr("What does etcdctl alarm list say? See “space quota” in etcd's manual."),
        tr("Compact the old revisions, defragment, then disarm the alarm. No key loses its value."),
        RECLAIM_SPACE,
    ),
    "etcd-corrupt": lambda: (
        tr("What does etcdctl alarm list say, and of which member?"),
        tr("Compare the members' data hashes; the member that differs has to join the cluster again."),
        "etcdctl alarm list\netcdctl endpoint hashkv --cluster -w table",
    ),
    "etcd-auth": lambda: (
        tr("What does etcdctl get / say?"),
        tr("Turn authentication off. Replace PASSWORD by the password of etcd's root user."),
        "etcdctl --user root:PASSWORD auth disable",
    ),
}
