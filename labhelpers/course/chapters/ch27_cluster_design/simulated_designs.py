"""Simulates designs of a cluster, and tabulates the results under the scenario names of ``workshop simulate``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Timing
from labhelpers.simulation.choices import spread
from labhelpers.simulation.engine.world_cache import WorldCache
from labhelpers.simulation.model import DcsKind, DcsSettings, SimulatedCluster
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.report import formatting
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import scenario_named
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.tolerance import survival_limit

if TYPE_CHECKING:
    from labhelpers.recording.text_table import TextTable

LEADER = "pg-1"
RUNS = 8
"""As for the table of ``workshop simulate``."""
LIMITS = ("longest-dcs-outage", "longest-leader-stall", "longest-partition")


@dataclass(frozen=True, slots=True)
class Design:
    """The placement and the settings of a cluster whose leader is pg-1.

    Attributes:
        sites: The machines of each site, separated by spaces. Those named ``pg-…`` are PostgreSQL nodes, and the others
            are the DCS's servers. If there is no other, the DCS runs on the PostgreSQL nodes.
        settings: The dynamic configuration.
        dcs: The kind of DCS.
    """

    sites: Mapping[str, str]
    settings: Mapping[str, Any] = field(default_factory=dict)
    dcs: DcsKind = "etcd"

    def with_settings(self, **settings: Any) -> Design:
        """Return a copy with a changed dynamic configuration.

        Args:
            **settings: The settings to add or replace.
        """
        return replace(self, settings={**self.settings, **settings})

    def simulate(self, scenario: str) -> ScenarioResult:
        """Return the outcomes of several runs of a scenario.

        Args:
            scenario: The scenario's name, such as ``site-paris-lost``.
        """
        spec = self._spec()
        named = scenario_named(spec, scenario)
        runs = spread(named.setups(spec), range(RUNS))
        return ScenarioResult.of(named, [setup.simulate(seed) for setup, seed in runs])

    def writer(self, scenario: str) -> str:
        """Return the members that accept writes at the end of any run, separated by spaces, or else ``–``.

        Args:
            scenario: The scenario's name.
        """
        return " ".join(sorted({name for run in self.simulate(scenario).outcomes for name in run.writers})) or "–"

    def survives(self, scenario: str) -> int:
        """Return for how many seconds a fault may last without a demotion of the leader in any run.

        Args:
            scenario: One of ``LIMITS``.
        """
        spec, timing = self._spec(), Timing.from_config(self.settings)
        setups = scenario_named(spec, scenario).setups(spec)
        return survival_limit(setups, range(RUNS), timing, WorldCache())[0].seconds

    def _spec(self) -> ClusterSpec:
        sites = {site: tuple(machines.split()) for site, machines in self.sites.items()}
        names = sorted(name for machines in sites.values() for name in machines)
        members: dict[str, dict[str, Any]] = {name: {} for name in names if name.startswith("pg-")}
        servers = tuple(name for name in names if name not in members) or tuple(members)
        return ClusterSpec(
            SimulatedCluster(members, servers, self.settings, dcs=DcsSettings(self.dcs)), LEADER, sites=sites
        )


def outcome_table(designs: Mapping[str, Design], *scenarios: str) -> TextTable:
    """Tabulate who accepts writes after each scenario, the outage and the lost commits.

    Args:
        designs: The designs, by the label of their rows.
        *scenarios: The names of the scenarios.

    Returns:
        A table with a row for each design, scenario and kind of outcome.
    """
    rows = []
    for label, design in designs.items():
        for scenario in scenarios:
            result = design.simulate(scenario)
            rows += [
                {
                    tr("Simulated design"): label,
                    tr("Scenario"): scenario,
                    tr("Accepts writes"): _writers(effect) + formatting.share_text(effect, result),
                    tr("Outage"): formatting.outage_text(effect),
                    tr("Lost commits"): formatting.loss_text(effect) or "–",
                }
                for effect in result.effects
            ]
    return _table(rows)


def tolerance_table(designs: Mapping[str, Design]) -> TextTable:
    """Tabulate the outage after a power cut of the leader, beside the longest faults that the leader survives.

    Args:
        designs: The designs, by the label of their rows.

    Returns:
        A table with a row for each design.
    """
    rows = []
    for label, design in designs.items():
        outages = ", ".join(map(formatting.outage_text, design.simulate("primary-power-cut").effects))
        limits = {scenario: f"{design.survives(scenario)} s" for scenario in LIMITS}
        rows.append({tr("Simulated design"): label, "primary-power-cut": outages, **limits})
    return _table(rows)


def _writers(effect: OutcomeSummary) -> str:
    """Name the members that accept writes, since their names tell their sites."""
    if effect.writers and effect.kind != "both":
        return tr(" or ").join(sorted(effect.writers))
    return formatting.who_writes(effect)


def _table(rows: list[dict[str, str]]) -> TextTable:
    from labhelpers.recording.text_table import TextTable  # imports pandas, which the tasks do not need

    return TextTable(rows)
