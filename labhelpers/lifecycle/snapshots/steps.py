"""The steps of taking or restoring a snapshot: stop the nodes, switch to a new set of disks, and start them.

A node's disk is an overlay: a writable directory above read-only layers. One set of disks for all nodes is a
generation, and the symbolic link ``current`` points to the one in use (see ``generations``).

Restoring a snapshot (``workshop goto``) has these phases:

- look: checks that the snapshot is usable, and decides whether to keep the present state as an automatic snapshot.
- build: creates the next generation, with empty writable directories above the snapshot's layers. The nodes still run.
- stop: kills the nodes.
- switch: points ``current`` to the new generation. The old disks are deleted later, unless a snapshot keeps them.
- start: boots the nodes in order (``boot``), and waits until the lab is as healthy as in the snapshot.

Taking a snapshot (``workshop snapshot``) stops the nodes cleanly first, because they write to their disks until then.
Their writable directories become the snapshot's top layer, and build, switch and start follow as above.

The switch is atomic, so after an interruption the lab is in the old state or in the new one, and the nodes only have to
be started.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.logs import logger
from labhelpers.common.paths import STATE
from labhelpers.common.state_files import write
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.healing.ordered_start import WrongLeaderError
from labhelpers.lab.clients.patroni_responses import streamed_to
from labhelpers.lab.cluster import WRITABLE_ROLES
from labhelpers.lab.configuration.baseline import read_baseline, record_baseline
from labhelpers.lab.exam import refuse_in_exam
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lab.nodes.cgroups import allow_for_pressure_of
from labhelpers.lifecycle.boot import boot, prevent_election
from labhelpers.lifecycle.playbook import ProgressCallback, ensure_network, no_progress
from labhelpers.lifecycle.snapshots import compatibility, generations, records
from labhelpers.lifecycle.snapshots.changes import expectations, fingerprint, is_kept
from labhelpers.lifecycle.snapshots.compatibility import FreeBytes, free_bytes, new_snapshot, require_room
from labhelpers.lifecycle.snapshots.disks import call
from labhelpers.lifecycle.snapshots.records import FRESH, Expected, Position, Snapshot, read_position, write_position
from labhelpers.lifecycle.snapshots.results import (
    RestoreResult,
    naming_kept_snapshot,
    naming_left_state,
    notify,
)
from labhelpers.lifecycle.starter import POLL_SECONDS, READY_SECONDS
from labhelpers.lifecycle.unlogged_tables import warn_of_unlogged_tables
from labhelpers.recording.lock import end_recording

LONGEST_CHAIN = 30
"""The maximum number of layers above the image before they are merged, because each lookup searches all of them.

A mount allows 87 (``lab/playbook/files/mount-node.sh``).
"""


STOP_SECONDS = 40
"""The time that a node may take for a clean stop before it is killed."""
OPTIONAL_STEP_SECONDS = 5
"""The time limit of a command that only makes a later step faster, and may therefore fail."""


class Transition:
    """One change of a lab's state. Each instance is used once.

        Transition(lab).goto(find(lab, "before-my-idea"))

    Args:
        free: Returns the free bytes for a directory.
        longest_chain: The number of layers above which they are merged.
    """

    def __init__(
        self,
        lab: Lab,
        report: ProgressCallback = no_progress,
        free: FreeBytes = free_bytes,
        longest_chain: int = LONGEST_CHAIN,
    ) -> None:
        self._lab = lab
        self._report = report
        self._free = free
        self._longest_chain = longest_chain
        self._started_at = self._ready_at = time.monotonic()
        self._parts: dict[str, float] = {}

    def goto(self, target: Snapshot, *, keep: bool = True) -> RestoreResult:
        """Restore a snapshot. The present state becomes an automatic snapshot first, unless it is unchanged.

        Args:
            keep: False to discard the present state without an automatic snapshot.

        Returns:
            The restored snapshot, the automatic one, and the durations.

        Raises:
            LabError: The snapshot can't be used here, or the disk is nearly full.
            WaitTimeoutError: The nodes do not become healthy.
        """
        lab, command = self._lab, f"goto {target.name}"
        refuse_in_exam(lab.paths)
        with locked(lab.name, say_waiting), allow_for_pressure_of(lab.name):
            self.resume()
            automatic = self._inspect(target, keep)
            self._report(tr("Going to {name}", name=target.name), lab.containers.states())
            generation = self._build(command, target, automatic)
            stop = partial(_kill, is_discarded=not automatic)
            with naming_kept_snapshot(lab.paths, automatic) if automatic else naming_left_state(lab.paths):
                self._stop(command, automatic.expected if automatic else expectations(lab), stop)
                if (baseline := read_baseline(lab)) is None or baseline.snapshot != target.id:
                    lab.paths.baseline.unlink(missing_ok=True)
                lab.paths.state_id.unlink(missing_ok=True)
                self._switch_and_start(generation, automatic, is_good=True)
        return RestoreResult(target, automatic, self._ready_at - self._started_at, self._parts)

    def take(self, name: str, kind: records.SnapshotKind, *, state: str | None = None) -> RestoreResult:
        """Take a snapshot and continue from it. The nodes stop in order: replicas, leader, then etcd.

        Args:
            name: The new snapshot's name, which is not validated here.
            kind: The snapshot's origin: ``named``, ``automatic`` or ``state``.
            state: For the state after a chapter, a digest of what it depends on.

        Returns:
            The new snapshot, and the durations.

        Raises:
            LabError: The disk is nearly full, or the next generation could not be built.
            WaitTimeoutError: The nodes do not become healthy.
        """
        lab, command = self._lab, f"snapshot {name}"
        with locked(lab.name, say_waiting), allow_for_pressure_of(lab.name):
            self.resume()
            require_room(lab, self._free)
            end_recording(lab.paths.recordings, "snapshot")
            incidents.engine(lab).end_slowdowns()
            if kind != "state":  # the course creates none
                warn_of_unlogged_tables(lab)
            snapshot = new_snapshot(lab, name, kind, expectations(lab), state=state)
            step = tr("Taking the snapshot {name}", name=name)
            prevent_election(incidents.engine(lab))
            self._stop(command, snapshot.expected, partial(self._shut_down, step))
            try:
                generation = self._build(command, snapshot, snapshot)
            except LabError:
                self.resume()
                raise
            with naming_left_state(lab.paths):
                # After a chapter has passed, the configuration is a good one; any other snapshot may contain a mistake.
                self._switch_and_start(generation, snapshot, is_good=kind == "state")
        return RestoreResult(snapshot, None, self._ready_at - self._started_at, self._parts)

    def resume(self) -> str | None:
        """Start the nodes that an interrupted command left. The caller holds the lab's lock.

        After a reboot of this machine, the lab's network is brought up first, because no node starts without it.

        Returns:
            The message that was printed, or None if nothing was left.
        """
        lab = self._lab
        lab.nodes.close()
        ensure_network(lab.topology, self._report)
        position = read_position(lab.paths)
        if position is None or position.settled:
            return None
        if position.leaving:
            message = tr("`{what}` did not finish, so the lab returns to its previous state.", what=position.command)
            notify(message)
            self._stop(position.command, position.expected, _kill)
        else:
            message = tr("The lab had been restored to {where!r} and was not ready yet.", where=position.name)
            notify(message)
        try:
            with self._failure_is_final():
                self._start(None)  # the nodes may have run since the former leader was noted
        except WrongLeaderError:
            raise
        except LabError as error:  # if a state does not become healthy, it must still be possible to leave it
            logger.debug("the resumed state is not healthy: %s", error)
        self._note_settled(None)  # somebody may have changed the nodes since the interruption
        self._parts.clear()
        return message

    # --- the phases ---------------------------------------------------------------------------------------------------

    def _inspect(self, target: Snapshot, keep: bool) -> Snapshot | None:
        """Check the target and the free space, and return the automatic snapshot to take, if any."""
        lab = self._lab
        with self._timed("look"):
            compatibility.require_usable(lab, target)
            require_room(lab, self._free)
            end_recording(lab.paths.recordings, "goto")
            incidents.engine(lab).end_slowdowns()
            self._report(tr("Inspecting the current state"), lab.containers.states())
            if not keep or is_kept(lab):
                return None
            name = records.automatic_name(snapshot.name for snapshot in records.read_snapshots(lab.paths))
            return new_snapshot(lab, name, "automatic", expectations(lab), before=target.name)

    def _build(self, command: str, target: Snapshot, new: Snapshot | None) -> str:
        """Make the next generation and return its id. The snapshot ``new`` counts from the switch on."""
        lab = self._lab
        paths = self._lab.paths
        generation = records.new_id()
        image = compatibility.image_for(lab, target)
        assert image is not None
        with self._timed("build"):
            record = paths.snapshots / f"{generations.current(paths.root)}.json"
            record.unlink(missing_ok=True)  # of an interrupted command
            if new:
                write(record, new, mode=0o600, owner=paths.snapshots.stat() if os.geteuid() == 0 else None)
            position = Position(target.id, target.name, target.state, False, None, target.expected, command)
            directory = generations.begin(paths.root, generation)
            write(directory / "state.json", position)
            write(directory / paths.sites.name, target.sites)
            order = {
                "generation": generation,
                "name": target.name,
                "layers": target.layers,
                "secrets": target.secrets,
                "image_root": str(STATE / "images" / image / "root"),
                "id_base": compatibility.lab_config(lab).id_base,
                "nodes": {node.name: node.address for node in lab.topology.nodes},
                "merge": len(target.layers) > self._longest_chain,
                "new_layers": {new.layers[0]: new.id} if new else {},
            }
            call(paths, "build", order)
        return generation

    def _stop(self, command: str, expected: Expected, stop_nodes: Callable[[Lab], None]) -> None:
        """Record what works now, for a start after an interruption, and stop the nodes. Incidents end with them."""
        lab = self._lab
        incidents.engine(lab).forget(keep_data=True)
        position = read_position(lab.paths) or Position(FRESH, FRESH, None, False, None, expected)
        write_position(lab.paths, replace(position, settled=False, expected=expected, command=command, leaving=True))
        with self._timed("stop"):
            stop_nodes(lab)
        lab.nodes.close()

    def _shut_down(self, step: str, lab: Lab) -> None:
        lab.containers.unfreeze(*(node for node, state in lab.containers.states().items() if state == "frozen"))
        groups = _stop_order(lab)
        self._report(step, lab.containers.states())
        # At each return, a replica replays the WAL since the last checkpoint that it has received.
        if leader := lab.patroni.known_leader():
            lab.nodes[leader].try_run("psql -Xwc checkpoint", user="postgres", timeout=OPTIONAL_STEP_SECONDS)
        # A leader that stops asks its replicas how far they are. One that is off would keep it waiting.
        # A Patroni that has begun to stop joins no leader race, so the leader need not wait for its end.
        for members in groups[:-1]:
            lab.nodes.try_run(members, "systemctl stop --no-block 'patroni@*'", timeout=STOP_SECONDS)
        lab.nodes.try_run(lab.topology.postgres, "systemctl stop 'patroni@*'", timeout=STOP_SECONDS)
        # etcd's leader comes last: it would wait seven seconds for a follower that is stopping to take its place.
        etcd_leader = lab.etcd.leader()
        followers = [node for node in lab.topology.etcd if node != etcd_leader]
        for group in ([*lab.topology.postgres, *followers], groups[-1]):
            self._report(step, lab.containers.states())
            lab.containers.stop(*group, timeout=STOP_SECONDS)

    def _switch_and_start(self, generation: str, new: Snapshot | None, *, is_good: bool) -> None:
        """Start the nodes on the new disks. With ``is_good``, their configuration becomes the baseline."""
        lab = self._lab
        generations.switch(lab.paths.root, generation)
        with ThreadPoolExecutor() as pool:
            jobs: list[Future[Any]] = []
            with self._failure_is_final():
                self._start(self._expected().first, lambda: jobs.append(pool.submit(call, lab.paths, "collect", {})))
            if is_good:
                jobs.append(pool.submit(self._record_baseline))
            self._note_settled(fingerprint(lab))
            for job in jobs:
                job.result()
        if new and new.kind == "automatic":
            _prune(lab)

    def _start(self, former_leader: str | None, while_waiting: Callable[[], None] = lambda: None) -> None:
        """Start the nodes, and wait until the lab is as healthy as when the snapshot was taken.

        Args:
            while_waiting: Starts background work. Called when the leader no longer needs the processor.

        Raises:
            WaitTimeoutError: A node or a service does not come up.
            NodesRefusedError: A node can't start; raised at once.
        """
        lab, expected = self._lab, self._expected()
        with self._timed("start"):
            has_leader = boot(lab, self._report, former_leader)
        self._report(tr("Waiting for the nodes"), lab.containers.states())
        while_waiting()
        if expected.etcd:
            with self._timed("etcd"):
                goal = tr("etcd to have a quorum")
                wait_until(lab.etcd.has_quorum, goal=goal, timeout=READY_SECONDS, every=POLL_SECONDS)
        if has_leader and expected.replicas is not None:
            self._await_replicas(expected.replicas)
        self._ready_at = time.monotonic()

    def _await_replicas(self, replicas: int) -> None:
        lab = self._lab
        goal = plural(
            "{count} replica in the leader's pg_stat_replication",
            "{count} replicas in the leader's pg_stat_replication",
            replicas,
        )
        with self._timed("streaming"):
            if not lab.paths.baseline.exists():  # open the SSH connections that recording it will need
                lab.nodes.try_run(lab.topology.names, "true", timeout=OPTIONAL_STEP_SECONDS)
            wait_until(lambda: _streaming(lab) >= replicas, goal=goal, timeout=READY_SECONDS, every=2 * POLL_SECONDS)
        with self._timed("listed"):  # Patroni's loop updates the DCS some seconds later
            lab.patroni.wait_for_replicas(replicas, READY_SECONDS)

    # --- helpers of the phases ----------------------------------------------------------------------------------------

    def _expected(self) -> Expected:
        position = read_position(self._lab.paths)
        return position.expected if position else records.NOTHING_EXPECTED

    def _record_baseline(self) -> None:
        """Record the configuration as a good one, if all members work in this state, unless it is recorded already."""
        position, baseline = read_position(self._lab.paths), read_baseline(self._lab)
        is_complete = self._expected().replicas == len(self._lab.topology.postgres) - 1
        if position and is_complete and not (baseline and baseline.snapshot == position.snapshot_id):
            record_baseline(self._lab, position.snapshot_id)

    def _note_settled(self, lab_fingerprint: str | None) -> None:
        if position := read_position(self._lab.paths):
            write_position(self._lab.paths, replace(position, settled=True, fingerprint=lab_fingerprint, leaving=False))

    @contextmanager
    def _failure_is_final(self) -> Iterator[None]:
        """After a failure, record that the next command need not wait for this state again."""
        try:
            yield
        except LabError:
            self._note_settled(None)
            raise

    @contextmanager
    def _timed(self, part: str) -> Iterator[None]:
        started_at = time.monotonic()
        yield
        self._parts[part] = round(time.monotonic() - started_at, 3)


def _kill(lab: Lab, *, is_discarded: bool = False) -> None:
    """Kill all nodes.

    Unless their state is discarded, etcd comes last, and the leader key is released in between: otherwise a return to
    this state would have to wait for the ttl.
    """
    containers, last = lab.containers, () if is_discarded else lab.topology.etcd
    with ThreadPoolExecutor(len(lab.topology.names)) as pool:
        list(pool.map(containers.kill, [node for node in lab.topology.names if node not in last]))
        lab.etcd.release_leader_key(node for node in last if containers.state(node) == "running")
        list(pool.map(containers.kill, last))


def _stop_order(lab: Lab) -> list[list[str]]:
    """Return the groups of nodes in the order for stopping.

    The replicas come first, then the leader, then the nodes that the leader needs until it has stopped: etcd, and the
    backup server for its last WAL.
    """
    leader = lab.patroni.known_leader()
    groups = (lab.topology.replicas(leader), [leader] if leader else [], [*lab.topology.etcd, *lab.topology.backup])
    return [list(group) for group in groups if group]


def _streaming(lab: Lab) -> int:
    """Return the number of replicas that stream from the leader's PostgreSQL, -1 without a leader.

    The DCS is not asked: just after a restore, it still lists the members' states from the time of the snapshot.
    """
    for node in lab.topology.postgres:
        status = lab.patroni.node_status(node)
        if status and status.get("role") in WRITABLE_ROLES and status.get("state") == "running":
            return len(streamed_to(status))
    return -1


def _prune(lab: Lab) -> None:
    """Delete the oldest automatic snapshots after a new one was taken.

    Without a new one, none is deleted: the state that was just left may be one of them.
    """
    position = read_position(lab.paths)
    outdated = records.outdated(records.read_snapshots(lab.paths), position.snapshot_id if position else None)
    for snapshot in outdated:
        records.record_path(lab.paths, snapshot).unlink(missing_ok=True)
    if outdated:
        call(lab.paths, "collect", {})
