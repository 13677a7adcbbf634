"""A chapter's stated duration matches the time that a reader needs."""

from __future__ import annotations

import re

import pytest

from benchmarks.minutes import pace_of
from labhelpers.course.authoring.catalogue import PATHS, clone_root
from labhelpers.course.authoring.source import Chapter
from tests.support.course_files import read_course

CHAPTERS = read_course()


@pytest.mark.parametrize("chapter", CHAPTERS, ids=lambda chapter: chapter.name)
def test_stated_chapter_duration_matches_the_reading_time(chapter: Chapter) -> None:
    pace = pace_of(chapter)
    assert pace.agrees, f"minutes: {pace.minutes}, not {chapter.minutes} (python -m benchmarks.minutes)"


def test_the_readme_has_the_same_minutes() -> None:
    readme = (clone_root() / "README.md").read_text(encoding="utf-8")
    table = dict(re.findall(r"^\| \[(\d\d) [^|]+\| *(\d*) *\|", readme, re.M))
    assert table == {chapter.number: str(chapter.minutes or "") for chapter in CHAPTERS}


def test_the_trainers_timetable_adds_up_the_minutes_of_each_path() -> None:
    guide = (clone_root() / "docs" / "trainers.md").read_text(encoding="utf-8")
    table = dict(re.findall(r"^\| `([a-z-]+)`[^|]*\|[^|]+\| (\d+)", guide, re.M))
    minutes = {chapter.number: chapter.minutes or 0 for chapter in CHAPTERS}
    assert table == {name: str(sum(minutes[number] for number in numbers)) for name, numbers in PATHS.items()}


def test_the_days_clock_times_leave_room_for_each_chapter_and_its_talks() -> None:
    guide = (clone_root() / "docs" / "trainers.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (\d\d):(\d\d) \| (\d\d):(\d\d) \| \D*(\d\d) [^|]+\| (\d+) \|", guide, re.M)
    allowed = {
        number: (int(end_hour) - int(hour)) * 60 + int(end_minute) - int(minute) - int(talks)
        for hour, minute, end_hour, end_minute, number, talks in rows
    }
    assert allowed == {chapter.number: chapter.minutes for chapter in CHAPTERS if chapter.number in PATHS["one-day"]}


def test_each_of_our_chapters_has_both_languages() -> None:
    assert [chapter.name for chapter in CHAPTERS if chapter.only_language] == []
