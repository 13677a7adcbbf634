"""A click on a path opens its chapter and prepares the lab; "Next" follows the path, as does the first page."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from labhelpers.course.execution.start_states import goto
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots.records import read_snapshots
from tests.support.jupyterlab import (
    NOTEBOOK,
    PATIENCE_MILLISECONDS,
    SCREENSHOTS,
    JupyterLab,
    await_in_page,
    choose_path,
    command,
    opened,
    page_of,
)
from tests.support.trainee import FRONT, Trainee

WORK = "/root/my-work"


@pytest.fixture(scope="module", autouse=True)
def welcome(first_visit: None, page: Page, jupyterlab: JupyterLab, lab: Lab, restored_lab: None) -> None:
    """The first page is open, and the lab has a trainee's work."""
    lab.nodes["pg-1"].run(f"date > {WORK}")
    page.set_viewport_size({"width": 1440, "height": 900})
    page.goto(jupyterlab.url("lab/workspaces/workshop-en/tree/en/00_welcome.ipynb"))
    opened(page)


def await_front(page: Page, name: str) -> None:
    await_in_page(page, f"path => ({NOTEBOOK})?.context.path === path && ({NOTEBOOK}).isRevealed", f"en/{name}.ipynb")


def show(page: Page, name: str) -> None:
    command(page, "docmanager:open", path=f"en/{name}.ipynb")
    await_front(page, name)


def next_links(page: Page) -> Locator:
    page.locator(FRONT).get_by_label("Show all cells").check()
    page.evaluate(f"async () => {{ const n = ({NOTEBOOK}).content; await n.scrollToItem(n.widgets.length - 1) }}")
    return page.locator(f"{FRONT} .workshop-next:visible", has_text="Next").get_by_role("link")


def test_lab_is_kept_if_the_trainee_declines_the_reset(page: Page, lab: Lab) -> None:
    page.get_by_role("link", name="Two hours", exact=True).click()
    expect(page.locator(".jp-Dialog")).to_contain_text("The lab may contain your work")
    page.screenshot(path=SCREENSHOTS / "path-question.png")
    page.get_by_role("button", name="Keep the lab as it is").click()
    await_front(page, "05_switchover")
    assert lab.nodes["pg-1"].try_run(f"test -e {WORK}").ok


def test_reset_shows_progress_and_names_the_snapshot_of_the_work(page: Page, lab: Lab) -> None:
    show(page, "00_welcome")
    page.get_by_role("link", name="Two hours", exact=True).click()
    page.get_by_role("button", name="Reset the lab").click()
    expect(page.locator(f"{FRONT} .workshop-preparation")).to_contain_text("Waiting for the nodes")
    notice = page.get_by_text("The lab is ready for chapter 05.")
    expect(notice).to_be_visible(timeout=3 * PATIENCE_MILLISECONDS)
    snapshot = [snapshot for snapshot in read_snapshots(lab.paths) if snapshot.kind == "automatic"][-1]
    expect(notice).to_contain_text(f"goto {snapshot.name}")
    await_front(page, "05_switchover")
    page.screenshot(path=SCREENSHOTS / "path-ready.png")
    lab.nodes.close()
    assert not lab.nodes["pg-1"].try_run(f"test -e {WORK}").ok
    expect(notice).to_be_hidden()


def test_chapter_offers_to_prepare_the_lab_and_then_starts(page: Page, lab: Lab) -> None:
    goto(lab, "fresh")
    show(page, "06_dcs_loss")
    first_cell = Trainee(page).stop("failed", "not in the state that chapter 06 starts from")
    expect(first_cell).not_to_contain_text("WrongStateError")
    page.screenshot(path=SCREENSHOTS / "path-wrong-state.png")
    Trainee(page).finish(first_cell, "Prepare the lab")
    expect(first_cell).to_contain_text("prerequisites: a leader and two streaming replicas")


def test_chapter_is_open_while_a_fresh_lab_is_prepared(page: Page, lab: Lab) -> None:
    goto(lab, "fresh")
    show(page, "00_welcome")
    expect(page.locator(".workshop-bookmark")).to_contain_text("Two hours · Chapter 05")  # 06 was only opened
    page.get_by_role("link", name="Second year", exact=True).click()
    await_front(page, "07_failover")
    banner = page.locator(f"{FRONT} .workshop-preparation")
    expect(banner).to_contain_text("Preparing the lab for chapter 07")
    page.screenshot(path=SCREENSHOTS / "path-progress.png")
    expect(banner).to_be_hidden(timeout=3 * PATIENCE_MILLISECONDS)
    expect(Trainee(page).cells("finished").first).to_contain_text("prerequisites: a leader and two streaming replicas")


def test_welcome_page_resumes_progress_in_another_browser(page: Page, browser: Browser, jupyterlab: JupyterLab) -> None:
    show(page, "00_welcome")
    expect(page.get_by_text("The lab is ready for chapter")).to_have_count(0)
    choose_path(page, "Two hours")
    await_front(page, "05_switchover")
    trainee = Trainee(page)
    # The previous test has reset the lab since this chapter began, which its next step notices.
    trainee.task(1).get_by_role("button", name="Skip").click()
    trainee.notebook.locator(".workshop-warning").get_by_role("button", name="Continue anyway").click()
    expect(trainee.notebook.get_by_text("The lab was reset or replaced")).to_be_hidden()
    trainee.give_up(trainee.task(1))
    with page_of(browser, locale="fr-FR", viewport={"width": 1280, "height": 720}) as other:
        other.goto(jupyterlab.url("workshop"))
        banner = other.locator(".workshop-bookmark")
        expect(banner).to_contain_text(re.compile(r"Deux heures · Chapitre 05, \S+ 2 sur 4"))
        banner.get_by_role("button", name="Continuer").hover()
        other.screenshot(path=SCREENSHOTS / "path-continue.png")
        banner.get_by_role("button", name="Continuer").click()
        await_front(other, "05_switchover")  # in English, as it was begun


def test_next_link_follows_the_learning_path_after_a_reload(page: Page, jupyterlab: JupyterLab) -> None:
    expect(next_links(page)).to_have_attribute("href", re.compile("/files/en/07_failover"))
    next_links(page).click()
    await_front(page, "07_failover")
    page.goto(jupyterlab.url("lab/workspaces/workshop-en/tree/en/07_failover.ipynb"))
    opened(page)
    await_front(page, "07_failover")
    expect(next_links(page)).to_have_text(["11 Synchronous replication"])
    page.screenshot(path=SCREENSHOTS / "path-next.png")
