"""Prints what ``workshop simulate`` finds: a table whose rows come one by one, a comparison, the story of a run."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from importlib.metadata import version

from rich.console import Console
from rich.text import Text

from labhelpers.common import json_output
from labhelpers.common.errors import printable
from labhelpers.common.i18n import decimal, tr
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.clamped_settings import EffectiveSettings
from labhelpers.simulation.report.cluster_spec import ClusterSpec
from labhelpers.simulation.report.effects import ScenarioResult, differ, surprises
from labhelpers.simulation.summary import OutcomeSummary

NAME, OUTAGE = 25, 8
"""Column widths of the fault and the outage, in characters. A row fits into 80."""
BAD = "bold red"


class Sheet:
    """The terminal, or a file in which nothing is coloured or cut."""

    def __init__(self, described: ClusterSpec) -> None:
        nobody = tr("nobody, after {span}", span="10–24 s")
        self._who = max(len(nobody), 2 * max(map(len, described.cluster.members)) + len(tr(" and ")))
        self._console = Console(highlight=False, soft_wrap=True, emoji=False)
        self.width = self._console.width
        self._outage = OUTAGE
        self.cuts = self._console.is_terminal
        """Whether long lines are cut."""

    def line(self, *parts: str | tuple[str, str]) -> None:
        """Parts with their style. What came from a file does not control the terminal."""
        clean = (printable(part) if isinstance(part, str) else (printable(part[0]), part[1]) for part in parts)
        line = Text.assemble(*clean)
        line.rstrip()
        self._console.print(line)

    def paragraph(self, text: str, mark: str = "  ", style: str = "") -> None:
        """Wrapped, with what follows the mark aligned."""
        lines = textwrap.wrap(printable(text), min(self.width, 100) - 2, break_long_words=False, break_on_hyphens=False)
        for number, line in enumerate(lines):
            self.line((mark if not number else "  ", BAD), (line, style))

    def heading(self, begin: str = "  ") -> None:
        fault, who, outage = tr("Fault"), tr("Who writes then"), tr("Outage")
        self._outage = max(OUTAGE, len(outage))
        line = f"{begin}{fault:{NAME}}  {who:{self._who}}  {outage:{self._outage}}  {tr('Lost commits')}"
        self.line((line, "bold"))

    def row(
        self, result: ScenarioResult, leader: str, synchronous: bool, begin: str = "", name_too: bool = True
    ) -> None:
        """A line for each kind of outcome; the first one has the fault's name."""
        if not result.effects:
            self.line(begin, ("? ", BAD), f"{result.scenario.name:{NAME}}  ", tr("not known"))
        for number, effect in enumerate(result.effects):
            style = BAD if effect.is_bad(synchronous) else ""
            fault = result.scenario.name if name_too and not number else ""
            who, outage = formatting.who_writes(effect, leader), formatting.outage_text(effect)
            self.line(
                begin, ("! " if style else "  ", style), f"{fault:{NAME}}  ",
                (f"{who:{self._who}}  ", style), f"{outage:{self._outage}}  ",
                formatting.loss_text(effect), formatting.share_text(effect, result),
            )  # fmt: skip


def print_table(
    described: ClusterSpec, known: EffectiveSettings, found: Iterable[ScenarioResult]
) -> list[ScenarioResult]:
    """All faults, and below them what should surprise nobody."""
    sheet = Sheet(described)
    for line in formatting.cluster_text(described, known).splitlines():
        sheet.line(line)
    sheet.line()
    sheet.heading()
    results = []
    for result in found:
        sheet.row(result, described.leader, known.synchronous)
        results.append(result)
    sheet.line()
    for surprise in surprises(results, known.synchronous):
        sheet.paragraph(f"{surprise.text} ({', '.join(surprise.faults)})", "! ")
    for sentence in formatting.corrections_text(known):
        sheet.paragraph(sentence, "! ")
    for sentence in formatting.limits_text(described):
        sheet.paragraph(sentence, style="dim")
    bad = (one.scenario.name for one in results if any(effect.is_bad(known.synchronous) for effect in one.effects))
    sheet.paragraph(tr("To see why, in Patroni's own words: --tell {fault}", fault=next(bad, results[0].scenario.name)))
    return results


def differing(found: Iterator[ScenarioResult]) -> Iterator[tuple[ScenarioResult, ScenarioResult]]:
    """The pairs, one result from each configuration, that end differently."""
    return ((one, other) for one, other in zip(found, found, strict=True) if differ(one.effects, other.effects))


def print_differences(
    described: ClusterSpec,
    known: Sequence[EffectiveSettings],
    pairs: Iterable[tuple[ScenarioResult, ScenarioResult]],
    names: Sequence[str],
) -> None:
    """The settings and the faults in which two configurations differ."""
    sheet = Sheet(described)
    before, after = known
    sheet.line(f"- {', '.join(names[:-1])}")
    sheet.line(f"+ {names[-1]}")
    sheet.line()
    for line in formatting.settings_that_differ(before, after):
        sheet.line(line)
    number = 0
    for number, (one, other) in enumerate(pairs, start=1):
        if number == 1:
            sheet.line()
            sheet.heading("    ")
        sheet.row(one, described.leader, before.synchronous, "- ")
        sheet.row(other, described.leader, after.synchronous, "+ ", name_too=False)
    if not number:
        sheet.line(tr("Every fault ends as before."))


def print_trace(described: ClusterSpec, result: ScenarioResult) -> None:
    """A typical run, as its members' Patroni has logged it. What a member repeats is told once."""
    sheet = Sheet(described)
    sheet.line((f"{result.scenario.name}{tr(':')} {result.scenario.title}", "bold"))
    lines = result.told
    member, source = (max((len(getattr(line, part)) for line in lines), default=0) for part in ("member", "source"))
    for line in lines:
        sheet.line(
            f"{decimal(line.at, 2):>7} s  ",
            f"{line.member:{member}}  ",
            (f"{line.source:{source}}  ", "dim"),
            line.text,
        )


def print_document(
    described: ClusterSpec, known: Sequence[EffectiveSettings], found: Iterator[ScenarioResult], tells: bool
) -> list[ScenarioResult]:
    """Print what a program gets, and return the results with the first configuration."""
    pairs = list(differing(found)) if len(known) > 1 else None
    results = list(found) if pairs is None else [one for one, _ in pairs]
    cluster = described.cluster
    document: json_output.SimulateJson = {
        "patroni": version("patroni"),
        "members": list(cluster.members), "etcd": list(cluster.etcd), "leader": described.leader,
        "settings": dict(known[0].settings),
        "corrections": known[0].corrections,
        "not_simulated": list(described.not_simulated),
        "faults": _faults(results),
        "surprises": list(surprises(results, known[0].synchronous)),
    }  # fmt: skip
    if pairs is not None:
        document["against"] = _faults(other for _, other in pairs)
    elif tells:
        document["told"] = [
            {"seconds": round(line.at, 2), "member": line.member, "source": line.source, "text": line.text}
            for line in results[0].told
        ]
    json_output.print_document(document)
    return results


def _faults(results: Iterable[ScenarioResult]) -> list[json_output.ScenarioJson]:
    """Their part of the document."""
    return [
        {"name": each.scenario.name, "title": each.scenario.title, "effects": [_effect(one) for one in each.effects]}
        for each in results
    ]


def _effect(effect: OutcomeSummary) -> json_output.OutcomeSummaryJson:
    return {
        "kind": effect.kind, "share": effect.share, "writers": list(effect.writers),
        "outage_seconds": None if effect.outage is None else [round(seconds, 1) for seconds in effect.outage],
        "lost_seconds": round(effect.lost_seconds, 1), "two_writers_seconds": round(effect.twice_seconds, 1),
    }  # fmt: skip
