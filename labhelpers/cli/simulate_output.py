"""Prints the results of ``workshop simulate``: as a table, a comparison, the trace of a run, or JSON."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from importlib.metadata import version

from rich.console import Console
from rich.text import Text

from labhelpers.common import json_output_schemas
from labhelpers.common.errors import printable
from labhelpers.common.i18n import decimal, tr
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.scenario_results import ScenarioResult, differ, surprises
from labhelpers.simulation.summary import OutcomeSummary

NAME_WIDTH, OUTAGE_WIDTH = 25, 8
"""Column widths of the fault and the outage, in characters. A row fits into 80."""
BAD_STYLE = "bold red"


class Sheet:
    """A printer of simulation results, for a terminal or for a file in which nothing is coloured or truncated.

    Args:
        spec: The simulated cluster, whose member names determine the width of a column.

    Attributes:
        width: The width of the output, in characters.
    """

    def __init__(self, spec: ClusterSpec) -> None:
        nobody = tr("nobody, after {span}", span="10–24 s")
        self._writers_width = max(len(nobody), 2 * max(map(len, spec.cluster.members)) + len(tr(" and ")))
        self._console = Console(highlight=False, soft_wrap=True, emoji=False)
        self.width = self._console.width
        self._outage_width = OUTAGE_WIDTH

    def line(self, *parts: str | tuple[str, str]) -> None:
        """Print one line. Control characters are escaped, because the text may come from a configuration file.

        Args:
            *parts: The pieces of the line, each a text or a pair of a text and its Rich style.
        """
        safe_parts = (printable(part) if isinstance(part, str) else (printable(part[0]), part[1]) for part in parts)
        line = Text.assemble(*safe_parts)
        line.rstrip()
        self._console.print(line)

    def paragraph(self, text: str, mark: str = "  ", style: str = "") -> None:
        """Print a wrapped paragraph with a hanging indent.

        Args:
            text: The paragraph.
            mark: Two characters that precede the first line.
            style: The Rich style of the text.
        """
        lines = textwrap.wrap(printable(text), min(self.width, 100) - 2, break_long_words=False, break_on_hyphens=False)
        for number, line in enumerate(lines):
            self.line((mark if not number else "  ", BAD_STYLE), (line, style))

    def heading(self, prefix: str = "  ") -> None:
        """Print the table's column headings.

        Args:
            prefix: The indentation that aligns the headings with the rows.
        """
        fault, writers, outage = tr("Fault"), tr("Who writes then"), tr("Outage")
        self._outage_width = max(OUTAGE_WIDTH, len(outage))
        columns = f"{fault:{NAME_WIDTH}}  {writers:{self._writers_width}}  {outage:{self._outage_width}}"
        self.line((f"{prefix}{columns}  {tr('Lost commits')}", "bold"))

    def row(
        self, result: ScenarioResult, leader: str, synchronous: bool, prefix: str = "", show_name: bool = True
    ) -> None:
        """Print a scenario's result, with one line for each kind of outcome.

        Args:
            result: The scenario and its outcomes.
            leader: The name of the leader before the fault.
            synchronous: True if replication is synchronous, which affects the outcomes that are marked as bad.
            prefix: The text that begins each line, such as the ``-`` or ``+`` of a comparison.
            show_name: Print the scenario's name on the first line.
        """
        if not result.effects:
            self.line(prefix, ("? ", BAD_STYLE), f"{result.scenario.name:{NAME_WIDTH}}  ", tr("not known"))
        for number, effect in enumerate(result.effects):
            style = BAD_STYLE if effect.is_bad(synchronous) else ""
            fault = result.scenario.name if show_name and not number else ""
            writers = f"{formatting.who_writes(effect, leader):{self._writers_width}}  "
            outage = f"{formatting.outage_text(effect):{self._outage_width}}  "
            loss = formatting.loss_text(effect) + formatting.share_text(effect, result)
            self.line(
                prefix, ("! " if style else "  ", style), f"{fault:{NAME_WIDTH}}  ", (writers, style), outage, loss
            )


def print_table(
    spec: ClusterSpec, settings: EffectiveSettings, result_stream: Iterable[ScenarioResult]
) -> list[ScenarioResult]:
    """Print the table of all scenarios, followed by surprises, corrected settings and the simulation's limits.

    Args:
        spec: The simulated cluster.
        settings: The cluster's settings as Patroni uses them.
        result_stream: The results; each row is printed as soon as its result arrives.

    Returns:
        The printed results.
    """
    sheet = Sheet(spec)
    for line in formatting.cluster_text(spec, settings).splitlines():
        sheet.line(line)
    sheet.line()
    sheet.heading()
    results = []
    for result in result_stream:
        sheet.row(result, spec.leader, settings.synchronous)
        results.append(result)
    sheet.line()
    for surprise in surprises(results, settings.synchronous):
        sheet.paragraph(f"{surprise.text} ({', '.join(surprise.faults)})", "! ")
    for sentence in formatting.corrections_text(settings):
        sheet.paragraph(sentence, "! ")
    for sentence in formatting.limits_text(spec):
        sheet.paragraph(sentence, style="dim")
    bad_results = (
        result for result in results if any(effect.is_bad(settings.synchronous) for effect in result.effects)
    )
    example = next(bad_results, results[0]).scenario.name
    sheet.paragraph(tr("To see why, in Patroni's own words: --tell {fault}", fault=example))
    return results


def differing(result_stream: Iterator[ScenarioResult]) -> Iterator[tuple[ScenarioResult, ScenarioResult]]:
    """Select the scenarios that end differently with two configurations.

    Args:
        result_stream: For each scenario, the result with the first configuration and then that with the second.

    Returns:
        A lazy iterator over the pairs of results that differ.
    """
    pairs = zip(result_stream, result_stream, strict=True)
    return ((before, after) for before, after in pairs if differ(before.effects, after.effects))


def print_differences(
    spec: ClusterSpec,
    settings: Sequence[EffectiveSettings],
    pairs: Iterable[tuple[ScenarioResult, ScenarioResult]],
    names: Sequence[str],
) -> None:
    """Print the settings and the scenarios in which two configurations differ.

    Args:
        spec: The cluster with the first configuration.
        settings: The effective settings of the first and of the second configuration.
        pairs: The results that differ, from ``differing``.
        names: The sources of the first configuration, followed by the one source of the second.
    """
    sheet = Sheet(spec)
    before, after = settings
    sheet.line(f"- {', '.join(names[:-1])}")
    sheet.line(f"+ {names[-1]}")
    sheet.line()
    for line in formatting.settings_that_differ(before, after):
        sheet.line(line)
    number = 0
    for number, (old_result, new_result) in enumerate(pairs, start=1):
        if number == 1:
            sheet.line()
            sheet.heading("    ")
        sheet.row(old_result, spec.leader, before.synchronous, "- ")
        sheet.row(new_result, spec.leader, after.synchronous, "+ ", show_name=False)
    if not number:
        sheet.line(tr("Every fault ends as before."))


def print_trace(spec: ClusterSpec, result: ScenarioResult) -> None:
    """Print the Patroni log of a typical run. A message that a member repeats is printed once.

    Args:
        spec: The simulated cluster.
        result: The result of the scenario to trace.
    """
    sheet = Sheet(spec)
    sheet.line((f"{result.scenario.name}{tr(':')} {result.scenario.title}", "bold"))
    lines = result.log
    member_width = max((len(line.member) for line in lines), default=0)
    source_width = max((len(line.source) for line in lines), default=0)
    for line in lines:
        source = (f"{line.source:{source_width}}  ", "dim")
        sheet.line(f"{decimal(line.at, 2):>7} s  {line.member:{member_width}}  ", source, line.text)


def print_document(
    spec: ClusterSpec, settings: Sequence[EffectiveSettings], result_stream: Iterator[ScenarioResult], with_trace: bool
) -> list[ScenarioResult]:
    """Print the results as a ``SimulateJson`` document.

    Args:
        spec: The cluster with the first configuration.
        settings: The effective settings of each configuration; two for a comparison.
        result_stream: The results; for a comparison, alternating between the two configurations.
        with_trace: Include the trace of the first scenario, unless this is a comparison.

    Returns:
        The printed results of the first configuration.
    """
    pairs = list(differing(result_stream)) if len(settings) > 1 else None
    results = list(result_stream) if pairs is None else [before for before, _ in pairs]
    cluster = spec.cluster
    document: json_output_schemas.SimulateJson = {
        "patroni": version("patroni"),
        "members": list(cluster.members),
        "etcd": list(cluster.etcd),
        "leader": spec.leader,
        "settings": dict(settings[0].settings),
        "corrections": settings[0].corrections,
        "not_simulated": list(spec.not_simulated),
        "faults": [_scenario_document(result) for result in results],
        "surprises": list(surprises(results, settings[0].synchronous)),
    }
    if pairs is not None:
        document["against"] = [_scenario_document(after) for _, after in pairs]
    elif with_trace:
        document["told"] = [
            {"seconds": round(line.at, 2), "member": line.member, "source": line.source, "text": line.text}
            for line in results[0].log
        ]
    json_output_schemas.print_document(document)
    return results


def _scenario_document(result: ScenarioResult) -> json_output_schemas.ScenarioJson:
    effects = [_outcome_document(effect) for effect in result.effects]
    return {"name": result.scenario.name, "title": result.scenario.title, "effects": effects}


def _outcome_document(effect: OutcomeSummary) -> json_output_schemas.OutcomeSummaryJson:
    return {
        "kind": effect.kind,
        "share": effect.share,
        "writers": list(effect.writers),
        "outage_seconds": None if effect.outage is None else [round(seconds, 1) for seconds in effect.outage],
        "lost_seconds": round(effect.lost_seconds, 1),
        "two_writers_seconds": round(effect.two_writers_seconds, 1),
    }
