"""Runs the simulations that ``workshop simulate`` is asked for, and prints them as text or as one JSON document."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from rich.console import Console
from rich.markup import escape

from labhelpers.cli.simulate import json_output, text_output
from labhelpers.common import schemas
from labhelpers.common.i18n import tr
from labhelpers.simulation.advice.changes import Change, assignments
from labhelpers.simulation.advice.objectives import Objectives
from labhelpers.simulation.advice.search import recommend
from labhelpers.simulation.advice.unknowns import find_unknowns
from labhelpers.simulation.advice.verdict import Paragraph, recommendation_paragraphs, verdict_paragraphs
from labhelpers.simulation.report.comparison import differences
from labhelpers.simulation.report.formatting import settings_text
from labhelpers.simulation.report.pool import Simulator, require_all
from labhelpers.simulation.report.results import ScenarioResult, Surprise, surprises
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.spec.clamping import effective_settings
from labhelpers.simulation.spec.cluster import ClusterSpec

OBJECTIVES_MISSED = 3
"""The exit status. It differs from 1, so that a script can tell a verdict from a failure."""


class Report:
    """One call of the command. Call ``table``, ``compare`` or ``tell``, and then ``finish``.

    Args:
        simulator: The pool that runs the simulations.
        spec: The cluster to simulate.
        sources: The paths or the address from which it was read.
        as_json: Print one JSON document at the end, instead of text as the results arrive.
        page: The HTML file to write as well, if any.
    """

    def __init__(
        self, simulator: Simulator, spec: ClusterSpec, sources: Sequence[str], as_json: bool, page: Path | None
    ) -> None:
        if page:
            from labhelpers.cli.simulate.html_output import require_place

            require_place(page)
        self._simulator, self._spec, self._page = simulator, spec, page
        self._sources = [_without_password(source) for source in sources]
        self._settings = effective_settings(spec)
        self._sheet = None if as_json else text_output.Sheet(spec)
        self._results: list[ScenarioResult] = []
        self._compared: list[ScenarioResult] = []
        self._findings: list[Surprise] = []
        self._advice: list[Paragraph] = []
        self._document = json_output.document(spec, self._settings, simulator.seeds, [])

    def table(self, scenarios: Sequence[Scenario], objectives: Objectives | None) -> None:
        """Report each scenario, the findings, and the verdict.

        Args:
            scenarios: The scenarios to simulate.
            objectives: The user's objectives, if any.
        """
        spec, sheet = self._spec, self._sheet
        stream = self._simulator.results(spec, scenarios)
        self._results = (
            text_output.print_table(spec, self._settings, stream, self._simulator.seeds) if sheet else list(stream)
        )
        self._findings = list(surprises(self._results, self._settings.synchronous))
        for finding in self._findings:
            self._document["surprises"].append(json_output.finding_document(finding))
            if sheet:
                sheet.line()
                sheet.paragraph(f"{finding.text} ({', '.join(finding.faults)})", "! ")
                sheet.paragraph(settings_text(finding))
        if objectives:
            misses = list(objectives.misses(*self._results))
            unknowns = [] if misses else list(find_unknowns(self._simulator, spec, objectives))
            self._document["gate"] = json_output.gate_document(objectives, misses, unknowns)
            self._advise(verdict_paragraphs(objectives, self._results, unknowns))

    def recommend(self, objectives: Objectives, allowed: Sequence[str]) -> None:
        """After ``table``, report a change that meets the objectives, unless a simulation has failed.

        Args:
            objectives: The user's objectives.
            allowed: The settings that may be weakened although they protect data.
        """
        if any(result.failure for result in self._results):
            return
        console, tried = Console(stderr=True, highlight=False, soft_wrap=True), set[str]()
        with console.status("") as status:

            def show_progress(change: Change) -> None:
                listed = " ".join(assignments(change))
                if listed not in tried:
                    tried.add(listed)
                    text = escape(tr("Trying change {number}: {listed}", number=len(tried), listed=listed))
                    status.update(text)
                    if self._sheet and not console.is_terminal and len(tried) % 10 == 0:
                        console.print(text)

            recommendation = recommend(self._simulator, self._spec, objectives, self._results, show_progress, allowed)
        self._document["recommendation"] = json_output.recommendation_document(self._spec, objectives, recommendation)
        self._advise(recommendation_paragraphs(self._spec, objectives, recommendation))

    def _advise(self, paragraphs: Iterable[Paragraph]) -> None:
        for paragraph in paragraphs:
            self._advice.append(paragraph)
            if self._sheet:
                self._sheet.advice(paragraph)

    def compare(self, other: ClusterSpec, source: str, scenarios: Sequence[Scenario]) -> None:
        """Report the scenarios that end differently with another configuration.

        Args:
            other: The cluster with the second configuration.
            source: The path or the address of that configuration.
            scenarios: The scenarios to simulate.
        """
        specs, settings = (self._spec, other), (self._settings, effective_settings(other))
        pairs = list(differences(self._simulator, specs, scenarios))
        self._results, self._compared = [before for before, _ in pairs], [after for _, after in pairs]
        self._document["against"] = json_output.results_document(self._compared)
        if self._sheet:
            text_output.print_differences(specs, settings, pairs, (*self._sources, _without_password(source)))

    def tell(self, scenario: Scenario) -> None:
        """Report the log of a typical run.

        Args:
            scenario: The scenario to simulate.
        """
        self._results = [result] = list(self._simulator.results(self._spec, [scenario]))
        self._document["trace"] = [
            {"seconds": round(line.at, 2), "member": line.member, "source": line.source, "text": line.text}
            for line in result.log
        ]
        if self._sheet:
            text_output.print_trace(self._spec, self._settings, result)

    def finish(self) -> int:
        """Write the page and the JSON document, and return the exit status.

        Raises:
            LabError: A simulation has failed. With JSON, the document says so instead, and the exit status is 1.
        """
        if self._page:
            from labhelpers.cli.simulate.html_output import write_page

            write_page(
                self._page,
                self._spec,
                self._settings,
                self._results,
                findings=self._findings,
                advice=self._advice,
                sources=self._sources,
                seeds=self._simulator.seeds,
            )
            if self._sheet:
                self._sheet.line(tr("The page: {address}", address=self._page.absolute().as_uri()))
        results = [*self._results, *self._compared]
        if self._sheet:
            require_all(results)
        else:
            schemas.print_document({**self._document, **json_output.results_document(self._results)})
        if any(result.failure for result in results):
            return 1
        return OBJECTIVES_MISSED if "gate" in self._document and not self._document["gate"]["passed"] else 0


def _without_password(source: str) -> str:
    """Return a path as it is, and an address without its user, password and query."""
    return re.sub(r"(?is)^(https?://)(?:.*@)?([^?#]*).*", r"\1\2", source)
