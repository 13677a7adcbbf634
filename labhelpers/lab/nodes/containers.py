"""Starts, stops and freezes the nodes' LXC containers, and reads their state.

A method changes only containers that carry the lab's mark (``lxc.group``).
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from labhelpers.common.errors import HostError, LabNotFoundError
from labhelpers.common.i18n import LazyText
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab.nodes.cgroups import State, find_cgroup, freezer_file, is_frozen
from labhelpers.lab.nodes.host import RootCommandFailedError, as_root
from labhelpers.lab.nodes.topology import PLAYBOOK, Topology

_CANNOT_START = LazyText(
    "Can't start {names}: {words}. If you can't repair that, go to another snapshot (see {snapshots}) or "
    "to new nodes: {fresh}"
)
_NOT_THE_LABS = LazyText(
    "The container {name} in {parent} does not belong to the lab (it is not in the LXC group {group}), so it was not "
    "changed."
)
_WITHOUT_UNIT = """\
wants=/run/systemd/system.control/multi-user.target.wants last=/var/lib/systemd/workshop-boot
if ! grep -qs {boot} $last; then
  echo {boot} >$last
  mount -t tmpfs -o nosuid,nodev,mode=755 tmpfs /run && mkdir -p $wants && : >$wants/{unit}.service || exit
fi
exec /sbin/init
"""
"""A node's first process. The empty file masks the dependency by which the boot would start the unit, and nothing else.
LXC runs the same command when the node reboots itself, so the command remembers that it has acted."""


class NodesRefusedError(HostError):
    """Nodes can't start: LXC's hook could not mount their disks, or they stop at once.

    Attributes:
        refusals: The first error of each node, by name.
    """

    def __init__(self, refusals: Mapping[str, str], lab: str | None = None) -> None:
        self.refusals = dict(refusals)
        names = ", ".join(self.refusals)
        message = next(iter(self.refusals.values()))
        snapshots, fresh = command_hint("snapshots", lab), command_hint("goto fresh", lab)
        super().__init__(_CANNOT_START.translate(names=names, words=message, snapshots=snapshots, fresh=fresh))


class Containers:
    """The LXC containers of one lab.

    Except for ``kill``, the methods that change containers also accept the groups of ``Topology.expand``. They check
    all names and marks before they change anything::

        lab.containers.freeze("e1", "e2")
        lab.containers.state("e1")  # 'frozen'

    Args:
        topology: The lab's topology.
    """

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._paths = LabPaths(topology.lab)

    def state(self, name: str) -> State:
        """Read a node's state.

        Args:
            name: The node's name.

        Returns:
            LXC's state in lower case, or ``absent`` if the node was never created.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        cgroup = self.cgroup(name)
        if cgroup is None:
            return "stopped" if self._was_created(name) else "absent"
        return "frozen" if is_frozen(cgroup) else "running"

    def _was_created(self, name: str) -> bool:
        with suppress(PermissionError):  # another user's lab: this user can't read its disks
            return (self._paths.nodes / name).is_dir()
        return True

    def states(self) -> dict[str, State]:
        """Return the state of each node by name, in node order."""
        return {name: self.state(name) for name in self._topology.names}

    def cgroup(self, name: str) -> Path | None:
        """Locate a node's cgroup, in the hierarchy that can freeze it.

        Args:
            name: The node's name.

        Returns:
            The cgroup's directory, or None while the node is stopped.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        self._topology.node(name)
        return find_cgroup(self._topology.lab, name)

    def freezer_file(self, name: str) -> Path | None:
        """Locate the kernel's file that says whether a node is frozen.

        Args:
            name: The node's name.

        Returns:
            The file's path, or None while the node is stopped.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        cgroup = self.cgroup(name)
        return None if cgroup is None else freezer_file(cgroup)

    def pid(self, name: str) -> int | None:
        """Find a node's init process.

        Args:
            name: The node's name.

        Returns:
            Its process id on this machine, or None while the node is stopped.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        self._topology.node(name)
        answer = as_root(["lxc-info", "-P", str(self._topology.lxc_path), "-n", name, "-pH"], check=False)
        return int(answer.stdout) if answer.stdout.strip().isdigit() else None

    def freeze(self, *names: str) -> None:
        """Freeze nodes: none of their processes runs, and their connections stay open.

        Args:
            *names: Nodes or groups. Frozen nodes stay frozen.

        Raises:
            UnknownNodeError: A name is unknown.
            LabNotFoundError: The lab does not exist.
            HostError: A container is not the lab's, or LXC failed.
        """
        self._run_on_each("lxc-freeze", names, unless="frozen")

    def unfreeze(self, *names: str) -> None:
        """Thaw nodes.

        If an ``lxc-freeze`` was killed half-way, LXC reports the node as FREEZING, and ``lxc-unfreeze`` does nothing
        and exits with 0 (LXC 5.0.2). Such a node is frozen once more and then thawed.

        Args:
            *names: Nodes or groups. Running nodes stay as they are.

        Raises:
            UnknownNodeError: A name is unknown.
            LabNotFoundError: The lab does not exist.
            HostError: A container is not the lab's, or LXC failed.
        """
        self._run_on_each("lxc-unfreeze", names, unless="running")
        for name in self._topology.expand(names):
            if self.state(name) == "frozen":
                self._lxc("lxc-freeze", name)
                self._lxc("lxc-unfreeze", name)

    def start(self, *names: str, without_patroni: bool = False) -> None:
        """Start nodes, without waiting for their services.

        Args:
            *names: Nodes or groups. Those that are not stopped stay as they are.
            without_patroni: True if this boot shall not start Patroni. Its unit stays enabled, and can be started.

        Raises:
            UnknownNodeError: A name is unknown.
            LabNotFoundError: The lab does not exist.
            NodesRefusedError: A node's disk could not be mounted.
            HostError: A container is not the lab's, or LXC failed.
        """
        init = _WITHOUT_UNIT.format(unit=self._topology.patroni_unit, boot=uuid.uuid4().hex)
        command = ("--", "/bin/sh", "-c", init) if without_patroni else ()
        for name in self._verified_names(names):
            if self.state(name) == "stopped":
                try:
                    self._lxc("lxc-start", name, "-o", str(self._paths.log / f"{name}.log"), "-l", "WARN", *command)
                except RootCommandFailedError:
                    self.require_not_refused(name)
                    raise

    def require_not_refused(self, *names: str) -> None:
        """Check that LXC's hook did not refuse the last start of these nodes.

        Args:
            *names: Nodes or groups.

        Raises:
            NodesRefusedError: The hook could not mount the disk of at least one of them.
        """
        refusals = {}
        for name in self._topology.expand(names):
            answer = as_root(["cat", str(self._paths.nodes / name / "refusal")], check=False)
            if answer.returncode == 0 and answer.stdout.strip():
                refusals[name] = " ".join(answer.stdout.split()).rstrip(".")
        if refusals:
            raise NodesRefusedError(refusals, self._topology.lab)

    def why_stopped(self, name: str) -> str:
        """Return the first error of a node's last start, from LXC's hook, the node's console or LXC's log.

        Args:
            name: The name of a node that has stopped.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        self._topology.node(name)
        return as_root([str(PLAYBOOK / "files" / "why-stopped.sh"), str(self._paths.root), name]).stdout.strip()

    def stop(self, *names: str, timeout: float = 30) -> None:
        """Shut nodes down cleanly, all at once.

        Args:
            *names: Nodes or groups.
            timeout: Seconds to wait for each node before it is killed.

        Raises:
            UnknownNodeError: A name is unknown.
            LabNotFoundError: The lab does not exist.
            HostError: A container is not the lab's, or LXC failed.
        """
        nodes = self._verified_names(names)
        for name in nodes:
            if self.state(name) != "stopped":
                self._lxc("lxc-stop", name, "--nowait")
        for name in nodes:
            try:
                self._wait_until_stopped(name, timeout)
            except HostError:
                self.kill(name)

    def kill(self, name: str) -> None:
        """Kill all processes of a node.

        The kernel closes their connections, so this alone does not simulate a power failure.

        Args:
            name: The node's name.

        Raises:
            UnknownNodeError: The lab has no such node.
            LabNotFoundError: The lab does not exist.
            HostError: The container is not the lab's, or it did not stop.
        """
        self._verified_names([name])
        self._lxc("lxc-stop", name, "-k", check=False)
        self._wait_until_stopped(name, 20)

    def _wait_until_stopped(self, name: str, timeout: float) -> None:
        self._lxc("lxc-wait", name, "-s", "STOPPED", timeout=timeout)

    def _run_on_each(self, command: str, names: tuple[str, ...], *, unless: State) -> None:
        for name in self._verified_names(names):
            if self.state(name) != unless:
                self._lxc(command, name)

    def _verified_names(self, names: tuple[str, ...] | list[str]) -> list[str]:
        """Return the nodes for these names and groups, after checking that each container carries the lab's mark."""
        nodes = self._topology.expand(names)
        if not self._paths.exists:
            raise LabNotFoundError(self._topology.lab)
        group, directory = self._topology.group, self._topology.lxc_path
        for name in nodes:
            grep = as_root(["grep", "-qx", f"lxc.group = {group}", str(directory / name / "config")], check=False)
            if grep.returncode != 0:
                raise HostError(_NOT_THE_LABS.translate(name=name, parent=directory, group=group))
        return nodes

    def _lxc(self, command: str, name: str, *arguments: str, timeout: float = 60, check: bool = True) -> None:
        argv = [command, "-P", str(self._topology.lxc_path), "-n", name, *arguments]
        as_root(argv, timeout=timeout, check=check)
