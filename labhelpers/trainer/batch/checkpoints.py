"""Restores each chapter's start snapshot during a batch run, and saves the lab's state after the chapter.

These states are snapshots, managed by :mod:`labhelpers.course.execution.start_states`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing

from labhelpers.common.errors import LabError
from labhelpers.course.authoring.build_cells import all_chapter_code, required_chapters
from labhelpers.course.authoring.source import Chapter
from labhelpers.course.execution import start_states
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.snapshots.results import RestoreResult
from labhelpers.trainer.batch.versions import lab_versions

Say = Callable[[str], None]
Prepare = Callable[..., RestoreResult | None]
"""A function with the signature of ``labhelpers.course.execution.start_states.prepare``."""


class NoCheckpoints:
    """The ``Checkpoints`` of a batch whose chapters need no lab."""

    def prepare(self, chapter: Chapter, say: Say) -> None:
        """Restore nothing."""

    def has_checkpoint(self, chapter: Chapter) -> bool:
        """Return True, because the chapter needs none."""
        return True

    def remember(self, chapter: Chapter, say: Say) -> None:
        """Keep nothing."""

    def versions(self) -> dict[str, str]:
        """Return no versions, because there are no nodes."""
        return {}


class LabCheckpoints:
    """The ``Checkpoints`` of a real lab, for all runs of one request.

    The state before the first chapter may be somebody's work, so it is kept as an automatic snapshot. Later states
    come from this request. They are not kept, because they would push that person's snapshot out of the last five
    automatic ones.

    Args:
        opened: Opens a lab by name.
        prepare: Puts a lab into a chapter's start state.
    """

    def __init__(
        self, name: str, *, opened: Callable[[str], Lab] = open_lab, prepare: Prepare = start_states.prepare
    ) -> None:
        self._name = name
        self._opened = opened
        self._prepare = prepare
        self._is_ours = False

    def prepare(self, chapter: Chapter, say: Say) -> str | None:
        """Put the lab into the chapter's start state, and return how; None if it was already in that state."""
        with closing(self._opened(self._name)) as lab:
            result = self._prepare(lab, chapter.number, progress=lambda step, nodes: say(step), keep=not self._is_ours)
        if not start_states.starts_anywhere(chapter.number):
            self._is_ours = True
        if result is None:
            return None
        say(result.describe())
        return result.describe()

    def has_checkpoint(self, chapter: Chapter) -> bool:
        """Return whether the chapter can start although one that it builds on has just failed."""
        course = all_chapter_code(edition=chapter.edition)
        code = next(candidate for candidate in course if candidate.number == chapter.number)
        if code.needs_nothing:
            return True
        with closing(self._opened(self._name)) as lab:
            return start_states.find_state(lab, required_chapters(code.number, course)) is not None

    def remember(self, chapter: Chapter, say: Say) -> None:
        """Keep the state that the chapter leaves."""
        with closing(self._opened(self._name)) as lab:
            start_states.remember(lab, chapter.number, progress=lambda step, nodes: say(step))

    def versions(self) -> dict[str, str]:
        """Return the versions installed on the nodes; empty if the lab does not answer."""
        try:
            with closing(self._opened(self._name)) as lab:
                return lab_versions(lab)
        except LabError:  # the chapter's own record says what is wrong with the lab
            return {}
