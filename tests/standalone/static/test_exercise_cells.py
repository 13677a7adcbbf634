"""Each exercise cell comes with its first line, so that a trainee can type shell commands or SQL straight away."""

from __future__ import annotations

import re

from tests.support.course_files import read_course

FIRST_LINE = re.compile(r"%%(on|host|sql|file)\b.*")


def test_each_exercise_cell_holds_its_first_line_and_nothing_else() -> None:
    exercises = {
        f"{chapter.path.name}:{cell.line}": cell.text
        for chapter in read_course()
        for cell in chapter.cells
        if "exercise" in cell.metadata.get("tags", ())
    }
    assert exercises
    assert [place for place, text in exercises.items() if not FIRST_LINE.fullmatch(text)] == []
