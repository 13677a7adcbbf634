"""A simulated cluster with a button for each of the main incidents. It needs no lab.

Each click simulates a healthy cluster from the start, with the same seed and at the same point of the HA loop, so two
charts differ only by the incident and the settings.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import ipywidgets as w
from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.patroni.settings import TIMES, Timing
from labhelpers.jupyter.widgets.display import NotebookCanvas, draw_widget, markup
from labhelpers.recording.charts.data import chart_data_of
from labhelpers.recording.charts.embedding import show_frozen
from labhelpers.recording.charts.headline import Headline, final_headline
from labhelpers.recording.charts.incident import STATIC_SIZE, Size
from labhelpers.recording.charts.svg import WIDTH
from labhelpers.recording.charts.widget import ChartWidget, Drawing
from labhelpers.recording.simulated import recording_of, simulated_figure
from labhelpers.simulation import Fault, InitialState, SimulatedCluster, simulate
from labhelpers.simulation.model import STANDBY
from labhelpers.simulation.report.scenarios import Scenario, scenario_named
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.trace import WATCHDOG_RESET

MEMBERS = ("pg-1", "pg-2", "pg-3")
LEADER = MEMBERS[0]
AFTER_LEASE_SECONDS = 25
"""A run lasts this much longer than ``ttl``, which leaves time for a promotion and for the replicas to follow."""
SINCE_RENEWAL_SECONDS = 0.5
"""Each fault comes this long after the leader has renewed its lease, so a failover takes nearly its longest."""
CHART_PIXELS = 340
"""Low enough for the controls, the chart and the first decisions to fit on a laptop's screen."""
_NOT_DECISIONS = ("no action", "Got response", "Request failed", "pg_controldata")


@dataclass(frozen=True, slots=True)
class Choices:
    """The values of the controls."""

    ttl: int = TIMES["ttl"]
    synchronous_mode: bool = False
    failsafe_mode: bool = False
    watchdog: bool = False

    @property
    def cluster(self) -> SimulatedCluster:
        """The cluster with these settings, and Patroni's defaults for the others."""
        return SimulatedCluster(
            {member: {} for member in MEMBERS},
            settings={"ttl": self.ttl, "synchronous_mode": self.synchronous_mode, "failsafe_mode": self.failsafe_mode},
            watchdogs=frozenset(MEMBERS if self.watchdog else ()),
        )


def incidents() -> dict[str, Scenario]:
    """Return the scenarios by the label of their button."""
    named = partial(scenario_named, ClusterSpec(Choices().cluster, LEADER))
    lag = Fault("slow-link", (STANDBY,), until=20), Fault("write-wal", (LEADER,), until=10)
    return {
        tr("Power cut"): named("primary-power-cut"),
        tr("PostgreSQL crash"): named("postgres-crash"),
        tr("Frozen Patroni"): named("patroni-frozen"),
        tr("Network partition"): named("primary-isolated"),
        tr("etcd outage"): named("dcs-lost"),
        tr("Frozen replica"): named("replica-frozen"),
        tr("Replication lag"): Scenario("slow-link", tr("During a bulk load, a replica's link is slow for 20 s."), lag),
        tr("Switchover"): named("switchover"),
    }


class Run:
    """One simulated run, with its chart and Patroni's decisions."""

    def __init__(self, scenario: Scenario, choices: Choices) -> None:
        cluster, seconds = choices.cluster, choices.ttl + AFTER_LEASE_SECONDS
        state = InitialState(LEADER, since_renewal_seconds=SINCE_RENEWAL_SECONDS)
        self._trace = simulate(cluster, scenario.faults, state, watch_seconds=seconds)
        self._needs_failsafe = choices.failsafe_mode and any(fault.kind == "freeze-dcs" for fault in scenario.faults)
        self._timing = Timing.from_config(cluster.settings)
        self._chart_data = chart_data_of(recording_of(cluster, scenario, self._trace, end=seconds))

    @property
    def headline(self) -> Headline:
        """What happened, and the timing in force: Patroni shortens the other two settings to fit a low ``ttl``."""
        label, timing = tr("Simulated:"), self._timing
        settings = (
            f"ttl {timing.ttl_seconds:g}, loop_wait {timing.loop_wait_seconds:g}, "
            f"retry_timeout {timing.retry_timeout_seconds:g}."
        )
        if not self._trace.faults:
            return Headline((label, tr("a healthy cluster. Click an incident.")), (settings,))
        headline = final_headline(self._chart_data)
        if self._trace.outcome.kind == "both":
            headline = Headline((tr("a split brain. Two nodes accept writes until an operator intervenes."),))
        details = list(headline.details)
        if self._trace.outcome.clients_hang:
            text = tr("Clients that reach {leader} cannot write until an operator intervenes.", leader=LEADER)
            headline = Headline((headline.findings[0], text))
            details = [tr("{leader} stayed a primary, but its commits waited for a standby.", leader=LEADER)]
        if self._trace.has_watchdog_reset and self._needs_failsafe:
            details.insert(0, tr("The watchdog reset {leader} before failsafe mode could begin.", leader=LEADER))
        elif self._trace.has_watchdog_reset:
            details.insert(0, tr("The watchdog reset {leader}.", leader=LEADER))
        if self._trace.outcome.lost:
            details.append(tr("The new leader lacks acknowledged commits."))
        return Headline((label, *headline.findings), (*details, settings))

    def figure(self, size: Size) -> dict[str, Any]:
        """Lay out the chart, as Plotly's ``data`` and ``layout``."""
        return simulated_figure(self._chart_data, self.headline, size)

    def decisions(self) -> list[tuple[str, str, str]]:
        """Return the time, the member and the message of each decision other than "no action", without repetitions."""
        trace = self._trace
        lines = {*trace.decisions, *trace.deciding_lines}
        first_times: dict[tuple[str, str], float] = {}
        for line in trace.log:
            if line in lines and not line.text.startswith(_NOT_DECISIONS):
                text = tr("(the watchdog resets the machine)") if line.text == WATCHDOG_RESET else line.text
                first_times.setdefault((line.member, text), line.at)
        return [(in_seconds(at), member, text) for (member, text), at in first_times.items()]

    def decisions_html(self) -> Markup:
        """Render the decisions below their heading."""
        cell = "padding:0 12px 0 0;border:none;vertical-align:top;line-height:1.5"
        row = (
            '<tr><td style="{cell};text-align:right;white-space:nowrap;{MUTED}">{}</td>'
            '<td style="{cell};white-space:nowrap">{}</td><td style="{cell};text-align:left;{MONO}">{}</td></tr>'
        )
        rows = Markup().join(markup(row, *decision, cell=cell) for decision in self.decisions())
        body = markup('<table style="margin:0">{}</table>', rows) if rows else tr("Patroni takes no action.")
        return markup("<div><b>{}</b></div>{}", tr("Patroni's decisions"), body)


class Simulator:
    """The buttons, the controls and the result. A change of a control repeats the latest incident.

    Attributes:
        buttons: The incidents' buttons, by label.
        controls: The control of each field of ``Choices``.
        drawing: The chart's figure.
        decisions: The list of Patroni's decisions.
        widget: All of them together.
    """

    def __init__(self) -> None:
        self._scenario, self._choices = Scenario("healthy", "", ()), Choices()
        self._run = Run(self._scenario, self._choices)
        self.drawing = Drawing(self._run.figure(Size(WIDTH, CHART_PIXELS)))
        self.drawing.observe(lambda _: self._draw(), "size")
        self.decisions = w.HTML(self._run.decisions_html())

        self.buttons = {}
        for label, scenario in incidents().items():
            self.buttons[label] = w.Button(description=label, tooltip=scenario.title, layout={"width": "auto"})
            self.buttons[label].on_click(partial(self._inject, scenario))

        checkbox = partial(w.Checkbox, indent=False, layout={"width": "auto", "margin": "2px 16px 2px 2px"})
        slider = partial(w.IntSlider, continuous_update=False, style={"description_width": "initial"})
        self.controls = {
            "ttl": slider(self._choices.ttl, min=20, max=60, step=5, description="ttl (s)", layout={"width": "18em"}),
            **{name: checkbox(description=name) for name in ("synchronous_mode", "failsafe_mode", "watchdog")},
        }
        for name, control in self.controls.items():
            control.observe(partial(self._configure, name), "value")

        columns = {"grid_template_columns": "repeat(auto-fill, minmax(max(12em, 24%), 1fr))"}
        buttons = w.GridBox(list(self.buttons.values()), layout=columns)
        controls = w.HBox(list(self.controls.values()), layout={"flex_flow": "row wrap"})
        self.widget = w.VBox([buttons, controls, ChartWidget(self.drawing), self.decisions])

    def _inject(self, scenario: Scenario, clicked: w.Button) -> None:
        self._scenario = scenario
        for button in self.buttons.values():
            button.button_style = "primary" if button is clicked else ""
        self._simulate()

    def _configure(self, name: str, change: dict[str, Any]) -> None:
        self._choices = replace(self._choices, **{name: change["new"]})
        self._simulate()

    def _simulate(self) -> None:
        self._run = Run(self._scenario, self._choices)
        self._draw()
        self.decisions.value = self._run.decisions_html()

    def _draw(self) -> None:
        width = self.drawing.size[0] if self.drawing.size else WIDTH
        self.drawing.show(self._run.figure(Size(width, CHART_PIXELS)))


def show() -> None:
    """Show the simulated cluster. A batch shows the chart of a power cut instead, and a saved notebook its summary."""
    example = Run(incidents()[tr("Power cut")], Choices())
    html, text = example.decisions_html(), "\n".join(map("  ".join, example.decisions()))
    if in_batch():
        from plotly.graph_objects import Figure

        show_frozen(Figure(example.figure(STATIC_SIZE)), str(example.headline))
        NotebookCanvas().draw(html, text)
    else:
        summary = markup("<p>{}</p>", example.headline)
        draw_widget(NotebookCanvas(), Simulator().widget, summary + html, f"{example.headline}\n{text}")
