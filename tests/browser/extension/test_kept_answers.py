"""A trainee's answers and place outlast the page and the kernel. The tests are one session, and run in order."""

from __future__ import annotations

import json

from playwright.sync_api import Locator, Page, expect

from labhelpers.common.waiting import wait_until
from tests.support.jupyterlab import JupyterLab, close_documents, command, open_notebook, opened
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, prose
from tests.support.trainee import Trainee

PATH = f"en/{NAME}.ipynb"
WRONG = "<img src=x>41"
NOTE_DRAWN_CELLS = """window.drawn = [];
new MutationObserver(changes => {
    const nodes = changes.flatMap(change => [...change.addedNodes]);
    drawn.push(...nodes.filter(node => node.matches?.(".jp-Cell")));
}).observe(document, {childList: true, subtree: true})"""


def live_card(page: Page) -> Locator:
    return Trainee(page).task(1).locator(".workshop-task")


def come_back(page: Page, jupyterlab: JupyterLab, saved: str, *, is_restart: bool) -> None:
    wait_until(lambda: saved in (jupyterlab.notebooks / PATH).read_text(), goal="the save", timeout=30)
    address = page.url
    page.goto("about:blank")
    if is_restart:
        jupyterlab.close_kernels()
    page.goto(address)
    opened(page)


def test_wrong_answer_stays_as_text_with_its_reason(page: Page, jupyterlab: JupyterLab) -> None:
    solution = code("%%solution task.product\nprint(6 * 7)", "solution")
    cells = code("%task task.product", "hide-input"), code("pass", "exercise"), solution, code("note('last')")
    install_chapter(jupyterlab, code(SETUP), *cells)
    open_notebook(page, jupyterlab, PATH)
    Trainee(page).answer(live_card(page), WRONG)
    expect(live_card(page)).to_contain_text("not accepted")
    verdict = live_card(page).get_by_role("status").inner_text()
    for is_restart in (False, True):
        come_back(page, jupyterlab, WRONG, is_restart=is_restart)
        expect(live_card(page).get_by_role("status")).to_have_text(verdict)
        expect(live_card(page).get_by_placeholder("Your answer")).to_have_value(WRONG)
        expect(live_card(page).locator("img")).to_have_count(0)


def test_right_answer_stays_right_when_the_lab_has_changed(page: Page, jupyterlab: JupyterLab) -> None:
    Trainee(page).answer(live_card(page), "42")
    expect(live_card(page)).to_contain_text("Your answer: 42")
    checks = jupyterlab.clone / f"labhelpers/course/chapters/ch{NAME}.py"
    checks.write_text(checks.read_text().replace("[42]", "[4200]"))
    come_back(page, jupyterlab, '"42"', is_restart=True)
    expect(live_card(page)).to_contain_text("✓ Task 1")
    card = Trainee(page).task(1)
    Trainee(page).finish(card)
    expect(card.locator(".workshop-task")).to_have_count(0)
    expect(card).to_contain_text("Your answer: 42")


def test_chapter_goes_on_after_another_tool_has_stripped_it(page: Page, jupyterlab: JupyterLab) -> None:
    Trainee(page).stop("due", "note('last')")
    close_documents(page)
    notebook = json.loads((jupyterlab.notebooks / PATH).read_text())
    for number, cell in enumerate(notebook["cells"]):
        cell["id"] = str(number)
        cell.get("outputs", []).clear()
    (jupyterlab.notebooks / PATH).write_text(json.dumps(notebook))
    command(page, "docmanager:open", path=PATH)
    Trainee(page).stop("due", "note('last')")
    expect(Trainee(page).notebook.locator(".jp-Cell")).to_have_count(len(notebook["cells"]))
    expect(Trainee(page).notebook.locator(".workshop-warning")).to_be_hidden()


def test_reload_draws_the_current_step_early_even_if_never_idle(page: Page, jupyterlab: JupyterLab) -> None:
    close_documents(page)
    paragraphs = [prose(f"## Part {number}") for number in range(60)]
    install_chapter(jupyterlab, code(SETUP), code("note('first')"), *paragraphs, code("note('late')"))
    command(page, "docmanager:open", path=PATH)
    Trainee(page).run("note('first')")
    step = Trainee(page).stop("due", "note('late')")
    page.add_init_script("window.requestIdleCallback = () => 1")
    page.add_init_script(NOTE_DRAWN_CELLS)
    come_back(page, jupyterlab, '"workshop_steps"', is_restart=False)
    expect(step).to_be_in_viewport()
    cells = Trainee(page).notebook.locator(".jp-Cell")
    expect(cells).to_contain_text(["", "first", *(f"Part {number}" for number in range(60)), "late"])
    assert step.evaluate("step => drawn.indexOf(step)") < cells.nth(40).evaluate("cell => drawn.indexOf(cell)")
    expect(step).to_be_in_viewport()
