"""Injects incidents, undoes them, and gives them more time.

The order guarantees that every incident can be undone: first the inverse is written to the disk, then the process that
undoes it is started, then comes the act. After a crash in between, any process can undo the journal.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.process_identity import Owner
from labhelpers.incidents.actions import Freeze
from labhelpers.incidents.catalogue import BY_HAND, IncidentSpec, kind_of, label_of, title_of
from labhelpers.incidents.errors import (
    AutoUndoNotRunningError,
    HealIncompleteError,
    IncidentNotPossibleError,
    JournalUnwritableError,
)
from labhelpers.incidents.eventlog import say
from labhelpers.incidents.journal import Group, Incident, Journal, new_incident
from labhelpers.incidents.lab_driver import LabDriver
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.signals import signals_blocked
from labhelpers.incidents.targets import choose, groups_of

DEFAULT_MINUTES = 5.0
LONGEST_MINUTES = 120.0


@dataclass(frozen=True, slots=True)
class Engine:
    """The incidents of one lab. ``ensure_auto_undo`` is called after an incident is written to the disk and before its
    act."""

    driver: LabDriver
    ensure_auto_undo: Callable[[], None]

    @property
    def journal(self) -> Journal:
        return Journal(self.driver.journal)

    def active(self) -> list[Incident]:
        return self.journal.entries()

    def lab_state(self) -> LabState:
        return LabState.of(self.driver, self.active())

    def possible(self, kind: str, nodes: Sequence[str] = (), situation: LabState | None = None) -> str | None:
        """The reason why the incident can't be injected now; None if it can.

        Raises :class:`UsageError` for an unknown incident, or nodes that it never strikes.
        """
        try:
            self.targets(kind_of(kind), nodes, situation or self.lab_state())
        except IncidentNotPossibleError as problem:
            return problem.reason
        return None

    def targets(self, kind: IncidentSpec, nodes: Sequence[str | Group], situation: LabState) -> tuple[Group, ...]:
        """The nodes that it would strike now. Raises what :func:`labhelpers.incidents.targets.choose` raises."""
        return choose(kind.id, kind.target, situation, groups_of(situation.topology, nodes))

    def inject(
        self,
        name: str,
        nodes: Sequence[str | Group] = (),
        *,
        minutes: float = DEFAULT_MINUTES,
        owner: Owner | None = None,
    ) -> Incident:
        """Inject an incident for at most ``minutes``: journal, automatic undo, act. Raises
        :mod:`labhelpers.incidents.errors`."""
        kind = kind_of(name)
        asked = groups_of(self.driver.topology, nodes)  # an unknown node is refused before anything else
        with self.journal.injecting(tr("injecting {name}", name=name)):
            before = self.lab_state()
            targets = choose(kind.id, kind.target, before, asked)
            act = kind.act(self.driver.topology, *targets)
            fault = act.fault_on(self.driver)
            watchdogs = self.driver.cluster.watchdogs(before.free(before.topology.postgres))
            entry = replace(
                new_incident(name, targets, act, minutes=minutes, owner=owner), fault=fault, before=before.cluster,
                question=replace(before.as_predicted_from(), watchdogs=watchdogs).ask(fault),
                instance=(before.topology.instance, before.topology.port),
            )  # fmt: skip
            try:
                self.journal.write(entry)
                self.ensure_auto_undo()
                with signals_blocked():
                    entry = self._act(entry)
            except BaseException as problem:  # also after an interrupt: a half-done incident is undone
                undone = self._try_undo(entry)
                says_it_all = undone and isinstance(problem, JournalUnwritableError | AutoUndoNotRunningError)
                if isinstance(problem, Exception) and not says_it_all:
                    heal = command_hint("heal", self.driver.topology.lab)
                    rest = (
                        tr("The part that took effect has been undone.")
                        if undone
                        else tr("Undo the part that took effect: {heal}", heal=heal)
                    )
                    raise LabError(
                        tr(
                            "The incident {kind} could not be injected: {reason}. {rest}",
                            kind=name,
                            reason=str(problem),
                            rest=rest,
                        )
                    ) from problem
                raise
        self.say(tr("{title}: {where}", title=kind.title, where=entry.where))
        return entry

    def _act(self, entry: Incident) -> Incident:
        """Carry the act out. The entry then also has the times of its beginning and of the fault, in the journal
        too."""
        started = time.monotonic()
        moment = entry.act.inject(self.driver, entry.id) or time.monotonic()
        done = replace(
            entry, since_monotonic=started, acted_monotonic=moment,
            until_monotonic=entry.until_monotonic + started - entry.since_monotonic,  # its time begins with the act
        )  # fmt: skip
        self.journal.write(done)
        return done

    def adopt(self, node: str, owner: Owner, *, minutes: float = DEFAULT_MINUTES) -> Incident | None:
        """Make an incident of a node that a cell froze by hand, to be undone after ``minutes``.

        None: it already is one, or the node is running. Raises :class:`BusyError` and :class:`JournalUnwritableError`.
        """
        with self.journal.locked("adopt"):
            taken = any(node in entry.nodes for entry in self.active())
            if taken or self.driver.containers.states().get(node) != "frozen":
                return None
            entry = new_incident(BY_HAND, [(node,)], Freeze((node,)), minutes=minutes, owner=owner)
            self.journal.write(entry)
        self.say(tr("{node} was frozen by hand", node=node))
        return entry

    def undo(self, incident_id: str, why: str = "") -> Incident | None:
        """Undo one incident; None if it is already over. Raises :class:`HealIncompleteError`; it then stays in the
        journal."""
        with self.journal.locked(tr("undoing {incident_id}", incident_id=incident_id)):
            entry = self.journal.find(incident_id)
            if entry is None:
                return None
            self.undo_locked(entry, why)
        return entry

    def undo_locked(self, entry: Incident, why: str = "") -> None:
        """The same, for a caller who holds the journal's lock. Raises :class:`HealIncompleteError`."""
        title, nodes = title_of(entry.kind), entry.where
        try:
            with signals_blocked():
                entry.act.undo(self.driver.of_instance(entry.instance), entry.id)
                self.journal.remove(entry.id)
        except Exception as problem:
            self.say(tr("{title} ({nodes}): not undone: {problem}", title=title, nodes=nodes, problem=problem))
            raise HealIncompleteError(label_of(entry), str(problem), self.driver.topology.lab) from problem
        because = f" ({why})" if why else ""
        self.say(tr("{title}, {nodes}: undone{because}", title=title, nodes=nodes, because=because))

    def _try_undo(self, entry: Incident) -> bool:
        """Undo an incident whose injection failed, unless it is not in the journal: then it had not begun."""
        if self.journal.find(entry.id) is None:
            return True
        try:
            self.undo_locked(entry)
        except HealIncompleteError:  # reported in the log; it stays in the journal
            return False
        return True

    def close_if_gone(self, entry: Incident) -> bool:
        """Close an incident that was repaired by hand (a plain ``lxc-unfreeze``) or has ended by itself (a crash)."""
        driver = self.driver.of_instance(entry.instance)
        if not entry.act.gone(driver, entry.since):
            return False
        with self.journal.locked("close"):
            current = self.journal.find(entry.id)
            if current is None or not current.act.gone(driver, current.since):
                return False
            self.journal.remove(entry.id)
        title, nodes = title_of(entry.kind), entry.where
        self.say(tr("{title}, {nodes}: over", title=title, nodes=nodes))
        return True

    def forget(self, *, keep_data: bool) -> None:
        """Remove the network rules and the journal before the lab's nodes are stopped, replaced or destroyed.

        The nodes are not touched, except to ``keep_data``: what holds data in memory is undone first. Raises
        :class:`HealIncompleteError` if that fails.
        """
        with self.journal.locked("forget"):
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
        say(self.driver.log, sentence)


def checked_minutes(minutes: float) -> float:
    """Return the ``minutes`` if an incident may last so long. Raises :class:`UsageError`."""
    if not 0 < minutes <= LONGEST_MINUTES:
        raise UsageError(
            tr(
                "An incident lasts more than 0 and at most {longest_minutes:g} minutes, not {minutes:g}.",
                longest_minutes=LONGEST_MINUTES,
                minutes=minutes,
            )
        )
    return minutes
