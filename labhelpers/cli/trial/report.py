"""Puts a trial's plan and its runs into words: as text, as a JSON document and as a page. It judges nothing."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from importlib.metadata import version
from pathlib import Path

from labhelpers.cli.printing import print_table
from labhelpers.cli.simulate import description
from labhelpers.cli.simulate.json_output import UNBOUNDED_SECONDS, UNKNOWN, outcome_document
from labhelpers.cli.simulate.text_output import Sheet
from labhelpers.common import schemas
from labhelpers.common.html_templates import environment
from labhelpers.common.i18n import decimal, language, plural, short_decimal, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.patroni.allowlist import flattened
from labhelpers.lab.nodes.topology import Topology
from labhelpers.simulation.model import Durations
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.scenarios import scenarios_for
from labhelpers.simulation.sources.release import PatroniChoice
from labhelpers.simulation.spec.clamping import effective_settings
from labhelpers.trial import settings
from labhelpers.trial.plan import Case, Plan
from labhelpers.trial.verdict import EXIT_STATUSES, Figures, Run, Verdict, worst

MARKS: dict[Verdict, str] = {"passed": "✓", "unknown": "?", "missed": "✗"}


@dataclass(frozen=True, slots=True)
class Row:
    """The runs of one case.

    Attributes:
        mark: Its verdict as a sign. Without limits, ``!`` for what would miss any.
        label: The number of its runs, and the choices that tell it from the scenario's other rows.
        lines: For each client and simulated outcome: its name, who accepts writes, the outage and the lost commits.
        remarks: What to know before trusting the figures.
        shown: The worst run, which the page draws.
    """

    case: Case
    verdict: Verdict
    mark: str
    label: str
    lines: list[tuple[str, str, str, str]]
    remarks: list[str]
    shown: Run


class Report:
    """One trial. Set ``runs`` once they are over."""

    def __init__(self, plan: Plan, patroni: PatroniChoice, topology: Topology) -> None:
        self.plan, self.patroni, self.topology = plan, patroni, topology
        self.spec = plan.layout.spec
        self.settings = effective_settings(self.spec)
        self.runs: Sequence[Run] = ()

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of the runs."""
        return worst(run.verdict(self.plan.limits) for run in self.runs)

    def conditions(self) -> Iterator[str]:
        """Yield the versions, the lab's nodes, the sites, and the duration of a fault."""
        plan, layout = self.plan, self.plan.layout
        yield f"{self.patroni.text} PostgreSQL {self.topology.postgres_version}."
        nodes = {name: "+".join(layout.nodes([name])) for name in self.spec.cluster.machines}
        if renamed := [f"{name} → {node}" for name, node in nodes.items() if name != node]:
            yield tr("On the lab: {names}.", names=", ".join(renamed))
        if sites := tr("; ").join(f"{site} = {', '.join(machines)}" for site, machines in self.spec.sites.items()):
            yield tr("Sites, {ms} ms apart: {sites}.", ms=short_decimal(plan.round_trip_ms), sites=sites)
        if plan.program_site:
            yield tr("The program runs in {site}.", site=plan.program_site)
        yield tr("A fault is undone after {seconds} s at the latest.", seconds=plan.fault_seconds)

    def left_out(self) -> Iterator[str]:
        """Yield what of the user's cluster the lab does not have."""
        layout, cluster = self.plan.layout, self.spec.cluster
        if keys := settings.left_out(self.spec, [layout.dynamic, *map(layout.local, layout.members)]):
            yield tr("Settings left out: {keys}.", keys=", ".join(keys))
        if caps := [cap for config in (cluster.settings, *cluster.members.values()) for cap in settings.capped(config)]:
            yield tr("Capped: {values}.", values=", ".join(dict.fromkeys(caps)))
        if cluster.watchdogs:
            yield tr("The watchdog is a stand-in, which cuts the node's power and does not restart it.")
        if cluster.health_check or cluster.durations != Durations():
            yield tr(
                "HAProxy and the given times of PostgreSQL are only simulated. The lab's clients connect directly."
            )
        played = [case for case, _ in self.plan.schedule()]
        for cases in self.plan.cases:
            if any(case not in played for case in cases):
                yield tr(
                    "{scenario}: not every choice of nodes is tried; --runs {runs} tries them all.",
                    scenario=cases[0].scenario.name,
                    runs=len(cases),
                )

    def not_tried(self) -> Iterator[str]:
        """Yield ``left_out``, and what a reader who has not typed the command could take as covered."""
        yield from self.left_out()
        names = {cases[0].scenario.name for cases in self.plan.cases}
        if others := [scenario.name for scenario in scenarios_for(self.spec) if scenario.name not in names]:
            yield tr("Scenarios that are not tried: {names}.", names=", ".join(others))
        yield tr("Not tried either: your hardware, your amount of data, and any load except the clients'.")

    def warnings(self) -> list[str]:
        """Return the simulator's warnings about the files, and what it has assumed."""
        return [*description.warnings(self.spec, self.settings), description.assumptions_sentence(self.spec)]

    def print_plan(self) -> None:
        """Print what will be tried, what is left out, and how long it will take."""
        sheet = Sheet()
        for text in (description.headline(self.spec, self.settings), *self.conditions()):
            sheet.paragraph(text, mark="")
        sheet.line()
        for text in (*self.left_out(), *self.warnings()):
            sheet.paragraph(text, "- ", mark_style="")
        sheet.line()
        estimate = plural(
            "{count} run takes about {minutes} min on an idle machine, once the lab is built.",
            "{count} runs take about {minutes} min on an idle machine, once the lab is built.",
            len(self.plan.cases) * self.plan.runs,
            minutes=math.ceil(self.plan.expected_seconds / 60),
        )
        sheet.paragraph(estimate, mark="")

    def rows(self) -> Iterator[Row]:
        """Yield a row for each case that was run."""
        limits = self.plan.limits
        for cases in self.plan.cases:
            for case in cases:
                if runs := [run for run in self.runs if run.case == case]:
                    shown = max(runs, key=lambda run: _severity(run, run.verdict(limits)))
                    verdict = shown.verdict(limits)
                    mark = MARKS[verdict] if limits or verdict != "passed" else "!" if shown.misses_any_limit else ""
                    label = _label(case, cases, len(runs))
                    yield Row(case, verdict, mark, label, list(self._lines(case, runs)), list(_remarks(runs)), shown)

    def _lines(self, case: Case, runs: Sequence[Run]) -> Iterator[tuple[str, str, str, str]]:
        words = {
            "same-leader": tr("same leader"), "replica": tr("a replica"), "both": tr("both"), "nobody": tr("nobody"),
            "refused": tr("refused"), None: tr("unknown"),
        }  # fmt: skip
        writers = ", ".join(dict.fromkeys(words[run.writers] for run in runs))
        yield tr("built-in client"), writers, *_cells([run.built_in for run in runs])
        if programs := [run.program for run in runs if run.program]:
            yield tr("your program"), "", *_cells(programs)
        for effect in case.effects:
            loss = formatting.loss_text(effect) or "0"
            yield tr("simulated"), formatting.who_writes(effect), formatting.outage_text(effect), loss

    def verdict_text(self) -> str:
        """Return the verdict with the limits, and the scenarios that did not pass."""
        limits = self.plan.limits
        parts = []
        if limits.outage_seconds is not None:
            parts.append(tr("an outage of at most {seconds} s", seconds=short_decimal(limits.outage_seconds)))
        if limits.lost_commits is not None:
            most = plural("at most {count} lost commit", "at most {count} lost commits", limits.lost_commits)
            parts.append(most if limits.lost_commits else tr("no lost commit"))
        names = ", ".join(dict.fromkeys(row.case.scenario.name for row in self.rows() if row.verdict == self.verdict))
        if self.verdict == "unknown":
            return tr("No verdict: a run failed, or a figure is unknown, in {names}.", names=names)
        if self.verdict == "missed":
            return tr("Missed in {names}. The limits: {limits}.", names=names, limits=", ".join(parts))
        if limits:
            return tr("Passed: every run had {limits}.", limits=tr(" and ").join(parts))
        return tr("Every run was measured. No limit was given, so nothing was judged.")

    def print_results(self) -> None:
        """Print the table and the verdict."""
        sheet, cells = Sheet(), []
        for row in self.rows():
            names = [row.case.scenario.name, f"  {row.label}", *(f"  {remark}" for remark in row.remarks)]
            for number in range(max(len(names), len(row.lines))):
                line = row.lines[number] if number < len(row.lines) else ("",) * 4
                cells.append(["" if number else row.mark, names[number] if number < len(names) else "", *line])
        sheet.line()
        print_table(["", tr("Scenario"), tr("Client"), tr("Accepts writes"), tr("Outage"), tr("Lost commits")], cells)
        sheet.line()
        sheet.paragraph(self.verdict_text(), mark="", style="bold")
        sheet.line(tr("Recordings: {directory}", directory=LabPaths(self.topology.lab).recordings))

    def document(self) -> schemas.TrialJson:
        """Return the JSON document."""
        return {
            "verdict": self.verdict,
            "patroni": self.patroni.release,
            "lab": self.topology.lab,
            "limits": self.plan.limits,
            "fault_seconds": self.plan.fault_seconds,
            "settings": self.plan.layout.dynamic,
            "left_out": list(self.not_tried()),
            "runs": [_run_document(run, run.verdict(self.plan.limits)) for run in self.runs],
        }

    def write_page(self, path: Path) -> None:
        """Write the page. It has no command, file name, error or log, because those may hold a secret."""
        layout, rows = self.plan.layout, list(self.rows())
        configs = {tr("Dynamic configuration"): layout.dynamic} | {name: layout.local(name) for name in layout.members}
        template = environment(language(), "labhelpers.cli.trial").get_template("trial.html.j2")
        page = template.render(
            report=self,
            rows=rows,
            headline=description.headline(self.spec, self.settings),
            pictures=[row.shown.recording and _picture(row.shown.recording, number) for number, row in enumerate(rows)],
            applied={name: flattened(config) for name, config in configs.items()},
            date=datetime.now().astimezone().isoformat(),
            version=version("patroni-workshop"),
        )
        path.write_text(page, encoding="utf-8")


def _severity(run: Run, verdict: Verdict) -> tuple[int, bool, float]:
    return list(EXIT_STATUSES).index(verdict), run.misses_any_limit, run.built_in.outage_seconds or 0.0


def _label(case: Case, cases: Sequence[Case], runs: int) -> str:
    parts = [plural("{count} run", "{count} runs", runs)]
    if len({one.standbys for one in cases}) > 1:
        parts.append(tr("standby {names}", names=", ".join(case.standbys)))
    if len({one.faults for one in cases}) > 1:
        parts.append(tr("on {names}", names=", ".join(case.faults[0].nodes)))
    return ", ".join(parts)


def _remarks(runs: Sequence[Run]) -> Iterator[str]:
    if any(run.disagrees for run in runs):
        yield tr("≠ differs from the simulation")
    if any(run.is_busy for run in runs):
        yield tr("the machine was too busy")
    if failures := sum(bool(run.failure) for run in runs):
        yield plural("{count} run failed", "{count} runs failed", failures)


def _cells(clients: Sequence[Figures]) -> tuple[str, str]:
    """Return the outages and the lost commits of a client's runs, each as a range and the other outcomes."""
    words = {
        "writes": tr("unknown"),
        "waits": tr("still waiting at the end"),
        "exited": tr("exited"),
        "died": tr("died with its site"),
    }
    measured = [one for one in clients if one.state == "writes" and one.outage_seconds is not None]
    outages = _range([decimal(seconds) for seconds in sorted(one.outage_seconds or 0.0 for one in measured)], " s")
    outages += dict.fromkeys(words[one.state] for one in clients if one not in measured)
    counts = sorted(one.lost_commits for one in clients if one.lost_commits is not None)
    losses = _range(list(map(str, counts)), "") + ([tr("unknown")] if len(counts) < len(clients) else [])
    return ", ".join(outages), ", ".join(losses)


def _range(values: Sequence[str], unit: str) -> list[str]:
    return ["–".join(dict.fromkeys((values[0], values[-1]))) + unit] if values else []


def _run_document(run: Run, verdict: Verdict) -> schemas.TrialRunJson:
    clients = {"built-in": run.built_in, "program": run.program}
    return {
        "scenario": run.case.scenario.name,
        "standbys": list(run.case.standbys),
        "verdict": verdict,
        "writers": run.writers or UNKNOWN,
        "clients": {name: _client_document(figures) for name, figures in clients.items() if figures},
        "simulated": [outcome_document(effect) for effect in run.case.effects],
        "disagrees": run.disagrees,
        "busy": run.is_busy,
        "recording": str(run.recording) if run.recording else None,
        "failure": run.failure,
    }


def _client_document(figures: Figures) -> schemas.TrialClientJson:
    seconds = UNBOUNDED_SECONDS if figures.state == "waits" else figures.outage_seconds
    return {
        "state": figures.state,
        "outage_seconds": UNKNOWN if seconds is None else round(seconds, 3),
        "lost_commits": UNKNOWN if figures.lost_commits is None else figures.lost_commits,
    }


def _picture(path: Path, number: int) -> str:
    """Draw a recording as SVG, without the headline, which may quote a program's log."""
    from labhelpers.recording.archive import load_session
    from labhelpers.recording.charts.incident import incident_figure
    from labhelpers.recording.charts.svg import picture

    session = load_session(path)
    figure = incident_figure(session.recording, accounts=session.accounts, title="")
    return picture(json.loads(figure.to_json()), f"run-{number}")
