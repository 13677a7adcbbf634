"""Defines ``Problem``, the result of a diagnosis, and formats problems as text."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from labhelpers.common.i18n import tr

type Service = Literal["patroni", "etcd"]


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem of the cluster, with its proof and its remedy.

    Attributes:
        kind: An identifier that is the same in every language, such as ``disk-full``.
        node: The affected node, or None for the whole cluster. An etcd member that is on no node is ``etcd-ID``.
        text: The description, in the user's language.
        log: The log that ``line`` comes from.
        line: The log line that proves the problem; may be empty.
        remedy: The command to type, or other advice; may be empty.
        diverged: Timelines and WAL positions prove that the member has diverged, so that only a rewind or a copy of the
            leader repairs it.
        is_permanent: Waiting does not repair the problem.
        endangers_failover: The members may look healthy, but the next failover may fail.
        prevents_leader: The problem is the reason why there is no leader.
        affects_clients: The members may look healthy, but a client can't commit, or a replica does not replay.
        is_warning: An administrator should know of it, but the cluster is healthy in spite of it.
        starts: The service that the remedy starts or restarts, which can decide who leads (``start_advice``).
    """

    kind: str
    node: str | None
    text: str
    log: str = ""
    line: str = ""
    remedy: str = ""
    diverged: bool = False
    is_permanent: bool = False
    endangers_failover: bool = False
    prevents_leader: bool = False
    affects_clients: bool = False
    is_warning: bool = False
    starts: Service | None = None

    @property
    def halts_patroni(self) -> bool:
        """Whether etcd as a whole fails, so that Patroni can change nothing."""
        return self.endangers_failover and self.node is None

    @property
    def text_with_proof(self) -> str:
        """The description with its log line, for displays that show the node and the remedy separately."""
        return f"{self.text} ({self.log}: {self.line})" if self.line else self.text

    def __str__(self) -> str:
        sentence = tr("{node}: {text}", node=self.node, text=self.text) if self.node else self.text
        if self.line:
            sentence += tr(". {log} says: {line}", log=self.log, line=self.line)
        if self.remedy:
            sentence += tr(". To repair it: {remedy}", remedy=self.remedy)
        return sentence


def silent_node(node: str) -> Problem:
    """Return the problem that a running node can't be examined."""
    return Problem("node-silent", node, tr("the node runs, but does not answer over SSH"))


def listed(problems: Iterable[Problem]) -> list[str]:
    """Format problems as sentences.

    Args:
        problems: The problems, in the order in which to show them.

    Returns:
        One sentence for each problem. The same problem on several nodes is listed once.
    """
    nodes_by_problem: dict[Problem, list[str]] = {}
    for problem in problems:
        nodes_by_problem.setdefault(replace(problem, node=None), []).extend([problem.node] if problem.node else [])
    return [
        tr("{nodes}: {problem}", nodes=joined(nodes), problem=problem) if nodes else str(problem)
        for problem, nodes in nodes_by_problem.items()
    ]


def joined(names: Sequence[str]) -> str:
    """Join names as in a sentence.

    Args:
        names: The names, in order.

    Returns:
        A text such as ``pg-1, pg-2 and pg-3``, in the user's language.
    """
    if len(names) < 2:
        return "".join(names)
    return tr("{names} and {name}", names=", ".join(names[:-1]), name=names[-1])


def lsn_text(position: int) -> str:
    """Format a WAL position.

    Args:
        position: The position in bytes.

    Returns:
        PostgreSQL's notation, such as ``0/3000060``.
    """
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"
