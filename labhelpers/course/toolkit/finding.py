"""Defines how a check reports one problem: the node, what was observed and expected, and how to continue."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import KW_ONLY, dataclass

from labhelpers.lab.diagnosis.problem import Service


@dataclass(frozen=True, slots=True)
class Finding:
    """One problem that a check found, described in the reader's language.

    Attributes:
        key: The kind of problem. It is the same in every language, and tests and statistics rely on it.
        node: The node that has the problem.
        observed: The observed state.
        expected: The correct state.
        hint: The first hint: where to look.
        remedy: The second hint: what to do.
        command: The third hint: what to type.
        starts: The service that the command starts or restarts, which can decide who leads.
    """

    key: str
    node: str
    _: KW_ONLY
    observed: str
    expected: str
    hint: str
    remedy: str = ""
    command: str = ""
    starts: Service | None = None

    @property
    def summary(self) -> str:
        """The node, if there is one, and the observed state."""
        return f"{self.node}: {self.observed}" if self.node else self.observed


Findings = Iterator[Finding]
"""The problems that a check yields, from cause to consequence."""
