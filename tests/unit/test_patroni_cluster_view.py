"""Whose answer is believed when the members see different clusters."""

from __future__ import annotations

from typing import Any

import httpx
import pytest

from labhelpers.common.errors import PatroniRefusedError, PatroniUnreachableError
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.nodes.topology import load_topology


class CutCluster(Patroni):
    """``seen``: the leader that each node reads in the DCS; the configuration and the history there name it, too. As
    Patroni does, a node tells those two from what it last ``read``, and reads only when asked for the cluster.
    ``roles``: what the nodes say of themselves; one in capitals is stopping. ``scopes``: the other clusters that nodes
    run."""

    def __init__(self, seen: dict[str, str], roles: dict[str, str]) -> None:
        super().__init__(load_topology("test-unit"))
        self.seen, self.roles = seen, roles
        self.scopes: dict[str, str] = {}
        self.read: dict[str, str] = {}

    def _request(self, method: str, node: str, path: str, *_: Any) -> httpx.Response:
        if node not in self.seen:
            raise PatroniUnreachableError(node, "no answer")
        if self.seen[node] == "refused":
            raise PatroniRefusedError(node, "401")
        if path == "config":
            return httpx.Response(200, json={"written under": self.read[node]})
        if path == "history":
            return httpx.Response(200, json=[[1, 4096, "no recovery target specified", None, self.read[node]]])
        self.read[node] = self.seen[node]
        members = [
            {"name": name, "role": "leader" if name == self.seen[node] else "replica", "state": "running"}
            for name in self._topology.postgres
        ]
        return httpx.Response(200, json={"scope": self.scopes.get(node, self.scope), "members": members})

    def node_status(self, node: str, timeout: float = 1) -> dict[str, Any] | None:
        if node not in self.roles:
            return None
        role, scope = self.roles[node], self.scopes.get(node, self.scope)
        return {
            "role": role.lower(), "state": "stopping" if role.isupper() else "running", "patroni": {"scope": scope},
        }  # fmt: skip


@pytest.mark.parametrize(
    ("seen", "roles", "leader"),
    [
        ({"pg-1": "pg-1", "pg-2": "pg-2", "pg-3": "pg-2"}, {"pg-1": "replica", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-1", "pg-2": "pg-2", "pg-3": "pg-2"}, {"pg-1": "PRIMARY", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-1", "pg-2": "pg-1", "pg-3": "pg-1"}, {"pg-1": "PRIMARY", "pg-2": "replica"}, "pg-1"),
        ({"pg-1": "pg-3", "pg-2": "pg-2", "pg-3": "pg-3"}, {"pg-3": "replica", "pg-2": "primary"}, "pg-2"),
        ({"pg-1": "pg-3", "pg-2": "pg-3"}, {"pg-1": "replica", "pg-2": "replica"}, "pg-3"),
        ({"pg-1": "pg-2", "pg-2": "pg-2"}, {"pg-1": "replica", "pg-2": "replica"}, "pg-2"),
    ],
    ids=[
        "the old leader is cut off",
        "it takes its time to stop",
        "it is stopping and nobody knows another",
        "a replica is cut off with it",
        "the leader is silent",
        "nobody leads yet",
    ],
)
def test_leader_that_stepped_down_is_not_believed(seen: dict[str, str], roles: dict[str, str], leader: str) -> None:
    assert CutCluster(seen, roles).leader() == leader
    assert CutCluster(seen, roles).config() == {"written under": leader}
    assert [line.new_leader for line in CutCluster(seen, roles).history()] == [leader]


def test_leader_is_believed_until_it_steps_down() -> None:
    cut = CutCluster(dict.fromkeys(("pg-1", "pg-2", "pg-3"), "pg-1"), {"pg-1": "primary", "pg-2": "replica"})
    assert cut.config() == {"written under": "pg-1"}
    cut.seen |= {"pg-2": "pg-2", "pg-3": "pg-2"}
    cut.roles = {"pg-1": "replica", "pg-2": "primary"}
    assert cut.config() == {"written under": "pg-2"}


def test_configuration_and_history_are_read_anew_in_the_dcs() -> None:
    cluster = CutCluster({"pg-1": "pg-1"}, {"pg-1": "primary", "pg-2": "primary"})
    assert cluster.config() == {"written under": "pg-1"}
    cluster.seen["pg-1"] = "pg-2"
    assert cluster.config() == {"written under": "pg-2"}
    cluster.seen["pg-1"] = "pg-3"
    assert cluster.history()[0].new_leader == "pg-3"


def test_leader_that_has_moved_to_another_cluster_is_not_asked_for_this_ones_configuration() -> None:
    cut = CutCluster({"pg-2": "pg-3", "pg-3": "pg-3"}, {"pg-3": "primary"})
    assert cut.config("pg-3")
    cut.scopes["pg-3"] = "another"
    with pytest.raises(PatroniUnreachableError, match="another"):
        cut.config("pg-3")


def test_leader_that_is_not_to_be_asked_is_not_waited_for() -> None:
    """Whoever knows that its node is frozen names the others: each question to it would cost a timeout."""
    cut = CutCluster({"pg-2": "pg-1", "pg-3": "pg-2"}, {"pg-1": "replica", "pg-2": "primary"})
    seen = cut.cluster("pg-2", "pg-3").leader
    assert seen is not None and seen.node == "pg-1"


def test_refusal_is_told_rather_than_silence() -> None:
    with pytest.raises(PatroniRefusedError):
        CutCluster({"pg-1": "refused"}, {}).cluster()
