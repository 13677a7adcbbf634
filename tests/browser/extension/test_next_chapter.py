"""The link "Next" closes a finished chapter and ends its kernel. The tests are one session, and run in order."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page, Route, expect

from labhelpers.jupyter.reference import reference_notebook
from tests.support.jupyterlab import NOTEBOOK, JupyterLab, await_in_page, await_kernel, command, open_notebook, settled
from tests.support.small_chapter import SETUP, code, notes
from tests.support.trainee import Trainee

NUMBERS = ("60", "61", "62", "63", "64", "65")
DECLARATION = "from labhelpers.course.toolkit.chapter import ChapterSpec\nCHAPTER = ChapterSpec({!r}, needs_lab=False)"


@pytest.fixture(scope="module")
def trainee(page: Page, jupyterlab: JupyterLab) -> Trainee:
    sources = jupyterlab.clone / "notebooks"
    for number in NUMBERS:
        cells = code(SETUP.replace("90", number)) + code(f"note({number}); print('result', {number} * 2)")
        (sources / f"src/{number}_small.md").write_text(f"---\ntitle: {{en: Small}}\n---\n# Small\n{cells}")
        (jupyterlab.clone / f"labhelpers/course/chapters/ch{number}_small.py").write_text(DECLARATION.format(number))
    for number in NUMBERS:
        notebook = reference_notebook(number, "en", directory=sources)
        (jupyterlab.notebooks / f"en/{number}_small.ipynb").write_text(notebook, encoding="utf-8")
    open_notebook(page, jupyterlab, "en/60_small.ipynb")
    return Trainee(page)


def go_on(trainee: Trainee, number: str) -> None:
    trainee.notebook.locator(".workshop-next:visible a").click()
    await_in_page(trainee.page, f"({NOTEBOOK})?.context.path === 'en/{number}_small.ipynb'")
    await_kernel(trainee.page)


def test_after_three_chapters_only_the_current_one_has_a_kernel(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    for number, following in (("60", "61"), ("61", "62")):
        trainee.run(f"note({number})")
        go_on(trainee, following)
    assert settled(jupyterlab.paths_with_kernel, ["en/62_small.ipynb"]) == ["en/62_small.ipynb"]
    expect(trainee.page.locator(".jp-NotebookPanel")).to_have_count(1)


def test_unfinished_chapter_stays(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    trainee.stop("due", "note(62)")
    trainee.page.get_by_label("Show all cells").check()
    go_on(trainee, "63")
    trainee.run("note(63)")
    assert jupyterlab.paths_with_kernel() == ["en/62_small.ipynb", "en/63_small.ipynb"]


def test_reopened_chapter_shows_its_results_and_repeats_no_step(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    folder = jupyterlab.notebooks / "en"
    (folder / "notes").unlink()
    command(trainee.page, "docmanager:open", path="en/60_small.ipynb")
    expect(trainee.notebook).to_contain_text("result 120")
    assert settled(lambda: notes(folder), "setup") == "setup"
    await_kernel(trainee.page)
    expect(trainee.cells("due", "open", "failed", "running")).to_have_count(0)
    expect(trainee.notebook.get_by_text("The kernel has restarted")).to_be_hidden()
    assert notes(folder) == "setup"


def test_chapter_stays_if_something_was_typed_during_its_save(trainee: Trainee, jupyterlab: JupyterLab) -> None:
    page, file = trainee.page, jupyterlab.notebooks / "en/64_small.ipynb"
    command(page, "docmanager:open", path="en/64_small.ipynb")
    trainee.run("note(64)")
    expect(trainee.notebook).to_contain_text("result 128")
    page.evaluate(f"void (window.left = {NOTEBOOK})")

    def type_during_save(route: Route) -> None:
        if route.request.method == "PUT" and "My note" not in (route.request.post_data or ""):
            page.evaluate("void left.model.sharedModel.addCell({cell_type: 'markdown', source: 'My note'})")
        route.continue_()

    def is_note_saved() -> bool:
        page.evaluate("0")  # Playwright calls a route's handler only during one of its own calls
        return "My note" in file.read_text()

    page.evaluate("left.context.save()")
    await_in_page(page, "!left.model.dirty")  # otherwise autosave might come first
    page.route("**/api/contents/en/64_small.ipynb*", type_during_save)
    go_on(trainee, "65")
    assert settled(is_note_saved, True)
