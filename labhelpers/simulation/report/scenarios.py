"""The scenarios that ``workshop simulate`` runs on a cluster: the lab's incidents, and failures that users report."""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Timing, race_backoff_seconds
from labhelpers.simulation import Fault
from labhelpers.simulation.aliases import Setup
from labhelpers.simulation.choices import setups_for
from labhelpers.simulation.incidents import NAMED_INCIDENTS, TargetKind
from labhelpers.simulation.model import STANDBY
from labhelpers.simulation.spec.cluster import ClusterSpec

SECONDS_BETWEEN = 10.0
"""The time between two losses: too short for the first lease to expire or for a new synchronous standby."""
BURST_SECONDS = 6.0
"""The time in which the fault ``write-wal`` writes about 100 MB of WAL."""
SLOW_STOP_SECONDS = 60.0
CUT_BEFORE_LOSS_SECONDS = 90.0
"""The time between a site's loss of its links and of its power: with the default timeouts, long enough for Patroni to
give up on a synchronous standby behind those links."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """A named sequence of faults.

    Attributes:
        name: The identifier, such as ``primary-frozen``.
        title: A short sentence that describes it.
        faults: The faults to inject. They name a replica by its role, ``STANDBY``.
        finds_limit: Whether the result is the longest duration of the faults that the leader survives, instead of
            their outcome.
        aliases: The names of the scenarios that are the same faults on this topology, and so have no row of their own.
        variants: The faults for every choice of the DCS's servers, if they affect only some. ``faults`` is the first.
        depends_on_pod: Whether a Pod's liveness probe and its Service decide the outcome, so that it is not simulated.
    """

    name: str
    title: str
    faults: tuple[Fault, ...]
    finds_limit: bool = False
    aliases: tuple[str, ...] = ()
    variants: tuple[tuple[Fault, ...], ...] = ()
    depends_on_pod: bool = False

    def setups(self, spec: ClusterSpec) -> list[Setup]:
        """Return a setup for each choice of a standby, a replica and a server that can make a difference."""
        return setups_for(spec.cluster, spec.leader, self.variants or [self.faults])

    def matches(self, pattern: str) -> bool:
        """Return whether its name or an alias matches a pattern.

        Args:
            pattern: A name, which may contain the shell's wildcards.
        """
        return any(fnmatchcase(name, pattern) for name in (self.name, *self.aliases))


def scenarios_for(spec: ClusterSpec) -> tuple[Scenario, ...]:
    """Return the scenarios that apply to a cluster, in the order of the report's rows."""
    leader, replicas = (spec.leader,), tuple(sorted(set(spec.cluster.members) - {spec.leader}))
    return (
        *_merged(_incidents(spec, {"leader": leader, "postgres": leader, "replica": (STANDBY,) if replicas else ()})),
        *_double_loss(spec, replicas),
        *_postgres_scenarios(leader),
        *(_replica_scenarios(leader, replicas, spec.cluster.settings) if replicas else ()),
        *_dcs_scenarios(spec),
        *_site_scenarios(spec),
        *_limits(spec),
    )


def scenario_named(spec: ClusterSpec, name: str) -> Scenario:
    """Return one of a cluster's scenarios by its name.

    Args:
        name: The scenario's name, such as ``primary-frozen``.

    Raises:
        UsageError: No scenario of that name applies to the cluster.
    """
    scenarios = {known: scenario for scenario in scenarios_for(spec) for known in (scenario.name, *scenario.aliases)}
    if name not in scenarios:
        message = tr(
            "There is no scenario {name!r} for this cluster. Choose from: {scenarios}.",
            name=name,
            scenarios=", ".join(scenarios),
        )
        raise UsageError(message + did_you_mean(name, scenarios))
    return scenarios[name]


def select_scenarios(spec: ClusterSpec, patterns: Sequence[str]) -> tuple[Scenario, ...]:
    """Return the scenarios that match any of the shell patterns, or all if there is no pattern.

    Raises:
        UsageError: A pattern matches no scenario.
    """
    scenarios = scenarios_for(spec)
    for pattern in patterns:
        if not any(scenario.matches(pattern) for scenario in scenarios):
            scenario_named(spec, pattern)  # raises the error that lists the names
    return tuple(scenario for scenario in scenarios if any(scenario.matches(pattern) for pattern in patterns or ["*"]))


def _merged(scenarios: Iterable[Scenario]) -> Iterator[Scenario]:
    """Of scenarios with the same faults, yield only the last, whose name describes the widest failure."""
    groups = defaultdict(list)
    for scenario in scenarios:
        [fault] = scenario.faults
        groups[fault.kind, frozenset(fault.nodes), fault.blocked_pairs].append(scenario)
    for *others, last in groups.values():
        yield replace(last, aliases=tuple(other.name for other in others))


def _incidents(spec: ClusterSpec, targets: Mapping[TargetKind, tuple[str, ...]]) -> Iterator[Scenario]:
    """Yield the named incidents for which ``targets`` has nodes."""
    members, etcd = tuple(spec.cluster.members), spec.cluster.etcd
    for name, incident in NAMED_INCIDENTS.items():
        if incident.scenario_title and (nodes := targets.get(incident.target)):
            fault = incident.fault(members, etcd, nodes)
            if incident.target.startswith("etcd-"):  # unlike in the lab, a member may share the machine
                fault = replace(fault, kind="freeze-dcs")
            if all(fault.groups):  # a partition needs another side
                title = incident.scenario_title.translate(dcs=spec.cluster.dcs.name)
                is_about_patroni = fault.kind in ("crash-patroni", "stop-patroni")
                yield Scenario(name, title, (fault,), depends_on_pod=is_about_patroni and spec.is_in_containers)


def _double_loss(spec: ClusterSpec, replicas: tuple[str, ...]) -> Iterator[Scenario]:
    if len(replicas) > 1:
        losses = Fault("power-cut", (STANDBY,), at=-SECONDS_BETWEEN), Fault("power-cut", (spec.leader,))
        title = tr("A replica loses its power, and the leader {seconds:g} s later.", seconds=SECONDS_BETWEEN)
        yield Scenario("replica-then-primary", title, losses)


def _postgres_scenarios(leader: tuple[str]) -> Iterator[Scenario]:
    crash = Fault("crash-postgres", leader)
    title = tr("The leader's PostgreSQL crashes, and cannot start again.")
    yield Scenario("postgres-cannot-start", title, (Fault("fail-start", leader), crash))
    title = tr("The leader's PostgreSQL crashes, and its recovery does not end.")
    yield Scenario("postgres-start-hangs", title, (Fault("hang-start", leader), crash))


def _replica_scenarios(
    leader: tuple[str], replicas: tuple[str, ...], settings: Mapping[str, Any]
) -> Iterator[Scenario]:
    """Yield the scenarios in which a replica has to take over."""
    timing = Timing.from_config(settings)
    switchover, power_cut = Fault("switchover", (STANDBY,)), Fault("power-cut", leader)
    yield Scenario("switchover", tr("An operator requests a switchover."), (switchover,))
    title = tr("A switchover, in which PostgreSQL takes {seconds:g} s to stop.", seconds=SLOW_STOP_SECONDS)
    yield Scenario("switchover-slow-stop", title, (Fault("hang-stop", leader, until=SLOW_STOP_SECONDS), switchover))
    title = tr("The leader loses its power, and returns after the failover.")
    returns_at = timing.taken_over_seconds + race_backoff_seconds(settings)
    yield Scenario("primary-returns", title, (replace(power_cut, until=returns_at),))
    # The replicas compare themselves with the position that the leader has published in its last HA loop cycle.
    burst_end = -timing.loop_wait_seconds - 1
    burst = Fault("write-wal", leader, at=burst_end - BURST_SECONDS, until=burst_end)
    title = tr("The leader loses its power while the replicas have yet to receive 100 MB of WAL.")
    yield Scenario("replicas-lagging", title, (Fault("slow-link", replicas, at=burst.at), burst, power_cut))
    title = tr("The leader loses its power while the replicas replay 100 MB of WAL at 1 MB/s.")
    yield Scenario("replay-lagging", title, (Fault("slow-replay", replicas, at=burst.at), burst, power_cut))


def _dcs_scenarios(spec: ClusterSpec) -> Iterator[Scenario]:
    """Yield the scenarios in which only the DCS fails, and the loss of its machines if members share them."""
    cluster = spec.cluster
    servers = cluster.etcd
    majorities = _majorities(servers)
    targets: Mapping[TargetKind, tuple[str, ...]] = {
        "etcd-follower": servers[:1],
        "etcd-majority": majorities[0],
        "etcd-all": servers,
    }
    for scenario in _merged(_incidents(spec, targets)):
        [fault] = scenario.faults
        variants = tuple((replace(fault, nodes=nodes),) for nodes in itertools.combinations(servers, len(fault.nodes)))
        yield replace(scenario, variants=variants)
    if variants := tuple((Fault("power-cut", nodes),) for nodes in majorities if set(nodes) & set(cluster.members)):
        title = tr("A power cut stops the majority of {dcs}, and the members on those machines.", dcs=cluster.dcs.name)
        yield Scenario("machine-majority-lost", title, variants[0], variants=variants)
    if cluster.dcs.kind == "etcd":
        yield Scenario("dcs-no-leader", tr("etcd answers every request with “no leader”."), (Fault("leaderless-etcd"),))


def _majorities(servers: Sequence[str]) -> list[tuple[str, ...]]:
    """Return each smallest set of servers without which the others have no quorum."""
    return list(itertools.combinations(servers, len(servers) - len(servers) // 2))


def _limits(spec: ClusterSpec) -> Iterator[Scenario]:
    """Yield the faults whose longest survivable duration is searched."""
    cluster, leader = spec.cluster, (spec.leader,)
    title = tr("The longest freeze of {dcs}, or of its majority, without a demotion.", dcs=cluster.dcs.name)
    # A server that survives answers with errors, which can demote the leader sooner than silence does.
    variants = tuple((Fault("freeze-dcs", nodes),) for nodes in (cluster.etcd, *_majorities(cluster.etcd)))
    yield Scenario("longest-dcs-outage", title, variants[0], finds_limit=True, variants=variants)
    title = tr("The longest freeze of the leader's machine without a demotion.")
    yield Scenario("longest-leader-stall", title, (Fault("freeze", leader),), finds_limit=True)
    if others := tuple(name for name in cluster.machines if name != spec.leader):
        title = tr("The longest network partition of the leader without a demotion.")
        yield Scenario("longest-partition", title, (Fault("partition", groups=(leader, others)),), finds_limit=True)


def _site_scenarios(spec: ClusterSpec) -> Iterator[Scenario]:
    sites = spec.sites
    for name, machines in sites.items():
        title = tr("{site} loses its power.", site=name)
        yield Scenario(f"site-{name}-lost", title, (Fault("power-cut", machines),))
    for (site, site_machines), (other_site, other_machines) in itertools.combinations(sites.items(), 2):
        partition = Fault("partition", groups=(site_machines, other_machines))
        title = tr("A network partition separates {site} from {other_site}.", site=site, other_site=other_site)
        yield Scenario(f"site-{site}-cut-from-{other_site}", title, (partition,))
    if len(sites) > 2:
        for name, site_machines in sites.items():
            rest = tuple(machine for machine in spec.cluster.machines if machine not in site_machines)
            partition = Fault("partition", groups=(site_machines, rest))
            yield Scenario(f"site-{name}-isolated", tr("A network partition isolates {site}.", site=name), (partition,))
    yield from _loss_after_cut(spec)


def _loss_after_cut(spec: ClusterSpec) -> Iterator[Scenario]:
    """Yield the loss of the leader's site after that of its links. A witness stays in reach, as the worse case."""
    members = set(spec.cluster.members)
    for name, machines in spec.sites.items():
        others = tuple(node for site in spec.sites.values() if site != machines and members & {*site} for node in site)
        if spec.leader in machines and others:
            title = tr(
                "{site} loses its links to the other sites with members, and its power {seconds:g} s later.",
                site=name,
                seconds=CUT_BEFORE_LOSS_SECONDS,
            )
            partition = Fault("partition", groups=(machines, others))
            power_cut = Fault("power-cut", machines, at=CUT_BEFORE_LOSS_SECONDS)
            yield Scenario(f"site-{name}-lost-after-cut", title, (partition, power_cut))
