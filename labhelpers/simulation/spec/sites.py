"""Decides on which site each machine is. A member's ``site`` and the option ``--site`` say the same thing."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from labhelpers.common.errors import UnknownNodeError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Settings, cross_site_mode
from labhelpers.simulation.model import SimulatedCluster
from labhelpers.simulation.sources.deployment import Caveat, Deployment
from labhelpers.simulation.sources.keys import without_newer_keys

type Sites = Mapping[str, tuple[str, ...]]


def choose_sites(
    deployment: Deployment, cluster: SimulatedCluster, given: Sites
) -> tuple[SimulatedCluster, Sites, list[Caveat]]:
    """Place the machines of a cluster.

    Args:
        given: The machines of each site, from ``--site``.

    Returns:
        The cluster, in which each member has its ``site`` if the simulated Patroni knows that key; the machines of each
        site, or nothing unless every machine has a site, since one without would survive every loss; and the caveats.

    Raises:
        UsageError: ``--site`` contradicts a member's configuration or leaves out a machine, or
            ``synchronous_cross_site`` depends on a site that is not known.
    """
    configured = {member.name or next(iter(cluster.members)): member.site for member in deployment.members}
    site_of = {name: site for site, machines in given.items() for name in machines}
    for name, site in site_of.items():
        if name not in cluster.machines:
            raise UnknownNodeError(name, cluster.machines)
        if configured.get(name, "") not in ("", site):
            message = tr(
                "--site puts {member} in {given}, but its configuration says site: {configured}. Correct one of them.",
                member=name,
                given=site,
                configured=configured[name],
            )
            raise UsageError(message)
    site_of |= {name: site for name, site in configured.items() if site}
    sites = {site: tuple(name for name in site_of if site_of[name] == site) for site in site_of.values()}
    caveats = list(_cross_site_caveats(cluster, {*configured, *site_of}))
    if sites and (missing := [name for name in cluster.machines if name not in site_of]):
        site, machines = next(iter((given or sites).items()))
        text = tr(
            "To simulate the loss of a site, every member and {dcs} server needs one. These have none: {names}. Add "
            "each to its site, as in --site {extended}, or to a new one, as in --site SITE={name}. If these are not "
            "your machines, name yours with --members and --dcs-nodes.",
            dcs=cluster.dcs.name,
            names=", ".join(missing),
            extended=f"{site}={','.join([*machines, missing[0]])}",
            name=missing[0],
        )
        if given:
            raise UsageError(text)
        sites, caveats = {}, [*caveats, Caveat("sites-missing", text)]
    members = {
        name: without_newer_keys({**config, "site": site_of[name]}) if name in site_of else config
        for name, config in cluster.members.items()
    }
    return replace(cluster, members=members), sites, caveats


def _cross_site_caveats(cluster: SimulatedCluster, known: set[str]) -> Iterator[Caveat]:
    """Check the sites that ``synchronous_cross_site`` needs. ``known``: the machines whose site, or its lack, is."""
    if cross_site_mode(cluster.settings) == "any" or Settings.from_config(cluster.settings).synchronous == "off":
        return
    if unknown := [name for name in cluster.members if name not in known]:
        message = tr(
            "With synchronous_cross_site, the result depends on the sites of {names}. Give their files, or --site.",
            names=", ".join(unknown),
        )
        raise UsageError(message)
    if unset := [name for name, config in cluster.members.items() if "site" not in config]:
        text = tr(
            "synchronous_cross_site works only if each member's own file sets site. Check that of {names}; --site "
            "stands in for it only in the simulation.",
            names=", ".join(unset),
        )
        yield Caveat("site-not-set", text)
