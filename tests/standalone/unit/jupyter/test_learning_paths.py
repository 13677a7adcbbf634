"""What the first page says about a trainee's progress, and where it continues."""

from __future__ import annotations

from functools import reduce

import pytest

from labhelpers.jupyter.learning_paths import Bookmark, Place


def ends(*chapters: str) -> list[Place]:
    return [Place(chapter, 4, 4, is_end=True) for chapter in chapters]


@pytest.mark.parametrize(
    ("path", "places", "text"),
    [
        ("", [], ""),
        ("", ends("05"), "Done: 05 · Chapter 06"),
        ("", [*ends("05"), Place("06", 2, 2, True, "en", True)], "Done: 05 · With skipped tasks: 06 · Chapter 07"),
        ("", [Place("05", 2, 2, True, "en", True), *ends("05")], "Done: 05 · Chapter 06"),
        ("two-hours", [], "Two hours · Chapter 05"),
        ("two-hours", [Place("05", 4, 4)], "Two hours · Chapter 05"),
        ("two-hours", ends("05"), "Two hours · Done: 05 · Chapter 07"),
        ("two-hours", [*ends("05"), Place("07", 2, 4)], "Two hours · Done: 05 · Chapter 07, task 3 of 4"),
        ("two-hours", ends("07"), "Two hours · Done: 07 · Chapter 11"),
        ("two-hours", ends("05", "11"), "Two hours · Done: 05, 11 · Chapter 07"),
        ("two-hours", ends("05", "07", "11"), "Two hours · Done: 05, 07, 11 · You have finished this path."),
    ],
)
def test_progress_shows_where_to_resume(english: None, path: str, places: list[Place], text: str) -> None:
    assert reduce(Bookmark.moved_to, places, Bookmark(path)).describe() == text
