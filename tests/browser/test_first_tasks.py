"""From the landing page through the first three tasks of chapter 05, typed as a DBA would, with the usual mistakes.

The tests are the steps of one session, and run in order.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Locator, Page, expect

from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots import operations
from tests.support.jupyterlab import (
    NOTEBOOK,
    SCREENSHOTS,
    JupyterLab,
    await_in_page,
    await_kernel,
    cell_with,
    choose_path,
    command,
    dark,
    opened,
    ran,
    run_cell,
)
from tests.support.legibility import legibility_problems

pytestmark = [pytest.mark.browser, pytest.mark.live]

AS_POSTGRES = "%%on pg-1 --user postgres\n"


@pytest.fixture(scope="module", autouse=True)
def chapter(page: Page, jupyterlab: JupyterLab, lab: Lab) -> Iterator[None]:
    snapshot = operations.keep_to_return(lab)
    page.set_viewport_size({"width": 1440, "height": 900})
    page.goto(jupyterlab.url("workshop"))
    opened(page)
    choose_path(page, "Two hours")
    await_in_page(page, f"({NOTEBOOK})?.context.path === 'en/05_switchover.ipynb'")
    await_kernel(page)
    ran(run_cell(page, "%chapter 05"))
    yield
    operations.goto(lab, snapshot.id)
    lab.nodes.close()


def active_cell(page: Page) -> Locator:
    index = page.evaluate(f"({NOTEBOOK}).content.activeCellIndex")
    return page.locator(f".jp-NotebookPanel:not(.lm-mod-hidden) .jp-Cell[data-windowed-list-index='{index}']")


def shift_enter(page: Page) -> Locator:
    """Run the selected cell from the keyboard, and return its output."""
    cell = active_cell(page)
    page.keyboard.press("Shift+Enter")
    ran(cell)
    return cell.locator(".jp-OutputArea")


def open_task(page: Page, number: int) -> Locator:
    cell = cell_with(page, f"%task {number} ")
    expect(cell).to_contain_text("run this cell")
    cell.get_by_text("run this cell").first.click()
    expect(cell.locator(".jp-InputPlaceholder")).to_be_visible()
    shift_enter(page)
    expect(cell.locator(".workshop-task")).to_be_visible()
    return cell.locator(".workshop-task")


def type_in_exercise(page: Page, number: int, text: str, *, keep_first_line: bool = True) -> Locator:
    """Type into the cell below a task's card, run it, and return its output."""
    cell_with(page, f"%task {number} ")
    command(page, "notebook:move-cursor-down")
    editor = active_cell(page).locator(".cm-content")
    editor.click()
    page.keyboard.press("Control+End" if keep_first_line else "Control+A")
    page.keyboard.insert_text(text)
    return shift_enter(page)


def answer(card: Locator, text: str) -> None:
    field = card.get_by_placeholder("Your answer")
    field.fill(text)
    field.press("Enter")


def look_at(card: Locator, name: str) -> None:
    """Assert that a card is legible in both themes, and keep a picture of each."""
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    for theme in ("light", "dark"):
        with dark(card.page, theme == "dark"):
            expect(card.page.locator("#jupyterlab-splash")).to_have_count(0)
            card.evaluate("card => card.closest('.jp-Cell').scrollIntoView()")
            card.page.screenshot(path=SCREENSHOTS / f"{name}-{theme}.png")
            assert legibility_problems(card) == []


def test_the_first_task_survives_a_python_cell_and_a_wrong_answer(page: Page, lab: Lab) -> None:
    card = open_task(page, 1)
    expect(card).to_contain_text(re.compile(r"○ Task 1 of \d · Find the leader"))
    expect(type_in_exercise(page, 1, "sudo -iu postgres patronictl list")).to_contain_text("leave sudo out")
    output = type_in_exercise(page, 1, "patronictl list", keep_first_line=False)
    expect(output).to_contain_text("add a first line such as: %%on pg-1 --user postgres")
    expect(output).not_to_contain_text("SyntaxError")
    expect(output.locator("pre")).to_have_css("word-break", "normal")
    output = type_in_exercise(page, 1, "%%on pg-1\npatronictl list", keep_first_line=False)
    expect(output).to_contain_text("add --user postgres")
    output = type_in_exercise(page, 1, AS_POSTGRES + "patronictl list", keep_first_line=False)
    expect(output).to_contain_text("Leader")
    answer(card, output.inner_text())
    expect(card).to_contain_text("not accepted: it has several lines")
    answer(card, "pg-3")
    expect(card).to_contain_text(re.compile(r"not accepted: .*pg-3"))
    card.get_by_role("button", name="Hint 1 of 2").click()
    expect(card.get_by_role("button", name="Hint 2 of 2")).to_be_visible()
    look_at(card, "task-1")
    answer(card, lab.topology.node("pg-1").address)
    expect(card).to_contain_text("✓ Task 1")
    expect(run_cell(page, "%%solution 1 ")).to_contain_text("The answer: pg-1")


def test_the_second_task_says_what_it_sees_and_is_not_solved_unasked(page: Page, lab: Lab) -> None:
    run_cell(page, "%%predict timelines").get_by_label("by 1").check()
    ran(run_cell(page, "timeline_before ="))
    card = open_task(page, 2)
    expect(card).to_contain_text("Now: pg-1 is the leader.")
    expect(type_in_exercise(page, 2, "patronictl switchover")).to_contain_text("a cell cannot answer it")
    expect(shift_enter(page)).to_contain_text("The task is not done yet (pg-1 is the leader)")
    assert lab.patroni.leader() == "pg-1"
    look_at(card, "task-2")
    switch_over = AS_POSTGRES + "patronictl switchover --force --candidate "
    type_in_exercise(page, 2, switch_over + "pg-3", keep_first_line=False)
    expect(card).to_contain_text("Now: pg-3 is the leader.")
    lab.patroni.wait_for_healthy()
    card.get_by_role("button", name="Show solution").click()
    expect(card).to_contain_text("patronictl switchover")
    look_at(card, "task-2-solution")
    type_in_exercise(page, 2, switch_over + "pg-2", keep_first_line=False)
    expect(card).to_contain_text("✓ Task 2")
    expect(shift_enter(page)).to_contain_text("Already done")


def test_the_detour_is_not_graded(page: Page) -> None:
    ran(run_cell(page, "--until leader=pg-2"))
    outcome = run_cell(page, "%outcome timelines")
    expect(outcome).to_contain_text("Your prediction is not graded")
    expect(outcome).not_to_contain_text("as predicted")
    check = run_cell(page, "%check 05.timelines")
    expect(check).to_contain_text("Everybody follows the leader's timeline")
    look_at(outcome.locator(".jp-OutputArea-output"), "not-graded")


def test_the_third_task_takes_a_timeline_with_its_label(page: Page, lab: Lab) -> None:
    timeline = lab.patroni.wait_for_healthy().leader.timeline  # type: ignore[union-attr]
    for text in ("create table tick", "await_write", "--until leader=pg-3", "pg-1:8008/primary", "--until leader=pg-1"):
        ran(run_cell(page, text))
    card = open_task(page, 3)
    output = type_in_exercise(page, 3, "select min(at) from tick;", keep_first_line=False)
    expect(output).to_contain_text("%%sql leader")
    script = AS_POSTGRES + "psql app -c 'select min(at) from tick'; patronictl history"
    expect(type_in_exercise(page, 3, script, keep_first_line=False)).to_contain_text("New Leader")
    answer(card, f"timeline {timeline}")
    expect(card).to_contain_text("✓ Task 3")
    expect(page.locator(".jp-NotebookPanel:not(.lm-mod-hidden)")).not_to_contain_text(re.compile(r"\btask\.[a-z]"))
    look_at(card, "task-3")


def test_running_a_task_and_its_solution_together_solves_it_as_run_all_does(page: Page) -> None:
    cell_with(page, "%task 4 ")
    for _ in range(2):
        command(page, "notebook:extend-marked-cells-below")
    command(page, "notebook:run-cell")
    expect(cell_with(page, "%%solution 4 ")).to_contain_text("✓ Task 4")
