"""How many minutes a chapter takes a reader: ``python -m benchmarks.minutes [--report FILE]``.

It adds up reading, the machine, and exercises. The words of the page and of its code are read at 250 a minute, and
what a cell prints is looked at for 20 seconds. The machine's time is that of an executed run
(``--report runs/…/report.json``), or else 2.9 seconds a cell, the mean of the whole course (two busy cores,
2026-12-17). A task takes a minute, and half a minute for each line of its solution, five minutes at most. A question
takes one: predictions, and those at the chapter's end. A case study is extra. The sum is rounded to five
minutes.

These are estimates from the text. No reader was timed.

Prints a Markdown table; exit status 1 where a chapter's ``minutes`` are more than five away from it. A chapter says its
minutes in its header and in its first table (*It takes*), and the README's table has them.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.common.state_files import read
from labhelpers.course.authoring.source import Cell, Chapter
from labhelpers.course.execution.results import RunRecord
from tests.support.course_files import read_course

WORDS_A_MINUTE = 250
LOOK_SECONDS = 20.0
MACHINE_SECONDS_A_CELL = 2.9
LONGEST_TASK_MINUTES = 5
QUESTION_MINUTES = 1
STEP_MINUTES = 5
"""The sum is rounded to it, and ``minutes`` may be as far away."""

SAME_AGAIN = re.compile(r"<details><summary>(?:(?:In|Dans) \w+ termina\w+|Solution)</summary>.*?</details>", re.S)
"""What a cell below says too."""
QUESTION = re.compile(r"<details><summary>\d+\. ")
"""One of those at the end, with its answer folded."""
CASE_STUDY = re.compile('## Case study|## Étude de cas|%case_study|<details class="case-answer">')
WORD = re.compile(r"\w[\w'’.-]*")


@dataclass(frozen=True, slots=True)
class Pace:
    """A chapter's minutes, by what they are for."""

    chapter: Chapter
    reading: float
    looking: float
    machine: float
    exercises: float

    @property
    def minutes(self) -> int:
        exact = self.reading + self.looking + self.machine + self.exercises
        return max(1, round(exact / STEP_MINUTES)) * STEP_MINUTES

    @property
    def agrees(self) -> bool:
        """With what the chapter's header says; a text without exercises or cells, such as a glossary, has none."""
        stated_minutes = self.chapter.minutes
        return stated_minutes is None or abs(self.minutes - stated_minutes) <= STEP_MINUTES


def pace_of(chapter: Chapter, machine_seconds: float | None = None) -> Pace:
    """In the language that has more words. ``machine_seconds`` None: nobody has measured them."""
    cells = _cells(chapter, "en")
    run = sum(map(_is_run, cells))
    return Pace(
        chapter,
        reading=max(sum(map(_words, _cells(chapter, language))) for language in LANGUAGES) / WORDS_A_MINUTE,
        looking=LOOK_SECONDS * run / 60,
        machine=(MACHINE_SECONDS_A_CELL * run if machine_seconds is None else machine_seconds) / 60,
        exercises=sum(map(_task_minutes, cells)) + QUESTION_MINUTES * sum(map(_questions, cells)),
    )


def _cells(chapter: Chapter, language: Language) -> list[Cell]:
    cells = chapter.cells_in(language)
    return [cell for cell in cells if not CASE_STUDY.match(cell.text) and not _is_silent(cell)]


def _is_silent(cell: Cell) -> bool:
    """Whether the cell is a hidden wait, which gives the reader nothing to read or to do."""
    return "hide-input" in _tags(cell) and "button" not in cell.metadata and "--quiet\n" in cell.text


def _is_run(cell: Cell) -> bool:
    return cell.kind == "code" and "exercise" not in _tags(cell) and not cell.text.startswith("%task")


def _words(cell: Cell) -> int:
    """Count the words that are read. A task and its solution have none: their time is counted separately."""
    return 0 if _tags(cell) & {"exercise", "solution"} else len(WORD.findall(SAME_AGAIN.sub("", cell.text)))


def _questions(cell: Cell) -> int:
    return len(QUESTION.findall(cell.text)) or "predict" in _tags(cell)


def _task_minutes(cell: Cell) -> float:
    lines = [line for line in cell.text.splitlines() if line and not line.startswith("%%")]
    return min(1 + len(lines) / 2, LONGEST_TASK_MINUTES) if "solution" in _tags(cell) else 0.0


def _tags(cell: Cell) -> set[str]:
    return set(cell.metadata.get("tags", ()))


def to_markdown(course: Sequence[Pace]) -> str:
    head = "| chapter | reading | looking | machine | acting | minutes | stated | |"
    return "\n".join([head, "|---|--:|--:|--:|--:|--:|--:|---|", *map(_row, course)])


def _row(pace: Pace) -> str:
    parts = [f"{part:.0f}" for part in (pace.reading, pace.looking, pace.machine, pace.exercises)]
    stated_minutes, mark = str(pace.chapter.minutes or ""), "✓" if pace.agrees else "✗"
    return f"| {' | '.join([pace.chapter.number, *parts, str(pace.minutes), stated_minutes, mark])} |"


def main(argv: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.minutes", description=(__doc__ or "").split("\n\n")[0])
    parser.add_argument("--report", type=Path, metavar="FILE", help="report.json of an executed run")
    options = parser.parse_args(argv)
    record = read(options.report, RunRecord) if options.report else None
    machine_seconds = (
        {result.number: result.seconds for result in record.chapters if result.outcome == "passed"} if record else {}
    )
    course = [pace_of(chapter, machine_seconds.get(chapter.number)) for chapter in read_course()]
    print(to_markdown(course))
    return 0 if all(pace.agrees for pace in course) else 1


if __name__ == "__main__":
    sys.exit(main())
