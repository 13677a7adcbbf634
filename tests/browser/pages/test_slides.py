"""The slides in a browser: nothing overflows, on the screen and on paper, and the speaker has the notes."""

from __future__ import annotations

import pytest
from playwright.sync_api import Browser, expect

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.trainer.selection import Selection
from labhelpers.trainer.slides import Decks, make_decks
from tests.support.axe import serious_findings
from tests.support.book_page import reading
from tests.support.slide_outputs import write_runs
from tests.support.slide_page import SLIDE, assert_complete_and_fitting, overflowing


@pytest.fixture(scope="module")
def decks(tmp_path_factory: pytest.TempPathFactory) -> Decks:
    directory = tmp_path_factory.mktemp("slides")
    runs = write_runs(notebooks_directory(), directory / "runs")
    return make_decks(Selection(), [runs], directory / "my slides")


def address(decks: Decks, language: Language, chapter: str) -> str:
    return f"{decks.directory.as_uri()}/{language}/{chapter}.html"


@pytest.mark.parametrize("language", LANGUAGES)
def test_nothing_overflows_a_slide(browser: Browser, decks: Decks, language: Language) -> None:
    assert_complete_and_fitting(browser, decks, language)


def test_overflow_check_detects_a_text_that_is_too_long(browser: Browser, decks: Decks) -> None:
    with reading(browser, f"{address(decks, 'en', '00_welcome')}?print-pdf", viewport=SLIDE) as page:
        assert overflowing(page) == []
        page.evaluate("document.querySelector('.page li').textContent = 'word '.repeat(300)")
        assert any(part.startswith("slide 2: LI word") for part in overflowing(page))


def test_speaker_view_changes_slides_and_shows_notes(browser: Browser, decks: Decks) -> None:
    with reading(browser, address(decks, "en", "07_failover"), viewport=SLIDE) as page:
        expect(page.get_by_role("heading", name="07 · Failover: loss of the primary")).to_be_in_viewport()
        page.keyboard.press("ArrowRight")
        expect(page.get_by_role("heading", name="The leader freezes").first).to_be_in_viewport()
        with page.expect_popup() as popup:
            page.keyboard.press("s")
        expect(popup.value.locator(".speaker-controls-notes")).to_contain_text(
            "This kind of failure is the hardest to detect"
        )
        expect(popup.value.frame_locator("#current-slide iframe").locator(".reveal.ready")).to_be_attached()


@pytest.mark.parametrize("slide", [0, 1, 5, 7, 10])
def test_slides_have_no_serious_accessibility_violation(browser: Browser, decks: Decks, slide: int) -> None:
    with reading(browser, f"{address(decks, 'fr', '07_failover')}#/{slide}", viewport=SLIDE) as page:
        page.locator(".reveal.ready").wait_for()
        assert serious_findings(page) == []


def test_labels_of_charts_are_at_least_half_as_large_as_the_text(browser: Browser, decks: Decks) -> None:
    with reading(browser, f"{address(decks, 'en', '07_failover')}?print-pdf", viewport=SLIDE) as page:
        page.locator(".pdf-page footer").first.wait_for()
        text, *labels = (
            page.evaluate("""() => [document.querySelector('.text li'), ...document.querySelectorAll('.chart text')]
          .map((part) => parseFloat(getComputedStyle(part).fontSize) * (part.getScreenCTM?.().a ?? 1))""")
        )
    assert min(labels) >= text / 2


def test_keys_alone_lead_from_the_agenda_into_the_first_chapter(browser: Browser, decks: Decks) -> None:
    last = sum(deck.language == "en" for deck in decks.translations) // 11 + 1
    with reading(browser, f"{address(decks, 'en', 'index')}#/{last}", viewport=SLIDE) as page:
        expect(page.get_by_role("link", name="Begin")).to_be_in_viewport()
        page.keyboard.press("PageDown")
        page.wait_for_url("**/00_welcome.html*")
