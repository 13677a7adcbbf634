"""Whichever version of a chapter replaces another, what was typed stays in a file that the page names."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from labhelpers.common.waiting import wait_until
from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, command, open_notebook, page_of, save
from tests.support.small_chapter import NAME, code, install_chapter

PATH = f"en/{NAME}.ipynb"


@pytest.fixture(scope="module")
def tabs(browser: Browser, jupyterlab: JupyterLab) -> Iterator[tuple[Page, Page]]:
    install_chapter(jupyterlab, code("'one'"), code("'two'"))
    with page_of(browser) as first, page_of(browser) as second:
        for page in (first, second):
            open_notebook(page, jupyterlab, PATH)
            page.get_by_label("Show all cells").check()
        yield first, second


@pytest.fixture
def chapter(tabs: tuple[Page, Page], jupyterlab: JupyterLab) -> Path:
    """The file, which both tabs have just read."""
    for page in tabs:
        page.evaluate("window.jupyterapp.shell.currentWidget.context.revert()")
        if (close := page.locator(".workshop-copies").get_by_role("button", name="Close")).is_visible():
            close.click()
    return jupyterlab.notebooks / PATH


def type_into(page: Page, index: int, text: str) -> None:
    page.locator(".jp-CodeCell .cm-content").nth(index).fill(text)


def named_copy(page: Page, chapter: Path) -> str:
    """Return the text of the one file that the page names, and close that notice."""
    banner = page.locator(".workshop-copies")
    text = chapter.with_name(banner.get_by_role("button", name=NAME).inner_text()).read_text()
    page.screenshot(path=SCREENSHOTS / "two-tabs.png")
    banner.get_by_role("button", name="Close").click()
    expect(banner).to_be_hidden()
    return text


def test_editing_in_one_tab_makes_no_copy(tabs: tuple[Page, Page], chapter: Path) -> None:
    for text in ("a draft", "a better idea"):
        type_into(tabs[0], 0, text)
        save(tabs[0])
    assert list(chapter.parent.glob(f"{NAME}*")) == [chapter]


@pytest.mark.parametrize("choice", ["Overwrite", "Reload from Disk"])
def test_either_answer_to_the_dialog_keeps_both_texts(tabs: tuple[Page, Page], chapter: Path, choice: str) -> None:
    first, second = tabs
    type_into(first, 0, f"first: {choice}")
    save(first)
    type_into(second, 1, f"second: {choice}")
    second.get_by_role("button", name=choice).click()  # autosave asks
    stays, replaced = ("second", "first") if choice == "Overwrite" else ("first", "second")
    assert f"{replaced}: {choice}" in named_copy(second, chapter)
    expect(second.get_by_text(f"{stays}: {choice}")).to_be_visible()
    save(second)
    assert f"{stays}: {choice}" in chapter.read_text()


def test_reverting_to_the_checkpoint_keeps_later_text(tabs: tuple[Page, Page], chapter: Path) -> None:
    page = tabs[0]
    type_into(page, 0, "after the checkpoint")
    wait_until(lambda: "after the checkpoint" in chapter.read_text(), goal="autosave", timeout=30)
    command(page, "docmanager:restore-checkpoint")
    page.get_by_role("button", name="Revert to Checkpoint").click()
    assert "after the checkpoint" in named_copy(page, chapter)
