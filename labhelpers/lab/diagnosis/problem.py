"""A problem of the cluster, with its proof and its remedy."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.i18n import tr


@dataclass(frozen=True, slots=True)
class Problem:
    """What is wrong, on which node (None: the cluster), the log line that proves it, and the command to type.

    ``kind`` is the same in every language. ``diverged``: PostgreSQL, Patroni or the positions show that the member has
    diverged, so that only a copy of the leader repairs it. ``lasts``: waiting does not repair it. ``endangers``: the
    members may look healthy, but the next failover may fail. ``bars``: it is the reason why there is no leader.
    """

    kind: str
    node: str | None
    text: str
    log: str = ""
    line: str = ""
    remedy: str = ""
    diverged: bool = False
    lasts: bool = False
    endangers: bool = False
    bars: bool = False

    @property
    def halts_patroni(self) -> bool:
        """Whether etcd as a whole fails, so that Patroni can change nothing."""
        return self.endangers and self.node is None

    @property
    def said(self) -> str:
        """The problem with its log line, for places that show node and remedy separately."""
        return f"{self.text} ({self.log}: {self.line})" if self.line else self.text

    def __str__(self) -> str:
        said = tr("{node}: {text}", node=self.node, text=self.text) if self.node else self.text
        if self.line:
            said += tr(". {log} says: {line}", log=self.log, line=self.line)
        if self.remedy:
            said += tr(". To repair it: {remedy}", remedy=self.remedy)
        return said


def listed(troubles: Iterable[Problem]) -> list[str]:
    """One sentence for each problem; the same one on several nodes is listed once."""
    alike: dict[Problem, list[str]] = {}
    for trouble in troubles:
        alike.setdefault(replace(trouble, node=None), []).extend([trouble.node] if trouble.node else [])
    return [
        tr("{nodes}: {trouble}", nodes=joined(nodes), trouble=trouble) if nodes else str(trouble)
        for trouble, nodes in alike.items()
    ]


def joined(names: Sequence[str]) -> str:
    """``pg-1, pg-2 and pg-3``"""
    if len(names) < 2:
        return "".join(names)
    return tr("{names} and {name}", names=", ".join(names[:-1]), name=names[-1])


def lsn_text(position: int) -> str:
    """The position in PostgreSQL's notation, ``0/3000060``."""
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"
