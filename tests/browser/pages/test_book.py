"""The reading edition in a browser, opened from ``file://``: with a mouse, on a phone, in the dark."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.trainer.book import build_book
from labhelpers.trainer.selection import Selection
from tests.support import executed_course
from tests.support.axe import serious_findings
from tests.support.book_page import PHONE, WIDE, assert_chart_fits_and_scrolls, reading
from tests.support.jupyterlab import extent, settled
from tests.support.slide_outputs import write_runs

CHAPTER = "en/05_switchover.html"
Open = Callable[..., Page]


@pytest.fixture(scope="module")
def book(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("reading")
    course = executed_course.write_course(directory / "notebooks")
    runs = executed_course.execute_all(course, directory / "runs")
    return build_book(Selection(notebooks=course), [runs], directory / "a book").directory


@pytest.fixture
def page(browser: Browser, book: Path) -> Iterator[Page]:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}") as page:
        yield page


def draw_chart(page: Page) -> None:
    page.locator("figure.chart").scroll_into_view_if_needed()
    page.wait_for_selector("figure.chart.live svg.main-svg", state="attached")


def test_front_page_leads_to_a_chapter(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/index.html", locale="fr-FR") as page:
        page.get_by_role("main").get_by_role("link", name="Bascule").click()
        expect(page.locator("h1")).to_have_text("05 · Bascule")
        page.get_by_role("link", name="Suivant").click()
        expect(page.locator("h1")).to_have_text("06 · Perte du DCS")


def test_without_scripts_the_first_page_asks_for_the_language(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/index.html", java_script_enabled=False) as page:
        page.get_by_role("link", name="Français").click()
        expect(page.get_by_role("heading", name="Chapitres")).to_be_visible()


@pytest.mark.parametrize(("answer", "verdict"), [("under ten seconds", "✗ Not in this run."), ("longer", "✓ Right.")])
def test_click_on_an_answer_reveals_the_outcome(page: Page, answer: str, verdict: str) -> None:
    result = page.locator(".prediction .result")
    expect(result).to_be_hidden()
    page.get_by_role("radio", name=answer).check()
    expect(result).to_have_text(f"{verdict} The answer: longer Measured: 26.7 s", use_inner_text=True)


def test_chart_is_drawn_when_scrolled_into_view_and_reacts_to_the_mouse(page: Page) -> None:
    expect(page.locator("figure.chart .still svg")).to_have_count(1)
    draw_chart(page)
    expect(page.locator("figure.chart .still")).not_to_be_visible()
    width = pytest.approx(extent(page.locator("article"), "width"), abs=2)
    chart = page.locator("figure.chart svg.main-svg").first
    assert settled(lambda: extent(chart, "width"), width) == width
    bar = page.locator("figure.chart .barlayer .point path").first.bounding_box()
    assert bar
    page.mouse.move(bar["x"] + bar["width"] / 2, bar["y"] + bar["height"] / 2)
    page.mouse.move(bar["x"] + bar["width"] / 2 + 2, bar["y"] + bar["height"] / 2)
    page.wait_for_selector("figure.chart .hoverlayer .hovertext")
    assert "pg-" in (page.locator("figure.chart .hoverlayer").text_content() or "")


@pytest.mark.parametrize(
    ("language", "typed", "place"),
    [
        ("en", "streaming replicas", "05_switchover.html#start"),
        ("en", "unless renewed", "99_glossary.html#words"),
        ("en", "patronictl", "05_switchover.html#healthy"),
        ("en", "2027-01-03 02:14:07,123 WARNING: a replica is in recovery (db-7)", "05_switchover.html#healthy"),
        ("fr", "coute", "05_switchover.html#cost"),
        ("fr", "MEMBRES", "06_loss.html#gone"),
    ],
)
def test_search_leads_to_the_matching_section(
    browser: Browser, book: Path, language: str, typed: str, place: str
) -> None:
    with reading(browser, f"{book.as_uri()}/{language}/index.html") as page:
        page.keyboard.press("/")
        page.keyboard.type(typed)
        first = page.locator(".results a").first
        expect(first.locator("mark").first).to_be_visible()
        expect(page.locator(".contents")).not_to_be_visible()
        first.click()
        page.wait_for_url(f"**/{language}/{place}")
        expect(page.locator("main mark")).to_be_in_viewport()


def test_search_hit_in_a_fold_is_shown(page: Page) -> None:
    page.get_by_role("searchbox").fill("patronictl")
    page.locator(".results a").first.click()
    expect(page.locator("main details mark")).to_have_text("patronictl")
    expect(page.locator("main details mark")).to_be_visible()


def test_search_reports_no_results_and_escape_restores_the_contents(page: Page) -> None:
    page.get_by_role("searchbox").fill("zebra")
    page.get_by_text("Nothing found").wait_for()
    page.keyboard.press("Escape")
    expect(page.locator(".contents")).to_be_visible()
    expect(page.get_by_role("searchbox")).to_have_value("")


def test_theme_follows_the_system_until_it_is_chosen_and_the_chart_follows_too(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", color_scheme="dark") as page:
        draw_chart(page)
        label = label_of(page)
        assert ground_of(page) < 60
        page.get_by_role("button", name="Light or dark").click()
        page.wait_for_function(
            "before => getComputedStyle(document.querySelector('.xtick text')).fill !== before", arg=label
        )
        assert ground_of(page) > 240
        with page.expect_navigation():
            page.get_by_role("link", name="Next").click()
        assert ground_of(page) > 240


def test_chart_follows_a_theme_that_is_chosen_while_it_loads(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", color_scheme="dark") as page:
        draw_chart(page)
        on_dark = label_of(page)
    with reading(browser, f"{book.as_uri()}/{CHAPTER}") as page:
        toggle_once = "(_, observer) => { observer.disconnect(); window.toggleTheme() }"
        page.evaluate(f"new MutationObserver({toggle_once}).observe(document.head, {{childList: true}})")
        draw_chart(page)  # the first addition to the head is the script of plotly.js
        assert settled(lambda: label_of(page), on_dark) == on_dark


def ground_of(page: Page) -> int:
    """The darkest of the page's background, from 0 to 255."""
    brightness: int = page.evaluate(
        "Math.min(...getComputedStyle(document.body).backgroundColor.match(/[0-9]+/g).slice(0, 3))"
    )
    return brightness


def label_of(page: Page) -> str:
    colour: str = page.evaluate("getComputedStyle(document.querySelector('.xtick text')).fill")
    return colour


def test_copied_command_is_what_one_types_in_a_terminal(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", permissions=["clipboard-read", "clipboard-write"]) as page:
        button = page.locator(".cell.code .copy").first
        page.clock.install(time=0)
        page.clock.pause_at(1000)  # "Copied" is shown for a moment, which a busy machine may miss
        button.click()
        expect(button).to_have_text("Copied")
        page.clock.run_for(1500)
        expect(button).to_have_text("Copy")
        assert page.evaluate("navigator.clipboard.readText()") == "patronictl list"


@pytest.mark.parametrize("clipboard", ["undefined", "{writeText: () => Promise.reject(new Error('no focus'))}"])
def test_copy_button_works_without_the_clipboard_api(browser: Browser, book: Path, clipboard: str) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}") as page:
        page.evaluate(f"Object.defineProperty(navigator, 'clipboard', {{value: {clipboard}}})")
        page.evaluate(
            "document.addEventListener('copy', () => { window.copied = String(document.activeElement.value) })"
        )
        page.locator(".cell.code .copy").first.click()
        page.wait_for_function("window.copied === 'patronictl list'")


def test_long_output_is_folded_until_asked_for(page: Page) -> None:
    long = page.locator(".outputs").first
    assert settled(lambda: 0 < extent(long, "height") < 500, True)
    page.get_by_role("button", name="Show all").click()
    assert settled(lambda: extent(long, "height") > 900, True)


def test_fold_opens_by_keyboard(page: Page) -> None:
    fold = page.locator("article details").first
    expect(fold.locator("pre")).not_to_be_visible()
    fold.locator("summary").focus()
    page.keyboard.press("Enter")
    expect(fold.locator("pre")).to_be_visible()


def test_other_language_opens_at_the_same_place(page: Page) -> None:
    section = page.locator(".sections a", has_text="What it cost")
    section.click()
    expect(section).to_have_attribute("data-here", "")  # smooth scrolling marks the earlier sections on its way
    page.get_by_role("link", name="Français", exact=True).click()
    page.wait_for_url("**/fr/05_switchover.html#*")
    expect(page.locator("h2", has_text="cela a coûté")).to_be_in_viewport()


@pytest.mark.parametrize("name", ["en/index.html", CHAPTER, "fr/06_loss.html", "en/99_glossary.html"])
def test_phone_reads_without_scrolling_sideways(browser: Browser, book: Path, name: str) -> None:
    with reading(browser, f"{book.as_uri()}/{name}", viewport=PHONE, has_touch=True) as page:
        assert settled(lambda: page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"], True)


@pytest.mark.parametrize("viewport", [PHONE, WIDE])
def test_chart_fits_a_touch_screen_and_lets_it_scroll(browser: Browser, book: Path, viewport: dict[str, int]) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", viewport=viewport, has_touch=True) as page:
        assert_chart_fits_and_scrolls(page)


def test_phone_has_the_contents_behind_a_button(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", viewport=PHONE, has_touch=True) as page:
        expect(page.locator("nav.side")).not_to_be_visible()
        page.get_by_role("button", name="Contents").click()
        page.get_by_role("link", name="99 Glossary").click()
        expect(page.locator("h1")).to_have_text("Glossary")


def test_book_without_javascript_has_text_contents_and_static_charts(browser: Browser, book: Path) -> None:
    with reading(browser, f"{book.as_uri()}/{CHAPTER}", java_script_enabled=False) as page:
        expect(page.locator("figure.chart .still svg")).to_be_visible()
        expect(page.locator("nav.side .contents")).to_be_visible()
        expect(page.locator("button").first).not_to_be_visible()


@pytest.mark.parametrize("scheme", ["light", "dark"])
@pytest.mark.parametrize("name", ["fr/index.html", CHAPTER, "fr/06_loss.html"])
def test_book_has_no_serious_accessibility_violation(browser: Browser, book: Path, name: str, scheme: str) -> None:
    with reading(browser, f"{book.as_uri()}/{name}", color_scheme=scheme) as page:
        if page.locator("figure.chart").count():
            draw_chart(page)
            page.get_by_role("radio").first.check()
            page.get_by_role("searchbox").fill("cluster")
            page.locator(".results a").first.wait_for()
            page.evaluate("document.querySelectorAll('details').forEach((one) => { one.open = true; })")
        assert settled(lambda: serious_findings(page), []) == []


def test_accessibility_check_detects_a_violation(page: Page) -> None:
    page.evaluate("document.querySelector('h1').style.color = '#eee'")
    assert any(line.startswith("color-contrast: h1") for line in serious_findings(page))


CUT_OFF = """() => [...document.querySelectorAll('main :is(pre, table, img, svg, p, li)')].filter(part => {
  const isWider = part.scrollWidth > part.clientWidth + 1 && part.clientWidth > 0;
  return isWider || part.getBoundingClientRect().right > document.documentElement.clientWidth + 1;
}).map(part => part.textContent.slice(0, 60))"""
BROKEN_SETTINGS = """() => [...document.querySelectorAll('main td code')]
  .filter(code => /^\\w+$/.test(code.textContent) && code.getClientRects().length > 1).map(code => code.textContent)"""
PAPER = {"width": 660, "height": 1000}
"""The text's width on A4, in CSS pixels."""


@pytest.mark.parametrize("language", LANGUAGES)
def test_no_line_of_the_courses_handout_or_runbooks_is_cut_off_in_print(
    browser: Browser, tmp_path: Path, language: Language
) -> None:
    runs = write_runs(notebooks_directory(), tmp_path / "runs")
    folder = build_book(Selection(languages=[language]), [runs], tmp_path / "book").directory / language
    for path in (folder / "handout.html", *folder.glob("runbook-*.html")):
        with reading(browser, path.as_uri(), viewport=PAPER) as page:
            page.emulate_media(media="print")
            page.evaluate("dispatchEvent(new Event('beforeprint'))")
            assert page.evaluate(CUT_OFF) == [], path.name
            assert page.evaluate(BROKEN_SETTINGS) == [], path.name
            expect(page.locator("main details:not([open]):visible")).to_have_count(0)
