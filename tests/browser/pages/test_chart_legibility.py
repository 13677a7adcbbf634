"""The panel and the final charts can be read in JupyterLab at four window sizes, in both themes. No lab is needed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import pytest
from playwright.sync_api import Page, ViewportSize, expect

from labhelpers.course.authoring.catalogue import clone_root
from tests.support import legibility
from tests.support.jupyterlab import (
    NOTEBOOK,
    SCREENSHOTS,
    JupyterLab,
    await_kernel,
    cell_with,
    dark,
    open_notebook,
    ran,
    run_cell,
    serving_without_lab,
    settled,
)
from tests.support.legibility import assert_legible, assert_visible_together

WINDOW_SIZES: tuple[ViewportSize, ...] = (*legibility.WINDOW_SIZES, {"width": 1280, "height": 720})
OPENING = f"""import os, sys
sys.path.append({str(clone_root())!r})
from tests.support.scripted_panel import ScriptedPanel, show_final_chart
panel = ScriptedPanel()"""
MOMENTS = {
    "during-first": ("panel.show(45)", "No commit for 25 s."),
    "ten-minutes-later": ("panel.show(635)", "pg-1 thawed"),
    "during-second": ("panel.show(700)", "pg-1 took over."),
    "after-second": ("panel.show(749, 'pg-2 is thawed.\\nCluster healthy.')", "pg-2 thawed"),
    "no-lease": ("panel.show(65, scene='no lease')", "pg-2 took over."),
    "virtual-ips": ("panel.show(70, scene='virtual IPs')", "Who has the address"),
}
"""The cell that shows each moment, and a text of the chart by which it is recognised."""
FRENCH, ENGLISH = (f"os.environ['WORKSHOP_LANGUAGE'] = {language!r}" for language in ("fr", "en"))
FINAL_CHARTS = {"incident": "Client writes", "phases": "reconnect", "comparison": "commits lost"}
LEAST_CHART_SHARE = 0.55


@pytest.fixture(scope="module")
def jupyterlab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JupyterLab]:
    with serving_without_lab(tmp_path_factory.mktemp("jupyterlab")) as server:
        yield server


@pytest.fixture(scope="module", autouse=True)
def notebook(page: Page, jupyterlab: JupyterLab) -> None:
    cells = [*(cell for cell, _ in MOMENTS.values()), *(f"show_final_chart({name!r})" for name in FINAL_CHARTS)]
    page.set_viewport_size(WINDOW_SIZES[0])  # the panel gets its share of the window when it opens
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("legibility", OPENING, FRENCH, ENGLISH, *cells))
    ran(run_cell(page, "ScriptedPanel()"))


@pytest.fixture(scope="module", params=["light", "dark"])
def theme(page: Page, notebook: None, request: pytest.FixtureRequest) -> Iterator[str]:
    with dark(page, request.param == "dark"):
        yield request.param


@pytest.mark.parametrize("moment", MOMENTS)
def test_panel_is_legible_with_its_chart_and_buttons_in_view(page: Page, theme: str, moment: str) -> None:
    cell, text = MOMENTS[moment]
    ran(run_cell(page, cell))
    expect(page.locator(".workshop-chart")).to_contain_text(text)
    assert_panel_fits(page, f"{moment}-{theme}", WINDOW_SIZES)


@pytest.mark.parametrize(("moment", "text"), [("ten-minutes-later", "temps étiré"), ("virtual-ips", "Qui a l'adresse")])
def test_fullest_panels_also_fit_in_french(page: Page, theme: str, moment: str, text: str) -> None:
    ran(run_cell(page, FRENCH))
    try:
        ran(run_cell(page, MOMENTS[moment][0]))
        expect(page.locator(".workshop-chart")).to_contain_text(text)
        assert_panel_fits(page, f"{moment}-{theme}-fr", WINDOW_SIZES[1:])
    finally:
        ran(run_cell(page, ENGLISH))


def assert_panel_fits(page: Page, name: str, sizes: Sequence[ViewportSize]) -> None:
    panel, chart = page.locator(".workshop-panel"), page.locator(".workshop-chart .main-svg").first
    fills_its_place = """chart => {
        const place = chart.closest('.workshop-chart').getBoundingClientRect(), box = chart.getBoundingClientRect();
        return Math.abs(place.width - box.width) < 2 && Math.abs(place.height - box.height) < 2;
    }"""
    for size in sizes:
        page.set_viewport_size(size)
        assert settled(lambda: chart.evaluate(fills_its_place), True), size
        assert_legible(panel)
        assert_visible_together(chart, *panel.locator("button:visible").all())
        assert chart.evaluate("chart => chart.clientHeight / innerHeight") > LEAST_CHART_SHARE
        page.screenshot(path=SCREENSHOTS / f"panel-{name}-{size['width']}.png")


def test_menu_of_all_incidents_is_legible(page: Page, theme: str) -> None:
    ran(run_cell(page, MOMENTS["during-first"][0]))
    toggle, menu = page.locator("button.workshop-all"), page.locator(".workshop-menu")
    toggle.click()
    for size in WINDOW_SIZES:
        page.set_viewport_size(size)
        assert_visible_together(menu)
        assert_legible(menu)
        page.screenshot(path=SCREENSHOTS / f"menu-{theme}-{size['width']}.png")
    toggle.click()
    expect(menu).to_be_hidden()


@pytest.mark.parametrize("name", FINAL_CHARTS)
def test_final_chart_is_legible_beside_the_panel(page: Page, theme: str, name: str) -> None:
    source = f"show_final_chart({name!r})"
    for size in WINDOW_SIZES:
        page.set_viewport_size(size)
        ran(run_cell(page, source))
        output = cell_with(page, source).locator(".jp-OutputArea-output")
        expect(output).to_contain_text(FINAL_CHARTS[name])
        output.scroll_into_view_if_needed()
        assert_legible(output)
        if name != "comparison":
            paper = "rgba(0, 0, 0, 0)" if theme == "dark" else "rgb(255, 255, 255)"
            expect(output.locator(".main-svg").first).to_have_css("background-color", paper)
        page.screenshot(path=SCREENSHOTS / f"{name}-{theme}-{size['width']}.png")


def test_stale_panel_is_marked_after_a_kernel_restart_and_then_replaced(page: Page) -> None:
    panel = page.locator(".workshop-panel")
    page.evaluate(f"() => ({NOTEBOOK}).sessionContext.restartKernel()")
    expect(panel).to_have_text(re.compile(r"^\s*This panel is out of date.*again\.\s*$"), use_inner_text=True)
    page.screenshot(path=SCREENSHOTS / "panel-stale.png")
    await_kernel(page)
    ran(run_cell(page, "ScriptedPanel()"))
    expect(page.locator(".workshop-chart:visible")).to_contain_text("Waiting for etcd")
    expect(panel).to_have_count(1)
    page.evaluate(f"() => ({NOTEBOOK}).dispose()")
    expect(page.locator(".jupyterlab-sidecar")).to_have_count(0)
