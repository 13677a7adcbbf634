"""JupyterLab's layout, tested without a lab: where notebooks open, the panel's place, the reader's place."""

from __future__ import annotations

import pytest
from playwright.sync_api import FloatRect, Locator, Page, expect

from labhelpers.course.authoring.catalogue import clone_root
from tests.support.jupyterlab import (
    NOTEBOOK,
    SCREENSHOTS,
    TERMINAL_SAYS,
    JupyterLab,
    await_in_page,
    await_kernel,
    cell_with,
    close_documents,
    command,
    open_terminal,
    opened,
    ran,
    run_cell,
    save,
    settled,
    standing_still,
)
from tests.support.small_notebooks import write_notebook
from tests.support.trainee import Trainee

FRONT = ".jp-NotebookPanel:not(.lm-mod-hidden)"
SIZES = [(1024, 768), (1440, 900), (1920, 1080)]
TERMINAL_ROWS = "[...window.jupyterapp.shell.widgets('main')].find(w => w.content?._term).content._term.rows"
PROSE = ["# Section\n\n" + "A sentence of a long paragraph. " * 40] * 10
PANEL = f"""import sys
sys.path.append({str(clone_root())!r})
from tests.support.scripted_panel import ScriptedPanel
panel = ScriptedPanel(is_open=False)
panel.show(45)"""
REVEAL = "panel.reveal()"


@pytest.fixture(scope="module", autouse=True)
def welcome(page: Page, jupyterlab: JupyterLab) -> None:
    page.set_viewport_size({"width": 1024, "height": 768})
    page.goto(jupyterlab.url("workshop"))
    opened(page)
    await_kernel(page)


def box(element: Locator) -> FloatRect:
    expect(element).to_be_visible()
    rectangle = element.bounding_box()
    assert rectangle is not None
    return rectangle


def await_front(page: Page, path: str) -> None:
    await_in_page(page, f"path => ({NOTEBOOK})?.context.path === path && ({NOTEBOOK}).isRevealed", path)


def open_path(page: Page, path: str) -> None:
    command(page, "docmanager:open", path=path)
    await_front(page, path)


def assert_notebook_above_terminal(page: Page) -> None:
    notebook, terminal = box(page.locator(FRONT)), box(page.locator(".jp-Terminal"))
    assert notebook["y"] + notebook["height"] <= terminal["y"]
    assert notebook["height"] > 1.3 * terminal["height"]


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_landing_page_shows_the_paths_at_full_height(page: Page, width: int, height: int) -> None:
    page.set_viewport_size({"width": width, "height": height})
    expect(page.get_by_role("link", name="Two hours", exact=True)).to_be_in_viewport()
    await_in_page(page, f"({NOTEBOOK}).node.offsetHeight > {0.88 * height}")
    page.screenshot(path=SCREENSHOTS / f"landing-{width}.png")


def test_learning_path_reports_a_failed_preparation_and_opens_no_chapter(page: Page) -> None:
    page.get_by_role("link", name="Two hours", exact=True).click()
    dialog = page.locator(".jp-Dialog", has_text="The lab could not be prepared")
    expect(dialog).to_contain_text("test-absent")
    expect(dialog).to_contain_text("To try again, click")
    dialog.locator(".jp-Dialog-button").click()
    expect(page.locator(".jp-NotebookPanel")).to_have_count(1)


def test_opening_and_saving_a_chapter_does_not_change_its_file(page: Page, jupyterlab: JupyterLab) -> None:
    file = jupyterlab.notebooks / "en" / "00_welcome.ipynb"
    text, written_at = file.read_text(encoding="utf-8"), file.stat().st_mtime_ns
    await_in_page(page, f"({NOTEBOOK}).model.getMetadata('language_info').version")
    save(page)
    assert file.stat().st_mtime_ns > written_at
    assert file.read_text(encoding="utf-8") == text


def test_button_opens_a_terminal_for_an_editor_and_closing_it_keeps_the_shell(page: Page) -> None:
    page.set_viewport_size({"width": 1366, "height": 768})
    button = page.get_by_role("button", name="Terminal", exact=True)
    button.click()
    expect(page.locator(".jp-Terminal textarea")).to_be_focused()
    assert_notebook_above_terminal(page)
    # Room for 14 rows of 15 px, with the padding. The number of rows depends on the machine's fonts.
    assert box(page.locator(".jp-Terminal"))["height"] >= 14 * 15 + 16
    expect(page.locator(".jp-Terminal .xterm-screen")).to_be_in_viewport(ratio=1)
    page.keyboard.type("word=kept; printf '\\n%s\\n' set\n")
    await_in_page(page, TERMINAL_SAYS, "set")
    button.click()
    await_in_page(page, f"({NOTEBOOK}).node.offsetHeight > 680")
    open_terminal(page)
    page.keyboard.type("echo $word\n")
    await_in_page(page, TERMINAL_SAYS, "kept")


def test_one_click_gives_the_terminal_the_full_height_and_another_takes_it_back(page: Page) -> None:
    open_terminal(page)
    rows, button = page.evaluate(TERMINAL_ROWS), page.get_by_role("button", name="Full height")
    button.click()
    await_in_page(page, f"{TERMINAL_ROWS} >= 36")
    expect(page.locator(".jp-Terminal textarea")).to_be_focused()
    expect(button).to_have_attribute("aria-pressed", "true")
    page.screenshot(path=SCREENSHOTS / "terminal-full-height.png")
    button.click()
    await_in_page(page, f"Math.abs({TERMINAL_ROWS} - {rows}) <= 1")
    assert_notebook_above_terminal(page)


def test_notebook_opens_above_the_terminal_that_has_the_focus(page: Page) -> None:
    open_terminal(page)
    page.locator(".jp-DirListing-item", has_text="07_failover").dblclick()
    await_front(page, "en/07_failover.ipynb")
    assert_notebook_above_terminal(page)


def test_the_end_of_a_chapter_with_open_tasks_leads_to_its_rendered_runbook_and_the_common_setup(page: Page) -> None:
    command(page, "rendermime:handle-local-link", path="en/05_switchover.ipynb", id="#cell-id=navigation")
    link = page.locator("p:visible", has_text="Runbook for production").get_by_role("link", name="switchover")
    expect(page.get_by_role("link", name="06 Loss of the DCS")).to_be_in_viewport()
    page.locator(FRONT).hover()
    page.mouse.wheel(0, -200)
    expect(link).to_be_in_viewport()
    Trainee(page).assert_no_grey_line()
    link.click()
    viewer = page.locator(".jp-MarkdownViewer:visible")
    expect(viewer.get_by_role("heading", level=1, name="Switchover")).to_be_in_viewport()
    viewer.get_by_role("link", name="common setup").click()
    expect(viewer.get_by_role("heading", name="Common setup")).to_be_in_viewport()
    viewer.get_by_role("link", name="runbook.sh").click()
    expect(page.locator(".jp-FileEditor:visible")).to_contain_text("use_instance")


def test_other_language_has_its_own_tab_name_and_buttons(page: Page) -> None:
    open_path(page, "fr/07_failover.ipynb")
    labels = page.locator("#jp-main-dock-panel .lm-TabBar-tabLabel", has_text="07_failover")
    prefixes = "labels => labels.map(label => getComputedStyle(label, '::before').content).sort()"
    assert settled(lambda: labels.evaluate_all(prefixes), ['"EN · "', '"FR · "']) == ['"EN · "', '"FR · "']
    expect(page.get_by_role("button", name="Réessayer")).to_be_visible()


def test_a_chapter_without_automatic_cells_asks_for_the_first_cell(page: Page, jupyterlab: JupyterLab) -> None:
    write_notebook(jupyterlab.notebooks / "fr/98_plain.ipynb", "fr", "panel.open(lab)", "%check")
    open_path(page, "fr/98_plain.ipynb")
    await_kernel(page)
    for code in ("panel.open(", "%check"):
        ran(cell := run_cell(page, code))  # the kernel would abort a request that arrives while this cell fails
        output = cell.locator(".jp-OutputArea")
        expect(output).to_contain_text("Exécutez la première cellule")
        expect(output).not_to_contain_text("Traceback")
    save(page)


def test_notebook_opens_above_the_terminal_after_all_were_closed(page: Page) -> None:
    close_documents(page)
    expect(page.locator(".jp-NotebookPanel")).to_have_count(0)
    open_terminal(page)
    open_path(page, "en/01_principles.ipynb")
    expect(page.locator(".jp-Terminal")).to_be_visible()
    assert_notebook_above_terminal(page)


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_panel_closes_the_file_list_and_takes_one_column(
    page: Page, jupyterlab: JupyterLab, width: int, height: int
) -> None:
    """Each size opens the panel of another notebook, while the earlier notebooks stay open."""
    page.set_viewport_size({"width": width, "height": height})
    page.evaluate("window.jupyterapp.shell.expandLeft()")
    expect(page.locator(".jp-DirListing")).to_be_visible()
    open_path(page, jupyterlab.write_notebook(f"panel-{width}", *PROSE, f"{PANEL}\n{REVEAL}", *PROSE))
    await_kernel(page)
    cell = run_cell(page, REVEAL)
    ran(cell)
    expect(page.locator(".jp-DirListing")).to_be_hidden()
    panel = page.locator(".jupyterlab-sidecar:not(.lm-mod-hidden)")
    expect(panel).to_contain_text("No commit for 25 s.")
    assert settled(lambda: round(box(page.locator(FRONT))["width"] / width, 1), 0.6) == 0.6
    assert box(panel)["width"] > 0.39 * width
    assert box(panel)["height"] > 0.88 * height
    assert_notebook_above_terminal(page)
    expect(cell).to_be_in_viewport()
    page.screenshot(path=SCREENSHOTS / f"panel-{width}.png")


def test_panel_opens_on_request_and_reopens_while_the_kernel_is_busy(page: Page, jupyterlab: JupyterLab) -> None:
    page.set_viewport_size({"width": 1366, "height": 768})
    button, chart = page.get_by_role("button", name="Cluster panel"), page.locator(".workshop-chart")
    path = jupyterlab.write_notebook("closed", PANEL, REVEAL, "panel.show(700); input()")
    open_path(page, path)
    expect(button).to_be_hidden()
    await_kernel(page)
    ran(run_cell(page, "ScriptedPanel"))
    expect(button).to_have_attribute("aria-pressed", "false")
    assert box(page.locator(FRONT))["width"] > 1000
    for closing in (button, page.locator(".lm-TabBar-tab", has_text="Cluster").locator(".lm-TabBar-tabCloseIcon")):
        run_cell(page, REVEAL)
        expect(chart).to_contain_text("No commit for 25 s.")
        closing.click()
        expect(button).to_have_attribute("aria-pressed", "false")
        expect(chart).to_be_hidden()
    expect(run_cell(page, "input()").locator(".jp-Stdin")).to_be_visible()
    button.click()
    expect(chart).to_contain_text("pg-1 took over.")
    page.screenshot(path=SCREENSHOTS / "panel-reopened.png")
    open_path(page, "en/01_principles.ipynb")
    expect(chart).to_be_hidden()
    open_path(page, path)
    expect(chart).to_be_visible()
    close_documents(page, "own")


def test_cells_are_highlighted_in_the_language_of_their_magic(page: Page, jupyterlab: JupyterLab) -> None:
    languages = {
        "%%on pg-1 --user postgres\nsudo grep -c 'ttl' $HOME/dcs.yml  # a comment": "shell",
        "%%sql leader\nselect count(*) from orders where item = 'tea'": "sql",
        "%%file /etc/patroni/dcs.yml pg-1\netcd3:\n  hosts: [e1, e2]": "yaml",
        "print(1)": "python",
    }
    open_path(page, jupyterlab.write_notebook("languages", *languages))
    await_kernel(page)
    for source, language in languages.items():
        editor = cell_with(page, source).locator(".cm-content")
        expect(editor).to_have_attribute("data-language", language)
    editor.fill("%%host")
    expect(editor).to_have_attribute("data-language", "shell")
    page.screenshot(path=SCREENSHOTS / "highlighting.png")
    close_documents(page, "own")


def test_reload_returns_to_the_reading_position(page: Page, jupyterlab: JupyterLab) -> None:
    """This test is the last, because JupyterLab may bring the address's notebook to the front again much later."""
    page.set_viewport_size({"width": 1024, "height": 768})
    open_path(page, "en/07_failover.ipynb")
    page.locator(f"{FRONT} h1").click()
    heading = page.locator(FRONT).get_by_role("heading", name="Part 1")
    heading.evaluate("heading => heading.scrollIntoView({block: 'center'})")
    standing_still(heading.bounding_box)
    page.goto(jupyterlab.url("lab/workspaces/workshop-en/tree/en/07_failover.ipynb"))
    opened(page)
    await_front(page, "en/07_failover.ipynb")
    await_kernel(page)
    expect(heading).to_be_in_viewport()
    expect(page.locator(f"{FRONT} h1")).not_to_be_in_viewport()
