"""Plays one case on a trial's cluster, and measures it."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from itertools import compress

from labhelpers import incidents
from labhelpers.common.errors import LabError, PatroniUnreachableError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.actions import Action, Partition, action_for
from labhelpers.incidents.actions.machines import SitePowerCut
from labhelpers.incidents.journal import Incident
from labhelpers.lab.diagnosis.leader_commit import commits
from labhelpers.lab.lab import Lab
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.analysis.timeline import Timeline
from labhelpers.recording.collectors.program import Program
from labhelpers.recording.collectors.workload_launcher import ClientSpec
from labhelpers.recording.pressure import HIGH_PERCENT, pressure_percents
from labhelpers.recording.records import SWITCHOVER, LeaseSample
from labhelpers.recording.session import Session
from labhelpers.recording.warm_up import warm_up
from labhelpers.simulation.incidents import NAMED_INCIDENTS
from labhelpers.simulation.model import Fault
from labhelpers.trial.cluster import START_SECONDS, start_members
from labhelpers.trial.plan import AFTER_SECONDS, Case, Plan
from labhelpers.trial.verdict import Figures, Run, Writers

POLL_SECONDS = 1.0


def play(lab: Lab, plan: Plan, case: Case, delay_seconds: float, program: Program | None) -> Run:
    """Record a case on a cluster that was just restored, and leave the cluster broken.

    Args:
        delay_seconds: The time from a renewal of the leader's lease to the first fault.

    Raises:
        LabError: A client does not commit before the fault, or a step on the lab fails.
    """
    sites, survivor = plan.layout.sites, plan.surviving_site(case)
    programs = [replace(program, site=sites.get(plan.program_site or ""))] if program else []
    with Session(lab, case.scenario.name, [ClientSpec(site=sites.get(survivor or "")), *programs]).start() as session:
        try:
            warm_up(session, ())
        except LabError:
            session.programs.clear()  # their audit would repeat the error
            raise
        player = _Player(session, plan, case)
        player.inject_all(_renewal(session, plan) + delay_seconds)
        figures = player.watch()
        writers = player.writers()
        if figures[0].state == "waits":
            player.undo_all()
    if successors := [node for node in writers if node != player.leader]:
        session.account([], successors[0])  # a member that is cut off may still name the former leader
    lost = {account.client: len(account.lost) for account in session.accounts}
    names = [client.name for client in session.clients]
    audited = [replace(one, lost_commits=lost.get(name)) for one, name in zip(figures, names, strict=True)]
    pressures = pressure_percents(session.recording, Timeline(session.recording).rows)
    is_busy = any((percent or 0) >= HIGH_PERCENT for percent in pressures)
    return Run(case, player.role_of(writers), audited[0], audited[1] if program else None, is_busy, session.path)


def _renewal(session: Session, plan: Plan) -> float:
    """Wait until the leader renews its lease, and return that monotonic time."""
    seen = len(session.recording.records)

    def renewed_at() -> float | None:
        leases = (record for record in session.recording.records[seen:] if isinstance(record, LeaseSample))
        return next((one.at for one in leases if (one.remaining_seconds or 0) >= plan.timing.ttl_seconds - 1), None)

    goal, timeout = tr("a renewal of the leader's lease"), 3 * plan.timing.ttl_seconds
    return wait_until(renewed_at, goal=goal, timeout=timeout, every=0.05)


class _Player:
    """The faults of one run. Their times are part of the result, so a slow machine does not extend them."""

    def __init__(self, session: Session, plan: Plan, case: Case) -> None:
        self._session, self._lab, self._plan, self._case = session, session.lab, plan, case
        self._layout = plan.layout
        self.leader = plan.layout.members[plan.layout.spec.leader]
        self._is_refused = False

    def inject_all(self, begin: float) -> None:
        """Inject and undo the scenario's faults at their times, the first at a monotonic time."""
        faults = [self._layout.on_lab(fault) for fault in self._case.faults]
        moments = sorted({moment for fault in faults for moment in (fault.at, fault.until) if moment is not None})
        injected: dict[Fault, list[Incident]] = {}
        for moment in moments:
            time.sleep(max(begin + moment - moments[0] - time.monotonic(), 0))
            for fault in faults:
                if fault.at == moment:
                    injected[fault] = list(self._inject(fault))
                elif fault.until == moment:
                    self._undo(injected[fault], is_power_back=fault.kind == "power-cut")

    def _inject(self, fault: Fault) -> Iterator[Incident]:
        if fault.kind == SWITCHOVER:
            self._switch_over(*fault.nodes)
            return
        name, is_about_sites = self._case.scenario.name, self._case.scenario.name.startswith("site-")
        if name not in incidents.CATALOGUE or NAMED_INCIDENTS[name].kind != fault.kind:
            names = (name for name, incident in NAMED_INCIDENTS.items() if incident.kind == fault.kind)
            name = "partition" if fault.groups else next(names)
        actions: list[tuple[Sequence[tuple[str, ...]], Action]]
        if fault.groups:
            actions = [(fault.groups, Partition(fault.groups, divides_clients=is_about_sites))]
        elif is_about_sites:
            name, actions = "site-power-cut", [([fault.nodes], SitePowerCut(fault.nodes))]
        else:
            groups = [fault.nodes] if fault.kind == "freeze" else [(node,) for node in fault.nodes]
            actions = [([nodes], action_for(replace(fault, nodes=nodes))) for nodes in groups]
        for targets, action in actions:
            yield incidents.engine(self._lab).inject_action(name, targets, action)

    def _switch_over(self, candidate: str) -> None:
        self._session.mark(SWITCHOVER, candidate)
        try:
            with suppress(WaitTimeoutError):  # a promotion that does not come is an outage
                self._lab.patroni.switchover(candidate)
        except PatroniUnreachableError as error:
            if error.status != HTTPStatus.PRECONDITION_FAILED:
                raise
            self._is_refused = True

    def watch(self) -> list[Figures]:
        """Return each client's figures once nothing more is expected, or when the fault's time is over."""
        plan, began = self._plan, time.monotonic()
        calm_since = began
        while True:
            self._session.check()
            self._cut_shared_machines()
            figures, now = self._figures(), time.monotonic()
            if any(client.state == "waits" for client in figures):
                calm_since = now
            last_commit = self._session.recording.commits[self._session.clients[0].name][-1]
            if last_commit.node == self.leader and not self._is_refused:
                is_over = now - began >= plan.quiet_seconds and now > calm_since
            else:
                is_over = now - calm_since >= AFTER_SECONDS
            if is_over or now - began >= plan.fault_seconds:
                return figures
            time.sleep(POLL_SECONDS)

    def _figures(self) -> list[Figures]:
        results = [result for row in results_of(self._session.recording) for result in row.clients]
        return [
            Figures.of([one.outage for one in results if one.outage and one.client.client == client.name])
            for client in self._session.clients
        ]

    def _cut_shared_machines(self) -> None:
        """Stop an etcd server whose machine has shut down, or was reset by its watchdog."""
        members, etcd, state = self._layout.members, self._layout.etcd, self._lab.containers.state
        for name in members.keys() & etcd.keys():
            if state(members[name]) == "stopped" and state(etcd[name]) == "running":
                list(self._inject(Fault("power-cut", (etcd[name],))))

    def writers(self) -> list[str]:
        """Return the members on which a commit succeeds now."""
        nodes = [node for node in self._layout.members.values() if self._lab.containers.state(node) == "running"]
        with ThreadPoolExecutor() as pool:
            return list(compress(nodes, pool.map(lambda node: commits(self._lab, node), nodes)))

    def role_of(self, writers: Sequence[str]) -> Writers:
        """Name these writers by their role before the fault."""
        if self._is_refused or not writers:
            return "refused" if self._is_refused else "nobody"
        return "both" if len(writers) > 1 else "same-leader" if writers[0] == self.leader else "replica"

    def undo_all(self) -> None:
        """Undo every fault, and wait for a commit, after which the lost ones can be counted."""
        with suppress_and_log(LabError):  # the lost commits then stay unknown
            self._undo(incidents.active(self._lab), is_power_back=True)
            goal, timeout = "a commit after the undo", START_SECONDS
            wait_until(lambda: self._figures()[0].state != "waits", goal=goal, timeout=timeout, every=POLL_SECONDS)

    def _undo(self, entries: Sequence[Incident], *, is_power_back: bool) -> None:
        for entry in reversed(entries):
            incidents.engine(self._lab).undo(entry.id)
        if is_power_back:
            start_members(self._lab, self._layout, list(self._layout.members))
