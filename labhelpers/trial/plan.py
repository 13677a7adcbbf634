"""Decides what a trial puts on the lab and plays there, and refuses what the lab cannot do."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Timing, race_backoff_seconds
from labhelpers.common.suggested_commands import program
from labhelpers.incidents.strength import ROUND_TRIP
from labhelpers.lab.nodes.topology import Topology
from labhelpers.lifecycle.sites import is_site_name
from labhelpers.simulation.aliases import Setup
from labhelpers.simulation.model import MACHINE_LOSSES, Fault
from labhelpers.simulation.outcomes import OutcomeSummary
from labhelpers.simulation.prediction import UNNOTICED_SECONDS
from labhelpers.simulation.report.pool import Simulator
from labhelpers.simulation.report.results import ScenarioResult
from labhelpers.simulation.report.scenarios import Scenario, scenarios_for, select_scenarios
from labhelpers.simulation.spec.cluster import ClusterSpec
from labhelpers.simulation.trace import Trace
from labhelpers.trial import settings

DEFAULT_SCENARIOS = ("switchover", "primary-power-cut", "primary-frozen", "primary-isolated", "etcd-node-lost")
PLAYABLE = (
    *MACHINE_LOSSES, "crash-postgres", "hang-postgres", "crash-patroni", "stop-patroni", "slow-link", "write-wal",
    "partition", "switchover", "freeze-dcs",
)  # fmt: skip
MARGIN_SECONDS = 20
"""A fault lasts this much longer than its expected effect, so that a slower reality is still measured."""
AFTER_SECONDS = 8.0
"""The time for which clients that have resumed are watched. A program's idle workers show within it."""
SETUP_SECONDS, BETWEEN_SECONDS = 45.0, 15.0
"""For the estimate: creating the cluster, and restoring it before a run."""


@dataclass(frozen=True, slots=True)
class Layout:
    """A user's cluster on the lab's nodes.

    Attributes:
        spec: The cluster, with the user's names.
        members: The lab's node of each member.
        etcd: The lab's node of each etcd server. One on a member's machine has that member's name.
        sites: The lab's name of each site: the user's, unless the lab does not accept one of those.
    """

    spec: ClusterSpec
    members: Mapping[str, str]
    etcd: Mapping[str, str]
    sites: Mapping[str, str]

    @classmethod
    def of(cls, spec: ClusterSpec, topology: Topology) -> Layout:
        """Place a cluster on a lab, which need not exist. Its ``spec`` is no longer paused.

        Raises:
            UsageError: The cluster does not fit the lab, or has another DCS than etcd.
        """
        cluster = spec.cluster
        if cluster.dcs.kind != "etcd":
            message = tr(
                "This cluster uses {dcs}, and the lab has only etcd. To try the same settings with etcd, add --dcs "
                "etcd.",
                dcs=cluster.dcs.name,
            )
            raise UsageError(message)
        if not 2 <= len(cluster.members) <= len(topology.postgres) or len(cluster.etcd) != len(topology.etcd):
            message = tr(
                "The lab takes two or three members and three etcd servers, and this cluster has {members} and "
                "{servers}. Use {program} simulate for that.",
                members=len(cluster.members),
                servers=len(cluster.etcd),
                program=program(),
            )
            raise UsageError(message)
        unpaused = replace(cluster, settings={key: value for key, value in cluster.settings.items() if key != "pause"})
        sites = spec.sites if len(spec.sites) > 1 else {}
        keeps_names = all(is_site_name(name, topology) for name in sites)
        return cls(
            replace(spec, cluster=unpaused, sites=sites),
            dict(zip(cluster.members, topology.postgres, strict=False)),
            dict(zip(cluster.etcd, topology.etcd, strict=True)),
            {name: name if keeps_names else f"site-{number}" for number, name in enumerate(sites, start=1)},
        )

    @property
    def dynamic(self) -> dict[str, Any]:
        """The dynamic configuration for the lab."""
        return settings.for_lab(self.spec.cluster.settings, self.members)

    def local(self, member: str) -> dict[str, Any]:
        """Return what a member's file adds to the lab's. Its watchdog has no device yet."""
        config = self.spec.cluster.members[member]
        # Without whole sites, only their equality matters to Patroni.
        names = [other.get("site") for other in self.spec.cluster.members.values()]
        site = config.get("site") and self.sites.get(config["site"], f"site-{names.index(config['site']) + 1}")
        return settings.for_lab(config, self.members) | ({"site": site} if site else {})

    def nodes(self, machines: Sequence[str]) -> tuple[str, ...]:
        """Return the lab's nodes that these machines consist of."""
        return tuple(nodes[name] for name in machines for nodes in (self.members, self.etcd) if name in nodes)

    def on_lab(self, fault: Fault) -> Fault:
        """Return a fault with the lab's names. An etcd server fails with the member's machine that it shares."""
        if fault.kind == "freeze-dcs":
            return replace(fault, kind="freeze", nodes=tuple(self.etcd[name] for name in fault.nodes))
        if fault.kind in ("freeze", "power-cut", "partition"):
            return replace(fault, nodes=self.nodes(fault.nodes), groups=tuple(map(self.nodes, fault.groups)))
        return replace(fault, nodes=tuple(self.members[name] for name in fault.nodes))


def _is_playable(scenario: Scenario) -> bool:
    """Return whether the lab has all faults of a scenario."""
    return not scenario.finds_limit and all(fault.kind in PLAYABLE for fault in scenario.faults)


def choose_scenarios(spec: ClusterSpec, patterns: Sequence[str]) -> tuple[Scenario, ...]:
    """Return the playable scenarios that match the shell patterns, or the default ones.

    Raises:
        UsageError: A pattern matches no scenario, or only ones that the lab lacks.
    """
    for pattern in patterns:
        if not any(map(_is_playable, matches := select_scenarios(spec, [pattern]))):
            message = tr(
                "The lab cannot play {scenarios}. Use {program} simulate for that.",
                scenarios=", ".join(scenario.name for scenario in matches),
                program=program(),
            )
            raise UsageError(message)
    if patterns:
        return tuple(filter(_is_playable, select_scenarios(spec, patterns)))
    names = {*DEFAULT_SCENARIOS, *(f"site-{site}-lost" for site in spec.sites)}
    return tuple(scenario for scenario in scenarios_for(spec) if names & {scenario.name, *scenario.aliases})


@dataclass(frozen=True, slots=True)
class Case:
    """A scenario with its choices made: one row of the table. Names are the user's.

    Attributes:
        faults: The faults, each with its nodes.
        standbys: The synchronous standbys before the faults.
        etcd_leader: etcd's leader before the faults.
        effects: The simulated outcomes that these choices can have, the worst first.
    """

    scenario: Scenario
    faults: tuple[Fault, ...]
    standbys: tuple[str, ...]
    etcd_leader: str
    effects: tuple[OutcomeSummary, ...]

    @property
    def lost_site(self) -> tuple[str, ...]:
        """The machines of the site whose power the scenario cuts, if any."""
        cuts = (fault.nodes for fault in self.faults if fault.kind == "power-cut")
        return next(cuts, ()) if self.scenario.name.startswith("site-") else ()


def cases_of(scenario: Scenario, simulated: Sequence[tuple[Setup, Trace]]) -> list[Case]:
    """Return a case for each choice of the standbys and of the nodes that fail, the worst in the simulation first."""
    effects = ScenarioResult.of(scenario, [trace for _, trace in simulated]).effects
    groups = defaultdict(list)
    for setup, trace in sorted(simulated, key=lambda run: _harm(run[1]), reverse=True):
        groups[trace.faults, trace.standbys].append((setup.state.etcd_leader, trace.outcome.kind))
    return [
        Case(scenario, *choices, runs[0][0], tuple(one for one in effects if one.kind in {kind for _, kind in runs}))
        for choices, runs in groups.items()
    ]


def _harm(trace: Trace) -> tuple[bool, bool, int, float]:
    outcome = trace.outcome
    is_split = outcome.two_writers_seconds >= UNNOTICED_SECONDS
    return is_split, outcome.outage_seconds is None, outcome.lost or 0, outcome.outage_seconds or 0.0


@dataclass(frozen=True, slots=True)
class Limits:
    """What a run must keep to. None is no limit.

    Attributes:
        outage_seconds: The longest outage.
        lost_commits: The most lost commits of a client.
    """

    outage_seconds: float | None = None
    lost_commits: int | None = None

    def __bool__(self) -> bool:
        return self.outage_seconds is not None or self.lost_commits is not None


@dataclass(frozen=True, slots=True)
class Plan:
    """A whole trial.

    Attributes:
        cases: The cases of each scenario, the worst first.
        runs: The number of runs of each scenario.
        round_trip_ms: The round trip between any two sites.
        program_site: The site of the user's program; None if it is near all nodes, or there is none.
    """

    layout: Layout
    cases: Sequence[Sequence[Case]]
    runs: int = 1
    limits: Limits = Limits()
    round_trip_ms: float = 0.0
    program_site: str | None = None

    @property
    def timing(self) -> Timing:
        """The cluster's ``ttl``, ``loop_wait`` and ``retry_timeout``."""
        return Timing.from_config(self.layout.dynamic)

    def schedule(self) -> Iterator[tuple[Case, float]]:
        """Yield each run's case, and the seconds from a renewal of the leader's lease to its first fault.

        A case's first run has no such delay, which makes a failover nearly its longest.
        """
        for cases in self.cases:
            turns = math.ceil(self.runs / len(cases))
            for number in range(self.runs):
                yield cases[number % len(cases)], number // len(cases) / turns * self.timing.loop_wait_seconds

    @property
    def quiet_seconds(self) -> float:
        """The time after a fault by which a leader that still writes has survived it."""
        return self.timing.taken_over_seconds + race_backoff_seconds(self.layout.dynamic)

    @property
    def fault_seconds(self) -> int:
        """The time after which the last fault of a run is undone."""
        outages = (effect.outage[1] for case, _ in self.schedule() for effect in case.effects if effect.outage)
        return 10 * math.ceil(
            (max(self.quiet_seconds, self.limits.outage_seconds or 0, *outages) + MARGIN_SECONDS) / 10
        )

    @property
    def expected_seconds(self) -> float:
        """The trial's duration on an idle machine with the lab built, if the runs end as simulated."""
        return SETUP_SECONDS + sum(self._expected_seconds(case) + delay for case, delay in self.schedule())

    def _expected_seconds(self, case: Case) -> float:
        effect = case.effects[0]
        moments = [moment for fault in case.faults for moment in (fault.at, fault.until or 0.0)]
        if effect.outage is None:
            watched = self.fault_seconds + self.timing.ttl_seconds
        else:
            watched = max(effect.outage[1] + AFTER_SECONDS, 0 if effect.kind == "another" else self.quiet_seconds)
        return BETWEEN_SECONDS + self.timing.loop_wait_seconds + max(moments) - min(moments) + watched

    def surviving_site(self, case: Case) -> str | None:
        """Return the built-in client's site if the program dies with its own, preferably one that has a member."""
        sites = self.layout.spec.sites
        if self.program_site is None or set(sites[self.program_site]) != set(case.lost_site):
            return None
        others = (site for site in sites if site != self.program_site)
        return min(others, key=lambda site: self.layout.members.keys().isdisjoint(sites[site]))


def make_plan(
    layout: Layout,
    patterns: Sequence[str],
    simulator: Simulator,
    runs: int = 1,
    limits: Limits = Limits(),
    round_trip_ms: float | None = None,
    program_site: str | None = None,
) -> Plan:
    """Choose the scenarios, and simulate them to find their worst cases.

    Raises:
        UsageError: A scenario cannot be played, or the round trip or the program's site does not fit the sites.
        LabError: A simulation has failed.
    """
    spec = layout.spec
    if not spec.sites and (round_trip_ms is not None or program_site is not None):
        raise UsageError(tr("--round-trip-ms and --program-site need at least two sites. Give them with --site."))
    if program_site not in (None, *spec.sites):
        message = tr("There is no site {name!r}. Choose from: {sites}.", name=program_site, sites=", ".join(spec.sites))
        raise UsageError(message)
    milliseconds = ROUND_TRIP.checked(round_trip_ms or 0, "--round-trip-ms")
    cases = [cases_of(scenario, simulator.runs(spec, scenario)) for scenario in choose_scenarios(spec, patterns)]
    return Plan(layout, cases, runs, limits, milliseconds, program_site)
