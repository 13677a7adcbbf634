"""The panel's place: what JupyterLab is told."""

from __future__ import annotations

from labhelpers.jupyter.widgets.side_area import EdgeSidecar


def test_the_panel_asks_for_a_neighbour_that_is_nowhere() -> None:
    panel = EdgeSidecar(title="Incidents")
    told = panel.get_state()
    assert told["anchor"] == "split-right"
    assert told["ref"] == f"IPY_MODEL_{panel.ref.model_id}"
    assert panel.ref.get_state()["_widget_id"] == "nobody"
    panel.close()
