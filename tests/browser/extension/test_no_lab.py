"""``workshop start`` on a machine that can't run nodes: the course opens, and what needs no lab works."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, Route, expect

from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, command, opened, page_of, serving
from tests.support.trainee import FRONT, Trainee

LAB = "test-absent"


@pytest.fixture(scope="module")
def jupyterlab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JupyterLab]:
    """Root may create no namespace, and another user can't become root."""
    directory = tmp_path_factory.mktemp("no-lab")
    for name in ("sudo", "unshare"):
        (directory / name).write_text("#!/bin/sh\necho 'Operation not permitted' >&2\nexit 1\n")
        (directory / name).chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(directory), prepend=os.pathsep)
        patch.setenv("HOME", str(directory))
        with serving(directory, LAB) as server:
            yield server


@pytest.fixture(scope="module")
def page(browser: Browser, jupyterlab: JupyterLab) -> Iterator[Page]:
    with page_of(browser, viewport={"width": 1366, "height": 768}) as page:
        page.goto(jupyterlab.url("workshop"))
        opened(page)
        yield page


def test_first_page_says_how_to_get_a_lab_and_links_to_real_outputs(page: Page) -> None:
    expect(page.get_by_text("There is no lab on this machine")).to_have_count(1)
    page.get_by_text("Why, and how to get a lab").click()
    expect(page.get_by_text("Use a Debian virtual machine")).to_be_in_viewport(ratio=1)
    page.screenshot(path=SCREENSHOTS / "no-lab-00.png")
    with page.expect_popup() as popup:
        page.get_by_role("link", name="Read chapter 07 with real outputs").click()
    expect(popup.value.locator("body")).to_contain_text("| Leader")
    popup.value.locator("img[src^='data:image/png']").first.scroll_into_view_if_needed()
    popup.value.screenshot(path=SCREENSHOTS / "no-lab-example.png")
    popup.value.close()


def test_chapter_that_needs_nodes_is_shown_whole_and_runs_nothing(page: Page) -> None:
    page.get_by_role("link", name="Two hours", exact=True).click()
    notebook = page.locator(FRONT)
    expect(notebook.locator("h1")).to_contain_text("05")
    expect(notebook.get_by_text("There is no lab on this machine")).to_be_visible()
    solution = notebook.locator("details.workshop-reading").first
    solution.get_by_text("Solution").click()
    expect(solution.get_by_text("patronictl list")).to_be_visible()
    expect(notebook.locator(".workshop-reading li").first).to_be_visible()
    page.screenshot(path=SCREENSHOTS / "no-lab-05.png")
    notebook.locator(".jp-CodeCell .cm-content:visible").first.click()
    page.keyboard.press("Control+Enter")
    expect(page.get_by_text("This chapter's commands need a lab.")).to_be_visible()
    expect(notebook.locator(".workshop-concealed, .jp-OutputArea-output")).to_have_count(0)
    assert not LabPaths(LAB).root.exists()


def test_first_page_leads_to_a_simulated_failover(page: Page) -> None:
    command(page, "docmanager:open", path="en/00_welcome.ipynb")
    expect(page.locator(f"{FRONT} h1")).to_contain_text("00")
    page.locator(FRONT).get_by_role("button", name="Try a simulated failover").click()
    button = page.locator(FRONT).get_by_role("button", name="Power cut")
    expect(button).to_be_in_viewport()
    button.click()
    expect(page.locator(FRONT)).to_contain_text("took over")
    page.screenshot(path=SCREENSHOTS / "no-lab-27.png")


def test_chapter_01_runs(page: Page) -> None:
    command(page, "docmanager:open", path="en/01_principles.ipynb")
    expect(page.locator(f"{FRONT} h1")).to_contain_text("01")
    Trainee(page).predict("a majority of the etcd members")
    Trainee(page).stop("open")
    expect(page.locator(f"{FRONT} .workshop-no-lab")).to_have_count(0)


@pytest.mark.usefixtures("jupyterlab")
def test_only_a_batch_that_needs_no_nodes_passes(tmp_path: Path) -> None:
    def workshop(*arguments: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "labhelpers.cli", *arguments, "--lab", LAB]
        return subprocess.run(argv, capture_output=True, text=True, check=False)

    batch = workshop("run", "01", "--output", str(tmp_path / "without"))
    assert batch.returncode == 0, batch.stdout + batch.stderr
    assert workshop("run", "01", "05", "--output", str(tmp_path / "with")).returncode == 1
    assert "can't run the lab" in json.loads(workshop("up", "--json").stdout)["error"]


def test_chapter_that_is_chosen_while_jupyterlab_starts_stays_in_front(page: Page, jupyterlab: JupyterLab) -> None:
    page.goto("about:blank")
    requests: list[Route] = []
    lookup = re.compile(r"/api/contents/fr/99_glossary\.ipynb\?.*content=0")
    page.route(lookup, lambda route: requests.append(route), times=1)
    page.goto(jupyterlab.url("lab/workspaces/workshop-fr/tree/fr/99_glossary.ipynb"))
    page.locator(f"{FRONT} .workshop-no-lab button").click()
    expect(page.locator(f"{FRONT} h1")).to_contain_text("27")
    wait_until(lambda: page.evaluate("window.isOpeningPath") and requests, goal="the delayed request", timeout=30)
    requests[0].continue_()
    opened(page)
    expect(page.locator(f"{FRONT} h1")).to_contain_text("27")
