"""What the faults do to a simulated cluster, and how they are undone.

**Invariant.** What lasts (frozen processes, cuts, slow links) always follows from the faults that are present, so that
one fault's end does not undo another.
"""

from __future__ import annotations

from functools import partial

from labhelpers.simulation.engine.member import SimulatedNode
from labhelpers.simulation.engine.scheduler import Process
from labhelpers.simulation.engine.world import World
from labhelpers.simulation.model import SLOW_BYTES_PER_SECOND, Fault, Kind

WAL_BYTES_PER_SECOND = 16_000_000
"""What the fault ``write-wal`` writes."""
POWEROFF_SECONDS = (0.2, 1.5)
"""Until systemd has come to Patroni, or to etcd."""
DISK_SECONDS = (2.0, 4.0)
"""PostgreSQL stops, and its last WAL is copied to the small disk."""


class Faults:
    """Those that are present in the world."""

    def __init__(self, world: World) -> None:
        self._world, self._present = world, list[Fault]()

    def strike(self, fault: Fault) -> None:
        """Let it happen now, just after a commit was acknowledged: the worst moment."""
        self._world.commit_in_flight()
        self._present.append(fault)
        if fault.kind == "empty-etcd":
            self._world.etcd.found_again()
        for name in fault.nodes:
            self._act(fault, name)
        self._apply()

    def heal(self, fault: Fault) -> None:
        """Undo it now."""
        self._present.remove(fault)
        self._apply()
        for name in fault.nodes:
            node = self._world.nodes.get(name)
            if fault.kind in ("power-cut", "shutdown") and name not in self._struck("power-cut", "shutdown"):
                self._world.power_on(name)
            elif fault.kind == "crash-patroni" and node is not None and node.patroni.dead:
                node.start()
            elif fault.kind == "small-disk" and node is not None:
                self._change_disk(node)

    def _struck(self, *kinds: Kind) -> set[str]:
        return {name for fault in self._present if fault.kind in kinds for name in fault.nodes}

    def _apply(self) -> None:
        """Bring about all that lasts."""
        world = self._world
        frozen, hangs = self._struck("freeze"), self._struck("freeze", "hang-postgres")
        suspended, slow = self._struck("freeze", "stop-patroni"), self._struck("slow-link")
        for name, process in world.etcd.processes.items():
            _suspend(process, name in frozen)
        for name, node in world.nodes.items():
            _suspend(node.patroni, name in suspended)
            _suspend(node.postgres, name in hangs)
            node.server.replays = name not in self._struck("pause-replay")
            node.server.copy_may_end = name not in self._struck("copy")
            node.server.bytes_per_second = SLOW_BYTES_PER_SECOND if name in slow else None
            node.server.writes_per_second = WAL_BYTES_PER_SECOND if name in self._struck("write-wal") else 0
        world.network.cuts = {way for fault in self._present for way in fault.cuts}
        world.etcd.changed()

    def _act(self, fault: Fault, name: str) -> None:
        """Bring about what happens once."""
        world, node = self._world, self._world.nodes.get(name)
        if fault.kind == "power-cut":
            world.power_off(name)
        elif fault.kind == "shutdown":
            world.kernel.later(world.kernel.random.uniform(*POWEROFF_SECONDS), partial(self._shut_down, fault, name))
        elif node is None:
            return
        elif fault.kind == "crash-postgres":
            node.server.crash()
        elif fault.kind == "crash-patroni":
            node.patroni.kill()
        elif fault.kind == "small-disk":
            self._change_disk(node)
        elif fault.kind == "switchover":
            world.ask_for_switchover(name)
        elif fault.kind == "restart-patroni":
            node.restart()
        elif fault.kind == "copy":
            node.patroni.spawn(node.api.patroni.ha.reinitialize)

    def _shut_down(self, fault: Fault, name: str) -> None:
        """The services stop in order, then the machine is off."""
        node = self._world.nodes.get(name)
        if node is not None and fault in self._present:
            node.stop()

        def turn_off() -> None:
            if fault in self._present and node is not None and not node.patroni.dead:
                self._world.kernel.later(0.2, turn_off)
            elif fault in self._present:
                self._world.power_off(name)

        turn_off()

    def _change_disk(self, node: SimulatedNode) -> None:
        """Patroni is suspended while PostgreSQL is down: it would start it."""
        node.patroni.freeze()
        node.server.stop("fast")
        self._world.kernel.later(self._world.kernel.random.uniform(*DISK_SECONDS), self._apply)


def _suspend(process: Process, wanted: bool) -> None:
    if wanted:
        process.freeze()
    elif process.frozen:
        process.thaw()
