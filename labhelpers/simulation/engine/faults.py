"""Injects faults into a simulated cluster, and heals them.

**Invariant.** Lasting effects (frozen processes, network partitions, slow links) are always derived from the active
faults, so that healing one fault does not undo another.
"""

from __future__ import annotations

from functools import partial

from labhelpers.simulation.engine.node import SimulatedNode
from labhelpers.simulation.engine.scheduler import Process
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import SLOW_BYTES_PER_SECOND, SLOW_REPLAY_BYTES_PER_SECOND, Fault, FaultKind

WAL_BYTES_PER_SECOND = 16_000_000
"""The rate at which the fault ``write-wal`` writes WAL."""
POWEROFF_SECONDS = (0.2, 1.5)
"""The range of the time until systemd begins to stop Patroni or etcd."""
DISK_SECONDS = (2.0, 4.0)
"""The range of the time to stop PostgreSQL and copy its last WAL to the small disk."""


class Faults:
    """The active faults of one run."""

    def __init__(self, world: World) -> None:
        self._world, self._active = world, list[Fault]()

    def inject(self, fault: Fault) -> None:
        """Inject a fault now, at the worst moment: just after a commit was acknowledged.

        Args:
            fault: The fault to inject; its times are ignored.
        """
        self._world.commit_in_flight()
        self._active.append(fault)
        if fault.kind == "empty-etcd":
            self._world.dcs.recreate()
        for name in fault.nodes:
            self._trigger(fault, name)
        self._apply()

    def heal(self, fault: Fault) -> None:
        """Heal a fault now."""
        self._active.remove(fault)
        self._apply()
        for name in fault.nodes:
            node = self._world.nodes.get(name)
            if fault.kind in ("power-cut", "shutdown") and name not in self._affected_nodes("power-cut", "shutdown"):
                self._world.power_on(name)
            elif fault.kind == "crash-patroni" and node is not None and node.patroni.dead:
                node.start()
            elif fault.kind == "small-disk" and node is not None:
                self._change_disk(node)

    @property
    def are_over(self) -> bool:
        """True if no fault with a lasting effect is active."""
        return all(fault.kind in ("crash-postgres", "switchover") for fault in self._active)

    def _affected_nodes(self, *kinds: FaultKind) -> set[str]:
        return {name for fault in self._active if fault.kind in kinds for name in fault.nodes}

    def _apply(self) -> None:
        """Apply the lasting effects of all active faults."""
        world = self._world
        frozen, hung = self._affected_nodes("freeze", "freeze-dcs"), self._affected_nodes("freeze", "hang-postgres")
        suspended, slow = self._affected_nodes("freeze", "stop-patroni"), self._affected_nodes("slow-link")
        for name, process in world.dcs.processes.items():
            _suspend(process, name in frozen)
        for name, node in world.nodes.items():
            _suspend(node.patroni, name in suspended)
            _suspend(node.postgres, name in hung)
            node.server.replays = name not in self._affected_nodes("pause-replay")
            node.server.copy_may_end = name not in self._affected_nodes("copy")
            node.server.can_start = name not in self._affected_nodes("fail-start")
            node.server.start_may_end = name not in self._affected_nodes("hang-start")
            node.server.stop_may_end = name not in self._affected_nodes("hang-stop")
            replays_slowly = name in self._affected_nodes("slow-replay")
            node.server.replay_bytes_per_second = SLOW_REPLAY_BYTES_PER_SECOND if replays_slowly else None
            node.server.bytes_per_second = SLOW_BYTES_PER_SECOND if name in slow else None
            node.server.writes_per_second = WAL_BYTES_PER_SECOND if name in self._affected_nodes("write-wal") else 0
        world.network.blocked_pairs = {pair for fault in self._active for pair in fault.blocked_pairs}
        world.dcs.is_leaderless = any(fault.kind == "leaderless-etcd" for fault in self._active)
        world.dcs.changed()

    def _trigger(self, fault: Fault, name: str) -> None:
        """Apply a fault's one-time effect on a node."""
        world, node = self._world, self._world.nodes.get(name)
        if fault.kind == "power-cut":
            world.power_off(name)
        elif fault.kind == "shutdown":
            world.scheduler.later(
                world.scheduler.random.uniform(*POWEROFF_SECONDS), partial(self._shut_down, fault, name)
            )
        elif node is None:
            return
        elif fault.kind == "crash-postgres":
            node.server.crash()
        elif fault.kind == "crash-patroni":
            node.crash_patroni()
        elif fault.kind == "small-disk":
            self._change_disk(node)
        elif fault.kind == "switchover":
            world.request_switchover(name)
        elif fault.kind == "restart-patroni":
            node.restart()
        elif fault.kind == "copy":
            node.patroni.spawn(node.api.patroni.ha.reinitialize)

    def _shut_down(self, fault: Fault, name: str) -> None:
        """Stop the services cleanly, then power the machine off."""
        node = self._world.nodes.get(name)
        if node is not None and fault in self._active:
            node.stop()

        def turn_off() -> None:
            if fault in self._active and node is not None and not node.patroni.dead:
                self._world.scheduler.later(0.2, turn_off)
            elif fault in self._active:
                self._world.power_off(name)

        turn_off()

    def _change_disk(self, node: SimulatedNode) -> None:
        """Stop PostgreSQL for a change of disk, and suspend Patroni meanwhile so that it does not restart it."""
        node.patroni.freeze()
        node.server.stop("fast")
        self._world.scheduler.later(self._world.scheduler.random.uniform(*DISK_SECONDS), self._apply)


def _suspend(process: Process, should_freeze: bool) -> None:
    if should_freeze:
        process.freeze()
    elif process.frozen:
        process.thaw()
