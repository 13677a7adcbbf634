"""Puts a lab into another state, or saves its present one, with disks, DCS and data.

What always holds:

- **A lab is never a mixture of two states.** Until the plan is on the disk, nothing has changed. From then on it is
  carried out, by this command or by the next (:mod:`labhelpers.snapshots.disks.plan`).
- **Nothing is lost.** Before a ``goto`` changes anything, its plan says under which name the present state is kept.
- **The former leader becomes leader again.** Its replicas may lack its last commits, so they start after it holds the
  key.
- **A failed plan stays.** If a plan can't be carried out, every command refuses to continue, with the same error. Only
  a ``goto`` abandons it; the state that it was saving stays saved.

The phases, in the order in which :class:`Transition` has them:

inspect   finish an interrupted command; check the target; find out whether the present state is already saved
plan      write down the steps for root; nothing has changed yet
commit    root stops the nodes and replaces their disks
start     etcd, the leader, its replicas
confirm   wait until the lab is as healthy as when it was saved
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Any

from labhelpers import incidents
from labhelpers.cluster.etcd import encode
from labhelpers.cluster.model import WRITABLE_ROLES
from labhelpers.lab.lab_lock import locked, say_waiting
from labhelpers.lab.on_call import refuse_in_exam
from labhelpers.lab.provision import Report, ensure_network, report_during, silent
from labhelpers.observe.early_end import end_recording
from labhelpers.snapshots.arrival import Arrival, naming_kept_save, naming_left_state, tell
from labhelpers.snapshots.compatibility import (
    FreeBytes,
    description,
    free_bytes,
    image_for,
    new_save,
    require_room,
    require_usable,
)
from labhelpers.snapshots.disks import DiskProblem, call
from labhelpers.snapshots.disks.pending import Intent, write_intent
from labhelpers.snapshots.errors import TransitionUnfinished
from labhelpers.snapshots.inspection import expectations, fingerprint, is_kept
from labhelpers.snapshots.interrupted import unfinished, withdraw_plan
from labhelpers.snapshots.node_starter import READY_SECONDS, NodeStarter
from labhelpers.snapshots.records import (
    NOTHING_EXPECTED,
    Expected,
    Kind,
    Position,
    Save,
    automatic_name,
    new_id,
    outdated,
    read_position,
    read_saves,
    record_path,
    write_position,
)
from labhelpers.support.errors import LabError
from labhelpers.support.i18n import tr
from labhelpers.support.paths import STATE
from labhelpers.support.selected_lab import command
from labhelpers.support.waiting import wait_until

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LONGEST_CHAIN = 30
"""The maximum number of layers above the image before they are merged, because each lookup searches all of them. A
mount allows 87 (``playbook/files/mount-node.sh``)."""

POLL_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class NewSave:
    """The new save of the present disks: its record, the layer with the nodes' changes, and the layers to merge if
    there are too many."""

    save: Save
    layer: str
    merged: tuple[str, ...] = ()


class Transition:
    """One change of a lab's state. It is used once.

    >>> Transition(lab).goto(find(lab, "before-my-idea"))
    """

    def __init__(self, lab: Lab, report: Report = silent, free: FreeBytes = free_bytes) -> None:
        self._lab, self._report, self._free = lab, report, free
        self._began = self._ready = time.monotonic()
        self._parts: dict[str, float] = {}
        self.broken: TransitionUnfinished | None = None
        """Why an earlier transition can't be finished."""

    def goto(self, target: Save, *, keep: bool = True) -> Arrival:
        """Put the lab into that state. The present one is saved first, unless it is unchanged (``keep=False``:
        never)."""
        refuse_in_exam(self._lab.paths)
        with locked(self._lab.name, say_waiting):
            return self._go("goto", target, self._inspect(target, keep))

    def save(self, name: str, kind: Kind, *, state: str | None = None, longest_chain: int = LONGEST_CHAIN) -> Arrival:
        """Save the present state and continue from it. The nodes stop in order: replicas, leader, then etcd."""
        with locked(self._lab.name, say_waiting):
            self.resume()
            require_room(self._lab, self._free)
            new = _merged_if_long(new_save(self._lab, name, kind, expectations(self._lab), state=state), longest_chain)
            return self._go("save", new.save, new)

    def _go(self, action: str, target: Save, new: NewSave | None) -> Arrival:
        """The phases after the inspection."""
        paths = self._lab.paths
        automatic = new.save if new and new.save is not target else None
        with naming_kept_save(paths, automatic) if automatic and not self.broken else naming_left_state(paths):
            self._commit(self._plan(action, target, new))
            with self._failure_is_final():
                self._start()
                self._confirm()
        # Nothing is saved if an abandoned plan had already begun to replace the disks.
        made = new.save if new and record_path(paths, new.save).exists() else None
        if made and made.kind == "automatic":
            _prune(self._lab)
        call(paths, "collect", {})
        return Arrival(target, made if automatic else None, self._ready - self._began, self._parts)

    def resume(self) -> str | None:
        """Finish what an interrupted command left; returns the message, or None if nothing was left. After a reboot of
        this machine, the lab's network is brought up first, because no node starts without it.

        The caller holds the lab's lock. Raises :class:`TransitionUnfinished` if that can't be finished.
        """
        lab = self._lab
        withdraw_plan(lab.paths)
        lab.nodes.close()
        ensure_network(lab.topology, self._report)
        left, where = unfinished(lab.paths), read_position(lab.paths)
        if left:
            try:
                call(lab.paths, "finish", {})
            except DiskProblem as problem:
                self.broken = TransitionUnfinished(f"{left.action} {left.name}", problem, lab.name)
                raise self.broken from problem
            said = (
                tr("An interrupted save of {left!r} is finished.", left=left.name)
                if left.action == "save"
                else tr("A goto was interrupted: the lab is at {left!r} now.", left=left.name)
            )
            tell(said)
        elif where is not None and not where.settled:
            said = tr("The lab had been put at {where!r} and was not ready yet.", where=where.name)
            tell(said)
            call(lab.paths, "finish", {})
        else:
            return None
        # If a state does not become healthy, it must still be possible to leave it.
        with suppress(LabError), self._failure_is_final():
            self._start()
            self._confirm()
        if left is None:  # the nodes ran since the interruption: somebody may have changed them
            self._note_settled(None)
        self._parts.clear()
        return said

    # --- the phases ---------------------------------------------------------------------------------------------------

    def _inspect(self, target: Save, keep: bool) -> NewSave | None:
        """Decide whether and how to save the present state. Raises :class:`LabError` if the target can't be used,
        or the disk is nearly full."""
        lab = self._lab
        try:
            self.resume()
        except TransitionUnfinished as problem:
            tell(problem.given_up())
        require_usable(lab, target)
        require_room(lab, self._free)
        end_recording(lab.paths.recordings, "goto")
        self._report(tr("Looking at the present state"), lab.containers.states())
        new = None
        if keep and (self.broken or not is_kept(lab)):
            name = automatic_name(save.name for save in read_saves(lab.paths))
            new = _merged_if_long(new_save(lab, name, "automatic", expectations(lab), before=target.name))
        self._parts["look"] = round(time.monotonic() - self._began, 3)
        return new

    def _plan(self, action: str, target: Save, new: NewSave | None) -> dict[str, Any]:
        """The complete plan for root, who needs nothing more from this process."""
        lab, topology, about = self._lab, self._lab.topology, description(self._lab)
        image = image_for(lab, target)
        assert image is not None
        there = Position(target.id, target.name, target.state, False, None, target.expected)
        return {
            "id": new_id(), "abandon": self.broken is not None, "action": action, "name": target.name,
            "lab": lab.name, "lxc_path": str(topology.lxc_path), "group": topology.group, "id_base": about.id_base,
            "image_root": str(STATE / "images" / image / "root"),
            "nodes": {node.name: node.address for node in topology.nodes},
            "layers": list(target.layers), "keep": new.layer if new else None,
            "save": asdict(new.save) if new else None,
            "merge": {"into": new.save.layers[0], "layers": new.merged} if new and new.merged else None,
            "order": _stop_order(lab) if action == "save" else None, "secrets": target.secrets,
            "first": _started_first(lab, target.expected.first), "state": asdict(there),
            "release": {
                "freeze": list(topology.postgres), "key": encode(lab.etcd.leader_key_path),
                "urls": [lab.etcd.url(node) for node in topology.etcd],
            },
        }  # fmt: skip

    def _commit(self, plan: dict[str, Any]) -> None:
        """Let root carry the plan out, up to the start of the first nodes. Incidents end with their nodes."""
        lab, name = self._lab, plan["name"]
        step = tr("Saving {name}", name=name) if plan["action"] == "save" else tr("Going to {name}", name=name)
        incidents.forget(lab, keep_data=True)
        lab.nodes.close()
        write_intent(lab.paths, Intent(plan["id"], plan["action"], name))
        done = report_during(
            lambda: call(lab.paths, "commit", plan), lambda: self._report(step, lab.containers.states())
        )
        _tell_given_up(done.pop("given_up", None), lab.name)
        self._parts |= {part: float(seconds) for part, seconds in done.items()}

    def _start(self) -> None:
        """Start the remaining nodes, and wait until SSH answers on each.

        Raises :class:`WaitTimeout`, and :class:`NodesRefused` at once if a node can't start.
        """
        lab = self._lab
        self._report(tr("Waiting for the nodes"), lab.containers.states())
        leader = self._expected().first
        replicas = lab.topology.replicas(leader) if leader else ()
        with NodeStarter(lab) as nodes:
            if leader and lab.containers.state(leader) == "stopped":
                nodes.hold(replicas)
            if self._expected().etcd:
                # Before the leader: a Patroni that does not find etcd asks again only five seconds later
                # (get_etcd_client in https://github.com/patroni/patroni/blob/master/patroni/dcs/etcd.py).
                with self._timed("etcd"):
                    first, what = _started_first(lab, leader), tr("etcd's majority")
                    nodes.start_until(first, lab.etcd.has_quorum, what)
            if leader:
                with self._timed("leader"):
                    what = tr("{leader} to hold the leader key", leader=leader)
                    nodes.start_until([leader], lambda: _key_holder(lab) == leader, what)
                lab.containers.release(*replicas)
            with self._timed("others"):
                nodes.start_until_ssh_answers()

    def _confirm(self) -> None:
        """Wait until the lab is as healthy as when it was saved, and record its state."""
        lab, wanted = self._lab, self._expected().replicas
        if wanted is not None:
            what = tr("{wanted} replicas that the leader sees streaming", wanted=wanted)
            with self._timed("streaming"):
                wait_until(lambda: _streaming(lab) >= wanted, what=what, within=READY_SECONDS, every=POLL_SECONDS)
            with self._timed("listed"):  # Patroni's loop updates the DCS some seconds later
                lab.patroni.wait_for_healthy(within=READY_SECONDS, replicas=wanted)
        self._ready = time.monotonic()
        self._note_settled(fingerprint(lab))

    # --- what the phases share ----------------------------------------------------------------------------------------

    def _expected(self) -> Expected:
        where = read_position(self._lab.paths)
        return where.expected if where else NOTHING_EXPECTED

    def _note_settled(self, seen: str | None) -> None:
        where = read_position(self._lab.paths)
        if where:
            write_position(self._lab.paths, replace(where, settled=True, fingerprint=seen))

    @contextmanager
    def _failure_is_final(self) -> Iterator[None]:
        """After a failure, record that the next command need not wait for this state again."""
        try:
            yield
        except LabError:
            self._lab.containers.release(*self._lab.topology.postgres)
            self._note_settled(None)
            raise

    @contextmanager
    def _timed(self, part: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self._parts[part] = round(time.monotonic() - began, 3)


def _merged_if_long(save: Save, longest_chain: int = LONGEST_CHAIN) -> NewSave:
    if len(save.layers) <= longest_chain:
        return NewSave(save, save.layers[0])
    return NewSave(replace(save, layers=(new_id(),)), save.layers[0], save.layers)


def _stop_order(lab: Lab) -> list[list[str]]:
    """The order for stopping: replicas, leader, then what the leader needs to its end: etcd, and the backup server
    for its last WAL. Each group waits for the one before it."""
    leader = lab.patroni.known_leader()
    groups = (lab.topology.replicas(leader), [leader] if leader else [], [*lab.topology.etcd, *lab.topology.backup])
    return [list(group) for group in groups if group]


def _started_first(lab: Lab, leader: str | None) -> list[str]:
    """The nodes to start first: all or, if there will be a leader, those on which the databases depend."""
    return [node for node in lab.topology.names if leader is None or node not in lab.topology.postgres]


def _key_holder(lab: Lab) -> str | None:
    try:
        return lab.etcd.get(lab.etcd.leader_key_path)
    except LabError:
        return None


def _streaming(lab: Lab) -> int:
    """The number of replicas that stream from the leader's PostgreSQL, -1 without a leader. Just after a return, etcd
    still lists the members' states from the time of the save."""
    for node in lab.topology.postgres:
        status = lab.patroni.node_status(node)
        if status and status.get("role") in WRITABLE_ROLES and status.get("state") == "running":
            return sum(each.get("state") == "streaming" for each in status.get("replication", ()))
    return -1


def _tell_given_up(given_up: dict[str, str | None] | None, lab: str) -> None:
    if not given_up:
        return
    kept, aside = given_up["kept"], given_up["aside"]
    if kept:
        back = command(f"goto {kept}", lab)
        tell(tr("The state that it was keeping is saved as {kept!r}; go to it: {back}", kept=kept, back=back))
    if aside:
        tell(tr("The damaged plan was put aside: {aside}", aside=aside))


def _prune(lab: Lab) -> None:
    """Delete the oldest automatic saves after a new one was made.

    Without a new one, none is deleted: the state that was just left may be one of them.
    """
    where = read_position(lab.paths)
    for save in outdated(read_saves(lab.paths), where.save if where else None):
        record_path(lab.paths, save).unlink(missing_ok=True)
