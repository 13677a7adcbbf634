"""Outputs for the real course's slides, made without a lab: charts of a recorded scene, and wide tables."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import nbformat

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.catalogue import read_course
from labhelpers.course.authoring.source import Chapter
from labhelpers.recording import charts
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.charts.embedding import bundle
from labhelpers.recording.comparison import Comparison
from labhelpers.recording.storage import Recording
from tests.support import executed_course, scenes
from tests.support.scenes import predict

COLUMNS = {
    "en": "incident, recording, no commit for, waiting for the leader key, promotion time, leader, timeline, "
    "two nodes wrote for, commits lost",
    "fr": "incident, nom, sans commit pendant, attente de la clé de leader, durée de la promotion, leader, timeline, "
    "deux nœuds ont écrit pendant, commits perdus",
}
ROW = (
    "Perdre deux nœuds etcd",
    "11-asynchronous",
    "32.1 s",
    "28.5 s",
    "3.3 s",
    "pg-1 → pg-2",
    "12 → 13",
    "0.15 s",
    "11",
)


def write_runs(notebooks: Path, runs: Path) -> Path:
    """The chapters that show an output on a slide, as a run leaves them in ``runs``."""
    for chapter in read_course(notebooks):
        if any(slide.metadata["slide"] == "output" for slide in chapter.slides):
            for language in LANGUAGES:
                _execute(notebooks, runs / language, chapter, language)
    return runs


def _execute(notebooks: Path, runs: Path, chapter: Chapter, language: Language) -> None:
    notebook = nbformat.read(notebooks / language / f"{chapter.name}.ipynb", as_version=4)
    for number, cell in enumerate((cell for cell in notebook.cells if cell.cell_type == "code"), start=1):
        cell.execution_count = number
        if any(call in cell.source for call in ("experiment.", "explorer.", "stop()", "charts.", "alerts.", "_table(")):
            cell.outputs = [nbformat.v4.new_output("display_data", data=_output(cell.source, language))]
    runs.mkdir(parents=True, exist_ok=True)
    nbformat.write(notebook, runs / f"{chapter.name}.ipynb")


def _output(source: str, language: Language) -> dict[str, Any]:
    if "compare(" in source or "table(" in source or "alerts." in source:
        table = Comparison([ROW] * 5, columns=COLUMNS[language].split(", "))
        return {"text/html": table._repr_html_(), "text/plain": "a table"}
    if "phases_figure" in source:
        outage = measure_outage(Recording(scenes.frozen_primary(end=40.0)), prediction=predict("failover"))
        assert outage is not None
        return bundle(charts.phases_figure(outage), outage.sentence())
    return executed_course.chart()
