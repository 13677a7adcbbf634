"""A runbook's source becomes a page in each language, with links that work where the page lies."""

from __future__ import annotations

from pathlib import Path

import pytest

from labhelpers.course.authoring.errors import InvalidSourcesError
from labhelpers.course.authoring.runbook_pages import course_pages
from labhelpers.lab.edition import NEXT_EDITION

ENGLISH, FRENCH = '+++ {"lang": "en"}\n', '+++ {"lang": "fr"}\n'
BLOCK = "```{terminal} involved\nname=${{ instance }}  # yours  # fr: le vôtre\n```\n"


def with_source(notebooks: Path, text: str) -> Path:
    (notebooks / "src/runbooks").mkdir(parents=True)
    (notebooks / "src/runbooks/drill.md").write_text(text, encoding="utf-8")
    return notebooks


def test_each_language_gets_its_text_and_the_blocks_for_the_edition(tmp_path: Path) -> None:
    pages = course_pages(with_source(tmp_path, f"{ENGLISH}# Drill\n{FRENCH}# Exercice\n{BLOCK}"), NEXT_EDITION)
    for language, title, comment in ("en", "Drill", "yours"), ("fr", "Exercice", "le vôtre"):
        page = pages[Path(language, "runbooks/drill.md")]
        assert page.startswith(f"# {title}\n")
        assert page.endswith(f"name={NEXT_EDITION.postgres_version}-main  # {comment}\n```\n")


def test_links_stay_as_they_are_written(tmp_path: Path) -> None:
    in_course = "[a](a.md) [b](../05_b.ipynb) [c](../../production/c)"
    with_source(tmp_path, f"{ENGLISH}{in_course}\n{FRENCH}Texte\n")
    page = course_pages(tmp_path)[Path("en/runbooks/drill.md")]
    assert page == f"{in_course}\n"


@pytest.mark.parametrize(
    ("text", "line", "reason"),
    [
        (f"{ENGLISH}A\n{BLOCK}", 3, "no French neighbour"),
        (f"{ENGLISH}A\n", 3, "no French neighbour"),
        (f"{ENGLISH}A\n{FRENCH}A\n{BLOCK}Stray\n", 5, "prose begins with"),
    ],
)
def test_mistake_is_reported_with_its_line(tmp_path: Path, text: str, line: int, reason: str) -> None:
    with pytest.raises(InvalidSourcesError, match=reason) as raised:
        course_pages(with_source(tmp_path, text))
    assert [error.line for error in raised.value.errors] == [line]
