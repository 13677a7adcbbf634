"""Derives the cluster to simulate from a user's sources and options, with everything that had to be assumed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from labhelpers.simulation import SimulatedCluster
from labhelpers.simulation.sources.deployment import Caveat, Deployment, one_cluster
from labhelpers.simulation.sources.keys import API_PASSWORDS, KeyReport, irrelevant, matches
from labhelpers.simulation.sources.loader import read_sources
from labhelpers.simulation.sources.rest_api import TlsFiles
from labhelpers.simulation.spec import topology
from labhelpers.simulation.spec.assumptions import (
    caveats_for,
    choose_clients,
    choose_durations,
    choose_leader,
    choose_restart,
    choose_settings,
    choose_watchdogs,
    software_assumptions,
)
from labhelpers.simulation.spec.options import Assumption, ClusterOptions
from labhelpers.simulation.spec.sites import choose_sites


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """A user's cluster, ready to be simulated.

    Attributes:
        cluster: The nodes and the settings.
        leader: The member that is leader before the faults.
        sites: The machines of each site.
        assumptions: Each fact that the results depend on, with its origin and the option that changes it.
        caveats: What else the user must know in order to trust the results.
        deployment: What the sources say.
    """

    cluster: SimulatedCluster
    leader: str
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    assumptions: tuple[Assumption, ...] = ()
    caveats: tuple[Caveat, ...] = ()
    deployment: Deployment = field(default_factory=Deployment)

    @property
    def keys(self) -> tuple[KeyReport, ...]:
        """A report on every key of the sources."""
        deployment = self.deployment
        described = {member.name for member in deployment.members if member.has_file}
        if not (deployment.api_passwords_agree and described >= set(self.cluster.members)):
            return deployment.keys
        return tuple(
            irrelevant(report) if matches(report.path, API_PASSWORDS) else report for report in deployment.keys
        )

    @property
    def not_simulated(self) -> tuple[str, ...]:
        """The keys that may change the real result, but that the simulation leaves out."""
        return tuple(dict.fromkeys(report.path for report in self.keys if report.status == "not-simulated"))

    @property
    def is_in_containers(self) -> bool:
        """True if the members are known to run in Pods, which have no watchdog device."""
        return self.cluster.dcs.kind == "kubernetes"


def describe(sources: Sequence[str], options: ClusterOptions) -> ClusterSpec:
    """Read the description of a cluster from files or from its REST API.

    Args:
        sources: See ``read_sources``. The first member's file gives the default leader.

    Raises:
        UsageError: A source cannot be used, the sources do not belong together, the cluster lacks a node that
            ``options`` names, or the sites are incomplete or contradictory.
        LabError: The REST API does not respond.
        NotSimulatedError: The cluster cannot be simulated.
    """
    return _build_spec(_read_sources(sources, options), options)


def describe_other(source: str, options: ClusterOptions, first: ClusterSpec) -> ClusterSpec:
    """Read a second configuration of the same cluster, for comparison. Raises the same errors as ``describe``.

    Args:
        source: One source. A dynamic configuration replaces the first one, and a member's file replaces that member's.
        first: The cluster from the first configuration, whose nodes and leader are kept.
    """
    before, after = first.deployment, _read_sources([source], options)
    names = tuple(first.cluster.members)
    if not after.members:
        deployment = replace(before, settings=after.settings, login=after.login, keys=after.keys)
    elif len(after.members) == 1 and not after.lists_all_members:
        [member] = after.members
        member = member if member.name in names else replace(member, name=names[0])
        others = [
            replace(other, bootstrap=None, can_bootstrap=False)
            for other in before.members
            if other.name not in (member.name, "")
        ]
        settings, login = after.settings, after.login
        if settings is None and member.bootstrap is None:
            settings, login = first.cluster.settings, before.dynamic_login
        members = one_cluster([replace(other, scope="", dcs=member.dcs or before.dcs) for other in (member, *others)])
        deployment = replace(
            before,
            members=members,
            settings=settings,
            login=login,
            keys=after.keys,
            caveats=after.caveats,
            api_passwords_agree=False,
        )
    else:
        deployment = after
    dcs = options.dcs or (None if deployment.dcs else first.cluster.dcs.kind)
    return _build_spec(
        deployment, replace(options, members=names, dcs_nodes=first.cluster.etcd, leader=first.leader, dcs=dcs)
    )


def _read_sources(sources: Sequence[str], options: ClusterOptions) -> Deployment:
    return read_sources(sources, TlsFiles(options.cacert, options.cert, options.key), options.read_as)


def _build_spec(deployment: Deployment, options: ClusterOptions) -> ClusterSpec:
    dcs, dcs_assumption, dcs_caveats = topology.choose_dcs(deployment, options)
    settings, settings_assumption, settings_caveats = choose_settings(deployment)
    members, member_assumptions = topology.choose_members(deployment, settings, options)
    leader, leader_assumption = choose_leader(deployment, members, options)
    dcs_nodes, dcs, node_assumptions, node_caveats = topology.choose_dcs_nodes(
        deployment, dcs, list(members), leader, options
    )
    watchdogs, watchdog_assumption = choose_watchdogs(members, dcs, options)
    restart, restart_assumption = choose_restart(dcs, options)
    health_check, client_assumptions = choose_clients(options)
    durations, time_assumptions = choose_durations(options)
    cluster = SimulatedCluster(
        members,
        dcs_nodes,
        settings,
        watchdogs,
        options.etcd_has_two_names,
        dcs=dcs,
        durations=durations,
        health_check=health_check,
        restart=restart,
    )
    cluster, sites, site_caveats = choose_sites(deployment, cluster, options.sites)
    all_assumptions = (
        *(settings_assumption, *member_assumptions, leader_assumption, dcs_assumption, *node_assumptions),
        *(watchdog_assumption, restart_assumption, *client_assumptions, *time_assumptions),
        *software_assumptions(cluster, options.patroni),
    )
    caveats = (
        *(Caveat("newer-keys", text) for text in options.patroni.warnings()),
        *caveats_for(deployment, cluster),
        *dcs_caveats,
        *node_caveats,
        *site_caveats,
        *settings_caveats,
        *deployment.caveats,
    )
    return ClusterSpec(cluster, leader, sites, all_assumptions, tuple(dict.fromkeys(caveats)), deployment)
