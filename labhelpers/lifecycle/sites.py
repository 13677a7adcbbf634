"""Places the lab's nodes in sites, some distance apart.

    sites.define(lab, {"A": "pg-1,pg-2,e1", "B": "pg-3,e2", "C": "e3"}, round_trip_ms=8)

Sites are no incident: they outlast ``heal`` and ``stop``, and a snapshot has its own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations

from labhelpers import incidents
from labhelpers.common.errors import HostError, LabError, UsageError
from labhelpers.common.i18n import LazyText, state_text, tr
from labhelpers.common.state_files import write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.incidents import site_network
from labhelpers.incidents.catalogue import label_of
from labhelpers.incidents.network_faults import CLIENT
from labhelpers.incidents.strength import ROUND_TRIP
from labhelpers.incidents.targets import SYNC_STANDBY, names_in
from labhelpers.lab.diagnosis.problem import joined
from labhelpers.lab.lab import Lab
from labhelpers.lab.lock import locked, say_waiting
from labhelpers.lab.nodes.sites import SITE_NAME, Sites
from labhelpers.lab.nodes.topology import ROLES, Topology
from labhelpers.lifecycle.warnings import warn
from labhelpers.recording.lock import end_recording

__all__ = ["Sites", "clear", "define"]

_TARGETS = (*ROLES, "all", "leader", "replica", "replicas", SYNC_STANDBY, CLIENT, "clients")
"""The words that stand for nodes somewhere."""
_SET_SITE = """
file={file} site={site} ours='  # from the sites of the lab'
[ -e $file ] || exit 0
! grep -q "$ours$" $file || sed -i "/$ours$/d" $file
dpkg --compare-versions "$(dpkg-query -Wf '${{Version}}' patroni)" ge 5 || exit 0
[ -z "$site" ] || grep -q ^site: $file || sed -i "\\$a site: '$site'$ours" $file
echo "site=$(sed -n "s/^site:[ '\\"]*\\([^ '\\"#]*\\).*/\\1/p" $file)"
"""
"""Prints the site in the file of a Patroni that knows this key. A line that the user wrote stays."""


def define(
    lab: Lab,
    nodes: Mapping[str, str | Sequence[str]],
    round_trip_ms: float | Mapping[tuple[str, str], float] = 0,
    *,
    ask_for_restart: bool = True,
) -> Sites:
    """Give a lab these sites in place of any others. A change of the sites ends a running recording.

    On Patroni 5.0 and later, each member's file gets its ``site``. Patroni reads that only when it starts, so a
    warning names the members to restart.

    Args:
        lab: A running lab without incidents.
        nodes: The nodes of each site, such as ``{"A": "pg-1,pg-2,e1", "B": ["pg-3", "e2"]}``. A node in no site stays
            near all of them.
        round_trip_ms: The round trip in milliseconds, at most 1,000: one number for all links, or one for each pair
            of sites, such as ``{("A", "B"): 8}``.
        ask_for_restart: False to leave out that warning, if you restart Patroni anyway.

    Returns:
        The sites, which ``lab.topology.sites`` has from now on.

    Raises:
        UsageError: A name, a node or a round trip is not valid.
        LabError: A node does not run, or an incident does.
        HostError: This machine's kernel can't delay packets. The lab keeps its earlier sites.
    """
    placed = _placed(lab.topology, nodes)
    return _apply(lab, Sites(placed, _links(list(placed), round_trip_ms)), ask_for_restart)


def clear(lab: Lab, *, ask_for_restart: bool = True) -> None:
    """Remove a lab's sites, if it has any, and the ``site`` that ``define`` gave its members.

    Args:
        lab: A running lab without incidents.
        ask_for_restart: As for ``define``.

    Raises:
        LabError: A node does not run, or an incident does.
    """
    if lab.topology.sites:
        _apply(lab, Sites(), ask_for_restart)


def is_site_name(name: str, topology: Topology) -> bool:
    """Return whether ``define`` accepts a name for a site."""
    return bool(SITE_NAME.fullmatch(name)) and name.lower() not in (*topology.names, *_TARGETS)


def _placed(topology: Topology, nodes: Mapping[str, str | Sequence[str]]) -> dict[str, tuple[str, ...]]:
    if not isinstance(nodes, Mapping) or len(nodes) < 2:
        raise UsageError(tr("Name at least two sites, each with its nodes."))
    placed: dict[str, tuple[str, ...]] = {}
    for site, names in nodes.items():
        if not isinstance(site, str) or not SITE_NAME.fullmatch(site):
            message = LazyText(
                "{name!r} is not a valid site name. Use a letter, then letters, digits, '_' or '-', at most 20 "
                "characters, such as 'paris'."
            )
            raise UsageError(message.translate(name=site))
        if not is_site_name(site, topology):
            raise UsageError(tr("{name!r} already stands for nodes. Give the site another name.", name=site))
        own = tuple(topology.expand(names_in(names)))
        if twice := [node for others in placed.values() for node in others if node in own]:
            raise UsageError(tr("{node} is in two sites. Leave it in one.", node=twice[0]))
        placed[site] = own
    return placed


def _links(
    names: Sequence[str], round_trip_ms: float | Mapping[tuple[str, str], float]
) -> tuple[tuple[str, str, float], ...]:
    pairs = list(combinations(names, 2))
    given = round_trip_ms if isinstance(round_trip_ms, Mapping) else dict.fromkeys(pairs, round_trip_ms)
    for pair in given:
        if not isinstance(pair, tuple) or (pair not in pairs and pair[::-1] not in pairs):
            message = LazyText("{pair!r} is not a pair of two sites. The sites are: {listed}.")
            raise UsageError(message.translate(pair=pair, listed=", ".join(names)))
    links = []
    for site, other in pairs:
        values = [given[pair] for pair in ((site, other), (other, site)) if pair in given]
        if not values or values[0] != values[-1]:
            raise UsageError(tr("Give one round trip between {site} and {other}.", site=site, other=other))
        links.append((site, other, ROUND_TRIP.checked(values[0], ROUND_TRIP.name)))
    return tuple(links)


def _apply(lab: Lab, sites: Sites, ask_for_restart: bool) -> Sites:
    with locked(lab.name, say_waiting):
        _require_whole(lab)
        driver, earlier = incidents.engine(lab).driver, lab.topology.sites

        def switch_to(wanted: Sites) -> None:
            site_network.remove(driver)
            write(lab.paths.sites, wanted)

        # The order of the sites gives their clients' addresses.
        if (list(sites.nodes.items()), sites.links) != (list(earlier.nodes.items()), earlier.links):
            end_recording(lab.paths.recordings, "sites")
            switch_to(sites)
        try:
            site_network.ensure(driver)
        except LabError as error:
            switch_to(earlier)
            site_network.ensure(driver)
            raise HostError(tr("The sites could not be set up: {reason}.", reason=error)) from error
        _tell_patroni(lab, sites, ask_for_restart)
    return sites


def _require_whole(lab: Lab) -> None:
    states, heal = lab.containers.states(), command_hint("heal", lab.name)
    causes = [label_of(entry) for entry in incidents.active(lab)]
    causes += [
        tr("{node} is {state}", node=n, state=state_text(state)) for n, state in states.items() if state != "running"
    ]
    if causes:
        message = LazyText("The sites can be changed only on a running lab without incidents ({cause}). First: {heal}")
        raise LabError(message.translate(cause=causes[0], heal=heal))


def _tell_patroni(lab: Lab, sites: Sites, ask_for_restart: bool) -> None:
    topology, to_restart = lab.topology, []
    for node in topology.postgres:
        site = sites.site_of(node) or ""
        output = lab.nodes[node].run(_SET_SITE.format(file=topology.patroni_config, site=site), timeout=15).stdout
        if not output.startswith("site="):
            continue
        in_file = output.strip().removeprefix("site=")
        if site and in_file != site:
            message = LazyText("{node} is in {site}, but Patroni's file says site: {other}. Correct {file} there.")
            warn(message.translate(node=node, site=site, other=in_file, file=topology.patroni_config))
        elif (status := lab.patroni.node_status(node, timeout=5)) and status.get("site", "") != in_file:
            to_restart.append(node)
    if to_restart and ask_for_restart:
        message = LazyText(
            "Patroni reads its site only when it starts. Restart it on {nodes}, one after the other; on the leader "
            "that causes a failover, unless the cluster is paused: systemctl restart {unit}"
        )
        warn(message.translate(nodes=joined(to_restart), unit=topology.patroni_unit))
