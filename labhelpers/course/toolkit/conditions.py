"""The conditions that several tasks share. Each raises ``NotDoneError`` unless it holds.

``nodes`` are names of nodes or groups, separated by spaces.
"""

from __future__ import annotations

from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.course.toolkit.check_helpers import leader_or_first
from labhelpers.course.toolkit.probes import rest_api
from labhelpers.course.toolkit.tasks import NotDoneError
from labhelpers.lab.lab import Lab


def expect_frozen(lab: Lab, nodes: str) -> None:
    """Expect that these nodes are frozen, and no others."""
    clauses = {
        "running": LazyText("{node} is still running"),
        "frozen": LazyText("{node} is frozen but should keep running (lxc-unfreeze thaws it)"),
    }
    other = LazyText("{node} is stopped instead of frozen (lxc-start starts it)")
    targets = lab.topology.expand(nodes.split())
    states = {node: lab.containers.state(node) for node in lab.topology.names}
    if wrong_nodes := [node for node, state in states.items() if (state == "frozen") != (node in targets)]:
        raise NotDoneError(", ".join(clauses.get(states[node], other).translate(node=node) for node in wrong_nodes))


def expect_leader(lab: Lab, node: str) -> None:
    """Expect that a member has the leader key, and that its PostgreSQL runs as the primary."""
    if (leader := lab.patroni.leader()) != node:
        raise NotDoneError(tr("{found} is the leader", found=leader) if leader else tr("there is no leader"))
    status = rest_api(lab, node)
    if (status.get("role"), status.get("state")) != ("primary", "running"):
        raise NotDoneError(tr("{node} has the leader key, but its PostgreSQL is not running as a primary", node=node))


def expect_streaming(lab: Lab, nodes: str) -> None:
    """Expect that each of these members reports that it streams."""
    for node in lab.topology.expand(nodes.split()):
        status = rest_api(lab, node)
        if (state := status.get("replication_state") or status.get("state")) != "streaming":
            role = status.get("role")
            raise NotDoneError(
                tr("{node} is not streaming (role: {role}, state: {state})", node=node, role=role, state=state)
            )


def expect_replication(lab: Lab, nodes: str = "postgres") -> None:
    """Expect a leader, whichever member that is, and that the others among these members stream."""
    leader = leader_or_first(lab)
    expect_leader(lab, leader)
    expect_streaming(lab, " ".join(node for node in lab.topology.expand(nodes.split()) if node != leader))


def expect_members(lab: Lab, nodes: str = "postgres") -> None:
    """Expect that each of these nodes finds them all among the cluster's members in the DCS."""
    names = lab.topology.expand(nodes.split())
    for node in names:
        members = {member["name"] for member in rest_api(lab, node, "cluster")["members"]}
        if missing := ", ".join(name for name in names if name not in members):
            raise NotDoneError(tr("the list of members on {node} lacks {missing}", node=node, missing=missing))


def expect_not_misplaced(lab: Lab, *names: str) -> None:
    """Expect that no such PostgreSQL parameter is only where Patroni ignores it in the dynamic configuration."""
    config = lab.patroni.config()
    for name in names:
        is_outside = any(name in section(config, *path) for path in ((), ("postgresql",), ("parameters",)))
        if is_outside and name not in section(config, "postgresql", "parameters"):
            raise NotDoneError(tr("Patroni ignores {name} outside postgresql.parameters (use -p, not -s)", name=name))
