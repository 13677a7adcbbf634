"""Carries out the order of starting that ``diagnosis.start_plan`` decides, for ``heal``, ``up`` and snapshots.

    start = OrderedStart(engine, "heal")
    start.isolate()  # no member can lead
    start.hold_back(members)
    ...  # the nodes are brought back
    start.compare(members)
    start.run(progress)  # a member with the newest data leads, and the others follow

**Invariant.** Until a member with the newest data leads, every node that the plan has not chosen is partitioned from
etcd. So it does not matter on which nodes a Patroni runs, or how it was started. The partition outlasts an
interruption and a refusal, and a file tells the next command to continue.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any, NoReturn

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import may_lead
from labhelpers.common.state_files import write_text
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.engine import Engine
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.diagnosis.start_plan import Race, StartFacts, StartPlan, newest, plan_start
from labhelpers.lab.diagnosis.wal_ends import WalEnd

STOP_SECONDS = 60.0
"""The time limit for stopping a Patroni, which first tries to reach etcd."""
QUORUM_SECONDS = 20.0
RACE_SECONDS = 30.0
"""The time for starting PostgreSQL and winning the leader race, after an earlier leader key has expired."""
POLL_SECONDS = 0.05
POLLS_WITHOUT_KEY = 30
_HELD_BACK = "held-back"


def held_back(journal: Path) -> list[str]:
    """Return the nodes whose Patroni an interrupted or refused start has left for the next one."""
    try:
        return (journal / _HELD_BACK).read_text(encoding="utf-8", errors="replace").split()
    except FileNotFoundError:
        return []


def forget_held_back(journal: Path) -> None:
    """Note that no Patroni is left for the next start."""
    (journal / _HELD_BACK).unlink(missing_ok=True)


def needs_order(engine: Engine) -> bool:
    """Return whether the order in which the members come back, or reach etcd again, would decide who leads."""
    return any(entry.is_healing_step for entry in engine.active()) or engine.driver.needs_start_order()


class WrongLeaderError(LabError):
    """A member has become the leader although another one had newer data."""


class OrderedStart:
    """One start of a cluster's members.

    Attributes:
        facts: What ``compare`` has read.
        old_data: The path of the copy of each diverged member's data, on its node.
    """

    def __init__(self, engine: Engine, command: str) -> None:
        """``command`` is the one with which the user continues after a refusal."""
        self.facts = StartFacts({}, ())
        self.old_data: dict[str, str] = {}
        self._engine = engine
        self._driver = engine.driver
        topology = engine.driver.topology
        self._again = command_hint(command, topology.lab)
        self._unit = topology.patroni_unit
        self._has_process = f"pgrep -f '(^|[ /])patroni +[^ ]*{re.escape(Path(topology.patroni_config).name)}$'"

    def isolate(self) -> None:
        """Keep every PostgreSQL node from etcd, unless an earlier start has got as far as a leader."""
        everyone, isolated = self._driver.topology.postgres, self._engine.isolated()
        has_leader = isolated and self._driver.cluster.leader_among([node for node in everyone if node not in isolated])
        self._engine.isolate(isolated if has_leader else everyone)

    def hold_back(self, nodes: Sequence[str]) -> None:
        """Note that these nodes' Patroni is due, for the next command if this one does not finish."""
        write_text(self._driver.journal / _HELD_BACK, " ".join(nodes))

    def compare(
        self, members: Sequence[str], restoring: Collection[str] = (), former_leader: str | None = None
    ) -> None:
        """Read the data of all nodes. One whose Patroni runs is a member too, however that was started."""
        everyone = self._driver.topology.postgres
        running = self._running([node for node in everyone if node not in members])
        ends = self._driver.cluster.wal_ends() if members or running else {}
        members = [node for node in everyone if node in members or (node in running and node in ends)]
        self.facts = StartFacts(ends, members, restoring, former_leader)

    def run(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool] = lambda: False) -> str | None:
        """Start all members, and keep the data of those that have diverged from the new leader.

        Returns:
            The new leader; None if no member has data, or Patroni can promote nobody now and needs no order.

        Raises:
            WrongLeaderError: Another member leads. The others are stopped and isolated, with a copy of their data.
            LabError: No member with the newest data has become the leader, and the others stay isolated; or a diverged
                member's data could not be kept, and that member stays isolated.
        """
        plan = self._plan()
        left_out = [node for node in self.facts.members if node not in plan.members]
        try:
            if plan.refusal:
                self._admit(newest(self.facts.ends))
                raise self._refusal(plan.refusal)
            # A candidate would yield to a diverged member's higher position, if it could ask for it.
            self._stop(sorted(self._engine.isolated() & {*left_out, *plan.diverged}))
            leader = self._elect(plan, progress, is_interrupted) if plan.races else None
            self._start_others(plan.members, plan.diverged if leader else ())
        except LabError:
            everyone = self._driver.topology.postgres
            free = set(self._running(everyone)) - self._engine.isolated()
            self.hold_back([node for node in everyone if node not in free])
            raise
        if left_out:
            self.hold_back(left_out)
        else:
            forget_held_back(self._driver.journal)
        return leader

    def _plan(self) -> StartPlan:
        """Return the plan for the data that was compared, and for what etcd says now."""
        cluster = self._driver.cluster
        if not newest(self.facts.ends):  # etcd can't change the plan
            return plan_start(self.facts)
        try:
            wait_until(cluster.etcd_has_quorum, goal="etcd", timeout=QUORUM_SECONDS, every=POLL_SECONDS)
        except WaitTimeoutError:
            return plan_start(replace(self.facts, has_quorum=False))
        return plan_start(replace(self.facts, sync=cluster.sync_members()))

    def _elect(
        self, plan: StartPlan, progress: Callable[[str], None], is_interrupted: Callable[[], bool]
    ) -> str | None:
        cluster, candidates = self._driver.cluster, [node for race in plan.races for node in race.candidates]
        for race in plan.races:
            if is_interrupted():
                break
            if not (leader := self._key_holding_leader()):  # a candidate that followed it would be rewound
                progress(tr("starting Patroni first on {nodes}, with the newest data", nodes=joined(race.candidates)))
                self._start(race.candidates)
                self._await(race, is_interrupted)
                leader = self._key_holding_leader() or cluster.leader_among(self.facts.members)
            if leader in candidates:
                return leader
            if leader:
                self._rescue(leader, candidates, progress)
            if any(cluster.status(node).get("pause") for node in race.candidates):
                return None
            voters = [node for node in race.voters if node not in candidates]
            self._stop(voters)
            if isolated := self._engine.isolated():
                self._engine.isolate({*isolated, *voters})
        names = " / ".join(candidates)
        raise self._refusal(tr("{nodes}, with the newest data, has not become the leader", nodes=names))

    def _key_holding_leader(self) -> str | None:
        """Return the leader, whichever node it is, if the leader key has that node's name.

        While its PostgreSQL starts, Patroni takes a second to answer. So etcd is asked first.
        """
        cluster = self._driver.cluster
        holder = cluster.key_holder()
        return cluster.leader_among([node for node in self._driver.topology.postgres if node == holder])

    def _await(self, race: Race, is_interrupted: Callable[[], bool]) -> None:
        """Wait until a member leads, or none of the candidates can."""
        cluster, voters, polls = self._driver.cluster, list(race.voters), count(1)

        def is_over() -> bool:
            if is_interrupted() or self._key_holding_leader():
                return True
            if next(polls) % POLLS_WITHOUT_KEY:
                return False
            if cluster.leader_among(self.facts.members):
                return True
            statuses = {node: cluster.status(node) for node in race.candidates}
            if not any(statuses.values()):
                return not self._running(race.candidates)
            if all(status.get("pause") or not may_lead(status.get("tags") or {}) for status in statuses.values()):
                return True
            if voters and any(_has_replayed(status, self.facts.ends[node]) for node, status in statuses.items()):
                self._start(voters)
                voters.clear()
            return False

        timeout = cluster.ttl_seconds() + RACE_SECONDS
        with suppress_and_log(WaitTimeoutError):  # the caller looks at the result
            wait_until(is_over, goal="leader", timeout=timeout, every=POLL_SECONDS)

    def _rescue(self, leader: str, candidates: Sequence[str], progress: Callable[[str], None]) -> NoReturn:
        """Keep the other members from following a wrong leader, and copy their data, the newest first."""
        others = [node for node in self._driver.topology.postgres if node != leader]
        self._engine.isolate(others)
        event = tr(
            "{leader} has become the leader, although the newest data is on {nodes}",
            leader=leader,
            nodes=joined(candidates),
        )
        progress(event)
        failures = []
        for node in sorted(self.facts.ends.keys() - {leader}, key=lambda node: (node not in candidates, node)):
            try:
                self.old_data[node] = self._driver.cluster.keep_old_data(node)
            except LabError as error:
                failures.append(f"{node}: {error}")
        remedy = tr(
            "The other members stay cut off from etcd. To let them follow {leader}, without the commits that it lacks, "
            "type {again}",
            leader=leader,
            again=self._again,
        )
        raise WrongLeaderError(". ".join([event, *failures, remedy]))

    def _start_others(self, members: Sequence[str], diverged: Sequence[str]) -> None:
        self._admit([node for node in self._driver.topology.postgres if node not in diverged])
        self._start([node for node in members if node not in diverged])
        for node in diverged:
            try:
                self.old_data[node] = self._driver.cluster.keep_old_data(node)
            except LabError as error:
                raise LabError(
                    tr("Patroni was not started on {node}, which has diverged: {reason}", node=node, reason=error)
                ) from error
            self._start([node])

    def _refusal(self, reason: str) -> LabError:
        return LabError(
            tr(
                "Patroni was not started on every member, because {reason}, and another leader could lose commits. "
                "The others stay cut off from etcd. Repair the cause, or give up a member's commits by renaming its "
                "data directory, and then type {again}",
                reason=reason,
                again=self._again,
            )
        )

    def _admit(self, nodes: Collection[str]) -> None:
        """Let these nodes reach etcd."""
        if (isolated := self._engine.isolated()).intersection(nodes):
            self._engine.isolate(isolated.difference(nodes))

    def _start(self, nodes: Sequence[str]) -> None:
        """Admit the nodes, and start Patroni unless it was started by hand. The diagnosis finds a failed start."""
        self._admit(nodes)
        runs_by_hand = f'{self._has_process} && [ "$(systemctl show -P MainPID {self._unit})" = 0 ]'
        self._driver.nodes.try_run(nodes, f"{runs_by_hand} || systemctl start {self._unit}", timeout=STOP_SECONDS)

    def _stop(self, nodes: Sequence[str]) -> None:
        self._driver.nodes.run(nodes, f"systemctl stop {self._unit}", timeout=STOP_SECONDS)

    def _running(self, nodes: Sequence[str]) -> list[str]:
        results = self._driver.nodes.try_run(nodes, f"systemctl is-active {self._unit} || {self._has_process}")
        return [result.node for result in results if result.ok]


def _has_replayed(status: Mapping[str, Any], end: WalEnd | None) -> bool:
    return end is not None and status.get("xlog", {}).get("replayed_location", 0) >= end.position
