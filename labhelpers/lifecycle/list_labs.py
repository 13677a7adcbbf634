"""The labs of this machine, with their state and size."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from labhelpers.common.i18n import tr
from labhelpers.common.paths import STATE, LabPaths, is_lab_name
from labhelpers.lab.nodes.container_states import State
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.host import as_root
from labhelpers.lab.nodes.topology import load_topology

LabState = Literal["running", "partly running", "stopped", "only saves"]
SIZE_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class LabOnMachine:
    """``size_bytes``: its nodes and its saves, without the image that all labs share."""

    name: str
    state: LabState
    size_bytes: int

    @property
    def state_text(self) -> str:
        """Its state in words."""
        return {
            "running": tr("running"),
            "partly running": tr("partly running"),
            "stopped": tr("stopped"),
            "only saves": tr("taken down, its snapshots are kept"),
        }[self.state]


def lab_names() -> list[str]:
    """The names of the labs that have files on this machine, sorted. Other names are ignored."""
    found = (path for path in (STATE / "labs").glob("*") if is_lab_name(path.name) and path.is_dir())
    return sorted(path.name for path in found if any(path.glob("[!.]*")))


def labs() -> list[LabOnMachine]:
    """All labs of this machine. Only root can measure the nodes' disks: raises :class:`HostError` without root."""
    names = lab_names()
    sizes = _sizes(names)
    return [LabOnMachine(name, _state(name), sizes[name]) for name in names]


def _state(name: str) -> LabState:
    return state_of(Containers(load_topology(name)).states()) if LabPaths(name).exists else "only saves"


def state_of(nodes: Mapping[str, State]) -> LabState:
    """The lab's state, derived from its nodes. A frozen node does not count as stopped."""
    awake = sum(state in ("running", "frozen") for state in nodes.values())
    return "running" if awake == len(nodes) else "partly running" if awake else "stopped"


def _sizes(names: list[str]) -> dict[str, int]:
    """Bytes of each lab. A running node's disk appears again as a mounted file system, which is skipped."""
    if not names:
        return {}
    directories = [str(LabPaths(name).root) for name in names]
    # Files may disappear while du runs, so its errors and exit status are ignored.
    done = as_root(["du", "-sx", "--block-size=1", "--", *directories], check=False, timeout=SIZE_SECONDS)
    sizes = {path: int(size) for size, _, path in (line.partition("\t") for line in done.stdout.splitlines())}
    return {name: sizes.get(directory, 0) for name, directory in zip(names, directories, strict=True)}
