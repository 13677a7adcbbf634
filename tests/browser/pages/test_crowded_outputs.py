"""Tables and charts that are too large fit a slide, paper and a phone, or continue. The search finds them."""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from itertools import combinations
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from labhelpers.recording.tables import RESULTS
from tests.support.book_page import PHONE, reading
from tests.support.crowded_outputs import CHAPTER, FIGURE_HEADINGS, PROGRAMS, TITLE
from tests.support.legibility import assert_legible, labels_in
from tests.support.own_chapter import type_in
from tests.support.slide_page import SLIDE, overflowing

BOOK, HANDOUT, SLIDES = "mine/book/en/52_crowd.html", "mine/book/en/handout.html", "mine/slides/en/52_crowd.html"
REPORT, REPORT_PAGE = "run/report.html", "run/report-52_crowd.html"
ONCE = [
    *(f"shop{row}" for row in range(14)),
    *(f"line{row}" for row in range(40)),
    *("finis", "rate_after", "downtime_seconds", "log_lines"),
]
"""Words that only one output has."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("crowd")
    (folder / "acme").mkdir()
    (folder / "acme/52_crowd.md").write_text(CHAPTER, encoding="utf-8")
    declaration = 'from labhelpers.chapter_tools import ChapterSpec\nCHAPTER = ChapterSpec("52", needs_lab=False)\n'
    (folder / "acme/52_crowd.py").write_text(declaration, encoding="utf-8")
    commands = ("run 52 --output run", "book 52 --from run", "slides 52 --from run")
    result = type_in(folder, "\n".join(f"workshop {line} --language en" for line in commands), WORKSHOP_LAB="test-none")
    assert result.returncode == 0, result.stdout + result.stderr
    return folder


@pytest.fixture(scope="module")
def slides(browser: Browser, folder: Path) -> Iterator[Page]:
    with reading(browser, f"{(folder / SLIDES).as_uri()}?print-pdf", viewport=SLIDE) as page:
        page.locator(".pdf-page footer").first.wait_for()
        yield page


def printed(page: Page, **options: object) -> list[str]:
    """Return the text on each sheet of paper, without what lies beyond its edges."""
    command = ["pdftotext", "-raw", "-", "-"]
    return (
        subprocess.run(command, input=page.pdf(**options), capture_output=True, check=True).stdout.decode().split("\f")
    )


def assert_whole(sheets: list[str]) -> None:
    words = Counter(re.findall(r"\w+", " ".join(sheets)))
    assert [word for word in ONCE if words[word] != 1] == []
    assert [column for column in RESULTS if not words[column]] == []
    assert [lost for lost in range(700, 740) if words[str(lost)] != 2] == []


def test_slides_continue_a_long_or_wide_output(slides: Page) -> None:
    assert overflowing(slides) == []
    sheets = printed(slides, prefer_css_page_size=True)
    assert_whole(sheets)
    assert sum(sheet.startswith("Rows") for sheet in sheets) == 1
    groups = [sheet for sheet in sheets if sheet.startswith("Groups")]
    assert "Oslo" in groups[-1] and "min max" in groups[-1] and f"({len(groups)}/{len(groups)})" in groups[-1]
    assert min(label.font_pixels for label in labels_in(slides.locator(".slides")) if label.text in RESULTS) >= 17


def test_slide_keeps_a_highlight(slides: Page) -> None:
    expect(slides.get_by_text("40.036000")).to_have_css("background-color", "rgb(255, 255, 0)")


def test_chart_of_three_programs_is_legible_on_its_slide(slides: Page) -> None:
    labels = labels_in(slides.locator(".page:has(.chart)"))
    assert {*PROGRAMS, "Client writes"} <= {label.text for label in labels}
    assert [(one.text, other.text) for one, other in combinations(labels, 2) if one.overlaps(other)] == []
    assert min(label.font_pixels for label in labels) >= 12


@pytest.mark.parametrize("name", [HANDOUT, BOOK, REPORT_PAGE])
def test_paper_has_whole_words_and_each_heading_with_its_figure(browser: Browser, folder: Path, name: str) -> None:
    with reading(browser, (folder / name).as_uri()) as page:
        expect(page.locator(".chart.plain.live")).to_have_count(len(FIGURE_HEADINGS))
        sheets = printed(page, format="A4")
        # A browser would shrink all sheets for what is too wide. A4 has 673 pixels between our margins.
        page.emulate_media(media="print")
        page.set_viewport_size({"width": 673, "height": 1000})
        assert page.evaluate("document.documentElement.scrollWidth") == 673
    assert_whole(sheets)
    assert [sheet.count("Look below") for sheet in sheets] == [sheet.count(TITLE) for sheet in sheets]


@pytest.mark.parametrize("name", [BOOK, HANDOUT, REPORT, REPORT_PAGE])
def test_phone_shows_a_wide_figure_with_its_whole_title(browser: Browser, folder: Path, name: str) -> None:
    with reading(browser, (folder / name).as_uri(), viewport=PHONE) as page:
        figures = page.locator("figure.chart", has_text=TITLE)
        expect(figures.locator(".bars:visible")).to_have_count(len(FIGURE_HEADINGS) * (len(PROGRAMS) + 1))
        assert page.evaluate("document.documentElement.scrollWidth") == PHONE["width"]
        labels = labels_in(figures.first)
    assert {TITLE, *PROGRAMS} <= {label.text for label in labels}
    assert [label.text for label in labels if label.hidden_pixels > 1] == []


@pytest.mark.parametrize("text", ["labelled", "shop13", "739", "resumed_after_undo", "had not resumed"])
def test_search_finds_and_shows_a_title_and_a_cell(browser: Browser, folder: Path, text: str) -> None:
    with reading(browser, (folder / "mine/book/en/index.html").as_uri()) as page:
        page.get_by_role("searchbox").fill(text)
        page.locator("search .results a[href^='52_']").first.click()
        hit = page.locator(".outputs mark")
        expect(hit).to_have_text(text)
        expect(page.locator(".outputs:has(mark)")).to_be_in_viewport()
        expect(page.locator(".tall mark")).to_have_count(0)


def test_highlighted_cell_is_legible_in_the_dark(browser: Browser, folder: Path) -> None:
    with reading(browser, (folder / BOOK).as_uri(), color_scheme="dark") as page:
        assert_legible(page.locator("table", has_text="40.036000"))
