"""The membership and the leadership of a simulated Consul cluster: gossip, Raft elections and autopilot.

All times are Consul's defaults (https://developer.hashicorp.com/consul/docs/reference/agent/configuration-file).
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from labhelpers.simulation.engine.dcs.base import Dcs
from labhelpers.simulation.engine.network import Network
from labhelpers.simulation.engine.scheduler import Process, Scheduler

RAFT_TIMEOUT_SECONDS = 5.0
"""Raft's heartbeat and election timeout with ``raft_multiplier: 5``. Each timer runs for up to twice as long."""
LEADER_LEASE_SECONDS = 2.5
"""The time after which a leader that reaches no majority steps down."""
DETECTION_SECONDS = (5.0, 9.0)
"""The range of the time until gossip declares an agent failed: a probe each second, then 4 s of suspicion."""
GOSSIP_TO_FAILED_SECONDS = 30.0
"""The time for which agents still gossip to a failed one. Afterwards they try to reconnect at this interval."""
REJOIN_SECONDS = (0.2, 2.0)
"""The range of the time in which an agent that is still gossiped to refutes its failure."""
AUTOPILOT_SECONDS = 10.0
"""The interval at which the leader removes failed servers (``cleanup_dead_servers``), and adds those that are back."""


class ConsulCluster(Dcs):
    """Consul's servers and client agents, without the data that they store.

    Args:
        agents: The machines that run an agent. It is a client agent unless the machine is one of the servers.

    Attributes:
        failed: The time at which gossip declared an agent failed, for those that have not rejoined.
        voters: The servers that autopilot has not removed.
        leader_lost_at: The time since which no leader has had a majority, or None if one has.
    """

    extra_failover_seconds = 4 * RAFT_TIMEOUT_SECONDS  # an election, after which the TTL begins again

    def __init__(
        self, scheduler: Scheduler, network: Network, nodes: Sequence[str], leader: str, agents: Iterable[str]
    ) -> None:
        super().__init__(scheduler, network, nodes, leader)
        self.processes |= {name: Process(scheduler, name) for name in agents if name not in nodes}
        self.failed: dict[str, float] = {}
        self.voters = list(nodes)
        self.leader_lost_at: float | None = None
        self._stopped_servers: set[str] = set()
        self._resumed_at: dict[str, float] = {}
        """The last time at which each server was thawed or started."""
        self._leader_process = self.processes[leader]
        self._timers: dict[tuple[str, str], object] = {}
        self._set_timer("autopilot", "", scheduler.random.uniform(0, AUTOPILOT_SECONDS), self._run_autopilot)

    @abstractmethod
    def _on_new_leader(self) -> None:
        """Do what a new leader does with the stored data."""

    @abstractmethod
    def _on_leader_resumed(self) -> None:
        """Commit what became due while the leader could not commit anything."""

    @abstractmethod
    def _on_agent_lost(self, node: str, is_deregistered: bool) -> None:
        """Do what the leader does when an agent's ``serfHealth`` check fails, or its node leaves the catalog."""

    def _set_timer(self, purpose: str, subject: str, seconds: float, call: Callable[[], object]) -> None:
        """Schedule a call, in place of an earlier one with the same purpose and subject."""
        key = purpose, subject
        token = self._timers[key] = object()

        def fire() -> None:
            if self._timers.get(key) is token:
                del self._timers[key]
                call()

        self.scheduler.later(seconds, fire)

    def changed(self) -> None:
        """See ``Dcs.changed``."""
        self.majority = self._quorum(self.voters)
        stopped_servers = {node for node in self.nodes if not self.processes[node].runs}
        self._resumed_at |= dict.fromkeys(self._stopped_servers - stopped_servers, self.scheduler.now)
        self._stopped_servers = stopped_servers
        self._update_leadership()
        for node in self.processes:
            self._update_gossip(node)

    # Raft

    def _update_leadership(self) -> None:
        now = self.scheduler.now
        has_majority = self.leader in self.majority and self._leader_process.runs
        if self.leader_lost_at is None:
            if has_majority:
                return
            self.leader_lost_at = now
        if has_majority and (now - self.leader_lost_at < LEADER_LEASE_SECONDS or len(self.voters) == 1):
            self._timers.pop(("election", ""), None)
            self.leader_lost_at = None
            self._on_leader_resumed()
        elif not self.majority:
            self._timers.pop(("election", ""), None)
        elif ("election", "") not in self._timers:
            self._set_timer("election", "", self._election_time(self.leader_lost_at) - now, self._elect)

    def _election_time(self, leader_lost_at: float) -> float:
        """Return when a candidate wins.

        A follower refuses its vote until it has missed the leader itself, and then votes for itself. So a candidate
        wins only at its next attempt after enough followers have missed the leader. A server that was frozen or
        down starts its timer when it resumes.
        """

        def next_timeout(timer_start: float, not_before: float) -> float:
            while timer_start <= not_before:
                timer_start += RAFT_TIMEOUT_SECONDS * self.scheduler.random.uniform(1, 2)
            return timer_start

        def candidacy(node: str) -> float:
            if (resumed_at := self._resumed_at.get(node, 0)) >= leader_lost_at:
                return next_timeout(resumed_at, resumed_at)
            long_ago = leader_lost_at - 10 * RAFT_TIMEOUT_SECONDS  # gives the timer a random phase
            return next_timeout(long_ago, leader_lost_at + RAFT_TIMEOUT_SECONDS)

        if all(self._resumed_at.get(node) == self.scheduler.now for node in self.voters) and self._leader_process.runs:
            return self.scheduler.now + 0.2  # all were frozen together, so all their timers are overdue
        candidacies = sorted(map(candidacy, sorted(self.majority)))
        has_votes_at = max(candidacies[len(self.voters) // 2], self.scheduler.now)
        if any(self._resumed_at.get(node, 0) >= leader_lost_at for node in self.majority):
            return has_votes_at  # their terms differ, so the votes do not split
        return min(next_timeout(first_attempt, has_votes_at) for first_attempt in candidacies)

    def _elect(self) -> None:
        # A thawed leader may log its overdue work before it steps down. With the longest log, it is elected again.
        if self.leader in self.majority and self._leader_process.runs and self.scheduler.random.random() < 0.5:
            self._on_leader_resumed()
        else:
            self.leader = self.scheduler.random.choice(sorted(self.majority))
        self.leader_lost_at, self._leader_process = None, self.processes[self.leader]
        self._on_new_leader()
        for node in self._lost_agents():
            self._on_agent_lost(node, is_deregistered=False)
        self._set_timer("autopilot", "", AUTOPILOT_SECONDS, self._run_autopilot)

    def _run_autopilot(self) -> None:
        """Remove the failed servers, unless they are half of the voters or more."""
        self._set_timer("autopilot", "", AUTOPILOT_SECONDS, self._run_autopilot)
        if self.leader_lost_at is not None:
            return
        dead_servers = [node for node in self._lost_agents() if node in self.voters]
        if 2 * len(dead_servers) < len(self.voters):
            for node in dead_servers:
                self.voters.remove(node)
                self._on_agent_lost(node, is_deregistered=True)
        self.voters += [node for node in self.nodes if node not in self.voters and node not in self.failed]
        self.changed()

    # Gossip

    def _answers_probes(self, node: str) -> bool:
        """Return whether the servers' probes reach an agent, directly or through another agent."""
        running = [name for name, process in self.processes.items() if process.runs]
        servers = self.majority or [name for name in running if name in self.nodes]
        if not servers:  # only the client agents probe
            return node in running
        connects = self.network.connects
        return node in running and any(
            connects(server, relay) and connects(relay, node) for server in servers for relay in running
        )

    def _lost_agents(self) -> list[str]:
        return [node for node in self.failed if not self._answers_probes(node)]

    def _update_gossip(self, node: str) -> None:
        """Schedule an agent's failure or return, or cancel it if its cause has ended."""
        uniform = self.scheduler.random.uniform
        if self._answers_probes(node) != (node in self.failed):
            self._timers.pop(("gossip", node), None)
        elif ("gossip", node) in self._timers:
            return
        elif node in self.failed:
            is_forgotten = self.scheduler.now - self.failed[node] > GOSSIP_TO_FAILED_SECONDS
            seconds = uniform(0, GOSSIP_TO_FAILED_SECONDS) if is_forgotten else uniform(*REJOIN_SECONDS)
            self._set_timer("gossip", node, seconds, partial(self.failed.pop, node))
        else:
            self._set_timer("gossip", node, uniform(*DETECTION_SECONDS), partial(self._declare_failed, node))

    def _declare_failed(self, node: str) -> None:
        self.failed[node] = self.scheduler.now
        if self.leader_lost_at is None:
            self._on_agent_lost(node, is_deregistered=False)

    def boot(self, node: str) -> None:
        """See ``Dcs.boot``. An agent that starts joins the cluster itself, without waiting for gossip."""
        self.failed.pop(node, None)
        self._timers.pop(("gossip", node), None)
        super().boot(node)
