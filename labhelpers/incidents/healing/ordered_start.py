"""Carries out the order of starting that ``diagnosis.start_plan`` decides, for ``heal``, ``up`` and snapshots.

    start = OrderedStart(engine)
    start.hold_back(members, isolate=True)  # no member can lead
    ...                                     # the nodes are brought back
    start.compare(members)                  # only those with the newest data can
    start.run(progress)                     # one of them leads, and the others follow

**Invariant.** After an interruption at any point, no other member can lead. So the isolation from etcd ends only when
their Patroni is stopped, and a file tells the next command to continue.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.output_buffer import CommandResult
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


class OrderedStart:
    """One start of a cluster's members.

    Attributes:
        old_data: The path of the copy of each diverged member's data, on its node.
    """

    def __init__(self, engine: Engine) -> None:
        self.old_data: dict[str, str] = {}
        self._engine = engine
        self._driver = engine.driver
        self._facts = StartFacts({}, ())

    def hold_back(self, nodes: Sequence[str], *, isolate: bool) -> None:
        """Note that these nodes' Patroni is due. With ``isolate``, keep any Patroni that runs from etcd."""
        self._note(nodes)
        if isolate:
            self._engine.isolate_members()

    def compare(
        self, members: Sequence[str], restoring: Collection[str] = (), former_leader: str | None = None
    ) -> None:
        """Read the members' data, and end their isolation once only those can lead that the plan names first."""
        cluster = self._driver.cluster
        self._facts = StartFacts(cluster.wal_ends() if members else {}, members, restoring, former_leader)
        isolations = [entry for entry in self._engine.active() if entry.is_healing_step]
        if isolations and self._facts.ends:
            first = _first(plan_start(replace(self._facts, sync=cluster.sync_members())))
            self._systemctl("stop", [node for node in members if node not in first])
        for entry in isolations:
            self._engine.undo(entry.id)

    def run(self, progress: Callable[[str], None], is_interrupted: Callable[[], bool] = lambda: False) -> str | None:
        """Start all members, and keep the data of those that have diverged from the new leader.

        Returns:
            The new leader; None if no member has data, or Patroni can promote nobody now and needs no order.

        Raises:
            LabError: No member with the newest data has become the leader, and the others stay stopped; or a diverged
                member's data could not be kept, and that member stays stopped.
        """
        plan = self._plan()
        try:
            if plan.refusal:
                raise self._refusal(plan.refusal)
            leader = self._elect(plan, progress, is_interrupted) if plan.races else None
            self._start_others(plan.members, plan.diverged if leader else ())
        except LabError:
            self._note(self._inactive(self._driver.topology.postgres))
            raise
        if left_out := [node for node in self._facts.members if node not in plan.members]:
            self._note(left_out)
        else:
            forget_held_back(self._driver.journal)
        return leader

    def _note(self, nodes: Sequence[str]) -> None:
        write_text(self._driver.journal / _HELD_BACK, " ".join(nodes))

    def _plan(self) -> StartPlan:
        """Return the plan for the data that was compared, and for what etcd says now."""
        cluster, plan = self._driver.cluster, plan_start(self._facts)
        if not newest(self._facts.ends):  # etcd can't change the plan
            return plan
        try:
            wait_until(cluster.etcd_has_quorum, goal="etcd", timeout=QUORUM_SECONDS, every=POLL_SECONDS)
        except WaitTimeoutError:
            return plan_start(replace(self._facts, has_quorum=False))
        with_sync = plan_start(replace(self._facts, sync=cluster.sync_members()))
        # Without etcd, ``compare`` may have spared a member that Patroni will not promote.
        self._systemctl("stop", [node for node in _first(plan) if node not in _first(with_sync)])
        return with_sync

    def _elect(
        self, plan: StartPlan, progress: Callable[[str], None], is_interrupted: Callable[[], bool]
    ) -> str | None:
        cluster, candidates = self._driver.cluster, [node for race in plan.races for node in race.candidates]
        for race in plan.races:
            if is_interrupted():
                break
            progress(tr("starting Patroni first on {nodes}, with the newest data", nodes=joined(race.candidates)))
            self._systemctl("start", race.candidates)
            self._await(race, is_interrupted)
            if leader := cluster.leader_among(candidates):
                return leader
            if any(cluster.status(node).get("pause") for node in race.candidates):
                return None
            self._systemctl("stop", [node for node in race.voters if node not in candidates])
        names = " / ".join(candidates)
        raise self._refusal(tr("{nodes}, with the newest data, has not become the leader", nodes=names))

    def _await(self, race: Race, is_interrupted: Callable[[], bool]) -> None:
        """Wait until a member leads, or none of the candidates can."""
        cluster, voters, polls = self._driver.cluster, list(race.voters), count(1)

        def is_over() -> bool:
            if is_interrupted():
                return True
            # While its PostgreSQL starts, Patroni takes a second to answer. So etcd is asked, and Patroni only seldom.
            if next(polls) % POLLS_WITHOUT_KEY and cluster.key_holder() not in race.candidates:
                return False
            if cluster.leader_among([*race.candidates, *race.voters]):
                return True
            statuses = {node: cluster.status(node) for node in race.candidates}
            if not any(statuses.values()):
                return len(self._inactive(race.candidates)) == len(statuses)
            if all(status.get("pause") or not may_lead(status.get("tags") or {}) for status in statuses.values()):
                return True
            if voters and any(_has_replayed(status, self._facts.ends[node]) for node, status in statuses.items()):
                self._systemctl("start", voters)
                voters.clear()
            return False

        timeout = cluster.ttl_seconds() + RACE_SECONDS
        with suppress_and_log(WaitTimeoutError):  # the caller looks at the result
            wait_until(is_over, goal="leader", timeout=timeout, every=POLL_SECONDS)

    def _start_others(self, members: Sequence[str], diverged: Sequence[str]) -> None:
        self._systemctl("start", [node for node in members if node not in diverged])
        for node in diverged:
            try:
                self.old_data[node] = self._driver.cluster.keep_old_data(node)
            except LabError as error:
                raise LabError(
                    tr("Patroni was not started on {node}, which has diverged: {reason}", node=node, reason=error)
                ) from error
            self._systemctl("start", [node])

    def _refusal(self, reason: str) -> LabError:
        return LabError(
            tr(
                "Patroni was not started on every member, because {reason}, and another leader could lose commits. "
                "Repair that and type {heal}, or accept the loss and start Patroni by hand",
                reason=reason,
                heal=command_hint("heal", self._driver.topology.lab),
            )
        )

    def _inactive(self, nodes: Sequence[str]) -> list[str]:
        return [result.node for result in self._systemctl("is-active", nodes) if not result.ok]

    def _systemctl(self, verb: str, nodes: Sequence[str]) -> list[CommandResult]:
        """Run the verb on Patroni's unit. Only a failed stop is an error: the diagnosis finds a failed start."""
        run = self._driver.nodes.run if verb == "stop" else self._driver.nodes.try_run
        return run(nodes, f"systemctl {verb} {self._driver.topology.patroni_unit}", timeout=STOP_SECONDS)


def _first(plan: StartPlan) -> Sequence[str]:
    return plan.races[0].candidates if plan.races else ()


def _has_replayed(status: Mapping[str, Any], end: WalEnd | None) -> bool:
    return end is not None and status.get("xlog", {}).get("replayed_location", 0) >= end.position
