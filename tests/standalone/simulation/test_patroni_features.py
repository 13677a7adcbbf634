"""The behaviour that Patroni's behave suite expects of real servers. docs/behave.md lists what is left out.

The first word of a test's name stands for the feature file.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from labhelpers.simulation import Fault, InitialState, SimulatedCluster
from labhelpers.simulation.engine.dcs.base import KEY_PREFIX
from labhelpers.simulation.engine.faults import Faults
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import FaultKind

pytestmark = pytest.mark.slow

TIMES = {"ttl": 30, "loop_wait": 2, "retry_timeout": 3, "postgresql": {"use_pg_rewind": True}}


class Steps:
    """A cluster of members a, b, … with these tags, led by a. Each step waits for less than ``ttl``."""

    def __init__(self, *tags: dict[str, Any], watchdog: bool = False, **settings: Any) -> None:
        members = {name: {"tags": member_tags} for name, member_tags in zip("abcd", tags, strict=False)}
        cluster = SimulatedCluster(members, ("e1",), TIMES | settings, frozenset(members if watchdog else ()))
        self.world = World(cluster, InitialState("a"), seed=0)
        self._faults = Faults(self.world)

    def inject(self, kind: FaultKind, *nodes: str) -> Fault:
        fault = Fault(kind, nodes)
        self._faults.inject(fault)
        self.world.run(20)
        return fault

    def heal(self, fault: Fault) -> None:
        self._faults.heal(fault)
        self.world.run(20)

    def configure(self, **settings: Any) -> None:
        self.world.dcs.put(KEY_PREFIX + "config", json.dumps(self.key("config") | settings))
        self.world.run(10)

    def request(self, member: str, handler: str, **body: Any) -> int:
        node, replies = self.world.nodes[member], []
        node.patroni.spawn(lambda: replies.append(node.answer(f"do_{handler}", body)))
        self.world.run(20)
        return replies[0].status

    def key(self, name: str) -> Any:
        return json.loads(self.world.dcs.get(KEY_PREFIX + name) or "{}")

    def has_logged(self, member: str, text: str) -> bool:
        return any(name == member and text in line for _, name, line, _ in self.world.scheduler.log_lines)

    @property
    def roles(self) -> tuple[str, str]:
        """The members that write, and those that stream."""
        servers = self.world.servers.items()
        return "".join(self.world.writers), "".join(name for name, server in servers if server.up and server.streams)

    @property
    def synchronous(self) -> tuple[str | None, int, str]:
        """The standbys and the quorum in ``/sync``, and the leader's ``synchronous_standby_names``."""
        sync = self.key("sync")
        return sync["sync_standby"], sync.get("quorum", 0), self.world.servers[sync["leader"]].standby_names


type Start = Callable[..., Steps]


@pytest.fixture
def start() -> Iterator[Start]:
    with ExitStack() as stack:

        def start_cluster(*tags: dict[str, Any], **settings: Any) -> Steps:
            steps = Steps(*tags, **settings)
            stack.callback(steps.world.close)
            return steps

        yield start_cluster


def test_basic_stopped_synchronous_standby_is_replaced_and_synchronous_node_count_is_applied(start: Start) -> None:
    steps = start({}, {}, {}, synchronous_mode=True)
    for stopped, remaining in ("cb", "bc"):
        shutdown = steps.inject("shutdown", stopped)
        steps.heal(shutdown)
        assert (steps.synchronous, steps.roles) == ((remaining, 0, remaining), ("a", "bc"))
    steps.configure(synchronous_node_count=2)
    assert steps.synchronous == ("b,c", 0, "2 (b,c)")


def test_basic_standby_that_does_not_replay_is_replaced(start: Start) -> None:
    postgresql = {"parameters": {"synchronous_commit": "remote_apply"}}
    steps = start({}, {}, {}, synchronous_mode=True, maximum_lag_on_syncnode=15_000_000, postgresql=postgresql)
    standby = steps.world.standby
    steps.inject("pause-replay", standby)
    steps.inject("write-wal", "a")
    assert {steps.synchronous[0], standby} == {"b", "c"}


def test_basic_failover_after_a_pause_and_rewind_of_the_old_primary(start: Start) -> None:
    steps = start({}, {}, {}, synchronous_mode=True, pause=True)
    standby = steps.world.standby
    steps.world.nodes["a"].stop()
    steps.configure(pause=False)
    steps.world.run(40)
    assert steps.world.leader == standby and steps.key("history")
    steps.world.nodes["a"].start()
    steps.world.run(40)
    assert steps.roles == (standby, "abc".replace(standby, "")) and steps.has_logged("a", "running pg_rewind")


def test_cascading_replica_streams_from_a_replica(start: Start) -> None:
    steps = start({}, {}, {"replicatefrom": "b"})
    assert steps.roles == ("a", "bc") and steps.world.servers["c"].follows == "b"


@pytest.mark.parametrize("members", ["a", "ab", "abc"])
def test_failsafe_leader_continues_without_the_dcs(start: Start, members: str) -> None:
    steps = start(*({} for _ in members), failsafe_mode=True)
    assert set(steps.key("failsafe")) == set(members)
    steps.inject("power-cut", "e1")
    steps.world.run(40)
    assert steps.roles == ("a", members[1:]) and steps.has_logged("a", "failsafe mode is enabled")


def test_failsafe_leader_demotes_if_its_replica_is_down_and_the_replica_can_be_promoted_later(start: Start) -> None:
    steps = start({}, {}, failsafe_mode=True)
    outage = steps.inject("power-cut", "e1")
    replica_loss = steps.inject("crash-patroni", "b")
    steps.inject("crash-postgres", "b")
    assert steps.world.servers["a"].standby
    steps.inject("power-cut", "a")
    steps.heal(outage)
    steps.heal(replica_loss)
    steps.world.run(25)
    assert steps.roles == ("b", "")


def test_failsafe_member_that_is_not_listed_is_not_promoted(start: Start) -> None:
    steps = start({}, {}, failsafe_mode=True, maximum_lag_on_failover=0)
    absence = steps.inject("shutdown", "b")
    steps.world.run(20)
    steps.inject("shutdown", "a")
    steps.heal(absence)
    assert set(steps.key("failsafe")) == {"a"} and steps.world.servers["b"].up and steps.world.leader is None


def test_watchdog_timeout_follows_ttl_and_watchdog_is_disabled_on_pause_and_shutdown(start: Start) -> None:
    steps = start({}, watchdog=True)
    device = steps.world.nodes["a"].api.patroni.watchdog
    assert device.is_running and device.impl.get_timeout() == 25
    steps.configure(ttl=20)
    assert device.impl.get_timeout() == 15
    for is_paused in (True, False):
        steps.configure(pause=is_paused)
        assert device.is_running != is_paused
    steps.world.nodes["a"].stop()
    steps.world.run(30)
    assert not device.is_running and not steps.has_logged("a", "resets the machine")


def test_frozen_leader_is_reset_by_its_watchdog(start: Start) -> None:
    steps = start({}, {}, watchdog=True)
    steps.inject("stop-patroni", "a")
    steps.world.run(20)
    assert steps.has_logged("a", "resets the machine") and steps.roles == ("b", "")


def test_api_of_a_single_member_refuses_what_needs_a_replica(start: Start) -> None:
    steps = start({})
    assert steps.request("a", "GET") == 200
    assert steps.request("a", "POST_reinitialize", force=True) == 503
    assert steps.request("a", "POST_switchover", leader="a") == 412
    assert steps.request("a", "POST_failover", unknown="key") == 400


def test_api_restart_and_switchover_during_a_pause(start: Start) -> None:
    steps = start({}, {}, pause=True)
    steps.inject("crash-postgres", "b")
    assert steps.key("members/b")["state"] == "stopped"
    assert (steps.request("b", "POST_restart"), steps.roles) == (200, ("a", "b"))
    assert (steps.request("a", "POST_switchover", leader="a", candidate="b"), steps.roles) == (200, ("b", "a"))
    assert [steps.request(member, "GET") for member in "ab"] == [503, 200]


def test_failover_priority_zero_is_never_promoted(start: Start) -> None:
    steps = start({}, {"failover_priority": 0})
    shutdown = steps.inject("shutdown", "a")
    assert steps.world.leader is None
    steps.heal(shutdown)
    assert steps.roles == ("a", "b")


@pytest.mark.parametrize(("priorities", "leader"), [((1, 2), "c"), ((2, 1), "b")])
def test_failover_priority_decides_between_equal_replicas(
    start: Start, priorities: tuple[int, int], leader: str
) -> None:
    steps = start({}, *({"failover_priority": priority} for priority in priorities))
    steps.inject("shutdown", "a")
    assert steps.world.writers == [leader]


def test_nofailover_overrides_failover_priority(start: Start) -> None:
    steps = start({}, {"failover_priority": 0, "nofailover": False}, {"failover_priority": 1, "nofailover": True})
    assert steps.request("c", "POST_failover", candidate="c") == 412
    assert (steps.request("b", "POST_failover", candidate="b"), steps.world.writers) == (200, ["b"])


def test_quorum_single_member_leads_again_after_a_restart(start: Start) -> None:
    steps = start({}, synchronous_mode="quorum")
    steps.heal(steps.inject("shutdown", "a"))
    assert (steps.synchronous, steps.roles) == ((None, 0, ""), ("a", ""))


def test_quorum_follows_the_node_count_and_the_mode(start: Start) -> None:
    steps = start({}, {}, {}, synchronous_mode="quorum")
    assert steps.synchronous == ("b,c", 1, "ANY 1 (b,c)")
    steps.configure(synchronous_node_count=2)
    assert steps.synchronous == ("b,c", 0, "ANY 2 (b,c)")
    steps.configure(synchronous_mode=True, synchronous_node_count=1)
    shutdown = steps.inject("shutdown", "b")
    assert steps.synchronous == ("c", 0, "c")
    steps.configure(synchronous_mode="quorum")
    steps.heal(shutdown)
    assert steps.synchronous == ("b,c", 1, "ANY 1 (b,c)")


def test_quorum_leaves_out_a_nosync_member(start: Start) -> None:
    assert start({}, {}, {"nosync": True}, synchronous_mode="quorum").synchronous == ("b", 0, "ANY 1 (b)")


@pytest.mark.parametrize(("timeout", "roles", "timeline"), [(300, ("a", "b"), 1), (0, ("b", "a"), 2)])
def test_crashed_leader_recovers(start: Start, timeout: int, roles: tuple[str, str], timeline: int) -> None:
    steps = start({}, {}, primary_start_timeout=timeout)
    steps.inject("crash-postgres", "a")
    assert (steps.roles, steps.world.servers[roles[0]].timeline) == (roles, timeline)


def test_failed_crash_recovery_releases_the_leader_key(start: Start) -> None:
    steps = start({}, {})
    steps.inject("fail-start", "a")
    steps.inject("crash-postgres", "a")
    assert steps.roles == ("b", "")
