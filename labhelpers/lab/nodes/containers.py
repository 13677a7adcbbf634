"""The nodes' LXC containers: their state, and the methods that change it.

A method changes only containers that carry the lab's mark (``lxc.group``).
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import HostError, LabNotFoundError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.container_states import State, find_cgroup, freezer_file, is_frozen
from labhelpers.lab.nodes.host import RootCommandFailedError, as_root
from labhelpers.lab.nodes.topology import Topology


class NodesRefusedError(HostError):
    """LXC's hook could not mount the nodes' disks. ``refusals`` has its message for each node."""

    def __init__(self, refusals: Mapping[str, str], lab: str | None = None) -> None:
        self.refusals = dict(refusals)
        names = ", ".join(self.refusals)
        words = next(iter(self.refusals.values()))
        saves, fresh = command_hint("snapshots", lab), command_hint("goto fresh", lab)
        super().__init__(
            tr(
                "Can't start {names}: {words}. If you can't repair that, go to another snapshot (see {snapshots}) or "
                "to new nodes: {fresh}", names=names, words=words, snapshots=saves, fresh=fresh)
        )  # fmt: skip


class Containers:
    """The containers of one lab.

    >>> lab.containers.freeze("e1", "e2")
    >>> lab.containers.state("e1")
    'frozen'
    """

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._paths = LabPaths(topology.lab)

    def state(self, name: str) -> State:
        """LXC's state of a node, in lower case; ``absent`` where it was never created. Raises
        :class:`UnknownNodeError`."""
        cgroup = self.cgroup(name)
        if cgroup is None:
            return "stopped" if self._was_created(name) else "absent"
        return "frozen" if is_frozen(cgroup) else "running"

    def _was_created(self, name: str) -> bool:
        with suppress(PermissionError):  # another user's lab: this user can't read its disks
            return (self._paths.nodes / name).is_dir()
        return True

    def states(self) -> dict[str, State]:
        """The state of each node, in node order."""
        return {name: self.state(name) for name in self._topology.names}

    def cgroup(self, name: str) -> Path | None:
        """The node's cgroup, in the hierarchy that can freeze it; ``None`` while the node is stopped.

        Raises :class:`UnknownNodeError`.
        """
        self._topology.node(name)
        return find_cgroup(self._topology.lab, name)

    def freezer_file(self, name: str) -> Path | None:
        """The kernel's file that tells whether the node is frozen; ``None`` while the node is stopped.

        Raises :class:`UnknownNodeError`.
        """
        cgroup = self.cgroup(name)
        return None if cgroup is None else freezer_file(cgroup)

    def pid(self, name: str) -> int | None:
        """The process on this machine that is the node's init; ``None`` while it is stopped."""
        self._topology.node(name)
        answer = as_root(["lxc-info", "-P", str(self._topology.lxc_path), "-n", name, "-pH"], check=False)
        return int(answer.stdout) if answer.stdout.strip().isdigit() else None

    def freeze(self, *names: str) -> None:
        """Freeze the nodes: none of their processes runs, and their connections stay open. Frozen nodes stay frozen.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is frozen.
        """
        self._each("lxc-freeze", names, unless="frozen")

    def unfreeze(self, *names: str) -> None:
        """Thaw the nodes. Running nodes stay as they are.

        Where an ``lxc-freeze`` was killed half-way, LXC calls the node FREEZING, and ``lxc-unfreeze`` does nothing and
        exits with 0 (LXC 5.0.2): frozen once more, such a node can be thawed.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is thawed.
        """
        self._each("lxc-unfreeze", names, unless="running")
        for name in self._topology.expand(names):
            if self.state(name) == "frozen":
                self._lxc("lxc-freeze", name)
                self._lxc("lxc-unfreeze", name)

    def hold(self, *names: str) -> None:
        """Suspend the nodes' init: the network answers and running processes continue, but nothing new is started.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is held.
        """
        for name in self._ours(names):
            self._signal_init(name, "STOP")

    def release(self, *names: str) -> None:
        """Resume the nodes' init. A node whose init runs stays as it is.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is released.
        """
        for name in self._ours(names):
            self._signal_init(name, "CONT")

    def start(self, *names: str) -> None:
        """Start the nodes, or resume those that are held. This does not wait for their services.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is started,
        and :class:`NodesRefusedError`.
        """
        log = self._paths.log
        for name in self._ours(names):
            if self.state(name) != "stopped":
                self._signal_init(name, "CONT")
            else:
                try:
                    self._lxc("lxc-start", name, "-o", str(log / f"{name}.log"), "-l", "WARN")
                except RootCommandFailedError:
                    self.require_not_refused(name)
                    raise

    def require_not_refused(self, *names: str) -> None:
        """Raises :class:`NodesRefusedError` where LXC's hook refused the last start of one of the nodes."""
        refusals = {}
        for name in self._topology.expand(names):
            answer = as_root(["cat", str(self._paths.nodes / name / "refusal")], check=False)
            if answer.returncode == 0 and answer.stdout.strip():
                refusals[name] = " ".join(answer.stdout.split()).rstrip(".")
        if refusals:
            raise NodesRefusedError(refusals, self._topology.lab)

    def stop(self, *names: str, timeout: float = 30) -> None:
        """Shut the nodes down cleanly, all at once; one that still runs after ``timeout`` seconds is killed.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`, before anything is stopped.
        """
        ours = self._ours(names)
        for name in ours:
            if self.state(name) != "stopped":
                self._lxc("lxc-stop", name, "--nowait")
        for name in ours:
            ended = self._lxc(
                "lxc-wait", name, "-s", "STOPPED", "-t", f"{timeout:.0f}", timeout=timeout + 10, check=False
            )
            if not ended:
                self.kill(name)

    def kill(self, name: str) -> None:
        """End the node's processes at once. The kernel closes their connections, so this alone does not simulate a
        power cut.

        Raises :class:`UnknownNodeError`, :class:`LabNotFoundError` and :class:`HostError`.
        """
        self._ours([name])
        self._lxc("lxc-stop", name, "-k", check=False)
        self._lxc("lxc-wait", name, "-s", "STOPPED", "-t", "20", timeout=30)

    def _signal_init(self, name: str, signal: str) -> None:
        pid = self.pid(name)
        if pid is not None:
            as_root(["kill", f"-{signal}", str(pid)], check=False)  # it may have exited meanwhile

    def _each(self, command: str, names: tuple[str, ...], *, unless: State) -> None:
        for name in self._ours(names):
            if self.state(name) != unless:
                self._lxc(command, name)

    def _ours(self, names: tuple[str, ...] | list[str]) -> list[str]:
        """The named nodes, after checking that each carries our mark."""
        ours = self._topology.expand(names)
        if not self._paths.exists:
            raise LabNotFoundError(self._topology.lab)
        for name in ours:
            config = self._topology.lxc_path / name / "config"
            marked = as_root(["grep", "-qx", f"lxc.group = {self._topology.group}", str(config)], check=False)
            if marked.returncode != 0:
                raise HostError(
                    tr(
                        "The container {name} in {parent} does not belong to the lab (the mark {group} is "
                        "missing): it stays as it is.",
                        name=name,
                        parent=config.parent.parent,
                        group=self._topology.group,
                    )
                )
        return ours

    def _lxc(self, command: str, name: str, *arguments: str, timeout: float = 60, check: bool = True) -> bool:
        argv = [command, "-P", str(self._topology.lxc_path), "-n", name, *arguments]
        return as_root(argv, timeout=timeout, check=check).returncode == 0
