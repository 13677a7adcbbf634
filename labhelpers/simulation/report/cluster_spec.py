"""Derives the cluster to simulate from a user's configuration: its members, etcd nodes, settings and sites.

A file describes one member, and rarely says how many there are. Unless ``ClusterOptions`` gives them, the numbers of
members and etcd nodes are guessed from the files, with ``USUAL_NODES`` as the default. These guesses are not listed in
``ClusterSpec.assumed``, which only notes settings taken from ``bootstrap.dcs`` and, for a REST API, the assumptions
about etcd and watchdogs.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from labhelpers.common.errors import UnknownNodeError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.simulation import SimulatedCluster
from labhelpers.simulation.config_allowlist import (
    SHARED_PARAMETERS,
    chosen,
    not_simulated,
    own_settings_of,
    section,
    settings_of,
)
from labhelpers.simulation.patroni_settings import may_lead
from labhelpers.simulation.report.config_reader import RestApi, read_file

USUAL_NODES = 3
_NAME = re.compile(r"\w[\w.-]{0,62}")
"""A valid member name. It does not match a template's ``@HOSTNAME@`` or ``{{ inventory_hostname }}``."""
_LOCAL = ("localhost", "127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """A user's cluster, ready to be simulated.

    Attributes:
        cluster: The nodes and the settings.
        leader: The member that is leader before the faults.
        sites: The machines of each site. A machine need not belong to any.
        not_simulated: The configured features that the simulation leaves out.
        local_parameters: PostgreSQL parameters in a member's local file, where Patroni ignores some of them.
        assumed: Notes on assumptions, for the user. Numbers of nodes that were guessed from files are not included.
    """

    cluster: SimulatedCluster
    leader: str
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    not_simulated: tuple[str, ...] = ()
    local_parameters: Mapping[str, Any] = field(default_factory=dict)
    assumed: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ClusterOptions:
    """The user's command-line options, which take precedence over the configuration.

    Attributes:
        members: The number of members, or None to derive it.
        etcd: The number of etcd nodes, or None to derive it.
        leader: The leader's name, or None to derive it.
        sites: The machines of each site.
        etcd_has_two_names: See ``SimulatedCluster``.
    """

    members: int | None = None
    etcd: int | None = None
    leader: str | None = None
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    etcd_has_two_names: bool = False


def describe(sources: Sequence[str], options: ClusterOptions) -> ClusterSpec:
    """Read the description of a cluster from files or from its REST API.

    Args:
        sources: The paths of one or all members' files or of the output of ``patronictl show-config``; or the URL of
            one member's REST API.
        options: The options that override the sources.

    Returns:
        The cluster to simulate.

    Raises:
        UsageError: Patroni would reject a file, the sources do not belong together, or the cluster lacks a node that
            ``options`` names.
        LabError: The REST API does not respond.
        NotSimulatedError: The cluster cannot be simulated.
    """
    urls = list(filter(_is_address, sources))
    if urls and len(sources) > 1:
        raise UsageError(tr("The address of one member is enough: its cluster knows the rest."))
    return _from_rest_api(urls[0], options) if urls else _from_files([Path(source) for source in sources], options)


def describe_other(source: str, options: ClusterOptions, first: ClusterSpec) -> ClusterSpec:
    """Read a second configuration of the same cluster, for comparison. Raises the same errors as ``describe``.

    Args:
        source: The path of a file, or the URL of a REST API.
        options: The options that override the source.
        first: The cluster from the first configuration, whose size and leader are kept.

    Returns:
        The cluster with the second configuration.
    """
    same_shape = replace(options, members=len(first.cluster.members), etcd=len(first.cluster.etcd), leader=first.leader)
    if not _is_address(source) and not _is_member_file(document := read_file(Path(source))):
        cluster = replace(first.cluster, settings=settings_of(document))
        return replace(first, cluster=cluster, not_simulated=tuple(not_simulated({}, document)), assumed=())
    return describe([source], same_shape)


def _is_address(source: str) -> bool:
    return re.match("https?://", source, re.IGNORECASE) is not None


def _from_files(paths: Sequence[Path], options: ClusterOptions) -> ClusterSpec:
    documents = [read_file(path) for path in paths]
    dynamic_configs = [document for document in documents if not _is_member_file(document)]
    files = [document for document in documents if _is_member_file(document)]
    assumptions = []
    if dynamic_configs:
        settings = dynamic_configs[-1]
    else:
        settings = next(filter(None, (section(document, "bootstrap", "dcs") for document in files)), {})
        assumptions.append(
            tr(
                "The settings are those of bootstrap.dcs, which Patroni reads only when it creates a cluster. Those of "
                "today: patronictl show-config > now.yml"
            )
        )
    etcd_hosts, is_colocated = _etcd_of(files)
    members = _members(files, options.members or max(len(files), len(etcd_hosts) if is_colocated else USUAL_NODES))
    etcd = _etcd_nodes(options.etcd or len(etcd_hosts) or USUAL_NODES, list(members) if is_colocated else [])
    left_out = dict.fromkeys(
        name for document in files or [{}] for name in not_simulated(document, settings)
    )  # each once, in their order
    local_parameters = next((section(document, "postgresql", "parameters") for document in files), {})
    return _build_spec(members, etcd, settings, options, tuple(left_out), local_parameters, tuple(assumptions))


def _is_member_file(document: Mapping[Any, Any]) -> bool:
    """Return whether a document is a member's local configuration rather than the dynamic configuration."""
    return any(name in document for name in ("scope", "name", "restapi", "bootstrap", "etcd3", "etcd"))


def _members(files: Sequence[Mapping[Any, Any]], member_count: int) -> dict[str, dict[str, Any]]:
    """Return each member's allowed local settings. Members without a file copy the first one's, except its tags."""
    members: dict[str, dict[str, Any]] = {}
    names = _more_names([str(document.get("name", "")) for document in files])
    for document in files:
        configured_name = str(document.get("name", ""))
        name = configured_name if _NAME.fullmatch(configured_name) and configured_name not in members else next(names)
        members[name] = own_settings_of(document)
    default_settings = {key: value for key, value in next(iter(members.values()), {}).items() if key != "tags"}
    while len(members) < member_count:
        members[next(names)] = default_settings
    return members


def _more_names(used_names: Sequence[str]) -> Iterator[str]:
    """Generate unused member names: ``db2``, ``db3`` after ``db1``, otherwise ``pg-1``, ``pg-2`` and so on."""
    match = next(filter(None, (re.fullmatch(r"(\w[\w.-]*?)\d{1,3}", name) for name in used_names)), None)
    stem = match[1] if match else "pg-"
    return (name for name in (f"{stem}{number}" for number in count(1)) if name not in used_names)


def _etcd_of(files: Sequence[Mapping[Any, Any]]) -> tuple[set[str], bool]:
    """Return the etcd hosts that the files list, and whether etcd runs on the members' machines."""
    etcd_hosts: set[str] = set()
    for document in files:
        etcd = section(document, "etcd3") or section(document, "etcd")
        hosts = etcd.get("hosts")
        hosts = hosts.split(",") if isinstance(hosts, str) else hosts if isinstance(hosts, list) else []
        etcd_hosts |= {host for host in map(_host_in, hosts) if host}
        member_hosts = {_host_in(section(document, part).get("connect_address")) for part in ("postgresql", "restapi")}
        if (etcd_hosts & member_hosts) - {""} or _host_in(etcd.get("host")) in _LOCAL:
            return etcd_hosts, True
    return etcd_hosts, False


def _host_in(address: object) -> str:
    """Return the host of an address, without port and password, or an empty string if there is none."""
    text = str(address or "").strip(" '\"")
    try:
        return urlsplit(text if "//" in text else f"//{text}").hostname or ""
    except ValueError:
        return ""


def _etcd_nodes(node_count: int, machines: Sequence[str]) -> tuple[str, ...]:
    return tuple((*machines, *(f"e{number}" for number in range(1, node_count + 1)))[:node_count])


def _from_rest_api(url: str, options: ClusterOptions) -> ClusterSpec:
    api = RestApi(url)
    settings, cluster = api.get("/config"), api.get("/cluster")
    entries = [member for member in cluster.get("members") or [] if isinstance(member, dict)]
    members = {
        str(member["name"]): own_settings_of({"tags": member.get("tags")}) for member in entries if member.get("name")
    }
    leader = next(
        (str(member["name"]) for member in entries if member.get("role") in ("leader", "standby_leader")), None
    )
    if options.members:
        members = dict(list(members.items())[: options.members])
        members |= _members([{"name": name} for name in members], options.members) | members
    assumptions = (
        tr(
            "The REST API tells nothing of etcd and of watchdogs: assumed are {etcd} etcd nodes of their own "
            "(--etcd), and no watchdog.",
            etcd=options.etcd or USUAL_NODES,
        ),
    )
    etcd = _etcd_nodes(options.etcd or USUAL_NODES, [])
    return _build_spec(members, etcd, settings, options, tuple(not_simulated({}, settings)), {}, assumptions, leader)


def _build_spec(
    members: Mapping[str, Mapping[str, Any]],
    etcd: tuple[str, ...],
    settings: Mapping[Any, Any],
    options: ClusterOptions,
    left_out: tuple[str, ...],
    local_parameters: Mapping[Any, Any],
    assumptions: tuple[str, ...],
    leader: str | None = None,
) -> ClusterSpec:
    with_watchdog = (
        name for name, config in members.items() if config.get("watchdog", {}).get("mode") not in _NO_WATCHDOG
    )
    cluster = SimulatedCluster(
        members, etcd, settings_of(settings), frozenset(with_watchdog), options.etcd_has_two_names
    )
    if options.leader and options.leader not in members:
        raise UnknownNodeError(options.leader, members)
    for name in (name for site in options.sites.values() for name in site):
        if name not in cluster.machines:
            raise UnknownNodeError(name, cluster.machines)
    leader = options.leader or leader or _first_to_lead(members)
    return ClusterSpec(
        cluster, leader, options.sites, left_out, chosen(local_parameters, SHARED_PARAMETERS), assumptions
    )


_NO_WATCHDOG = (None, False, "off")


def _first_to_lead(members: Mapping[str, Mapping[str, Any]]) -> str:
    """Return the first member whose tags allow promotion, or else the first member."""
    return next((name for name, config in members.items() if may_lead(config.get("tags", {}))), next(iter(members)))
