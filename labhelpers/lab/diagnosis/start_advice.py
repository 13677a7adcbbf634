"""Makes the advice to start a service depend on the order of starting (``start_plan``)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.diagnosis.node_reports import Runs
from labhelpers.lab.diagnosis.problem import Problem, joined, lsn_text
from labhelpers.lab.diagnosis.start_order import needs_start_order, read_sync_members
from labhelpers.lab.diagnosis.start_plan import first_to_start
from labhelpers.lab.diagnosis.wal_ends import CUT, WalEnds, read_wal_ends
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import Topology


def must_wait(lab: Lab, nodes: Runs) -> list[str]:
    """Return the members whose Patroni must not reach etcd before another member leads."""
    if not needs_start_order(lab, nodes):
        return []
    return _waiting(read_wal_ends(nodes, lab.topology), read_sync_members(lab))


def _waiting(ends: WalEnds, sync: Sequence[str]) -> list[str]:
    """A standby that must lead may need the votes of the other members of ``sync``."""
    first = first_to_start(ends, sync)
    voters = (
        [node for node in sync if ends.get(node) != CUT] if first and sync and ends.get(sync[0], CUT) == CUT else []
    )
    return [node for node in ends if node not in (*first, *voters)]


def with_start_order(problems: Sequence[Problem], lab: Lab, nodes: Runs) -> list[Problem]:
    """If the order of starting matters, name it first, and make every remedy that starts a service depend on it."""
    if not needs_start_order(lab, nodes):
        return list(problems)
    return ordered(problems, read_wal_ends(nodes, lab.topology), lab.topology, read_sync_members(lab))


def ordered(problems: Sequence[Problem], ends: WalEnds, topology: Topology, sync: Sequence[str] = ()) -> list[Problem]:
    """Return the problems with the order of starting that follows from the ends of the members' WAL."""
    first, others, heal = first_to_start(ends, sync), _waiting(ends, sync), command_hint("heal", topology.lab)
    if not others:
        return list(problems)

    def remedy_of(problem: Problem) -> str:
        if not problem.remedy or problem.kind == "no-leader-patroni":
            return ""
        if not problem.starts or (problem.starts == "patroni" and problem.node in ends.keys() - others):
            return problem.remedy
        if not first:
            return tr("first {heal}, which finds the member with the newest data", heal=heal)
        if problem.starts == "etcd":
            return tr("with Patroni stopped on {nodes}: {remedy}", nodes=joined(others), remedy=problem.remedy)
        return tr("only when {leader} is the leader: {remedy}", leader=" / ".join(first), remedy=problem.remedy)

    problems = [
        replace(problem, remedy=remedy_of(problem))
        for problem in problems
        if not (problem.kind == "second-primary" and [problem.node] == first)
    ]
    if not first or not (end := ends[first[0]]):
        return problems
    if end.accepts_writes:
        text = tr("it accepts writes without the leader key, and another leader would lose its commits")
    else:
        text = tr(
            "it has the newest data (timeline {timeline}, {position}), and another leader would lose commits",
            timeline=end.timeline,
            position=lsn_text(end.position),
        )
    remedy = tr(
        "start Patroni here first, and on {nodes} only when this one is the leader; {heal} does that",
        nodes=joined(others),
        heal=heal,
    )
    return [*(Problem("start-first", node, text, remedy=remedy, affects_clients=True) for node in first), *problems]
