"""The options that choose which notebooks a pytest session executes."""

from __future__ import annotations

import argparse
import re
from collections.abc import Sequence

import pytest

from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring.catalogue import ChapterFile, chapter_files
from labhelpers.course.chapters.loader import load_chapter
from tests.support.instance import EDITION


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("workshop", "the course's notebooks")
    group.addoption("--language", choices=LANGUAGES, default="en", help="the language that papermill executes")
    group.addoption("--shard", type=parse_shard, default=(1, 1), metavar="K/N", help="the K-th of N sets of chapters")
    group.addoption("--executed-by", choices=("papermill", "nbval"), help="the tool whose JUnit files are checked")


def parse_shard(text: str) -> tuple[int, int]:
    """``(2, 4)`` for ``2/4``."""
    match = re.fullmatch(r"([1-9]\d*)/([1-9]\d*)", text)
    if not match or not int(match[1]) <= int(match[2]) <= len(chapter_files()):
        raise argparse.ArgumentTypeError(f"{text!r} is not a shard, such as 1/2 or 2/2")
    return int(match[1]), int(match[2])


def shard_of[T](chapters: Sequence[T], number: int, count: int) -> Sequence[T]:
    """Consecutive chapters, because most of them continue where the previous one ended. ``number`` counts from 1.

    The last chapters take longest, so the last shard leaves an eighth of its share to the first.
    """
    shift = len(chapters) // count // 8
    start, end = (round(len(chapters) * shards / count) + shift for shards in (number - 1, number))
    return chapters[start if number > 1 else 0 : end]


def selected_chapters(config: pytest.Config) -> Sequence[ChapterFile]:
    files = shard_of(chapter_files(), *config.getoption("shard"))
    return [file for file in files if not load_chapter(file.number).why_unavailable(EDITION)]
