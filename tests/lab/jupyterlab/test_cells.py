"""What a trainee types and runs in a cell: completion, output as it comes, the stop button, live views."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Page, expect

from labhelpers.common.waiting import wait_until
from labhelpers.lab import progress
from labhelpers.lab.lab import Lab
from tests.support.jupyterlab import JupyterLab, cell_with, extent, open_notebook, ran, run_cell, settled

GATE = "/tmp/browser-test-gate"
OPEN = "%load_ext labhelpers"
COMPLETION = "%%on pg-"
STREAMING = f"%%on pg-2\necho the first line; until test -e {GATE}; do sleep 0.1; done; rm {GATE}; echo the last line"
LONG = "%%on pg-2\necho it runs; sleep 4711"
SHORT = "%%on pg-2\nhostname"
WATCH = "%watch pg-2 --timeout 8 -- date +%s.%N"
QUORUM = "from labhelpers.widgets import quorum\nquorum.explorer()"
CHECK = "%check 00.nodes"
TASK, QUESTION = "%task task.survives-without-dcs", "%task task.debian-name"
MANY_LINES = "%%on e1\nseq 300"


@pytest.fixture(scope="module", autouse=True)
def notebook(page: Page, jupyterlab: JupyterLab) -> None:
    path = jupyterlab.write_notebook(
        "cells", OPEN, COMPLETION, STREAMING, LONG, SHORT, WATCH, QUORUM, CHECK, MANY_LINES, TASK, QUESTION
    )
    open_notebook(page, jupyterlab, path)
    ran(run_cell(page, OPEN))


def test_tab_completes_the_names_of_nodes(page: Page) -> None:
    line = cell_with(page, COMPLETION).locator(".cm-content")
    line.click()
    page.keyboard.press("End")
    page.keyboard.press("Tab")
    expect(page.locator(".jp-Completer .jp-Completer-match")).to_have_text(["pg-1", "pg-2", "pg-3"])
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    expect(line).to_have_text("%%on pg-2")


def test_output_is_seen_while_the_command_runs(page: Page, lab: Lab) -> None:
    cell = run_cell(page, STREAMING)
    output = cell.locator(".jp-OutputArea-output")
    expect(output).to_contain_text("the first line")
    expect(cell.locator(".jp-InputPrompt")).to_have_text(re.compile(r"\[\*\]"))
    lab.nodes["pg-2"].run(f"touch {GATE}")
    ran(cell)
    expect(output).to_contain_text("the last line")


def test_stop_button_leaves_node_and_kernel_usable(page: Page, lab: Lab) -> None:
    long = run_cell(page, LONG)
    expect(long.locator(".jp-OutputArea")).to_contain_text("it runs")
    page.locator(".jp-NotebookPanel-toolbar [data-jp-item-name='interrupt'] jp-button").click()
    ran(long)
    expect(long.locator(".jp-OutputArea")).to_contain_text("interrupted")
    assert "Traceback" not in long.inner_text()
    wait_until(
        lambda: not lab.nodes["pg-2"].try_run("pgrep -f '[s]leep 4711'").ok, goal="the command to end", timeout=10
    )
    after = run_cell(page, SHORT)
    ran(after)
    expect(after.locator(".jp-OutputArea")).to_contain_text("pg-2")


def test_watch_output_updates_in_place(page: Page) -> None:
    cell = run_cell(page, WATCH)
    view = cell.locator(".jp-OutputArea-output pre", has_not_text="$ ")  # below the command
    expect(view).to_have_count(1)
    expect(view).not_to_have_text(view.inner_text())
    expect(view).to_have_count(1)
    ran(cell)
    expect(cell.locator(".jp-OutputArea-output")).to_have_count(1)


def test_checks_run_in_jupyterlab_are_written_to_the_progress_log(page: Page, lab: Lab) -> None:
    ran(run_cell(page, CHECK))
    assert [line.name for line in progress.read(lab.paths) if isinstance(line, progress.CheckEntry)][-1:] == [
        "00.nodes"
    ]


def test_long_output_is_folded(page: Page) -> None:
    cell = run_cell(page, MANY_LINES)
    ran(cell)
    output = cell.locator(".jp-OutputArea-output")
    expect(output.locator("summary")).to_contain_text("earlier lines")
    assert settled(lambda: 0 < extent(output, "height") < 500, True)
    output.locator("summary").click()
    expect(output.locator("details pre")).to_be_visible()


def test_quorum_explorer_follows_its_sliders(page: Page) -> None:
    output = run_cell(page, QUORUM).locator(".jp-OutputArea-output")
    expect(output).to_contain_text("1 more may fail")
    output.get_by_role("slider").nth(1).focus()
    page.keyboard.press("ArrowRight")
    expect(output).to_contain_text("no other member may fail")
    page.keyboard.press("ArrowRight")
    expect(output).to_contain_text("there is no quorum")


def test_task_card_gives_hints_until_the_task_is_solved_elsewhere(page: Page, lab: Lab) -> None:
    card = run_cell(page, TASK)
    expect(card).to_contain_text("○ Task")
    card.get_by_role("button", name="Hint").click()
    expect(card).to_contain_text("maintenance mode")
    expect(card).not_to_contain_text("patronictl pause")
    card.get_by_role("button", name="Hint").click()
    expect(card).to_contain_text("patronictl pause")
    lab.patroni.patch_config({"failsafe_mode": True})
    try:
        expect(card).to_contain_text("✓ Task · The leader would stay primary without the DCS")
    finally:
        lab.patroni.patch_config({"failsafe_mode": None})


def test_question_card_accepts_only_the_right_answer(page: Page) -> None:
    card = run_cell(page, QUESTION)
    for answer, feedback in (("bookworm", "“bookworm” is not"), (" Trixie", "✓ Task · Find")):
        card.get_by_placeholder("Your answer").fill(answer)
        page.keyboard.press("Enter")
        expect(card).to_contain_text(feedback)
