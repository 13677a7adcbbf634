"""The course's figures are used, translated and small, and no chapter draws with characters."""

from __future__ import annotations

import re
from xml.etree import ElementTree

import pytest

from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring.catalogue import chapter_files, notebooks_directory
from labhelpers.course.authoring.figures import REFERENCE, draw, figure_templates
from tests.support.course_files import read_course

TEMPLATES = figure_templates(notebooks_directory() / "src")


def test_each_figure_is_at_the_same_places_in_both_languages() -> None:
    cells = [cell for chapter in read_course() for cell in (*chapter.cells, *chapter.slides)]
    english, french = (
        [(cell.id, path) for cell in cells if cell.lang == language for _, path in REFERENCE.findall(cell.text)]
        for language in LANGUAGES
    )
    assert english == french
    assert {path for _, path in english} == {f"figures/{name}.svg" for name in TEMPLATES}


@pytest.mark.parametrize("name", TEMPLATES)
def test_figure_is_small_and_described_in_each_language(name: str) -> None:
    english, french = (ElementTree.fromstring(draw(TEMPLATES[name], language)) for language in LANGUAGES)
    assert int(english.attrib["height"]) <= 300
    assert len({english.findtext("{*}desc"), french.findtext("{*}desc")} - {"", None}) == 2


def test_no_chapter_has_a_sketch_made_of_characters() -> None:
    sketch = re.compile("[─░▓●]{2}")
    assert [file.name for file in chapter_files() if sketch.search(file.source.read_text(encoding="utf-8"))] == []
