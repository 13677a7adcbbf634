"""The partition explorer used with the mouse: the prediction, the network partition, and what was measured."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from labhelpers import incidents
from labhelpers.common.waiting import timeout_factor
from labhelpers.lab.lab import Lab
from tests.support.jupyterlab import SCREENSHOTS, JupyterLab, open_notebook, run_cell, settled, sideways

MAP = """\
from labhelpers.lab.lab import open_lab
from labhelpers.widgets import partition
partition.Explorer(open_lab()).show()"""
PARTITION_MILLISECONDS = 180_000 * timeout_factor()


def test_drawn_partition_is_predicted_injected_and_compared(lab: Lab, page: Page, jupyterlab: JupyterLab) -> None:
    open_notebook(page, jupyterlab, jupyterlab.write_notebook("partition", MAP))
    page.set_viewport_size({"width": 1280, "height": 800})
    output = run_cell(page, MAP).locator(".jp-OutputArea")
    partition_button = output.get_by_role("button", name="Partition and compare")
    expect(partition_button).to_be_disabled()

    leader = lab.patroni.leader()
    expect(output).to_contain_text(f"Leader: {leader}")
    replica = lab.topology.replicas(leader)[0]
    output.get_by_role("button", name=replica).click()
    for _ in range(2):
        output.get_by_role("button", name="e3").click()
    expect(output.get_by_role("button", name="e3 · B")).to_be_visible()
    expect(output).to_contain_text("Writes go on.", timeout=PARTITION_MILLISECONDS)

    partition_button.click()
    expect(output).to_contain_text("The experiment is running")
    page.screenshot(path=SCREENSHOTS / "partition-running.png")
    expect(output).to_contain_text("✓ as predicted", timeout=PARTITION_MILLISECONDS)
    expect(partition_button).to_be_enabled()
    assert not incidents.active(lab)
    assert settled(lambda: sideways(page, ".jp-OutputArea .widget-vbox"), []) == []
