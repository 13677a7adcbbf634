"""Reads the nodes' container states from the kernel's cgroup files.

No process is started, so a sampler can poll twenty times a second.
"""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Literal, Protocol

from labhelpers.common.pressure import allow_for_pressure

State = Literal["running", "frozen", "stopped", "absent"]

CGROUPS = Path("/sys/fs/cgroup")
FROZEN = (b"FROZEN", b"FREEZING", b"1")
"""The freezer file's values for a frozen node, in both versions of cgroups."""
FIND_AGAIN_SECONDS = 0.5


def find_cgroup(lab: str, node: str) -> Path | None:
    """Locate a node's cgroup, in the hierarchy that can freeze it.

    Returns:
        The cgroup's directory, or None while the node is stopped.
    """
    root = CGROUPS / "freezer" if (CGROUPS / "freezer").is_dir() else CGROUPS / _v2_base()
    # LXC adds a number if an empty cgroup of an earlier, killed container still exists.
    with contextlib.suppress(FileNotFoundError):  # the lab is being taken down
        for candidate in (root / f"workshop-{lab}").glob(f"lxc.payload.{node}*"):
            if re.fullmatch(rf"lxc\.payload\.{re.escape(node)}(-\d+)?", candidate.name) and _is_populated(candidate):
                return candidate
    return None


def lab_cgroup(lab: str) -> Path:
    """Locate the cgroup of version 2 that holds all of a lab's nodes, and has their pressure files."""
    root = CGROUPS / "unified" if (CGROUPS / "unified").is_dir() else CGROUPS / _v2_base()
    return root / f"workshop-{lab}"


def allow_for_pressure_of(lab: str) -> contextlib.ExitStack:
    """Extend this process's time limits by the pressure of a lab's nodes, until the result is closed."""
    return allow_for_pressure(lab_cgroup(lab))


@cache
def _v2_base() -> str:
    """Return the cgroup below which LXC creates its own: that of process 1, without systemd's ``init.scope``.

    It is the root, except in a container that shares the cgroup namespace of its host.
    """
    path = re.search(r"^0::/(.*)$", _read(Path("/proc/1/cgroup")), re.MULTILINE)
    return path[1].removesuffix("init.scope") if path else ""


def freezer_file(cgroup: Path) -> Path:
    """Locate the file that says whether a cgroup is frozen.

    Returns:
        Its ``freezer.state`` (cgroups version 1) or ``cgroup.freeze`` (version 2).
    """
    version_1 = cgroup / "freezer.state"
    return version_1 if version_1.exists() else cgroup / "cgroup.freeze"


def is_frozen(cgroup: Path) -> bool:
    """Check whether a cgroup is frozen.

    Returns:
        True if it is frozen or freezing; False otherwise, also if it has disappeared.
    """
    try:
        return freezer_file(cgroup).read_bytes().strip() in FROZEN
    except OSError:
        return False


def processes_in(cgroup: Path) -> Iterator[int]:
    """Yield the ids of the processes in a cgroup and below it."""
    for group, _, _ in os.walk(cgroup):
        yield from map(int, _read(Path(group, "cgroup.procs")).split())


def _is_populated(cgroup: Path) -> bool:
    if events := _read(cgroup / "cgroup.events"):
        return "populated 1" in events
    return any(processes_in(cgroup))


def _read(file: Path) -> str:
    """Return the file's text; empty if it has disappeared, because a running node creates and removes cgroups."""
    try:
        return file.read_text(encoding="ascii")
    except OSError:
        return ""


class ContainerStates(Protocol):
    """The part of ``containers.Containers`` that is used here."""

    def state(self, name: str) -> str:
        """Return a node's state.

        Returns:
            ``running``, ``frozen``, ``stopped`` or ``absent``.
        """
        ...

    def freezer_file(self, name: str) -> Path | None:
        """Locate the file that says whether a node is frozen.

        Returns:
            The file's path, or None while the node is stopped.
        """
        ...


class StatesReader:
    """A callable that returns the state of each node by name, cheaply enough for polling.

    Finding a node's cgroup means listing directories. For a running node that is done once, and its files are kept
    open. A stopped node is looked up again every ``FIND_AGAIN_SECONDS``.

    Args:
        clock: Returns a monotonic time in seconds.
    """

    def __init__(
        self, containers: ContainerStates, names: Iterable[str], clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._containers = containers
        self._clock = clock
        self._files: dict[str, _OpenCgroup] = {}
        self._states: dict[str, str] = {}
        self._next_lookup_at: dict[str, float] = dict.fromkeys(names, 0.0)

    def __call__(self) -> dict[str, str]:
        """Return the state of each node, by name."""
        return {name: self._state(name) for name in self._next_lookup_at}

    def _state(self, name: str) -> str:
        if file := self._files.get(name):
            if state := file.read():
                return state
            file.close()
            del self._files[name]
            self._next_lookup_at[name] = 0.0
        now = self._clock()
        if now >= self._next_lookup_at[name]:
            self._next_lookup_at[name] = now + FIND_AGAIN_SECONDS
            self._states[name] = state = self._containers.state(name)
            if state in ("running", "frozen") and (path := self._containers.freezer_file(name)):
                with contextlib.suppress(OSError):  # without the open file, the state is looked up again
                    self._files[name] = _OpenCgroup(path)
        return self._states[name]


class _OpenCgroup:
    """A node's cgroup files, kept open: each further reading costs one system call."""

    def __init__(self, file: Path) -> None:
        self._is_version_2 = file.name == "cgroup.freeze"
        second = "cgroup.events" if self._is_version_2 else "cgroup.procs"
        self._descriptors: list[int] = []
        for path in (file, file.parent / second):
            try:
                self._descriptors.append(os.open(path, os.O_RDONLY | os.O_CLOEXEC))
            except OSError:
                self.close()
                raise

    def read(self) -> str | None:
        """Return ``running`` or ``frozen``, or None if the cgroup is gone or empty because its node was killed."""
        try:
            state, second = (os.pread(descriptor, 256, 0) for descriptor in self._descriptors)
        except OSError:
            return None
        populated = b"populated 1" in second if self._is_version_2 else bool(second)
        if not populated:
            return None
        return "frozen" if state.strip() in FROZEN else "running"

    def close(self) -> None:
        while self._descriptors:
            os.close(self._descriptors.pop())

    def __del__(self) -> None:
        self.close()
