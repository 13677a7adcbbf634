"""Measures slides in a browser."""

from __future__ import annotations

from playwright.sync_api import Browser, Page

from labhelpers.common.i18n import Language
from labhelpers.trainer.slides import Decks
from tests.support.book_page import reading

SLIDE = {"width": 1280, "height": 720}
OVERFLOWING = """() => [...document.querySelectorAll('.page')].flatMap((page, number) => {
  const paper = page.getBoundingClientRect();
  const bottom = page.querySelector('footer')?.getBoundingClientRect().top ?? paper.bottom - 40;
  const overflows = (part) => {
    const box = part.getBoundingClientRect();
    const cutOff = getComputedStyle(part).display !== 'inline' && part.scrollWidth > part.clientWidth + 1;
    return cutOff || box.bottom > bottom + 1 || box.right > paper.right - 59 || box.top < paper.top;
  };
  return [...page.querySelectorAll(':not(footer, footer *, svg *)')]
    .filter((part) => part.offsetParent && overflows(part))
    .map((part) => `slide ${number + 1}: ${part.tagName} ${part.textContent.trim().slice(0, 40)}`);
})"""


def overflowing(page: Page) -> list[str]:
    page.locator(".pdf-page footer").first.wait_for()
    parts: list[str] = page.evaluate(OVERFLOWING)
    return parts


def assert_complete_and_fitting(browser: Browser, decks: Decks, language: Language) -> None:
    """Each slide has its output, because a placeholder always fits, and nothing overflows."""
    assert [str(error) for error in (*decks.material.errors, *decks.empty_slides)] == []
    assert [f"{deck.language}/{deck.page}" for deck in decks.without_outputs] == []
    parts = []
    for deck in decks.translations:
        if deck.language == language:
            address = (decks.directory / language / deck.page).as_uri()
            with reading(browser, f"{address}?print-pdf", viewport=SLIDE) as page:
                parts += [f"{deck.page}, {part}" for part in overflowing(page)]
    assert not parts, "\n".join(parts)
