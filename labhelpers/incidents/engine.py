"""Injects incidents and undoes them, keeping the journal in step.

The order of the steps keeps a crash from leaving an unrecorded incident: first the inverse is written to the disk, then
the process that undoes it is started, then the action runs. After a crash in between, any process can undo the journal.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.processes import Owner
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents import errors, site_network, watchdog_device
from labhelpers.incidents.actions import Action, Freeze, Partition, PowerCut
from labhelpers.incidents.catalogue import BY_HAND, IncidentSpec, kind_of, label_of, title_of
from labhelpers.incidents.deferred_signals import signals_blocked
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.eventlog import say
from labhelpers.incidents.journal import HEALING_STEP, Group, Incident, Journal, new_incident
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.targets import choose, groups_of

DEFAULT_MINUTES = 5.0
LONGEST_MINUTES = 120.0
_REFUSALS = (errors.JournalUnwritableError, errors.AutoUndoNotRunningError, errors.IncidentNotPossibleError)


@dataclass(frozen=True, slots=True)
class Engine:
    """The injector of one lab's incidents, which also undoes them.

    Attributes:
        driver: The access to the lab.
        ensure_auto_undo: Called after an incident is written to the disk and before its action runs.
    """

    driver: LabDriver
    ensure_auto_undo: Callable[[], None]

    @property
    def journal(self) -> Journal:
        """The lab's journal of running incidents."""
        return Journal(self.driver.journal)

    def active(self) -> list[Incident]:
        """Return the running incidents, oldest first."""
        return self.journal.entries()

    def lab_state(self, details_age_seconds: float = 0.0) -> LabState:
        """Query the lab's present state.

        Args:
            details_age_seconds: The age that the members' details may have, for a caller that polls.
        """
        return LabState.of(self.driver, self.active(), details_age_seconds)

    def possible(self, kind: str, nodes: Sequence[str] = (), lab_state: LabState | None = None) -> str | None:
        """Return the reason why an incident can't be injected now.

        Args:
            nodes: The requested targets; empty for suitable ones.
            lab_state: The lab's state, if the caller has it; otherwise the lab is queried.

        Returns:
            The cause and the remedy, or None if the incident can be injected.

        Raises:
            UsageError: The incident is unknown, or never applies to these nodes.
        """
        try:
            self.targets(kind_of(kind), nodes, lab_state or self.lab_state())
        except errors.IncidentNotPossibleError as error:
            return error.reason
        return None

    def targets(self, kind: IncidentSpec, nodes: Sequence[str | Group], lab_state: LabState) -> tuple[Group, ...]:
        """Return the nodes that an incident would affect now.

        Args:
            nodes: The requested targets or groups; empty for suitable ones.

        Returns:
            One group, or the sides of a partition.

        Raises:
            UsageError: The nodes are never right for this incident.
            IncidentNotPossibleError: The incident is not possible now.
        """
        return choose(kind.id, kind.target, lab_state, groups_of(lab_state.topology, nodes, kind.target))

    def inject(
        self,
        name: str,
        nodes: Sequence[str | Group] = (),
        *,
        minutes: float | None = None,
        owner: Owner | None = None,
        strength: Mapping[str, float] | None = None,
    ) -> Incident:
        """Write an incident to the journal, start the automatic undo, and run the action.

        After a failure or an interrupt, the part that took effect is undone.

        Args:
            nodes: The requested targets or groups; empty for suitable ones.
            minutes: The time after which the incident is undone automatically. By default there is no limit if the
                incident has an owner, and ``DEFAULT_MINUTES`` otherwise.
            owner: The process whose end also undoes the incident, if any.
            strength: The incident's strength by its name; by default that of the catalogue.

        Raises:
            UsageError: The incident is unknown, never applies to these nodes, or has no such strength.
            IncidentNotPossibleError: The incident is not possible now.
            BusyError: Another incident is being injected.
            JournalUnwritableError: The incident could not be written to the disk.
            AutoUndoNotRunningError: The automatic undo did not start.
            LabError: The action failed.
        """
        kind = kind_of(name)
        strength = kind.checked_strength(strength or {})
        if minutes is None and owner is None:
            minutes = DEFAULT_MINUTES
        requested = groups_of(self.driver.topology, nodes, kind.target)  # an unknown node is refused first
        with self.journal.injecting(tr("injecting {name}", name=name)):
            before = self.lab_state()
            targets = choose(kind.id, kind.target, before, requested)
            action = kind.action(self.driver.topology, *targets, **strength)
            fault = action.fault_on(self.driver)
            entry = replace(
                new_incident(name, targets, action, minutes=minutes, owner=owner),
                strength=strength,
                sites=before.topology.sites.names_of(targets) if kind.target in ("site", "sites", "groups") else (),
                fault=fault,
                before=before.cluster,
                question=before.question(fault),
                instance=(before.topology.instance, before.topology.port),
            )
            return self._carry_out(entry)

    def inject_action(self, name: str, targets: Sequence[Group], action: Action) -> Incident:
        """Inject an action under an incident's name, until this process ends.

        Unlike ``inject``, this neither examines the lab nor predicts, so it acts at once and on any nodes.
        """
        with self.journal.injecting(tr("injecting {name}", name=name)):
            entry = new_incident(name, targets, action, minutes=None, owner=Owner.of())
            return self._carry_out(replace(entry, sites=self.driver.topology.sites.names_of(targets)))

    def _carry_out(self, entry: Incident) -> Incident:
        try:
            self.journal.write(entry)
            self.ensure_auto_undo()
            with signals_blocked():
                entry = self._run_action(entry)
        except BaseException as error:  # also after an interrupt: a half-done incident is undone
            is_undone = self._try_undo(entry)
            was_refused = isinstance(error, _REFUSALS)
            if not isinstance(error, Exception) or (is_undone and was_refused):
                raise
            raise LabError(self._failure_message(entry.kind, str(error), is_undone)) from error
        self.say(tr("{title}: {where}", title=title_of(entry.kind), where=entry.summary))
        return entry

    def _failure_message(self, kind: str, reason: str, is_undone: bool) -> str:
        undo = tr("Undo the part that took effect: {heal}", heal=command_hint("heal", self.driver.topology.lab))
        rest = tr("The part that took effect has been undone.") if is_undone else undo
        return tr("The incident {kind} could not be injected: {reason}. {rest}", kind=kind, reason=reason, rest=rest)

    def _run_action(self, entry: Incident) -> Incident:
        """Run the action, and add the times of its beginning and of the fault to the entry in the journal."""
        started = time.monotonic()
        fault_at = entry.act.inject(self.driver, entry.id) or time.monotonic()
        delay = started - entry.since_monotonic  # its time begins with the action
        until = None if entry.until_monotonic is None else entry.until_monotonic + delay
        timed_entry = replace(entry, since_monotonic=started, acted_monotonic=fault_at, until_monotonic=until)
        self.journal.write(timed_entry)
        return timed_entry

    def adopt(self, node: str, owner: Owner) -> Incident | None:
        """Record a node that a cell froze by hand as an incident, so that it is thawed when the notebook is gone.

        Args:
            owner: The kernel whose end undoes the incident.

        Returns:
            The new incident; None if the node already has one, or is not frozen.

        Raises:
            BusyError: The journal stays locked.
            JournalUnwritableError: The incident could not be written to the disk.
        """
        with self.journal.locked("adopt"):
            has_incident = any(node in entry.occupied for entry in self.active())
            if has_incident or self.driver.containers.states().get(node) != "frozen":
                return None
            entry = new_incident(BY_HAND, [(node,)], Freeze((node,)), minutes=None, owner=owner)
            self.journal.write(entry)
        self.say(tr("{node} was frozen by hand", node=node))
        return entry

    def cut_power(self, node: str, why: str) -> None:
        """Cut a node's power on behalf of its watchdog, even if the node already has an incident.

        The incident belongs to the notebook that was opened last. Without one, it lasts ``DEFAULT_MINUTES``.

        Args:
            why: The reason to add to the log line.

        Raises:
            BusyError: The journal stays locked.
            JournalUnwritableError: The incident could not be written to the disk.
            AutoUndoNotRunningError: The automatic undo did not start.
        """
        with self.journal.locked("watchdog"):
            owner = next(reversed(self.journal.notebooks()), None)
            minutes = None if owner else DEFAULT_MINUTES
            entry = new_incident("primary-power-cut", [(node,)], PowerCut(node), minutes=minutes, owner=owner)
            self.journal.write(entry)
            self.ensure_auto_undo()
            with signals_blocked():
                self._run_action(entry)
        self.say(tr("{title}: {where}", title=title_of(entry.kind), where=f"{node} ({why})"))

    def isolated(self) -> set[str]:
        """Return the nodes that an ordered start keeps from etcd."""
        return {node for entry in self.active() if entry.is_healing_step for node in entry.sides[0]}

    def isolate(self, nodes: Collection[str]) -> None:
        """Partition exactly these PostgreSQL nodes from etcd, whatever incidents they have.

        The earlier partition ends only when the new one is in place. The entry has no owner and no time limit: after
        an interruption, only the next ordered start may end it.
        """
        with self.journal.locked(tr("healing")), signals_blocked():
            ending = [entry for entry in self.active() if entry.is_healing_step]
            if nodes:
                groups = (tuple(sorted(nodes)), self.driver.topology.etcd)
                entry = new_incident(HEALING_STEP, groups, Partition(groups), minutes=None, owner=None)
                self.journal.write(entry)
                try:
                    entry.act.inject(self.driver, entry.id)
                except LabError:  # the rules are loaded in one transaction
                    self.journal.remove(entry.id)
                    raise
            for entry in ending:
                entry.act.undo(self.driver, entry.id)
                self.journal.remove(entry.id)

    def undo(self, incident_id: str, why: str = "") -> Incident | None:
        """Undo one incident.

        Args:
            why: The reason to add to the log line.

        Returns:
            The incident that was undone; None if it was already over.

        Raises:
            HealIncompleteError: Undoing failed, and the incident stays in the journal.
        """
        with self.journal.locked(tr("undoing {incident_id}", incident_id=incident_id)):
            entry = self.journal.find(incident_id)
            if entry is not None:
                self.undo_locked(entry, why)
        return entry

    def undo_locked(self, entry: Incident, why: str = "") -> None:
        """Undo one incident, for a caller that holds the journal's lock.

        Args:
            why: The reason to add to the log line.

        Raises:
            HealIncompleteError: Undoing failed, and the incident stays in the journal.
        """
        title, nodes = title_of(entry.kind), entry.where
        try:
            with signals_blocked():
                entry.act.undo(self.driver.of_instance(entry.instance), entry.id)
                self.journal.remove(entry.id)
        except Exception as error:
            self.say(tr("{title} ({nodes}): not undone: {problem}", title=title, nodes=nodes, problem=error))
            raise errors.HealIncompleteError(label_of(entry), str(error), self.driver.topology.lab) from error
        reason_suffix = f" ({why})" if why else ""
        self.say(tr("{title}, {nodes}: undone{because}", title=title, nodes=nodes, because=reason_suffix))

    def _try_undo(self, entry: Incident) -> bool:
        """Undo an incident whose injection failed, unless it is not in the journal: then it had not begun."""
        if self.journal.find(entry.id) is None:
            return True
        try:
            self.undo_locked(entry)
        except errors.HealIncompleteError:  # reported in the log; it stays in the journal
            return False
        return True

    def close_if_gone(self, entry: Incident) -> bool:
        """Close an incident that was repaired by hand (a plain ``lxc-unfreeze``) or has ended by itself (a crash).

        Returns:
            Whether the entry was removed from the journal.
        """
        driver = self.driver.of_instance(entry.instance)

        def is_over(incident: Incident) -> bool:
            return incident.effective_seconds <= 0 or incident.act.gone(driver, incident.id, incident.since)

        if not is_over(entry):
            return False
        with self.journal.locked("close"):
            current = self.journal.find(entry.id)
            if current is None or not is_over(current):
                return False
            if entry.act.is_slowdown:
                entry.act.undo(driver, entry.id)
            self.journal.remove(entry.id)
        self.say(tr("{title}, {nodes}: ended", title=title_of(entry.kind), nodes=entry.where))
        return True

    def end_slowdowns(self) -> list[Incident]:
        """Undo what slows the nodes, so that they can be examined, and return those incidents.

        If a stale member could then take over, this is left to ``forget``, or until the members are isolated.
        """
        slowdowns = [entry for entry in self.active() if entry.act.is_slowdown]
        if slowdowns and not self.isolated() and self.driver.needs_start_order():
            return []
        for entry in slowdowns:
            self.undo(entry.id)
        return slowdowns

    def forget(self, *, keep_data: bool) -> None:
        """Remove the helpers, watchdogs, network rules and journal before the nodes are stopped, replaced or destroyed.

        Args:
            keep_data: If true, incidents that hold data in memory are undone first. Otherwise the nodes are not
                touched.

        Raises:
            HealIncompleteError: Such an incident could not be undone.
        """
        with self.journal.locked("forget"):
            for entry in self.active():
                if entry.act.is_slowdown:
                    self.undo_locked(entry)
            site_network.remove(self.driver)
            for tag in self.driver.helpers.running():  # its entry is lost
                self.driver.helpers.stop(tag)
            if watchdog_device.stop_processes(self.driver) and keep_data:
                watchdog_device.unconfigure(self.driver)
            states = self.driver.containers.states() if keep_data else {}
            for entry in self.active():
                has_memory = any(states.get(node) in ("running", "frozen") for node in entry.nodes)
                if has_memory and entry.act.holds_data:
                    self.undo_locked(entry)
            if self.driver.network.table_exists():
                self.driver.network.drop_table()
            self.driver.client_network.remove()
            for entry in self.active():
                self.journal.remove(entry.id)

    def say(self, sentence: str) -> None:
        """Append a line to the lab's incident log.

        Args:
            sentence: The message, without a time.
        """
        say(self.driver.log, sentence)


def checked_minutes(minutes: float) -> float:
    """Validate the duration of an incident.

    Args:
        minutes: The requested duration.

    Returns:
        ``minutes``, unchanged.

    Raises:
        UsageError: It is not positive, or exceeds ``LONGEST_MINUTES``.
    """
    if not 0 < minutes <= LONGEST_MINUTES:
        message = LazyText(
            "An incident must last more than 0 and at most {longest_minutes:g} minutes, not {minutes:g}."
        )
        raise UsageError(message.translate(longest_minutes=LONGEST_MINUTES, minutes=minutes))
    return minutes
