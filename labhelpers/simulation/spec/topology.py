"""Decides which members and DCS servers a user's cluster has, and which of them share a machine.

A member's file rarely says how many members there are, or where the DCS runs. Each decision comes with its
``Assumption``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, count, islice
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import plural, tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.simulation.model import MOST_NODES, DcsSettings
from labhelpers.simulation.sources.deployment import (
    NAME,
    PERSONAL_KEYS,
    Caveat,
    ConfiguredMember,
    Deployment,
    natural_order,
)
from labhelpers.simulation.spec.options import Assumption, ClusterOptions, origin_of

USUAL_NODES = 3
_NOT_SIMULATED = {"zookeeper": "ZooKeeper", "exhibitor": "Exhibitor (ZooKeeper)", "raft": "Raft"}


def choose_dcs(deployment: Deployment, options: ClusterOptions) -> tuple[DcsSettings, Assumption, list[Caveat]]:
    """Return the DCS to simulate.

    Returns:
        Its settings, the assumption, and a caveat if it is not the configured DCS.

    Raises:
        UsageError: The configured DCS is not simulated, and the user has not chosen another.
    """
    configured, caveats = deployment.dcs, []
    dcs = configured.settings if configured else DcsSettings()
    unsupported = _NOT_SIMULATED.get(configured.section) if configured else None
    if unsupported and not options.dcs:
        raise UsageError(
            tr(
                "This cluster uses {dcs}, which is not simulated, and whose timeouts differ from etcd's. To see what "
                "the same settings would do with etcd, add --dcs etcd.",
                dcs=unsupported,
            )
        )
    if len({member.dcs.settings for member in deployment.members if member.dcs}) > 1:
        text = tr("The members' {dcs} settings differ, and only the first member's are simulated.", dcs=dcs.name)
        caveats.append(Caveat("files-conflict", f"{text} {tr('Correct the file that is wrong.')}"))
    if options.dcs and (unsupported or options.dcs != dcs.kind):
        real_name, dcs = unsupported or dcs.name, DcsSettings(options.dcs)
        if configured:
            text = tr(
                "This cluster uses {real}, but {simulated} is simulated in its place: the real times and outcomes "
                "may differ.",
                real=real_name,
                simulated=dcs.name,
            )
            caveats.append(Caveat("other-dcs", text))
    text = tr("The DCS is {dcs}.", dcs=dcs.name)
    if configured and configured.section == "etcd" and dcs.kind == "etcd":
        caveats.append(Caveat("etcd-v2", tr("The etcd section uses API v2, but v3 is simulated: times may differ.")))
    origin = origin_of(options.dcs, bool(configured))
    return dcs, Assumption("dcs", dcs.kind, origin, "--dcs", text, dcs.name), caveats


def choose_members(
    deployment: Deployment, settings: Mapping[str, Any], options: ClusterOptions
) -> tuple[dict[str, Mapping[str, Any]], list[Assumption]]:
    """Return the members to simulate. One without a file copies the first file, except for its tags and site.

    Args:
        settings: The dynamic configuration, which may mention other members.

    Returns:
        Each member's local configuration by name, and the assumptions.

    Raises:
        UsageError: The options leave out a member that the sources describe.
    """
    configs = {member.name: member.settings for member in deployment.members}
    described = [name for name in configs if name]
    if isinstance(options.members, tuple):
        names = list(options.members)
    else:
        mentioned = [name for name in standby_names(settings, configs) if name not in described]
        is_complete = deployment.lists_all_members or len(described) > 1
        usual = len(described) if is_complete else max(_usual_count(deployment), min(len(mentioned) + 1, MOST_NODES))
        member_count = options.members or usual
        # Without a file of its own, the leader is not one of the standbys that the settings name.
        first = [] if described or not mentioned or len(mentioned) >= member_count else [next(_new_names(mentioned))]
        candidates = chain(described, first, mentioned, _new_names([*described, *first, *mentioned]))
        names = list(islice(candidates, member_count))
    if missing := [name for name in described if name not in names]:
        raise UsageError(tr("--members lacks {names}, which the configuration has.", names=", ".join(missing)))
    first_config = next(iter(configs.values()), {})
    default = {key: value for key, value in first_config.items() if key not in PERSONAL_KEYS}
    members = {name: configs.get(name, default) for name in names}
    if "" in configs and not described:
        members[names[0]] = first_config
    summary = plural("{count} member", "{count} members", len(names))
    origin, text = origin_of(options.members, deployment.lists_all_members), f"{summary}{tr(':')} {', '.join(names)}."
    assumptions = [Assumption("members", tuple(names), origin, "--members", text, summary)]
    if configs and (copies := [name for name in names[not described :] if name not in described]):
        text = tr("{names}: the same file, without its tags.", names=", ".join(copies))
        summary = tr("the same file for {names}", names=", ".join(copies))
        assumptions.append(Assumption("member_files", tuple(copies), "assumed", "", text, summary))
    return members, assumptions


def standby_names(settings: Mapping[str, Any], members: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return the names in any hand-written ``synchronous_standby_names`` and in ``replicatefrom`` tags.

    Args:
        members: Each member's local configuration.
    """
    from patroni.postgresql.sync import parse_sync_standby_names

    names = {str(section(config, "tags").get("replicatefrom") or "") for config in members.values()}
    for config in (settings, *members.values()):
        value = section(config, "postgresql", "parameters").get("synchronous_standby_names")
        try:
            names |= set(parse_sync_standby_names(str(value or "")).members)
        except ValueError:
            raise UsageError(tr("PostgreSQL cannot parse this synchronous_standby_names. Correct it.")) from None
    return sorted(filter(NAME.fullmatch, names), key=natural_order)


def _usual_count(deployment: Deployment) -> int:
    """Guess the number of members from one member's file: one on each DCS server if it is one of them."""
    hosts = _dcs_hosts(deployment)
    is_shared = len(hosts) > USUAL_NODES and any(_member_at(host, deployment.members) for host in hosts)
    return len(hosts) if is_shared else USUAL_NODES


def _new_names(used_names: Sequence[str], default_stem: str = "pg-") -> Iterator[str]:
    """Generate unused names: ``db2``, ``db3`` after ``db1``, or ``node02`` after ``node01``."""
    matches = (re.fullmatch(r"([^\W\d][\w.-]*?)(\d{1,3})", name) for name in used_names)
    match = next(filter(None, matches), None)
    stem, width = (match[1], len(match[2])) if match else (default_stem, 1)
    return (name for name in (f"{stem}{number:0{width}}" for number in count(1)) if name not in used_names)


def _is_loopback(host: str) -> bool:
    return host in ("localhost", "::1", "0.0.0.0") or host.startswith("127.")


def _dcs_hosts(deployment: Deployment) -> list[str]:
    """Return the distinct servers that the members list, with a port only where one host has several."""
    endpoints = {endpoint for member in deployment.members if member.dcs for endpoint in member.dcs.endpoints}
    ports = Counter(host for host, port in endpoints if port)
    names = {f"{host}:{port}" if port and ports[host] > 1 else host for host, port in endpoints}
    return sorted((name for name in names if not _is_loopback(name) or name not in dict(endpoints)), key=natural_order)


def _member_at(host: str, members: Sequence[ConfiguredMember]) -> ConfiguredMember | None:
    """Return the member on a host, comparing host names without their domains."""

    def short(name: str) -> str:
        return name if re.fullmatch(r"[\d.]+|.*:.*", name) else name.lower().partition(".")[0]

    return next((member for member in members if short(host) in map(short, (member.name, *member.hosts))), None)


def choose_dcs_nodes(
    deployment: Deployment, dcs: DcsSettings, members: Sequence[str], leader: str, options: ClusterOptions
) -> tuple[tuple[str, ...], DcsSettings, list[Assumption], list[Caveat]]:
    """Return the DCS's servers. One that shares a member's machine has that member's name.

    Args:
        leader: The leader. If only some members have a server, it is assumed to be one of them, as the worse case.

    Returns:
        The servers' names, the DCS's settings with the Consul server that all members use, the assumptions, and a
        caveat if the servers' sites had to be guessed.
    """
    configured = deployment.dcs
    hosts = _dcs_hosts(deployment)
    is_local = bool(configured and configured.endpoints and not hosts)
    # consul.host names an agent, which need not be a server.
    is_complete = len(hosts) > 1 and dcs.kind != "consul"
    owners = _owners(hosts, deployment, members)
    # On localhost, Consul is usually a client agent, while etcd is usually a server.
    is_shared = bool(owners) or (is_local and dcs.kind == "etcd")
    if options.dcs_placement:
        is_shared = options.dcs_placement == "shared"
    if dcs.kind == "consul" and not is_shared:
        hosts = [host for host in hosts if host not in owners]
    if isinstance(options.dcs_nodes, tuple):
        names = options.dcs_nodes
    else:
        usual = max(len(members), USUAL_NODES) if is_local and is_shared else USUAL_NODES
        node_count = options.dcs_nodes or (len(hosts) if is_complete else usual)
        machines = sorted(members, key=lambda name: name != leader)
        names = tuple(islice(_server_names(hosts, owners, machines, is_shared, deployment, options), node_count))
    shared = tuple(name for name in names if name in members)
    assumptions = [
        _servers_assumption(dcs, names, options, host_count=len(hosts), is_complete=is_complete),
        _placement_assumption(dcs, shared, options, is_configured=is_complete and len(owners) == len(members)),
    ]
    listed_hosts = _dcs_hosts(deployment)
    if dcs.kind == "consul" and len(listed_hosts) == 1 and (not owners or len(deployment.members) > 1):
        dcs = replace(dcs, consul_server=owners.get(listed_hosts[0], listed_hosts[0]))
    has_sites = options.sites or any(member.site for member in deployment.members)
    return names, dcs, assumptions, _site_caveats(dcs, shared, owners, members, options) if has_sites else []


def _owners(hosts: Sequence[str], deployment: Deployment, members: Sequence[str]) -> dict[str, str]:
    """Return the member on whose machine each of the DCS's hosts is; a host that is no member's is left out."""
    owners = {host: owner.name or members[0] for host in hosts if (owner := _member_at(host, deployment.members))}
    return {host: owner for host, owner in owners.items() if owner in members}


def _servers_assumption(
    dcs: DcsSettings, names: tuple[str, ...], options: ClusterOptions, *, host_count: int, is_complete: bool
) -> Assumption:
    summary = plural("{count} {dcs} server", "{count} {dcs} servers", len(names), dcs=dcs.name)
    if host_count == 1 and options.dcs_nodes is None:
        summary += tr(", although only one is configured, and the loss of a sole server stops all writes")
    text = f"{summary}{tr(':')} {', '.join(names)}."
    return Assumption("dcs_nodes", names, origin_of(options.dcs_nodes, is_complete), "--dcs-nodes", text, summary)


def _placement_assumption(
    dcs: DcsSettings, shared: tuple[str, ...], options: ClusterOptions, *, is_configured: bool
) -> Assumption:
    if shared:
        summary = tr("{dcs} on the machines of {names}", dcs=dcs.name, names=", ".join(shared))
    else:
        summary = tr("{dcs} on machines of its own", dcs=dcs.name)
    option = options.dcs_nodes if isinstance(options.dcs_nodes, tuple) else options.dcs_placement
    origin = origin_of(option, is_configured)
    return Assumption("dcs_placement", shared, origin, "--dcs-placement", f"{summary}.", summary)


def _site_caveats(
    dcs: DcsSettings, shared: Sequence[str], owners: Mapping[str, str], members: Sequence[str], options: ClusterOptions
) -> list[Caveat]:
    is_guessed = not isinstance(options.dcs_nodes, tuple) and set(shared) - set(owners.values())
    if not (is_guessed and len(shared) < len(members)):
        return []
    text = tr("Only some members' machines have a {dcs} server. Name them with --dcs-nodes.", dcs=dcs.name)
    return [Caveat("dcs-sites", text)]


def _server_names(
    hosts: Sequence[str],
    owners: Mapping[str, str],
    members: Sequence[str],
    is_shared: bool,
    deployment: Deployment,
    options: ClusterOptions,
) -> Iterator[str]:
    """Generate the servers' names: members' machines, then the configured hosts, then invented names."""
    if is_shared:
        # A member whose file shows that it is on none of the listed hosts gets no server.
        located = {member.name for member in deployment.members if owners and len(hosts) > 1} - set(owners.values())
        machines = [name for name in members if options.dcs_placement or name not in located]
        machines.sort(key=lambda name: name not in owners.values())
        other_hosts = [host for host in hosts if host not in owners][len(machines) - len(set(owners.values())) :]
    else:
        machines, other_hosts = [], [f"{host}-dcs" if host in members else host for host in hosts]
    invented = (name for name in _new_names(other_hosts, "e") if name not in members)
    return chain(machines, other_hosts, invented)
