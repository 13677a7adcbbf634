"""Outputs for the real course's slides, made without a lab: charts of a recorded scene, wide tables, and answers.

They are samples. ``tests/lab/notebooks/test_papermill.py`` measures the slides of a real run.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import nbformat

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.recording import charts
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.charts.embedding import bundle
from labhelpers.recording.storage import Recording
from labhelpers.recording.text_table import TextTable
from labhelpers.trainer.slides.deck import BODY_PIXELS
from labhelpers.trainer.slides.exhibits import exhibit
from labhelpers.trainer.slides.lesson import lesson_of
from tests.support import executed_course, scenes
from tests.support.course_files import read_course
from tests.support.scenes import predict

COLUMNS = {
    "en": "incident, recording, no commit for, waiting for the leader key, election and promotion, leader, timeline, "
    "two nodes wrote for, commits lost",
    "fr": "incident, nom, sans commit pendant, attente de la clé de leader, élection et promotion, leader, timeline, "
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
MEMBERS = """\
+ Cluster: 17-main (7591043280931745842) ----+-------------+-----+------------+-----+
| Member | Host       | Role    | State     | TL | Receive LSN | Lag | Replay LSN | Lag |
| pg-1   | 10.0.3.201 | Leader  | running   |  1 |             |     |            |     |
| pg-2   | 10.0.3.202 | Replica | streaming |  1 |   0/5000168 |   0 |  0/5000168 |   0 |"""
SAMPLES = (MEMBERS, *Path(__file__).with_suffix(".txt").read_text(encoding="utf-8").split("\n\n"))
"""A shell cell gets the first of these from which its slide's filter keeps something."""


def write_runs(notebooks: Path, runs: Path) -> Path:
    """The chapters with slides, as a run leaves them in ``runs``."""
    course = read_course(notebooks)
    for chapter in (chapter for chapter in course if chapter.slides):
        for language in LANGUAGES:
            notebook = nbformat.reads(notebook_json(chapter, language, course, for_batch=True), as_version=4)
            lesson = lesson_of(chapter, language)
            options = {entry.code.id: entry.source.metadata for entry in lesson if entry.code and entry.source}
            _execute(notebook, options, language)
            (runs / language).mkdir(parents=True, exist_ok=True)
            nbformat.write(notebook, runs / language / f"{chapter.name}.ipynb")
    return runs


def _execute(notebook: Any, options_by_id: Mapping[str, Mapping[str, str]], language: Language) -> None:
    questions = executed_course.questions_of(notebook)
    for number, cell in enumerate((cell for cell in notebook.cells if cell.cell_type == "code"), start=1):
        cell.execution_count = number
        cell.outputs = executed_course.outcomes(cell.source, questions)
        if cell.id in options_by_id:
            data = _output(cell.source, options_by_id[cell.id], language)
            cell.outputs.append(nbformat.v4.new_output("display_data", data=data))


def _sample(source: str, options: Mapping[str, str]) -> str:
    for text in SAMPLES:
        if exhibit({"source": source, "outputs": [{"text": text}]}, BODY_PIXELS, options):
            return text
    raise LookupError(f"Add an output to tests/support/slide_outputs.txt for the slide {options} of:\n{source}")


def _output(source: str, options: Mapping[str, str], language: Language) -> dict[str, Any]:
    if re.search(r"^%(%on|%host|%file|watch)", source, re.M):
        return {"text/plain": _sample(source, options)}
    if "%%sql" in source or "compare(" in source or "table(" in source or "alerts." in source:
        table = TextTable([ROW] * 5, columns=COLUMNS[language].split(", "))
        return {"text/html": table._repr_html_(), "text/plain": "a table"}
    if "phases_figure" in source:
        outage = measure_outage(Recording(scenes.frozen_primary(end=40.0)), prediction=predict("failover"))
        assert outage is not None
        return bundle(charts.phases_figure(outage), outage.sentence())
    return executed_course.chart()
