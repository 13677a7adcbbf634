"""Each path fits into its time, and a trainee can follow it from its first chapter without another ``goto``."""

from __future__ import annotations

import re
from itertools import pairwise

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.build_cells import all_chapter_code, required_chapters
from labhelpers.course.authoring.catalogue import PATH_TITLES, PATHS, chapter_files
from tests.support.course_files import read_course

HOURS = {"two-hours": 2, "tutorial": 3, "one-day": 6, "three-days": 18, "second-year": 9}


def test_each_learning_path_fits_its_duration() -> None:
    minutes = {chapter.number: chapter.minutes or 0 for chapter in read_course()}
    assert [name for name, path in PATHS.items() if sum(minutes[number] for number in path) > 60 * HOURS[name]] == []


@pytest.mark.parametrize("path", PATHS.values(), ids=PATHS)
def test_each_learning_path_includes_its_prerequisites(path: tuple[str, ...]) -> None:
    course = all_chapter_code()
    prerequisites = {prerequisite.number for number in path for prerequisite in required_chapters(number, course)}
    assert prerequisites - set(path) in (
        set(),
        {prerequisite.number for prerequisite in required_chapters("05", course)},
    )


@pytest.mark.parametrize("language", LANGUAGES)
def test_landing_page_links_each_to_its_first_chapter_and_lists_its_chapters(language: Language) -> None:
    row = r'\| <a class="workshop-start-([a-z-]+)" href="(\d\d)_[^>]*>([^<]+)</a> \| ([^|]+) \|'
    text = chapter_files()[0].notebook(language).read_text(encoding="utf-8").replace('\\"', '"')
    rows = {name: (first, title, _numbers(listed)) for name, first, title, listed in re.findall(row, text)}
    assert rows == {name: (path[0], PATH_TITLES[name].translate(language), path) for name, path in PATHS.items()}


@pytest.mark.parametrize("language", LANGUAGES)
def test_short_cut_of_chapter_07_is_on_the_paths_on_which_11_follows(language: Language) -> None:
    text = chapter_files()[7].notebook(language).read_text(encoding="utf-8").replace('\\"', '"')
    [classes] = re.findall(r'<span class="workshop-next ([^"]+)">[^<]*<a class="workshop-start-11" href="11_', text)
    assert classes.split() == [f"workshop-on-{name}" for name, path in PATHS.items() if ("07", "11") in pairwise(path)]


def _numbers(text: str) -> tuple[str, ...]:
    """Expand a list such as ``00, 03 to 05``."""
    ranges = (part.split() for part in text.split(","))
    return tuple(f"{number:02}" for words in ranges for number in range(int(words[0]), int(words[-1]) + 1))
