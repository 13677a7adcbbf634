"""The declaration of a chapter: its start state, checks, tasks, challenges and case study."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from labhelpers.common.i18n import tr
from labhelpers.course.toolkit.case_study import CaseStudy
from labhelpers.course.toolkit.challenge import Challenge
from labhelpers.course.toolkit.check import Check
from labhelpers.lab.edition import Edition


@dataclass(slots=True)
class ChapterSpec:
    """Everything that the course's code declares about one chapter. The chapter's text is in ``notebooks/src``.

    Attributes:
        number: Two digits, such as ``"07"``.
        requires: The names of the preconditions that must pass before the chapter begins, from cause to
            consequence. A chapter without any works on any lab.
        needs_lab: False if the chapter and its tasks never use the nodes, so that it also runs where no lab exists.
        opens_panel: True if the chapter injects incidents or refers to the panel, which is then open from the start.
        checks: The checks that ``%check`` runs, in the order of the chapter's steps.
        leaves_no_trace: True if the chapter leaves the lab unchanged, so that its checks also pass before it.
        tasks: The ``task.`` checks of the chapter's task cards, in the order of the cards.
        challenges: The challenges that the chapter offers at its end. Their names must not reveal the cause.
        case_study: The case study that the chapter offers at its end.
        min_postgres_version: The oldest major version of PostgreSQL on which the chapter can run.
    """

    number: str
    requires: Sequence[str] = ()
    needs_lab: bool = True
    opens_panel: bool = False
    checks: Sequence[Check] = ()
    leaves_no_trace: bool = False
    tasks: Sequence[Check] = ()
    challenges: tuple[Challenge, ...] = ()
    case_study: CaseStudy | None = None
    min_postgres_version: int = 0

    def __post_init__(self) -> None:
        for name, kind in (("requires", str), ("checks", Check), ("tasks", Check)):
            items = getattr(self, name)  # in a trainer's draft, often one item in parentheses without a comma
            if not isinstance(items, tuple | list) or not all(isinstance(item, kind) for item in items):
                raise TypeError(f"{name} must be a list of {'names' if kind is str else 'functions with @task'}")
        self.challenges = tuple(replace(challenge, chapter=self.number) for challenge in self.challenges)

    def why_unavailable(self, edition: Edition) -> str | None:
        """Return the sentence that says why the chapter cannot run on an edition, or None if it can."""
        if edition.postgres_version >= self.min_postgres_version:
            return None
        return tr(
            "Chapter {number} needs PostgreSQL {minimum} or later, and this lab has {version}. Skip it, or build "
            "another lab with --lab NAME.",
            number=self.number,
            minimum=self.min_postgres_version,
            version=edition.postgres_version,
        )
