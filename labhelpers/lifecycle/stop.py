"""Stops a lab's nodes cleanly and keeps their data for the next ``up``.

The next leader must have every commit. So the leader stops while its replicas still receive WAL, and their Patroni is
suspended meanwhile so that they can't take over. When such a Patroni is stopped in turn, systemd resumes it with
SIGCONT (https://www.freedesktop.org/software/systemd/man/latest/systemd.kill.html, ``KillSignal=``).
"""

from __future__ import annotations

from labhelpers import incidents
from labhelpers.common.i18n import tr
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lifecycle.boot import prevent_election
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress, report_during
from labhelpers.lifecycle.snapshots.operations import resume
from labhelpers.lifecycle.snapshots.results import is_interrupted
from labhelpers.lifecycle.snapshots.steps import STOP_SECONDS
from labhelpers.lifecycle.unlogged_tables import warn_of_unlogged_tables
from labhelpers.recording.lock import end_recording


def stop(lab: Lab, progress: ProgressCallback = no_progress) -> bool:
    """Stop all nodes of a lab cleanly.

    This ends its incidents and its recording. An interrupted ``goto`` is finished first.

    Returns:
        False if no node was running or frozen.
    """
    with locked(lab.name, say_waiting):
        if is_interrupted(lab.paths):
            resume(lab, progress)
        states = lab.containers.states()
        if "running" not in states.values() and "frozen" not in states.values():
            return False
        end_recording(lab.paths.recordings, "stop")
        incidents.engine(lab).end_slowdowns()
        warn_of_unlogged_tables(lab)
        prevent_election(incidents.engine(lab))
        incidents.engine(lab).forget(keep_data=True)
        lab.containers.unfreeze(*(node for node, state in lab.containers.states().items() if state == "frozen"))
        step = tr("Stopping the nodes")
        report_during(lambda: _stop_in_order(lab), lambda: progress(step, lab.containers.states()))
        lab.nodes.close()
    return True


def _stop_in_order(lab: Lab) -> None:
    """Stop the leader, then the other nodes, and etcd last, because Patroni writes to etcd when it stops."""
    leader = lab.patroni.known_leader()
    others = [node for node in lab.topology.names if node != leader and node not in lab.topology.etcd]
    if leader:
        replicas = lab.topology.replicas(leader)
        lab.nodes.try_run(replicas, f"systemctl kill --kill-whom=main --signal=STOP {lab.topology.patroni_unit}")
        lab.containers.stop(leader, timeout=STOP_SECONDS)
    for group in (others, lab.topology.etcd):
        lab.containers.stop(*group, timeout=STOP_SECONDS)
