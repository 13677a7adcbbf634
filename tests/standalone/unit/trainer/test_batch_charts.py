"""The charts that a batch's report takes from an executed notebook."""

from __future__ import annotations

from pathlib import Path

import nbformat

from labhelpers.recording.charts.embedding import PLOTLY_MIME, bundle
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.storage import Recording
from labhelpers.trainer.batch.charts import charts_of
from tests.support import scenes


def test_any_plotly_figure_is_kept_and_only_ours_has_a_picture(tmp_path: Path) -> None:
    ours = bundle(incident_figure(Recording(scenes.frozen_primary(end=30))), "A freeze.")
    plain = {PLOTLY_MIME: {"data": [{"type": "bar", "x": [1]}], "layout": {}}}
    outputs = [nbformat.v4.new_output("display_data", forms) for forms in (ours, plain)]
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(outputs=outputs)]), tmp_path / "90.ipynb")
    assert [chart.still[:4] for chart in charts_of(tmp_path / "90.ipynb")] == ["<svg", ""]
