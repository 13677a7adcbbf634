"""Executes chapters one after the other on a lab, as a trainee takes them."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from pathlib import Path

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import ChapterFile, foundations
from labhelpers.course.execution import start_states
from labhelpers.course.execution.executor import CellStarted, execute_notebook
from labhelpers.course.execution.results import ChapterRecord
from labhelpers.lab.lab import open_lab
from labhelpers.lab.nodes.topology import scratch_lab_name
from labhelpers.lifecycle.up import ensure_up
from tests.support.course_files import generated_folder, read_course
from tests.support.instance import EDITION
from tests.support.labs import claim


@functools.cache  # every cell asks
def course_foundations() -> dict[str, frozenset[str]]:
    """For each chapter's number, the chapters that it builds on."""
    return foundations(read_course())


def follows(chapter: str, needed: Collection[str], done: Sequence[str]) -> bool:
    """Whether a chapter can continue on a new lab on which the chapters ``done`` were executed, in this order.

    These must include all that it needs, and none that comes after it in the course.
    """
    return set(needed) <= set(done) and [*done, chapter] == sorted({*done, chapter})


def is_taken_in_order(chapters: Collection[str]) -> bool:
    """Whether each of these chapters can continue after all earlier ones. Chapters 18 to 27 are taken in any order."""
    return all(chapter <= "17" or chapter == "90" for chapter in chapters)


class CourseLab:
    """A lab that is started, and remembers which chapters were executed on it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._done: list[str] = []
        ensure_up(name)

    def prepare(self, chapter: str) -> None:
        """Leave the lab as the previous chapters left it if the chapter can continue there, else go to its start."""
        if chapter == "02":  # it creates and destroys a second lab
            claim(scratch_lab_name(self.name))
        prerequisites = course_foundations()[chapter]
        can_continue = is_taken_in_order([*self._done, chapter]) and follows(chapter, prerequisites, self._done)
        if not (self._done and can_continue):
            with closing(open_lab(self.name)) as lab:
                start_states.prepare(lab, chapter, keep=False)
            self._done = sorted(prerequisites)
        self._done.append(chapter)

    def forget(self) -> None:
        """After a failure: the next chapter goes to its start."""
        self._done = []

    def execute(
        self,
        file: ChapterFile,
        language: Language,
        output: Path,
        on_cell: Callable[[CellStarted], None] = lambda cell: None,
    ) -> ChapterRecord:
        """Execute a prepared chapter with papermill. The notebook and the log of a failure go into ``output``."""
        log = output / f"{file.name}.log"
        log.unlink(missing_ok=True)
        record = execute_notebook(
            generated_folder(EDITION) / language / f"{file.name}.ipynb",
            output / f"{file.name}.ipynb",
            lab=self.name,
            language=language,
            number=file.number,
            title=file.name,
            on_cell=on_cell,
            log=log,
        )
        if record.outcome == "interrupted":
            raise KeyboardInterrupt
        if record.outcome != "passed":
            self.forget()
        return record
