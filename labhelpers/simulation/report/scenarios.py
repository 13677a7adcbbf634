"""All that can happen to a cluster. Names that ``workshop break`` has too mean the same here."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.simulation import Fault
from labhelpers.simulation.report.cluster_spec import ClusterSpec

SECONDS_BETWEEN = 10.0
"""Between two losses: no time for the first one's lease to end, nor for another synchronous standby."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """``title``: a short sentence."""

    name: str
    title: str
    faults: tuple[Fault, ...]


def scenarios_for(described: ClusterSpec) -> tuple[Scenario, ...]:
    """In the order in which they are told."""
    return (*_of_the_leader(described), *_of_others(described), *_of_etcd(described), *_of_sites(described))


def scenario_named(described: ClusterSpec, name: str) -> Scenario:
    """Raises :class:`UsageError`."""
    all_of_them = {trouble.name: trouble for trouble in scenarios_for(described)}
    if name not in all_of_them:
        raise UsageError(
            tr(
                "This cluster has no fault {name!r}. They are: {listed}.",
                name=name,
                listed=", ".join(all_of_them),
            )
            + did_you_mean(name, all_of_them)
        )
    return all_of_them[name]


def _of_the_leader(described: ClusterSpec) -> Iterator[Scenario]:
    cluster, leader = described.cluster, described.leader
    alone = (leader,)
    others = tuple(name for name in cluster.members if name != leader)
    far_etcd = tuple(name for name in cluster.etcd if name != leader)
    yield Scenario("primary-frozen", tr("The leader's machine freezes."), (Fault("freeze", alone),))
    yield Scenario("primary-power-cut", tr("The leader's machine loses its power."), (Fault("power-cut", alone),))
    yield Scenario("primary-shutdown", tr("The leader's machine is shut down."), (Fault("shutdown", alone),))
    yield Scenario("postgres-crash", tr("The leader's PostgreSQL crashes."), (Fault("crash-postgres", alone),))
    yield Scenario("postgres-hung", tr("The leader's PostgreSQL no longer answers."), (Fault("hang-postgres", alone),))
    yield Scenario("patroni-crash", tr("The leader's Patroni dies."), (Fault("crash-patroni", alone),))
    yield Scenario("patroni-frozen", tr("The leader's Patroni hangs."), (Fault("stop-patroni", alone),))
    if far_etcd:
        cut = Fault("partition", groups=(alone, far_etcd))
        yield Scenario("primary-cut-from-etcd", tr("The leader no longer reaches etcd."), (cut,))
    if others:
        cut = Fault("partition", groups=(alone, others))
        yield Scenario("primary-cut-from-replicas", tr("The leader no longer reaches the replicas."), (cut,))
    if others and far_etcd and set(others) != set(far_etcd):
        cut = Fault("partition", groups=(alone, tuple(dict.fromkeys((*others, *far_etcd)))))
        yield Scenario("primary-isolated", tr("The leader reaches no other machine, but its clients do."), (cut,))


def _of_others(described: ClusterSpec) -> Iterator[Scenario]:
    others = [name for name in described.cluster.members if name != described.leader]
    if others:
        yield Scenario("replica-frozen", tr("A replica's machine freezes."), (Fault("freeze", (others[0],)),))
    if len(others) > 1:
        losses = Fault("power-cut", (others[0],), at=-SECONDS_BETWEEN), Fault("power-cut", (described.leader,))
        yield Scenario(
            "replica-then-primary",
            tr("A replica loses its power, and the leader {seconds:g} s later.", seconds=SECONDS_BETWEEN), losses,
        )  # fmt: skip


def _of_etcd(described: ClusterSpec) -> Iterator[Scenario]:
    """Where etcd runs on the members' machines, its majority is lost with theirs."""
    cluster = described.cluster
    etcd = [name for name in cluster.etcd if name not in cluster.members]
    majority = len(cluster.etcd) // 2 + 1
    quorum_is_lost_with = len(cluster.etcd) - majority + 1
    if len(etcd) > 1:
        yield Scenario("etcd-node-lost", tr("One etcd node freezes."), (Fault("freeze", (etcd[0],)),))
    able = [name for name in (*etcd, *cluster.etcd) if name != described.leader]
    lost = tuple(dict.fromkeys(able))[:quorum_is_lost_with]
    if 1 <= len(lost) == quorum_is_lost_with < max(len(cluster.etcd), 2):
        yield Scenario("dcs-majority-lost", tr("etcd loses its majority."), (Fault("freeze", lost),))
    if etcd and len(etcd) == len(cluster.etcd):
        yield Scenario("dcs-lost", tr("All etcd nodes freeze."), (Fault("freeze", tuple(etcd)),))


def _of_sites(described: ClusterSpec) -> Iterator[Scenario]:
    sites = described.sites
    for name, machines in sites.items():
        yield Scenario(f"{name}-lost", tr("{site} loses its power.", site=name), (Fault("power-cut", machines),))
    for (one, its), (other, theirs) in itertools.combinations(sites.items(), 2):
        cut = Fault("partition", groups=(its, theirs))
        title = tr("{one} and {other} no longer hear each other.", one=one, other=other)
        yield Scenario(f"{one}-cut-from-{other}", title, (cut,))
    if len(sites) > 2:
        for name, its in sites.items():
            rest = tuple(machine for machine in described.cluster.machines if machine not in its)
            cut = Fault("partition", groups=(its, rest))
            yield Scenario(f"{name}-isolated", tr("{site} no longer hears the others.", site=name), (cut,))
