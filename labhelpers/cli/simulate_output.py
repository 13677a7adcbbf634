"""Prints the results of ``workshop simulate``: as a table, a comparison, or the trace of a run."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Sequence

from rich.console import Console
from rich.text import Text

from labhelpers.common.errors import printable
from labhelpers.common.i18n import decimal, tr
from labhelpers.simulation.report import formatting, preamble
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.scenario_results import ScenarioResult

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

    def paragraph(self, text: str, mark: str = "  ", style: str = "", mark_style: str = BAD_STYLE) -> None:
        """Print a wrapped paragraph with a hanging indent.

        Args:
            text: The paragraph.
            mark: The text before the first line, by whose width the other lines are indented.
            style: The Rich style of the text.
            mark_style: The Rich style of the mark.
        """
        width = max(min(self.width, 100) - len(mark), 20)
        lines = textwrap.wrap(printable(text), width, break_long_words=False, break_on_hyphens=False)
        for number, line in enumerate(lines):
            self.line((" " * len(mark) if number else mark, mark_style), (line, style))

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
        if result.limit:
            name = result.scenario.name if show_name else ""
            self.line(prefix, f"  {name:{NAME_WIDTH}}  ", formatting.limit_text(result.limit))
        elif not result.effects:
            self.line(prefix, ("? ", BAD_STYLE), f"{result.scenario.name:{NAME_WIDTH}}  ", tr("not known"))
        for number, effect in enumerate(result.effects):
            style = BAD_STYLE if effect.is_bad(synchronous) else ""
            fault = result.scenario.name if show_name and not number else ""
            writers = f"{formatting.who_writes(effect, leader):{self._writers_width}}  "
            outage = f"{formatting.outage_text(effect):{self._outage_width}}  "
            loss, share = formatting.loss_text(effect), formatting.share_text(effect, result)
            indent = len(prefix) + NAME_WIDTH + 4
            is_too_long = indent + len(writers + outage + loss + share) > self.width
            self.line(
                prefix,
                ("! " if style else "  ", style),
                f"{fault:{NAME_WIDTH}}  ",
                (writers, style),
                outage,
                loss,
                "" if is_too_long else share,
            )
            if is_too_long and share:
                self.line(f"{prefix:{indent}}", share.strip())


def print_preamble(sheet: Sheet, spec: ClusterSpec, settings: EffectiveSettings) -> None:
    """Print what the results depend on: the settings, the assumptions with their options, and the warnings.

    Args:
        sheet: The printer.
        spec: The simulated cluster.
        settings: The cluster's settings as Patroni uses them.
    """
    for line in preamble.settings_lines(spec, settings):
        sheet.paragraph(line, mark="")
    option_width = max((len(assumption.option) for assumption in spec.assumptions), default=0)
    for heading, assumptions in preamble.assumptions_by_origin(spec):
        sheet.line()
        sheet.line((heading, "bold"))
        for assumption in assumptions:
            sheet.paragraph(assumption.text, f"  {assumption.option:{option_width}}  ", mark_style="dim")
    sheet.line()
    print_warnings(sheet, spec, settings)
    sheet.line()


def print_warnings(sheet: Sheet, spec: ClusterSpec, settings: EffectiveSettings) -> None:
    """Print the warnings about a configuration, and what becomes of its keys.

    Args:
        sheet: The printer.
        spec: The simulated cluster.
        settings: The cluster's settings as Patroni uses them.
    """
    for sentence in preamble.warnings(spec, settings):
        sheet.paragraph(sentence, "! ")
    sheet.paragraph(preamble.key_counts(spec), style="dim")


def print_table(
    spec: ClusterSpec, settings: EffectiveSettings, result_stream: Iterable[ScenarioResult], seeds: range
) -> list[ScenarioResult]:
    """Print the table of all scenarios, after the assumptions and before the legend.

    Args:
        spec: The simulated cluster.
        settings: The cluster's settings as Patroni uses them.
        result_stream: The results; each row is printed as soon as its result arrives.
        seeds: The seeds of each scenario's runs.

    Returns:
        The printed results.
    """
    sheet = Sheet(spec)
    print_preamble(sheet, spec, settings)
    sheet.heading()
    results = []
    for result in result_stream:
        sheet.row(result, spec.leader, settings.synchronous)
        results.append(result)
    sheet.line()
    for sentence in formatting.legend(seeds):
        sheet.paragraph(sentence, style="dim")
    bad_results = (
        result for result in results if any(effect.is_bad(settings.synchronous) for effect in result.effects)
    )
    example = next(bad_results, results[0]).scenario.name
    sheet.paragraph(tr("To see why, in Patroni's own words: --tell {fault}", fault=example))
    return results


def print_differences(
    specs: Sequence[ClusterSpec],
    settings: Sequence[EffectiveSettings],
    pairs: Iterable[tuple[ScenarioResult, ScenarioResult]],
    names: Sequence[str],
) -> None:
    """Print the settings and the scenarios in which two configurations differ.

    Args:
        specs: The cluster with the first and with the second configuration.
        settings: The effective settings of the first and of the second configuration.
        pairs: The results that differ, from ``paired_runs.differences``.
        names: The sources of the first configuration, followed by the one source of the second.
    """
    spec, other_spec = specs
    sheet = Sheet(spec)
    before, after = settings
    sheet.line(f"- {', '.join(names[:-1])}")
    print_preamble(sheet, spec, before)
    sheet.line(f"+ {names[-1]}")
    for line in preamble.settings_lines(other_spec, after):
        sheet.paragraph(line, mark="")
    print_warnings(sheet, other_spec, after)
    sheet.line()
    for line in formatting.settings_that_differ(specs, settings):
        sheet.line(line)
    number = 0
    for number, (old_result, new_result) in enumerate(pairs, start=1):
        if number == 1:
            sheet.line()
            sheet.heading("    ")
        sheet.row(old_result, spec.leader, before.synchronous, "- ")
        sheet.row(new_result, spec.leader, after.synchronous, "+ ", show_name=False)
    if not number:
        sheet.paragraph(
            tr(
                "No fault exercises these settings, or they change too little to tell from chance. "
                "They may still matter in other situations."
            ),
            mark="",
        )


def print_trace(spec: ClusterSpec, settings: EffectiveSettings, result: ScenarioResult) -> None:
    """Print a scenario's result, the deciding lines of a typical run, and then its whole Patroni log.

    Args:
        spec: The simulated cluster.
        settings: The cluster's settings as Patroni uses them.
        result: The result of the scenario to trace.
    """
    sheet = Sheet(spec)
    sheet.line((f"{result.scenario.name}{tr(':')} {result.scenario.title}", "bold"))
    sheet.heading()
    sheet.row(result, spec.leader, settings.synchronous)
    if result.typical is None:
        return
    member_width = max((len(line.member) for line in result.log), default=0)
    sections = {
        tr(
            "The deciding lines of a typical run (seed {seed})", seed=result.typical.seed
        ): result.typical.deciding_lines,
        tr("The whole log"): result.log,
    }
    for heading, lines in sections.items():
        sheet.line()
        sheet.line((heading, "bold"))
        source_width = max((len(line.source) for line in lines), default=0)
        for line in lines:
            source = (f"{line.source:{source_width}}  ", "dim")
            sheet.line(f"{decimal(line.at, 2):>7} s  {line.member:{member_width}}  ", source, line.text)
        if not lines:
            sheet.paragraph(tr("Patroni had nothing to decide."))
