"""Starts the members of a cluster without a leader in an order that loses no commit.

``heal``, ``up``, ``snapshot`` and ``goto`` first bring the nodes back in such a way that no member can lead. Then the
members with the newest data are started, and the others only when one of those leads (``diagnosis.start_order``).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.driver import LabDriver
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.diagnosis.start_order import diverged_from, first_to_start
from labhelpers.lab.diagnosis.wal_ends import WalEnd, WalEnds
from labhelpers.simulation.settings import may_lead

STOP_SECONDS = 60.0
"""The time limit for stopping a Patroni, which first tries to reach etcd."""
QUORUM_SECONDS = 20.0
RACE_SECONDS = 30.0
"""The time for starting PostgreSQL and winning the leader race, after an earlier leader key has expired."""
POLL_SECONDS = 0.1


@dataclass(slots=True)
class OrderedStart:
    """The start of the members of one cluster.

    Attributes:
        members: The nodes on which Patroni may be started.
        ends: The end of each member's WAL.
        former_leader: The leader when the nodes were stopped, if it is known. It has every commit of the cluster.
        old_data: The path of the copy of each diverged member's data, on its node.
    """

    driver: LabDriver
    members: Sequence[str]
    ends: WalEnds
    former_leader: str | None = None
    old_data: dict[str, str] = field(default_factory=dict)

    def stop_others(self) -> None:
        """Stop the Patroni of the members that must not lead. Call this while none of them can reach etcd."""
        if self.ends:
            groups = self._candidates(self.driver.cluster.sync_members())
            self._systemctl("stop", [node for node in self.members if node not in next(iter(groups), ())])

    def run(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool] = lambda: False) -> str | None:
        """Start all members, and keep the data of those that have diverged from the new leader.

        Returns:
            The new leader; None if no member has data, or Patroni can promote nobody now and needs no order.

        Raises:
            LabError: No member with the newest data has become the leader, and the others stay stopped; or a diverged
                member's data could not be kept, and that member stays stopped.
        """
        leader = self._elect(progress, is_interrupted) if self.ends else None
        diverged = self._diverged_from(leader) if leader else []
        self._systemctl("start", [node for node in self.members if node not in diverged])
        for node in diverged:  # Patroni would rewind it
            try:
                self.old_data[node] = self.driver.cluster.keep_old_data(node)
            except LabError as error:
                raise LabError(
                    tr("Patroni was not started on {node}, which has diverged: {reason}", node=node, reason=error)
                ) from error
            self._systemctl("start", [node])
        return leader

    def _elect(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool]) -> str | None:
        cluster = self.driver.cluster
        if not self._first(()):
            unknown = joined([node for node, end in self.ends.items() if end is None])
            raise self._refusal(tr("the data of {nodes} can't be read", nodes=unknown))
        try:
            wait_until(cluster.etcd_has_quorum, goal="etcd", timeout=QUORUM_SECONDS, every=POLL_SECONDS)
        except WaitTimeoutError as error:
            if len(first_to_start(self.ends, ())) == len(self.ends):
                return None
            raise self._refusal(tr("etcd has no quorum")) from error
        sync = cluster.sync_members()
        first = self._first(sync)
        if set(first).isdisjoint(self.members):
            raise self._refusal(
                tr("Patroni is disabled or was stopped on {nodes}, with the newest data", nodes=joined(first))
            )
        # Without etcd, stop_others may have spared a member that Patroni will not promote.
        self._systemctl("stop", [node for node in self._first(()) if node in self.members and node not in first])
        for group in self._candidates(sync):
            if is_interrupted():
                break
            progress(tr("starting Patroni first on {nodes}, with the newest data", nodes=joined(group)))
            self._systemctl("start", group)
            self._await_race(group, sync, is_interrupted)
            if (leader := cluster.leader_among(first)) or any(cluster.status(node).get("pause") for node in group):
                return leader
        raise self._refusal(tr("{nodes}, with the newest data, has not become the leader", nodes=" / ".join(first)))

    def _first(self, sync: Sequence[str]) -> list[str]:
        first, former = first_to_start(self.ends, sync), self.former_leader
        return [former] if former and self.ends.get(former) and former not in first else first

    def _candidates(self, sync: Sequence[str]) -> list[list[str]]:
        """Return the groups to try in turn: first the primary, which alone has the rows of unlogged tables."""
        first = [node for node in self._first(sync) if node in self.members]
        primaries = [
            node for node in first if node == self.former_leader or ((end := self.ends[node]) and end.is_primary)
        ]
        return [group for group in (primaries, [node for node in first if node not in primaries]) if group]

    def _diverged_from(self, leader: str) -> list[str]:
        diverged = diverged_from(leader, self.ends, self.driver.nodes, self.driver.topology)
        return [node for node in diverged if node in self.members]

    def _await_race(self, group: Sequence[str], sync: Sequence[str], is_interrupted: Callable[[], bool]) -> None:
        """Wait until one of the group leads, or none of them can.

        In quorum mode, only the former leader wins without votes. The voters start once they can see that the group is
        ahead of them.
        """
        cluster, voters = self.driver.cluster, []
        if sync and sync[0] not in group:
            excluded = (*group, *self._diverged_from(group[0]))
            voters = [node for node in sync if node in self.members and node in self.ends and node not in excluded]

        def is_over() -> bool:
            if is_interrupted() or cluster.leader_among(self.members):
                return True
            statuses = {node: cluster.status(node) for node in group}
            if not any(statuses.values()):
                return not any(result.ok for result in self._systemctl("is-active", group))
            if all(status.get("pause") or not may_lead(status.get("tags") or {}) for status in statuses.values()):
                return True
            if voters and any(_has_replayed(status, self.ends[node]) for node, status in statuses.items()):
                self._systemctl("start", voters)
                voters.clear()
            return False

        timeout = cluster.settings().timing.ttl_seconds + RACE_SECONDS
        with suppress_and_log(WaitTimeoutError):  # the caller looks at the result
            wait_until(is_over, goal="leader", timeout=timeout, every=POLL_SECONDS)

    def _refusal(self, reason: str) -> LabError:
        return LabError(
            tr(
                "Patroni was not started on every member, because {reason}, and another leader could lose commits. "
                "Repair that and type {heal}, or accept the loss and start Patroni by hand",
                reason=reason,
                heal=command_hint("heal", self.driver.topology.lab),
            )
        )

    def _systemctl(self, verb: str, nodes: Sequence[str]) -> list[CommandResult]:
        """Run the verb on Patroni's unit. Only a failed stop is an error: the diagnosis finds a failed start."""
        run = self.driver.nodes.run if verb == "stop" else self.driver.nodes.try_run
        return run(nodes, f"systemctl {verb} {self.driver.topology.patroni_unit}", timeout=STOP_SECONDS)


def _has_replayed(status: Mapping[str, Any], end: WalEnd | None) -> bool:
    return end is not None and status.get("xlog", {}).get("replayed_location", 0) >= end.position
