"""The results of a batch as data classes: one record for each cell, chapter and run. Times are in seconds.

``report.json`` is a run's record; it is read again to resume a run or to sum up several.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from typing import Any, Literal

from labhelpers.common.i18n import Language, LazyText

Outcome = Literal["passed", "failed", "skipped", "interrupted", "not run"]
MARKS: dict[Outcome, str] = {"passed": "✓", "failed": "✗", "skipped": "–", "interrupted": "✗", "not run": "–"}
OUTCOMES: dict[Outcome, LazyText] = {
    "passed": LazyText("passed"),
    "failed": LazyText("failed"),
    "skipped": LazyText("skipped"),
    "interrupted": LazyText("interrupted"),
    "not run": LazyText("not run"),
}


@dataclass(frozen=True, slots=True)
class CellRecord:
    """One code cell that was to be executed."""

    id: str
    index: int
    """Among the code cells of its notebook, from 1."""
    first_line: str
    outcome: Outcome
    seconds: float | None
    """None: it did not begin, or did not end."""
    reason: str | None = None
    """The sentence of its failure."""


@dataclass(frozen=True, slots=True)
class ChapterRecord:
    """One notebook of the batch."""

    number: str
    name: str
    title: str
    language: Language
    outcome: Outcome
    seconds: float
    started_at: str | None
    """ISO 8601, local time with offset; None: it did not start."""
    cells: tuple[CellRecord, ...] = ()
    reason: str | None = None
    """Why it failed or was skipped: one sentence."""
    notebook: str | None = None
    """The executed notebook, relative to the report."""
    log: str | None = None
    """The whole of the failure, relative to the report."""
    findings: tuple[dict[str, Any], ...] = ()
    """Data from its outputs (:func:`labhelpers.course.execution.execute.findings`): checks, outages and others."""
    checkpoint: str | None = None
    """How the lab was put into the starting state; None: the previous chapter had left it there."""

    @property
    def failed_cell(self) -> CellRecord | None:
        return next((cell for cell in self.cells if cell.outcome in ("failed", "interrupted")), None)


@dataclass(frozen=True, slots=True)
class RunRecord:
    """A whole batch."""

    lab: str
    language: Language
    started_at: str
    seconds: float
    chapters: tuple[ChapterRecord, ...]
    parameters: dict[str, Any] = field(default_factory=dict)
    versions: dict[str, str] = field(default_factory=dict)
    """Of this machine's software."""
    lab_versions: dict[str, str] = field(default_factory=dict)
    """Of the nodes' software."""
    packages: dict[str, str] = field(default_factory=dict)
    """Of the Python environment."""
    planned: int = 0
    """The number of requested chapters. With fewer records, the run is still going on or was interrupted."""
    resumed: int = 0
    """How many times the run was resumed."""
    interrupted: bool = False
    """Ctrl-C ended it, in a chapter or between two."""

    @property
    def passed(self) -> bool:
        """Whether every requested chapter passed, and there was at least one."""
        return self.is_complete and all(chapter.outcome == "passed" for chapter in self.chapters)

    @property
    def is_complete(self) -> bool:
        """Whether every requested chapter has its record."""
        return len(self.chapters) >= max(self.planned, 1)

    def count(self, outcome: Outcome) -> int:
        return sum(chapter.outcome == outcome for chapter in self.chapters)

    def to_json(self) -> dict[str, Any]:
        return {"passed": self.passed, **dataclasses.asdict(self)}
