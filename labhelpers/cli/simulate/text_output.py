"""Prints the results of ``workshop simulate``: as a table, a comparison, or the trace of a run."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Sequence
from itertools import zip_longest

from rich.console import Console
from rich.text import Text

from labhelpers.cli.simulate import description
from labhelpers.common.errors import printable
from labhelpers.common.i18n import decimal, tr
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.results import ScenarioResult, pod_text
from labhelpers.simulation.spec.clamping import EffectiveSettings
from labhelpers.simulation.spec.cluster import ClusterSpec

NAME_WIDTH, OUTAGE_WIDTH = 25, 9
"""Column widths of the scenario and the outage, in characters."""
NARROWEST_COLUMN = 12
BAD_STYLE = "bold red"


class Sheet:
    """A printer of simulation results, for a terminal or for a file in which nothing is coloured or truncated.

    Attributes:
        width: The width of the output, in characters.
    """

    def __init__(self) -> None:
        self._console = Console(highlight=False, soft_wrap=True, emoji=False)
        self.width = self._console.width
        self._writers_width = len(tr("nobody, after {span}", span="10–24 s"))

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
            mark: The text before the first line, by whose width the other lines are indented.
        """
        width = max(min(self.width, 100) - len(mark), 20)
        lines = textwrap.wrap(printable(text), width, break_long_words=False, break_on_hyphens=False)
        for number, line in enumerate(lines):
            self.line((" " * len(mark) if number else mark, mark_style), (line, style))

    def heading(self, prefix: str = "  ") -> None:
        """Print the table's column headings."""
        scenario = tr("Scenario")
        writers = tr("Accepts writes")
        outage = tr("Outage")
        writers_width, outage_width = self._column_widths(len(prefix))
        columns = f"{scenario:{NAME_WIDTH}}  {writers:{writers_width}}  {outage:{outage_width}}"
        self.line((f"{prefix}{columns}  {tr('Lost commits')}", "bold"))

    def _column_widths(self, indent: int) -> list[int]:
        """Return the widths for the writers and for the outage, which leave room for the lost commits."""
        room = self.width - indent - NAME_WIDTH - NARROWEST_COLUMN - 3 * len("  ")
        outage_width = len(tr("until an operator intervenes"))
        if self._writers_width + outage_width >= room:
            outage_width = max(OUTAGE_WIDTH, len(tr("Outage")))
        return [max(min(self._writers_width, room - outage_width), len(tr("Accepts writes"))), outage_width]

    def row(self, result: ScenarioResult, synchronous: bool, prefix: str = "", show_name: bool = True) -> None:
        """Print a scenario's result, with one line for each kind of outcome.

        Args:
            synchronous: True if replication is synchronous, which affects the outcomes that are marked as bad.
            prefix: The text that begins each line, such as the ``-`` or ``+`` of a comparison.
        """
        name = result.scenario.name if show_name else ""
        if result.limit:
            self._cells(prefix, "", name, [formatting.limit_text(result.limit)])
        elif not result.effects:
            self._cells(prefix, "?", name, [formatting.unknown_text(result)])
        for number, effect in enumerate(result.effects):
            writers = formatting.who_writes(effect) + formatting.share_text(effect, result)
            cells = [writers, formatting.outage_text(effect), formatting.loss_text(effect)]
            self._cells(prefix, "!" if effect.is_bad(synchronous) else "", "" if number else name, cells)

    def _cells(self, prefix: str, mark: str, name: str, texts: Sequence[str]) -> None:
        """Print a row whose cells wrap within their columns. The last cell with a text takes the rest of the line."""
        if len(name) > NAME_WIDTH:  # it stays whole, since --tell and --scenario need it
            self.line(prefix, (f"{mark:2}", BAD_STYLE), name)
            mark = name = ""
        texts = texts if texts[-1] else texts[:-1]
        widths = self._column_widths(len(prefix) + 2)[: len(texts) - 1]
        widths.append(max(self.width - len(prefix) - NAME_WIDTH - 4 - sum(widths) - 2 * len(widths), NARROWEST_COLUMN))
        if len(texts) == 3:  # a long outage borrows the room that the lost commits leave
            borrowed = max(min(len(texts[1]) - widths[1], widths[2] - len(texts[2])), 0)
            widths[1:] = widths[1] + borrowed, widths[2] - borrowed
        columns = (
            textwrap.wrap(printable(text), width, break_on_hyphens=False)
            for text, width in zip(texts, widths, strict=True)
        )
        style = BAD_STYLE if mark == "!" else ""
        for cells in zip_longest(*columns, fillvalue=""):
            writers, *others = (f"{cell:{width}}  " for cell, width in zip(cells, widths, strict=True))
            self.line(prefix, (f"{mark:2}", BAD_STYLE), f"{name:{NAME_WIDTH}}  ", (writers, style), *others)
            mark = name = ""


def print_assumptions(sheet: Sheet, spec: ClusterSpec, settings: EffectiveSettings) -> None:
    """Print what the results depend on: the settings, and every assumption with its option."""
    sheet.line()
    for line in description.settings_lines(spec, settings):
        sheet.paragraph(line, mark="")
    option_width = max((len(assumption.option) for assumption in spec.assumptions), default=0)
    for heading, assumptions in description.assumptions_by_origin(spec):
        sheet.line()
        sheet.line((heading, "bold"))
        for assumption in assumptions:
            sheet.paragraph(assumption.text, f"  {assumption.option:{option_width}}  ", mark_style="dim")
    sheet.paragraph(description.key_counts(spec), style="dim")


def print_table(
    sheet: Sheet, settings: EffectiveSettings, result_stream: Iterable[ScenarioResult]
) -> list[ScenarioResult]:
    """Print each scenario's row as soon as its result arrives, and return the results."""
    sheet.line()
    sheet.heading()
    results = []
    for result in result_stream:
        sheet.row(result, settings.synchronous)
        results.append(result)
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
        pairs: The results that differ, from ``simulation.report.comparison.differences``.
        names: The sources of the first configuration, followed by the one source of the second.
    """
    spec = specs[0]
    sheet = Sheet()
    before, after = settings
    sheet.line(f"- {', '.join(names[:-1])}")
    sheet.line(f"+ {names[-1]}")
    for line in formatting.settings_that_differ(specs, settings):
        sheet.line(line)
    number = 0
    for number, (old_result, new_result) in enumerate(pairs, start=1):
        if number == 1:
            sheet.line()
            sheet.heading("    ")
        sheet.row(old_result, before.synchronous, "- ")
        sheet.row(new_result, after.synchronous, "+ ", show_name=False)
    if not number:
        sheet.paragraph(
            tr("No scenario ends differently by more than chance. The settings may still matter in other situations."),
            mark="",
        )
    sheet.line()
    old, new = (list(description.warnings(one, effective)) for one, effective in zip(specs, settings, strict=True))
    for text in dict.fromkeys([*old, *new]):
        sheet.paragraph(text, "! " if text in old and text in new else "- " if text in old else "+ ")
    sheet.paragraph(description.assumptions_sentence(spec))


def print_trace(settings: EffectiveSettings, result: ScenarioResult) -> None:
    """Print a scenario's result, the deciding lines of a typical run, and then its whole Patroni log."""
    sheet = Sheet()
    sheet.line((f"{result.scenario.name}{tr(':')} {result.scenario.title}", "bold"))
    sheet.heading()
    sheet.row(result, settings.synchronous)
    if result.scenario.name == "postgres-hung":
        sheet.paragraph(description.limits_sentence(), style="dim")
    if result.scenario.depends_on_pod:
        sheet.paragraph(pod_text())
    if result.typical is None:
        return
    sheet.paragraph(formatting.choices_text(result.typical))
    member_width = max((len(line.member) for line in result.log), default=0)
    sections = {
        tr(
            "The decisive log lines of a typical run (seed {seed})", seed=result.typical.seed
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
            sheet.paragraph(tr("Patroni logged no change of role."))
