"""Stray keys and clicks destroy nothing in a chapter, and starting it again repairs what else has happened to it.

The tests are the steps of one session, and run in order.
"""

from __future__ import annotations

import json
import string
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from tests.support.dice import dice
from tests.support.jupyterlab import NOTEBOOK, JupyterLab, cell_with, command, open_notebook, save
from tests.support.small_chapter import NAME, SETUP, code, install_chapter, notes, prose, task
from tests.support.trainee import Trainee

SOURCE = [
    prose("# Small"),
    code(SETUP),
    code("note('command')"),
    task("first"),
    prose("## The question"),
    code("%%predict count\nquestion: How many?\nanswers:\n  - only one: 1\n  - a pair: 2", "predict"),
    code("note('incident')", "hide-input", "Break it"),
    code("note('last')"),
]
CELLS = f"({NOTEBOOK}).model.sharedModel.cells.map(cell => [cell.id, cell.cell_type, cell.source])"
CHORDS = ["Shift+M", "Control+Shift+M", "Control+Backspace", "Control+Shift+ArrowUp", "Control+Shift+ArrowDown"]
NAVIGATION = ["ArrowUp", "ArrowDown", "Shift+ArrowUp", "Shift+ArrowDown", "Control+a", "Shift+Enter", "Enter", "Space"]
KEYS = [*string.ascii_lowercase, *"mrxdd012/-", *CHORDS * 2, *NAVIGATION * 2]
TOOLBAR = ["insert-cell-below", "cut-cell", "copy-cell", "paste-cell-below", "run-cell-and-select-next"]
EDITING_COMMANDS = [
    *("cut-cell", "delete-cell", "move-cell-up", "move-cell-down", "split-cell-at-cursor"),
    *("merge-cell-above", "merge-cell-below", "change-cell-to-raw", "change-cell-to-heading-1"),
]


@pytest.fixture(scope="module")
def file(jupyterlab: JupyterLab) -> Path:
    return install_chapter(jupyterlab, *SOURCE)


@pytest.fixture(scope="module")
def original(file: Path) -> list[list[str]]:
    """The ID, type and text of each of the course's cells."""
    return [[cell["id"], cell["cell_type"], "".join(cell["source"])] for cell in json.loads(file.read_text())["cells"]]


@pytest.fixture(scope="module")
def trainee(page: Page, jupyterlab: JupyterLab, original: list[list[str]]) -> Trainee:
    page.set_viewport_size({"width": 1000, "height": 600})
    open_notebook(page, jupyterlab, f"en/{NAME}.ipynb")
    return Trainee(page)


def course_cells(page: Page, original: list[list[str]]) -> list[list[str]]:
    ids = {cell[0] for cell in original}
    return [cell for cell in page.evaluate(CELLS) if cell[0] in ids]


def test_visible_command_cannot_be_cut_converted_merged_or_moved(trainee: Trainee, original: list[list[str]]) -> None:
    trainee.stop("due", "note('command')")
    for name in EDITING_COMMANDS:
        cell_with(trainee.page, "note('command')")
        command(trainee.page, f"notebook:{name}")
        assert trainee.page.evaluate(CELLS) == original, name
    expect(trainee.page.get_by_text("The course's cells are protected").last).to_be_visible()


def test_notice_closes_even_if_the_end_of_its_animation_is_missed(trainee: Trainee) -> None:
    notice = trainee.page.get_by_text("The course's cells are protected")
    expect(notice).to_have_count(0)
    # With its event "d", react-toastify tells itself that a notice has appeared.
    trainee.page.evaluate("addEventListener('d', event => event.stopPropagation(), {capture: true, once: true})")
    command(trainee.page, "notebook:cut-cell")
    expect(notice).to_be_visible()
    expect(notice).to_have_count(0)


def test_command_typed_outside_the_terminal_changes_and_presses_nothing(
    trainee: Trainee, original: list[list[str]], file: Path
) -> None:
    trainee.stop("due", "note('command')").get_by_role("button", name="Skip").focus()
    trainee.page.keyboard.type("rm -rf /var/lib/etcd/default/member\n")
    expect(trainee.page.get_by_text("To type, first click in")).to_be_visible()
    assert trainee.page.evaluate(CELLS) == original
    trainee.run("note('command')")
    assert notes(file.parent) == "setup command"


def test_paragraph_stays_rendered(trainee: Trainee) -> None:
    trainee.task(1)
    trainee.notebook.locator("h1").dblclick()
    trainee.page.keyboard.press("Enter")
    assert trainee.page.evaluate(f"({NOTEBOOK}).content.activeCell.rendered")


def test_own_cell_is_free_and_shortcuts_work_when_all_cells_are_shown(
    trainee: Trainee, original: list[list[str]]
) -> None:
    page = trainee.page
    page.get_by_label("Show all cells").check()
    trainee.notebook.locator("h1").click()
    for key in "cvr":  # a copy has the locks of its original at first
        page.keyboard.press(key)
    assert page.evaluate(CELLS)[1][1:] == ["raw", original[0][2]]
    command(page, "notebook:move-cell-down")
    command(page, "notebook:delete-cell")
    assert page.evaluate(CELLS) == original
    page.get_by_label("Show all cells").uncheck()


def test_random_keys_and_clicks_lose_no_step_and_hide_no_skip(
    trainee: Trainee, original: list[list[str]], file: Path
) -> None:
    page, generator = trainee.page, dice()
    # Any cell on the screen gets the focus, but not its editor. Dialogs and editors are left at once.
    focus = f"""share => {{
        const notebook = ({NOTEBOOK}).content, cells = notebook.widgets.filter(cell => cell.node.offsetHeight);
        notebook.deselectAll();
        notebook.activeCellIndex = notebook.widgets.indexOf(cells[Math.floor(share * cells.length)]);
    }}"""
    leave_editor = f"""() => {{
        document.querySelector('.jp-Dialog .jp-mod-reject, .jp-Dialog .jp-Dialog-button:only-child')?.click();
        const notebook = ({NOTEBOOK}).content;
        notebook.mode = 'command';
        notebook.activeCell.node.focus();
    }}"""
    boxes = [trainee.notebook.locator(f"[data-command='notebook:{name}']").bounding_box() for name in TOOLBAR]
    buttons = [(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2) for box in boxes if box]
    for _ in range(300):
        if generator.random() < 0.2:
            page.evaluate(focus, generator.random())
        page.evaluate(leave_editor)
        if (draw := generator.random()) < 0.85:
            page.keyboard.press(generator.choice(KEYS))
        elif draw < 0.96:
            page.mouse.click(*generator.choice(buttons))  # a locator would wait for a dialog that has just opened
        else:
            cell_type = trainee.notebook.locator(".jp-Notebook-toolbarCellTypeDropdown select")
            cell_type.select_option(generator.choice(["raw", "markdown"]), force=True)
    page.evaluate(leave_editor)
    assert len(page.evaluate(CELLS)) > len(original), "the toolbar has added no cell"
    assert course_cells(page, original) == original
    trainee.task(1)
    assert "solved" not in notes(file.parent)


def test_skipped_steps_are_marked(trainee: Trainee) -> None:
    card = trainee.task(1)
    card.get_by_role("button", name="Show solution").click()
    trainee.finish(card, "Skip")
    expect(card.get_by_text("Skipped", exact=True)).to_be_visible()


def test_starting_again_restores_the_course_and_keeps_the_trainees_work(
    trainee: Trainee, original: list[list[str]], file: Path
) -> None:
    page = trainee.page
    trainee.stop("open", "How many?")
    ids = [cell[0] for cell in original]
    page.evaluate(
        f"""([title, command, card, exercise]) => {{
            const notebook = ({NOTEBOOK}).model.sharedModel;
            const index = id => notebook.cells.findIndex(cell => cell.id === id);
            notebook.cells[index(command)].source = 'edited';
            notebook.cells[index(exercise)].source = 'typed';
            notebook.insertCell(index(exercise) + 1, {{id: 'own', cell_type: 'markdown', source: 'My note'}});
            notebook.deleteCell(index(card));
            notebook.moveCell(index(title), index(command));
        }}""",
        [ids[0], *ids[2:5]],
    )
    trainee.notebook.locator(".workshop-warning").get_by_role("button", name="Start the chapter again").click()
    trainee.choose("Start the chapter again")
    trainee.stop("due", "note('command')")
    expect(trainee.notebook.locator(".workshop-warning")).to_be_hidden()
    exercise = [ids[4], "code", "typed"]
    assert course_cells(page, original) == [*original[:4], exercise, *original[5:]]
    cells = page.evaluate(CELLS)
    assert cells[cells.index(exercise) + 1] == ["own", "markdown", "My note"]
    save(page)
    assert "%task 1" in file.read_text()
    assert '"edited"' in file.with_stem(f"{file.stem}-Copy1").read_text()
