"""A lab whose nodes answer from a script, behind the same methods as the real one."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

from labhelpers.common.output_buffer import CommandResult
from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.topology import Topology, load_topology

Reply = tuple[int | None, str, str]
"""Exit status (None if there was no answer), stdout and stderr."""


def topology() -> Topology:
    """The inventory's topology, for a lab that is on no machine."""
    return load_topology("test-none")


def probed(command: str, facts: Mapping[str, str | tuple[int, str]]) -> Reply:
    """Return a node's output for a probe: the fact for each question, or nothing.

    A fact may have an exit status before its text.
    """
    out = ""
    for question in re.findall(r"echo '=====workshop:(\w+)'", command):
        fact = facts.get(question, "")
        exit_status, output = (0, fact) if isinstance(fact, str) else fact
        out += f"=====workshop:{question}\n{output}\n=====workshop:{exit_status}\n"
    return 0, out, ""


class RecordingCanvas:
    """A canvas that records everything drawn on it."""

    def __init__(self) -> None:
        self.drawn: list[tuple[str, str]] = []

    def draw(self, html: str, plain: str) -> None:
        self.drawn.append((html, plain))

    @property
    def html(self) -> str:
        return self.drawn[-1][0]

    @property
    def plain(self) -> str:
        return self.drawn[-1][1]


@dataclass
class ScriptedNodes:
    """Answers with what ``replies`` has for the node; ``asked`` keeps the calls."""

    topology: Topology
    replies: Mapping[str, Reply] | Callable[[str, str], Reply]
    asked: list[dict[str, Any]] = field(default_factory=list)

    def __getitem__(self, name: str) -> SimpleNamespace:
        return SimpleNamespace(try_run=lambda command, **options: self.try_run([name], command, **options)[0])

    def try_run(
        self,
        names: Iterable[str],
        command: str,
        *,
        user: str | None = None,
        login: bool = False,
        timeout: float = 60,
        env: Mapping[str, str] | None = None,
        on_line: Callable[[str, str, str], None] | None = None,
        input: str | None = None,
    ) -> list[CommandResult]:
        self.asked.append({"nodes": list(names), "command": command, "user": user, "env": dict(env or {})})
        results = []
        for name in self.topology.expand(self.asked[-1]["nodes"]):
            replies = self.replies
            exit_status, out, err = replies(name, command) if callable(replies) else replies.get(name, (0, "", ""))
            if on_line:
                for stream, text in (("stdout", out), ("stderr", err)):
                    for line in text.splitlines():
                        on_line(name, line, stream)
            error = "no answer within 5 s" if exit_status is None else None
            results.append(CommandResult(name, command, exit_status, out, err, 0.1, error))
        return results


class ScriptedContainers:
    def __init__(self, states: Mapping[str, str] | None = None) -> None:
        self._states = dict(states or {})

    def state(self, name: str) -> str:
        return self._states.get(name, "running")

    def states(self) -> dict[str, str]:
        return {name: self.state(name) for name in topology().names}


@dataclass
class ScriptedLab:
    """The parts of a lab that the tested magics and checks need."""

    nodes: Any
    topology: Topology = field(default_factory=topology)
    containers: Any = field(default_factory=ScriptedContainers)
    patroni: Any = None
    etcd: Any = None
    postgres: Any = None

    @property
    def name(self) -> str:
        return self.topology.lab

    @property
    def paths(self) -> LabPaths:
        return LabPaths(self.name)

    def secret(self, name: str) -> str:
        return f"{name}-password"


def lab(replies: Mapping[str, Reply] | Callable[[str, str], Reply] | None = None, **parts: Any) -> Any:
    """A :class:`ScriptedLab`, for whatever takes a lab."""
    return ScriptedLab(ScriptedNodes(topology(), replies or {}), **parts)
