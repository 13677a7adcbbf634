"""Lists the choices that a scenario leaves open, so that its runs cover the unlucky ones too.

Nobody can tell which replica will be the synchronous standby on the day of a failure, which server will lead the DCS,
or which replica or server will fail. Choices that differ only in interchangeable machines count once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations

from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import Settings, may_be_synchronous, may_lead
from labhelpers.simulation.aliases import Setup
from labhelpers.simulation.model import STANDBY, Fault, InitialState, SimulatedCluster


def setups_for(cluster: SimulatedCluster, leader: str, variants: Iterable[Sequence[Fault]]) -> list[Setup]:
    """Return one setup for each combination of choices, in an order that does not depend on any name.

    Args:
        variants: The scenario's faults, once for each set of servers that they may affect.
    """
    healthy = Setup(cluster, (), InitialState(leader))
    setups = _distinct(replace(healthy, faults=_with_ordered_sides(healthy, faults)) for faults in variants)
    for choose in (_consul_servers, _replicas, _standbys, _dcs_leaders):
        setups = _distinct(chosen for setup in setups for chosen in choose(setup))
    return setups


def spread(setups: Sequence[Setup], seeds: Sequence[int]) -> list[tuple[Setup, int]]:
    """Return the setup and the seed of each run. There are more runs than seeds only if there are more setups.

    The setups take turns, and each begins with the first seed. With seed 0, a fault comes just after the leader has
    renewed its lease, which makes a failover nearly its longest.
    """
    later_runs = ((setups[run % len(setups)], seeds[run]) for run in range(len(setups), len(seeds)))
    return [*((setup, seeds[0]) for setup in setups), *later_runs]


def _distinct(setups: Iterable[Setup]) -> list[Setup]:
    """Keep the first of the setups that differ only in interchangeable machines."""
    first_setups: dict[tuple[str, ...], Setup] = {}
    for setup in setups:
        first_setups.setdefault(tuple(sorted(setup.traits().values())), setup)
    return [first_setups[traits] for traits in sorted(first_setups)]


def _with_ordered_sides(healthy: Setup, faults: Sequence[Fault]) -> tuple[Fault, ...]:
    """Order the sides of each partition by their machines' traits, instead of by the order of the user's sites."""
    traits = healthy.traits()

    def side_traits(group: Sequence[str]) -> list[str]:
        return sorted(traits.get(name, name) for name in group)

    return tuple(
        fault if fault.one_way else replace(fault, groups=tuple(sorted(fault.groups, key=side_traits)))
        for fault in faults
    )


def _consul_servers(setup: Setup) -> Iterator[Setup]:
    """Choose the server behind ``consul.host``, if that address is not one of the servers' names."""
    cluster = setup.cluster
    is_known = cluster.dcs.consul_server in ("", *cluster.etcd)
    for server in [cluster.dcs.consul_server] if is_known else cluster.etcd:
        yield replace(setup, cluster=replace(cluster, dcs=replace(cluster.dcs, consul_server=server)))


def _replicas(setup: Setup) -> Iterator[Setup]:
    """Choose the replica in place of ``STANDBY``: any for a failure, and one that may lead for a switchover."""
    kinds = {fault.kind for fault in setup.faults if STANDBY in fault.nodes}
    names = _replica_names(setup) if kinds else []
    if "switchover" in kinds:
        mode = Settings.from_config(setup.cluster.settings).synchronous
        # In synchronous mode, the candidate is the standby that Patroni settles on.
        names = {"off": names, "quorum": _eligible_standbys(setup), "on": []}[mode]
        names = [name for name in names if may_lead(section(setup.cluster.members[name], "tags"))]
    for name in names or [STANDBY]:
        faults = (replace(fault, nodes=(name,)) if STANDBY in fault.nodes else fault for fault in setup.faults)
        yield replace(setup, faults=tuple(faults), state=replace(setup.state, senders=_first_sender(setup, name)))


def _first_sender(setup: Setup, replica: str) -> tuple[str, ...]:
    """Make a replica that fails a synchronous standby if it can be one, since that is the worse case."""
    return (replica,) if _standby_count(setup) and replica in _eligible_standbys(setup) else ()


def _standbys(setup: Setup) -> Iterator[Setup]:
    """Choose the replicas that connect first. Patroni, or PostgreSQL for ``*``, prefers them as standbys."""
    first = setup.state.senders
    others = [name for name in _eligible_standbys(setup) if name not in first]
    for names in combinations(others, min(_standby_count(setup) - len(first), len(others))):
        yield replace(setup, state=replace(setup.state, senders=(*first, *names)))


def _dcs_leaders(setup: Setup) -> Iterator[Setup]:
    for server in setup.cluster.etcd:
        yield replace(setup, state=replace(setup.state, etcd_leader=server))


def _replica_names(setup: Setup) -> list[str]:
    return sorted(name for name in setup.cluster.members if name != setup.state.leader)


def _eligible_standbys(setup: Setup) -> list[str]:
    members, is_managed = setup.cluster.members, Settings.from_config(setup.cluster.settings).synchronous != "off"
    names = _replica_names(setup)
    return [name for name in names if may_be_synchronous(section(members[name], "tags"))] if is_managed else names


def _standby_count(setup: Setup) -> int:
    """Return the number of standbys that are chosen among the replicas; 0 if a quorum or a list of names decides."""
    from patroni.postgresql.sync import parse_sync_standby_names

    cluster = setup.cluster
    settings = Settings.from_config(cluster.settings)
    if settings.synchronous != "off":
        return max(settings.synchronous_nodes, 1) if settings.synchronous == "on" else 0
    parameters = {
        **section(cluster.settings, "postgresql", "parameters"),
        **section(cluster.members[setup.state.leader or ""], "postgresql", "parameters"),
    }
    standbys = parse_sync_standby_names(str(parameters.get("synchronous_standby_names") or ""))
    return standbys.num if standbys.has_star and standbys.sync_type != "quorum" else 0
