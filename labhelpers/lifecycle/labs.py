"""Lists the labs of this machine, with their state and size."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import STATE, LabPaths, is_lab_name
from labhelpers.lab.nodes.cgroups import State
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.warnings import warn

LabState = Literal["running", "partly running", "stopped", "not built", "only snapshots", "only recordings", "unknown"]
SIZE_TIMEOUT_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class LabOnMachine:
    """A lab that has files on this machine.

    Attributes:
        name: The lab's name.
        state: The state of its nodes; ``not built`` if its build has not finished. A removed lab has
            ``only snapshots``, with or without recordings, or ``only recordings``. It is ``unknown`` if the lab's
            files can't be read.
        size_bytes: The size of its nodes and snapshots, without the image that all labs share.
    """

    name: str
    state: LabState
    size_bytes: int

    @property
    def state_text(self) -> str:
        """The state, in the user's language."""
        return {
            "running": tr("running"),
            "partly running": tr("partly running"),
            "stopped": tr("stopped"),
            "not built": tr("not completely built"),
            "only snapshots": tr("removed, its snapshots are kept"),
            "only recordings": tr("removed, its recordings are kept"),
            "unknown": tr("unknown"),
        }[self.state]


def lab_names() -> list[str]:
    """Return the sorted names of the labs that have files on this machine, ignoring directories with other names."""
    directories = (path for path in (STATE / "labs").glob("*") if is_lab_name(path.name) and path.is_dir())
    return sorted(path.name for path in directories if any(path.glob("[!.]*")))


def labs() -> list[LabOnMachine]:
    """List all labs of this machine.

    Returns:
        The labs, sorted by name. A lab that can't be read causes a warning.

    Raises:
        HostError: This user can't become root, which is needed to measure the nodes' disks.
    """
    names = lab_names()
    sizes = _sizes(names)
    return [LabOnMachine(name, _state(name), sizes[name]) for name in names]


def _state(name: str) -> LabState:
    paths = LabPaths(name)
    try:
        if paths.exists:
            return state_of(Containers(load_topology(name)).states())
    except (LabError, OSError) as error:
        warn(f"{name}{tr(':')} {error}")
        return "unknown"
    if paths.nodes.exists():
        return "not built"
    return "only snapshots" if paths.snapshots.exists() else "only recordings" if paths.kept_recordings else "not built"


def state_of(nodes: Mapping[str, State]) -> LabState:
    """Derive a lab's state from the states of its nodes.

    Args:
        nodes: The state of each node, by name. A frozen node counts as running.

    Returns:
        ``running``, ``partly running`` or ``stopped``.
    """
    started_count = sum(state in ("running", "frozen") for state in nodes.values())
    return "running" if started_count == len(nodes) else "partly running" if started_count else "stopped"


def _sizes(names: list[str]) -> dict[str, int]:
    """Return each lab's size in bytes. A running node's disk appears again as a mount, which is skipped."""
    if not names:
        return {}
    directories = [str(LabPaths(name).root) for name in names]
    # Files may disappear while du runs, so its errors and exit status are ignored.
    result = as_root(["du", "-sx", "--block-size=1", "--", *directories], check=False, timeout=SIZE_TIMEOUT_SECONDS)
    sizes = {path: int(size) for size, _, path in (line.partition("\t") for line in result.stdout.splitlines())}
    return {name: sizes.get(directory, 0) for name, directory in zip(names, directories, strict=True)}
