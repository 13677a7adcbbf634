"""The panel shows the whole report of a repair, and says so if that leaves too little room for the chart."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.incidents.healing.report import HealReport, old_data_note
from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, open_notebook, ran, run_cell, settled
from tests.support.legibility import WINDOW_SIZES, assert_visible_together

REPORT = HealReport(
    undone=["Freeze the primary (pg-1)"],
    repaired=["pg-1 had diverged: rebuilt from the leader (its WAL on timeline 3 goes past the fork at 0/5000A28)"],
    notes=[old_data_note("pg-1", "/var/lib/postgresql/17/main.diverged-20260101-120000")],
    healthy=True,
    cluster="pg-2 is the leader on timeline 4; pg-1 and pg-3 are streaming",
)
CELL = f"""import sys; sys.path.append({str(clone_root())!r})
from tests.support.scripted_panel import ScriptedPanel
ScriptedPanel().show(749, {str(REPORT)!r})"""


def test_long_message_is_whole_and_the_chart_scrolls_until_it_is_folded(page: Page, jupyterlab: JupyterLab) -> None:
    page.set_viewport_size(WINDOW_SIZES[0])
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("message", CELL))
    ran(run_cell(page, "ScriptedPanel()"))
    message, chart = page.locator(".workshop-message"), page.locator(".workshop-chart")
    expect(chart).to_contain_text("pg-2 thawed")
    expect(message).to_contain_text("its old data is kept")
    page.screenshot(path=SCREENSHOTS / "panel-long-message.png")
    assert message.evaluate("message => message.scrollHeight - message.clientHeight") <= 1
    assert_visible_together(message, page.locator("button.workshop-heal"))

    def has_arrow() -> bool:
        return bool(chart.evaluate("chart => getComputedStyle(chart, '::after').visibility === 'visible'"))

    legend = chart.get_by_text("pg-2 thawed")
    expect(legend).not_to_be_in_viewport()
    assert settled(has_arrow, True)
    chart.hover()
    page.mouse.wheel(0, 1000)
    assert_visible_together(legend)
    assert not settled(has_arrow, False)

    message.get_by_text("Undone").click()
    assert_visible_together(chart.locator(".main-svg").first)
    assert not settled(has_arrow, False)
