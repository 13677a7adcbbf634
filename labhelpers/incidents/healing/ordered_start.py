"""Starts the members of a cluster without a leader in an order that loses no commit.

The nodes come back while they can't reach etcd, because a node that boots starts its Patroni. Then the members with the
newest data are started, and the others only when one of those leads (``labhelpers.lab.diagnosis.start_order``).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.driver import LabDriver
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.diagnosis.start_order import WalEnd, diverged_from, newest

STOP_SECONDS = 60.0
"""The time limit for stopping a Patroni, which first tries to reach etcd."""
QUORUM_SECONDS = 20.0
RACE_SECONDS = 30.0
"""The time for starting PostgreSQL and winning the leader race, after an earlier leader key has expired."""


@dataclass(slots=True)
class OrderedStart:
    """The start of the members of one cluster.

    Attributes:
        members: The nodes on which Patroni is enabled.
        ends: The end of each member's WAL.
        old_data: The path of the copy of each diverged member's data, on its node.
    """

    driver: LabDriver
    members: Sequence[str]
    ends: dict[str, WalEnd | None]
    old_data: dict[str, str] = field(default_factory=dict)

    @classmethod
    def prepare(cls, driver: LabDriver, members: Sequence[str]) -> OrderedStart:
        """Compare the members, and stop the Patroni of those that must not lead. None of them can reach etcd."""
        start = cls(driver, members, driver.cluster.wal_ends())
        if start.ends:
            first = next(filter(None, start._candidates()), [])
            start._systemctl("stop", [node for node in members if node not in first])
        return start

    def run(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool]) -> str | None:
        """Start all members, and keep the data of those that have diverged from the new leader.

        Returns:
            The new leader; None if no member has data, or the cluster is paused, so that nobody is promoted.

        Raises:
            LabError: No member with the newest data has become the leader. The other members stay stopped.
        """
        leader = self._elect(progress, is_interrupted) if self.ends else None
        diverged = diverged_from(leader, self.ends, self.driver.nodes, self.driver.topology) if leader else []
        self._systemctl("start", [node for node in self.members if node not in diverged])
        for node in diverged:
            if node in self.members:  # Patroni would rewind it
                self.old_data[node] = self.driver.cluster.keep_old_data(node)
                self._systemctl("start", [node])
        return leader

    def _elect(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool]) -> str | None:
        cluster, first = self.driver.cluster, newest(self.ends)
        if not first:
            unknown = joined([node for node, end in self.ends.items() if end is None])
            raise self._refusal(tr("the data of {nodes} can't be read", nodes=unknown))
        try:
            wait_until(cluster.etcd_has_quorum, goal="etcd", timeout=QUORUM_SECONDS, every=0.5)
        except WaitTimeoutError as error:
            raise self._refusal(tr("etcd has no quorum")) from error
        for group in self._candidates():
            if group and not is_interrupted():
                progress(tr("starting Patroni first on {nodes}, with the newest data", nodes=joined(group)))
                self._systemctl("start", group)
                self._await_race(group, is_interrupted)
                if (leader := cluster.leader_among(first)) or cluster.is_paused(group):
                    return leader
        raise self._refusal(tr("{nodes}, with the newest data, has not become the leader", nodes=" / ".join(first)))

    def _candidates(self) -> tuple[list[str], list[str]]:
        """Return the members with the newest WAL: first the primary, which alone has the rows of unlogged tables."""
        first = [node for node in newest(self.ends) if node in self.members]
        primaries = [node for node in first if (end := self.ends[node]) and end.is_primary]
        return primaries, [node for node in first if node not in primaries]

    def _await_race(self, group: Sequence[str], is_interrupted: Callable[[], bool]) -> None:
        cluster = self.driver.cluster

        def is_over() -> bool:
            if is_interrupted() or cluster.leader_among(self.members) or cluster.is_paused(group):
                return True
            return not any(result.ok for result in self._systemctl("is-active", group))

        with suppress_and_log(WaitTimeoutError):  # the caller looks at the result
            wait_until(is_over, goal="leader", timeout=cluster.settings().timing.ttl_seconds + RACE_SECONDS, every=0.5)

    def _refusal(self, reason: str) -> LabError:
        return LabError(
            tr(
                "Patroni was not started on every member, because {reason}, and another leader could lose commits. "
                "Repair that and heal again, or accept the loss and start Patroni by hand",
                reason=reason,
            )
        )

    def _systemctl(self, verb: str, nodes: Sequence[str]) -> list[CommandResult]:
        """Run the verb on Patroni's unit. Only a failed stop is an error: the survey finds a failed start."""
        run = self.driver.nodes.run if verb == "stop" else self.driver.nodes.try_run
        return run(nodes, f"systemctl {verb} {self.driver.topology.patroni_unit}", timeout=STOP_SECONDS)
