"""What a trainer hands out, made from a real batch of chapter 27, which needs no lab."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from labhelpers.trainer.book import build_book
from labhelpers.trainer.selection import Selection
from labhelpers.trainer.slides import make_decks
from tests.support.book_page import PHONE, WIDE, assert_chart_fits_and_scrolls, reading
from tests.support.slide_page import assert_complete_and_fitting


@pytest.fixture(scope="module")
def batch(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("batch")
    command = [sys.executable, "-m", "labhelpers.cli", "run", "27", "--language", "en", "--output", f"{folder}/run"]
    subprocess.run(command, env=os.environ | {"WORKSHOP_STATE": str(folder / "state")}, check=True)
    return folder / "run"


@pytest.mark.parametrize("viewport", [PHONE, WIDE])
def test_chart_of_the_report_fits_a_touch_screen(browser: Browser, batch: Path, viewport: dict[str, int]) -> None:
    with reading(browser, (batch / "report.html").as_uri(), viewport=viewport, has_touch=True) as page:
        assert_chart_fits_and_scrolls(page)


def test_link_of_a_chapter_opens_a_page_with_its_outputs(browser: Browser, batch: Path) -> None:
    with reading(browser, (batch / "report.html").as_uri()) as page:
        page.get_by_role("link", name="27 ").click()
        expect(page.locator("h1")).to_contain_text("27")
        expect(page.locator(".outputs").get_by_text("promoted self to leader").first).to_be_visible()


def test_slides_have_their_outputs_and_fit(browser: Browser, batch: Path, tmp_path: Path) -> None:
    assert_complete_and_fitting(browser, make_decks(Selection(["27"], ["en"]), [batch], tmp_path), "en")


def test_handout_has_the_results_and_solutions_only_at_the_end(browser: Browser, batch: Path, tmp_path: Path) -> None:
    book = build_book(Selection(["27"], ["en"]), [batch], tmp_path / "book")
    with reading(browser, (book.directory / "en/handout.html").as_uri()) as page:
        predictions, tasks = page.locator(".prediction").count(), page.locator(".task").count()
        assert predictions and tasks
        for text, count in (("The answer:", predictions), ("Task ", tasks)):
            expect(page.locator(".answers .answer", has_text=text).nth(count - 1)).to_be_visible()
        expect(page.locator(".prediction .result, .task .solution")).to_have_count(0)
