"""How the course opens: the language, the chapters at the left, a terminal; the other language in a click."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from labhelpers.lab.lab import Lab
from tests.support.instance import CONFIG
from tests.support.jupyterlab import (
    TERMINAL_SAYS,
    JupyterLab,
    await_in_page,
    await_kernel,
    open_terminal,
    opened,
    page_of,
    serving,
    settled,
    sideways,
)

FRONT = ".jp-NotebookPanel:not(.lm-mod-hidden)"


@pytest.fixture(scope="module", autouse=True)
def welcome(first_visit: None, page: Page, jupyterlab: JupyterLab) -> None:
    """The address that ``workshop start`` says."""
    page.goto(jupyterlab.url("workshop"))
    opened(page)


def heading(page: Page, text: str) -> Locator:
    return page.locator(f"{FRONT} :is(h1, h2)", has_text=text)


def test_english_browser_gets_the_english_course(page: Page) -> None:
    expect(heading(page, "00 · Welcome")).to_be_in_viewport()
    expect(page.locator(".jp-DirListing-item")).to_contain_text(["00_welcome", "01_principles", "02_infrastructure"])
    expect(page.locator(".jp-Dialog")).to_have_count(0)


def test_jupyterlab_terminal_targets_the_lab(lab: Lab, page: Page) -> None:
    await_kernel(page)  # until then the notebook may take the keyboard
    open_terminal(page)
    await_in_page(page, TERMINAL_SAYS, "You are on the host. To reach a node")
    page.keyboard.type("clear; workshop status | head -n 1; ssh pg-1 hostname; echo e''nd\n")
    for line in (f"Lab {lab.name}", "pg-1", "end"):
        await_in_page(page, TERMINAL_SAYS, line)


@pytest.mark.parametrize(
    ("typed", "answer"),
    [
        ("patronictl list", "Run patronictl on a PostgreSQL node, as postgres: type ssh pg-2"),
        ("ssh pg-2 patronictl list", "Run patronictl on a PostgreSQL node, as postgres: sudo -iu postgres"),
        (f"ssh pg-2 patronictl -c {CONFIG} list", "+ Cluster:"),
    ],
    ids=["host", "root", "root-with-configuration"],
)
def test_patronictl_says_where_to_run_it_unless_it_has_a_configuration(page: Page, typed: str, answer: str) -> None:
    open_terminal(page)
    page.keyboard.type(f"clear; {typed} </dev/null 2>&1 | sed 's/^/answer: /'\n")
    await_in_page(page, TERMINAL_SAYS, f"answer: {answer}")


@pytest.mark.parametrize("user", ["root", "postgres"])
def test_workshop_on_a_node_says_how_to_get_back(lab: Lab, user: str) -> None:
    assert "Type exit" in lab.nodes["pg-3"].try_run(f"sudo -u {user} bash -lic workshop").stderr


@pytest.mark.parametrize("width", [1280, 800])
def test_welcome_fits_narrow_windows(page: Page, width: int) -> None:
    page.set_viewport_size({"width": width, "height": 800})
    try:
        expect(heading(page, "00 · Welcome")).to_be_in_viewport()
        assert settled(lambda: sideways(page, f"{FRONT} .jp-MarkdownCell .jp-RenderedHTMLCommon"), []) == []
    finally:
        page.set_viewport_size({"width": 1600, "height": 1000})


def test_language_link_opens_the_chapter_in_the_other_language(page: Page) -> None:
    page.locator(".jp-DirListing-item", has_text="01_principles").dblclick()
    expect(heading(page, "01 · Principles")).to_be_visible()
    link = page.locator(FRONT).get_by_role("link", name="Français").first
    # JupyterLab makes the link its own, and then writes where the file lies; before, the browser would leave the page.
    expect(link).to_have_attribute("href", re.compile("/files/"))
    link.click()
    expect(heading(page, "01 · Principes")).to_be_in_viewport()
    expect(page.locator(f"{FRONT} .jp-cell-toolbar")).to_have_count(0)
    await_kernel(page)


def test_french_browser_gets_the_french_course(browser: Browser, jupyterlab: JupyterLab) -> None:
    jupyterlab.close_kernels()  # and the English terminal
    with page_of(browser, locale="fr-FR") as page:
        page.goto(jupyterlab.url("workshop"))
        opened(page)
        expect(heading(page, "00 · Bienvenue")).to_be_in_viewport()
        open_terminal(page)
        await_in_page(page, TERMINAL_SAYS, "Vous êtes sur l'hôte")


def test_language_option_overrides_the_browser_language(browser: Browser, lab: Lab, tmp_path: Path) -> None:
    with serving(tmp_path, lab.name, "--language", "fr") as jupyterlab, page_of(browser, locale="en-US") as page:
        page.goto(jupyterlab.url("workshop"), wait_until="commit")
        page.wait_for_url("**/tree/fr/00_welcome.ipynb*")
