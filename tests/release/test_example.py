"""The README's executed chapter is current. Making it again takes a lab, so only the release check asks for that."""

from __future__ import annotations

from tests.standalone.static.test_front_page import CHAPTER, EXAMPLE, cells_of


def test_example_has_the_code_of_the_chapter() -> None:
    example, chapter = ([cell.source for cell in cells_of(path, "code")] for path in (EXAMPLE, CHAPTER))
    assert example == chapter, "execute it again: see docs/contributing/publishing.md"
