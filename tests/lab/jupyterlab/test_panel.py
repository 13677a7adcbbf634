"""A notebook with the incident panel beside it, on a real lab: used with the mouse and with the keyboard."""

from __future__ import annotations

import re
from functools import partial

import pytest
from playwright.sync_api import Locator, Page, expect

from labhelpers import incidents
from labhelpers.common.waiting import timeout_factor, wait_until
from labhelpers.lab.lab import Lab
from tests.support.axe import serious_findings
from tests.support.cluster_lab import lxc_state
from tests.support.jupyterlab import (
    SCREENSHOTS,
    JupyterLab,
    await_in_cell,
    await_kernel,
    cell_with,
    dark,
    extent,
    open_notebook,
    opened,
    ran,
    run_cell,
    save,
    settled,
    sideways,
)
from tests.support.legibility import WINDOW_SIZES, assert_legible, assert_visible_together

OPENING = "%load_ext labhelpers\n%chapter 07"
PANEL = """from labhelpers import experiment
from labhelpers.widgets import panel
panel.open(lab, "primary-frozen", "primary-power-cut", "etcd-node-lost");"""
RECORDING = 'recording = experiment.start(lab, "panel", pinned_to=lab.patroni.leader())'
RECORDING_ENDS = "recording.stop();"
DRAWN = ":is(.js-plotly-plot .main-svg, img.plot-img):visible"
"""JupyterLab keeps a picture of a chart that it has drawn in the notebook, and shows that until the mouse comes."""
FAILOVER_MILLISECONDS = 120_000 * timeout_factor()


@pytest.fixture(scope="module", autouse=True)
def panel(page: Page, jupyterlab: JupyterLab, lab: Lab) -> None:
    page.set_viewport_size(WINDOW_SIZES[0])  # the panel gets its share of the window when it opens
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("panel", OPENING, PANEL, RECORDING, RECORDING_ENDS))
    for text in (OPENING, PANEL, OPENING):  # %chapter opens the panel, and keeps its buttons the second time
        ran(run_cell(page, text))
        expect(page.locator(".workshop-chart:visible")).to_contain_text("The lease has")
    expect(page.locator(".jupyterlab-sidecar")).to_have_count(1)
    expect(page.locator(".workshop-menu button")).to_have_count(len(incidents.CATALOGUE))
    expect(page.locator(".workshop-chart")).to_contain_text("holds the leader key")


def button(page: Page, kind: str) -> Locator:
    return page.locator(f".workshop-buttons button.workshop-incident-{kind}")


def chip(page: Page, node: str) -> Locator:
    return page.locator(".workshop-chip", has_text=node)


def nothing_runs(lab: Lab) -> None:
    wait_until(lambda: not incidents.active(lab), goal="no incident", timeout=60)


def test_panel_button_injects_one_incident_and_heal_undoes_it(lab: Lab, page: Page) -> None:
    incident_button = button(page, "etcd-node-lost")
    incident_button.dblclick()
    wait_until(lambda: len(incidents.active(lab)) == 1, goal="one incident", timeout=30)
    [incident] = incidents.active(lab)
    [node] = incident.nodes
    wait_until(lambda: lxc_state(lab, node) == "FROZEN", goal=f"{node} frozen", timeout=10)
    expect(chip(page, node)).to_have_class("workshop-chip frozen")
    expect(incident_button).to_have_text(f"Thaw {node}")
    expect(page.locator(".workshop-chart")).to_contain_text(f"{node} frozen")
    expect(page.locator(".workshop-panel button.workshop-heal")).to_be_in_viewport()

    page.locator("button.workshop-heal").click()
    expect(chip(page, node)).not_to_have_class("workshop-chip frozen")
    nothing_runs(lab)
    expect(page.locator(".workshop-foot")).to_contain_text("Cluster healthy")
    assert lxc_state(lab, node) == "RUNNING"


def test_field_gives_an_incident_its_strength(lab: Lab, page: Page) -> None:
    page.locator("button.workshop-all").click()
    field = page.locator(".workshop-menu").get_by_label("Round trip (ms)")
    field.fill("5000")
    page.screenshot(path=SCREENSHOTS / "panel-strength-menu.png")
    page.locator(".workshop-menu button.workshop-incident-distance").click()
    expect(page.locator(".workshop-message")).to_contain_text("from 0 to 1000, not 5000")
    expect(page.locator(".workshop-menu button.workshop-incident-distance")).not_to_have_class(re.compile("busy"))
    page.locator("button.workshop-all").click()
    field.fill("12.5")
    page.locator(".workshop-menu button.workshop-incident-distance").click()
    expect(button(page, "distance")).to_have_text("Remove the distance")
    assert [incident.strength for incident in incidents.active(lab)] == [{"round_trip_ms": 12.5}]
    expect(page.locator(".workshop-buttons").get_by_label("Round trip (ms)")).to_be_disabled()
    expect(button(page, "distance")).not_to_have_class(re.compile("busy"))
    page.screenshot(path=SCREENSHOTS / "panel-strength.png")
    button(page, "distance").click()
    nothing_runs(lab)


def test_panel_works_by_keyboard(lab: Lab, page: Page) -> None:
    expect(button(page, "etcd-node-lost")).not_to_have_class(re.compile("workshop-busy"))
    button(page, "etcd-node-lost").focus()
    page.keyboard.press("Enter")
    wait_until(lambda: len(incidents.active(lab)) == 1, goal="one incident", timeout=30)
    expect(button(page, "etcd-node-lost")).to_have_text(re.compile("Thaw"))
    expect(button(page, "etcd-node-lost")).to_be_focused()
    heal = page.locator("button.workshop-heal")
    for _ in range(30):
        if heal.evaluate("heal => heal === document.activeElement"):
            break
        page.keyboard.press("Tab")
    expect(heal).to_be_focused()
    page.keyboard.press("Space")
    nothing_runs(lab)
    expect(page.locator(".workshop-foot")).to_contain_text("Cluster healthy")
    expect(heal).to_be_focused()


def test_cell_that_opens_the_side_panel_shows_nothing(page: Page) -> None:
    expect(cell_with(page, PANEL).locator(".jp-OutputArea-output")).to_have_count(0)


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_panel_has_no_serious_accessibility_violation(page: Page, theme: str) -> None:
    more = page.locator("button.workshop-all")
    more.click()
    expect(page.locator(".workshop-menu")).to_be_visible()
    with dark(page, theme == "dark"):
        findings = settled(lambda: serious_findings(page, ".workshop-panel"), [])
    more.click()
    assert findings == []


def is_wide_enough(button: Locator) -> bool:
    return extent(button, "width") > 24


@pytest.mark.parametrize("width", [1280, 800])
def test_panel_fits_narrow_windows(page: Page, width: int) -> None:
    page.set_viewport_size({"width": width, "height": 800})
    try:
        assert settled(lambda: sideways(page, ".workshop-panel"), []) == []
        expect(page.locator("button.workshop-heal")).to_be_in_viewport()
        for panel_button in page.locator(".workshop-panel button:visible").all():
            assert settled(partial(is_wide_enough, panel_button), True)
    finally:
        page.set_viewport_size({"width": 1600, "height": 1000})


def test_running_incident_from_the_menu_gets_a_panel_button(lab: Lab, page: Page) -> None:
    page.locator("button.workshop-all").click()
    page.locator(".workshop-menu button.workshop-incident-replica-lag").click()
    expect(page.locator(".workshop-menu")).to_be_hidden()
    expect(page.locator("button.workshop-all")).to_be_focused()
    expect(button(page, "replica-lag")).to_have_text(re.compile("Resume replay"))
    expect(button(page, "replica-lag")).not_to_have_class(re.compile("workshop-busy"))
    button(page, "replica-lag").click()
    nothing_runs(lab)
    expect(button(page, "replica-lag")).to_have_count(0)


def test_frozen_primary_is_charted_live_and_the_chart_outlives_the_healing(lab: Lab, page: Page) -> None:
    leader, panel, chart = lab.patroni.leader(), page.locator(".workshop-panel"), page.locator(".workshop-chart")
    page.get_by_role("button", name="Cluster panel").click()
    expect(panel).to_be_hidden()  # until the experiment begins
    recording = run_cell(page, RECORDING)
    ran(recording)
    expect(recording).not_to_contain_text("chart")
    # On a busy machine one client may begin with a pause, and the headline then names the other.
    calm = re.compile(rf"{leader} holds the leader key\.\s?(Writes|Client multi-host: writes)\s?succeed\.")
    expect(chart).to_contain_text(calm)
    assert not re.search("Simulated|[Pp]redict", panel.inner_text())

    button(page, "primary-frozen").click()
    expect(chip(page, str(leader))).to_have_class(re.compile("frozen"))
    expect(chart).to_contain_text(re.compile("(No|Client multi-host: no) commit for"))
    expect(chart).not_to_contain_text("Simulated")
    outage = re.compile(r"took over\.\s?Client multi-host: writes\s?stopped\s?for")
    expect(chart).to_contain_text(outage, timeout=FAILOVER_MILLISECONDS)
    expect(chart).to_contain_text(re.compile(r"Simulated beforehand: writes resume after 23–33\ss"))
    for size in WINDOW_SIZES:
        page.set_viewport_size(size)
        assert_legible(panel)
        assert_visible_together(chart, button(page, "primary-frozen"), page.locator("button.workshop-heal"))
        page.screenshot(path=SCREENSHOTS / f"panel-lab-{size['width']}.png")
    page.locator("button.workshop-heal").click()
    expect(page.locator(".workshop-foot")).to_contain_text("Cluster healthy", timeout=FAILOVER_MILLISECONDS)
    nothing_runs(lab)
    lab.patroni.wait_for_healthy(timeout=30)

    ran(run_cell(page, RECORDING_ENDS))
    await_in_cell(page, RECORDING_ENDS, DRAWN)
    expect(chart).to_contain_text("This recording ended at")
    page.screenshot(path=SCREENSHOTS / "panel-lab-ended.png")
    save(page)
    page.reload()
    opened(page)
    await_kernel(page)
    await_in_cell(page, RECORDING_ENDS, DRAWN)
    expect(chart).to_contain_text("This recording ended at")

    button(page, "etcd-node-lost").click()
    expect(chart).to_contain_text(re.compile(r"e\d frozen"))
    expect(chart).not_to_contain_text("took over")
    page.locator("button.workshop-heal").click()
    nothing_runs(lab)
