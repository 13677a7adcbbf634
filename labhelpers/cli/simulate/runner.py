"""Runs the simulations that ``workshop simulate`` is asked for, and prints them as text or as one JSON document."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from labhelpers.cli.printing import page_address
from labhelpers.cli.simulate import description, json_output, text_output
from labhelpers.common import schemas
from labhelpers.common.i18n import tr
from labhelpers.simulation.report.comparison import differences
from labhelpers.simulation.report.formatting import finding_text, legend
from labhelpers.simulation.report.obstacles import obstacles
from labhelpers.simulation.report.pool import Simulator, require_all
from labhelpers.simulation.report.results import ScenarioResult, Surprise, surprises
from labhelpers.simulation.report.scenarios import Scenario
from labhelpers.simulation.sources.release import PatroniChoice
from labhelpers.simulation.spec.clamping import effective_settings
from labhelpers.simulation.spec.cluster import ClusterSpec


class Report:
    """One call of the command. Call ``table``, ``compare`` or ``tell``, and then ``finish``.

    Args:
        as_json: Print one JSON document at the end, instead of text as the results arrive.
        page: The HTML file to write as well, if any.
        verbose: Also print the settings, every assumption and the legend.
    """

    def __init__(
        self,
        simulator: Simulator,
        spec: ClusterSpec,
        patroni: PatroniChoice,
        sources: Sequence[str],
        *,
        as_json: bool,
        page: Path | None,
        verbose: bool,
    ) -> None:
        if page:
            from labhelpers.cli.simulate.html_output import require_place

            require_place(page)
        self._simulator = simulator
        self._spec = spec
        self._patroni = patroni
        self._page = page
        self._verbose = verbose
        self._sources = [_without_password(source) for source in sources]
        self._settings = effective_settings(spec)
        self._sheet = None if as_json else text_output.Sheet()
        self._results: list[ScenarioResult] = []
        self._compared: list[ScenarioResult] = []
        self._findings: list[Surprise] = []
        self._document = json_output.document(spec, self._settings, patroni, simulator.seeds)

    def table(self, scenarios: Sequence[Scenario]) -> None:
        """Report each scenario, then the warnings, the findings and the main assumptions."""
        spec = self._spec
        settings = self._settings
        sheet = self._sheet
        stream = self._simulator.results(spec, scenarios)
        if sheet:
            sheet.paragraph(description.headline(spec, settings), mark="")
            sheet.paragraph(self._patroni.text, mark="")
            self._results = text_output.print_table(sheet, settings, stream)
        else:
            self._results = list(stream)
        causes = tuple(obstacles(spec.cluster, settings.synchronous))
        findings = surprises(self._results, settings.synchronous, spec.cluster.etcd, spec.is_in_containers, causes)
        self._findings = list(findings)
        self._document["surprises"] = [json_output.finding_document(finding) for finding in self._findings]
        if sheet:
            self._print_notes(sheet)

    def _print_notes(self, sheet: text_output.Sheet) -> None:
        """Print what follows the table: the warnings, the findings and the assumptions."""
        warnings = [*description.warnings(self._spec, self._settings), *map(finding_text, self._findings)]
        if warnings:
            sheet.line()
        for text in warnings:
            sheet.paragraph(text, "! ")
        if self._verbose:
            text_output.print_assumptions(sheet, self._spec, self._settings)
            texts = [*legend(self._simulator.seeds), description.limits_sentence()]
        else:
            hint = tr("All details: --verbose or --html FILE. Patroni's log: --tell SCENARIO.")
            texts = [description.assumptions_sentence(self._spec), description.limits_sentence(), hint]
        sheet.line()
        for text in texts:
            sheet.paragraph(text, mark="")

    def compare(self, other: ClusterSpec, source: str, scenarios: Sequence[Scenario]) -> None:
        """Report the scenarios that end differently with another configuration."""
        specs, settings = (self._spec, other), (self._settings, effective_settings(other))
        pairs = list(differences(self._simulator, specs, scenarios))
        self._results, self._compared = [before for before, _ in pairs], [after for _, after in pairs]
        self._document["against"] = json_output.results_document(self._compared)
        if self._sheet:
            self._sheet.paragraph(self._patroni.text, mark="")
            text_output.print_differences(specs, settings, pairs, (*self._sources, _without_password(source)))
            if self._verbose:
                text_output.print_assumptions(self._sheet, self._spec, self._settings)

    def tell(self, scenario: Scenario) -> None:
        """Report the log of a typical run."""
        self._results = [result] = list(self._simulator.results(self._spec, [scenario]))
        self._document["trace"] = [
            {"seconds": round(line.at, 2), "member": line.member, "source": line.source, "text": line.text}
            for line in result.log
        ]
        if self._sheet:
            self._sheet.paragraph(self._patroni.text, mark="")
            text_output.print_trace(self._settings, result)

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
                sources=self._sources,
                seeds=self._simulator.seeds,
            )
            if self._sheet:
                self._sheet.line(tr("HTML report: {address}", address=page_address(self._page.absolute())))
        results = [*self._results, *self._compared]
        if self._sheet:
            require_all(results)
        else:
            schemas.print_document({**self._document, **json_output.results_document(self._results)})
        return 1 if any(result.failure for result in results) else 0


def _without_password(source: str) -> str:
    """Return a path as it is, and an address without its user, password and query."""
    return re.sub(r"(?is)^(https?://)(?:.*@)?([^?#]*).*", r"\1\2", source)
