"""The scenarios that ``workshop simulate`` runs on a cluster: named incidents, a double loss, and losses of sites."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.simulation import Fault
from labhelpers.simulation.named_incidents import NAMED_INCIDENTS, TargetKind
from labhelpers.simulation.report.cluster_spec import ClusterSpec

SECONDS_BETWEEN = 10.0
"""The time between two losses: too short for the first lease to expire or for a new synchronous standby."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """A named sequence of faults.

    Attributes:
        name: The identifier, such as ``primary-frozen``.
        title: A short sentence that describes it.
        faults: The faults to inject.
    """

    name: str
    title: str
    faults: tuple[Fault, ...]


def scenarios_for(spec: ClusterSpec) -> tuple[Scenario, ...]:
    """Return the scenarios that apply to a cluster, in the order of the report's rows.

    Args:
        spec: The cluster, with its leader and its sites.
    """
    replicas = tuple(name for name in spec.cluster.members if name != spec.leader)
    members = _incidents(spec, {"leader": (spec.leader,), "postgres": (spec.leader,), "replica": replicas[:1]})
    return (*members, *_double_loss(spec, replicas), *_incidents(spec, _etcd_targets(spec)), *_site_scenarios(spec))


def scenario_named(spec: ClusterSpec, name: str) -> Scenario:
    """Return one of a cluster's scenarios by its name.

    Args:
        spec: The cluster, with its leader and its sites.
        name: The scenario's name, such as ``primary-frozen``.

    Raises:
        UsageError: No scenario of that name applies to the cluster.
    """
    scenarios = {scenario.name: scenario for scenario in scenarios_for(spec)}
    if name not in scenarios:
        message = tr("This cluster has no fault {name!r}. They are: {listed}.", name=name, listed=", ".join(scenarios))
        raise UsageError(message + did_you_mean(name, scenarios))
    return scenarios[name]


def _incidents(spec: ClusterSpec, targets: Mapping[TargetKind, tuple[str, ...]]) -> Iterator[Scenario]:
    """Yield the named incidents for which ``targets`` has nodes."""
    members, etcd = tuple(spec.cluster.members), spec.cluster.etcd
    replicas, other_etcd = set(members) - {spec.leader}, set(etcd) - {spec.leader}
    # A partition needs another side, and isolation must differ from the two smaller partitions.
    applies = {"etcd": other_etcd, "replicas": replicas, "cluster": replicas and other_etcd and replicas != other_etcd}
    for name, incident in NAMED_INCIDENTS.items():
        nodes = targets.get(incident.target)
        if incident.scenario_title and nodes and (incident.other_side is None or applies[incident.other_side]):
            yield Scenario(name, str(incident.scenario_title), (incident.fault(members, etcd, nodes),))


def _double_loss(spec: ClusterSpec, replicas: tuple[str, ...]) -> Iterator[Scenario]:
    if len(replicas) > 1:
        losses = Fault("power-cut", replicas[:1], at=-SECONDS_BETWEEN), Fault("power-cut", (spec.leader,))
        title = tr("A replica loses its power, and the leader {seconds:g} s later.", seconds=SECONDS_BETWEEN)
        yield Scenario("replica-then-primary", title, losses)


def _etcd_targets(spec: ClusterSpec) -> dict[TargetKind, tuple[str, ...]]:
    """Choose etcd members, preferring those on machines of their own. A target is empty if the cluster lacks it."""
    etcd = spec.cluster.etcd
    dedicated = tuple(name for name in etcd if name not in spec.cluster.members)
    losses_to_break_quorum = len(etcd) - len(etcd) // 2
    candidates = tuple(name for name in dict.fromkeys((*dedicated, *etcd)) if name != spec.leader)
    return {
        "etcd-follower": dedicated[:1] if len(dedicated) > 1 else (),
        "etcd-majority": candidates[:losses_to_break_quorum],
        "etcd-all": dedicated if dedicated == etcd else (),
    }


def _site_scenarios(spec: ClusterSpec) -> Iterator[Scenario]:
    sites = spec.sites
    for name, machines in sites.items():
        yield Scenario(f"{name}-lost", tr("{site} loses its power.", site=name), (Fault("power-cut", machines),))
    for (site, site_machines), (other_site, other_machines) in itertools.combinations(sites.items(), 2):
        partition = Fault("partition", groups=(site_machines, other_machines))
        title = tr("{one} and {other} no longer hear each other.", one=site, other=other_site)
        yield Scenario(f"{site}-cut-from-{other_site}", title, (partition,))
    if len(sites) > 2:
        for name, site_machines in sites.items():
            rest = tuple(machine for machine in spec.cluster.machines if machine not in site_machines)
            partition = Fault("partition", groups=(site_machines, rest))
            yield Scenario(f"{name}-isolated", tr("{site} no longer hears the others.", site=name), (partition,))
