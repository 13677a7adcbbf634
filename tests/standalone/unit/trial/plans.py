"""Builds plans and runs without a simulation or a lab."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from labhelpers.lab.nodes.topology import load_topology
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.report.scenarios import scenario_named
from labhelpers.simulation.spec.cluster import describe
from labhelpers.simulation.spec.options import ClusterOptions
from labhelpers.trial.plan import Case, Layout

SITES: dict[str, Any] = {
    "dcs_nodes": ("e1", "e2", "e3"),
    "sites": {"C": ("e3",), "A": ("db1", "db2", "e1"), "B": ("db3", "e2")},
}
FAILOVER = OutcomeSummary("another", 1.0, ("db2",), (23, 33), None, 0.0, 0.0)
NOBODY = OutcomeSummary("nobody", 1.0, (), None, None, None, 0.0)


def layout_of(folder: Path, local: dict[str, Any] | None = None, dynamic: Any = None, **options: Any) -> Layout:
    config = {"scope": "shop", "name": "db1", "bootstrap": {"dcs": dynamic or {"ttl": 30}}, **(local or {})}
    (folder / "db1.yml").write_text(json.dumps(config))
    return Layout.of(describe([str(folder / "db1.yml")], ClusterOptions(**options)), load_topology("test-try"))


def case_of(layout: Layout, name: str, effect: OutcomeSummary = FAILOVER, *standbys: str) -> Case:
    scenario = scenario_named(layout.spec, name)
    return Case(scenario, scenario.faults, standbys, "e1", (effect,))
