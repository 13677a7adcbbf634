"""Each path fits into its time, and a trainee can follow it from its first chapter without another ``goto``."""

from __future__ import annotations

import pytest

from labhelpers.course.authoring.find_chapters import PATHS, read_course
from labhelpers.course.authoring.start_state_cells import all_chapter_code, required_chapters

HOURS = {"two-hours": 2, "tutorial": 3, "one-day": 6, "three-days": 18, "second-year": 6}


def test_each_fits_into_its_time() -> None:
    minutes = {chapter.number: chapter.minutes or 0 for chapter in read_course()}
    assert [name for name, path in PATHS.items() if sum(minutes[number] for number in path) > 60 * HOURS[name]] == []


@pytest.mark.parametrize("path", PATHS.values(), ids=PATHS)
def test_it_has_the_chapters_that_build_what_it_needs(path: tuple[str, ...]) -> None:
    course = all_chapter_code()
    prerequisites = {prerequisite.number for number in path for prerequisite in required_chapters(number, course)}
    assert prerequisites - set(path) in (
        set(),
        {prerequisite.number for prerequisite in required_chapters("05", course)},
    )
