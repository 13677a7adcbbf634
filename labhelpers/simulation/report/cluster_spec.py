"""The cluster that a configuration describes: its members, its etcd nodes, its settings, its sites.

A file tells of one member, and rarely how many there are. What is assumed then is in :attr:`ClusterSpec.assumed`.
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
"""Not so in a template, whose name is ``@HOSTNAME@`` or ``{{ inventory_hostname }}``."""
_LOCAL = ("localhost", "127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """``sites``: the machines of each; one may be in none."""

    cluster: SimulatedCluster
    leader: str
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    not_simulated: tuple[str, ...] = ()
    local_parameters: Mapping[str, Any] = field(default_factory=dict)
    """PostgreSQL's parameters in a member's own file: Patroni ignores some of them there."""
    assumed: tuple[str, ...] = ()
    """Sentences."""


@dataclass(frozen=True, slots=True)
class Wishes:
    """What the person at the keyboard says of the cluster; it goes before what the files say."""

    members: int | None = None
    etcd: int | None = None
    leader: str | None = None
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    etcd_has_two_names: bool = False


def describe(sources: Sequence[str], wishes: Wishes) -> ClusterSpec:
    """Read them: the files of one member or of all, what ``patronictl show-config`` prints, or a REST API's address.

    Raises:
        UsageError: Patroni would not take the file.
        LabError: the REST API does not answer.
        UsageError: the sources do not belong together, or the cluster does not have what ``wishes`` names.
        NotSimulatedError: no simulation can tell.
    """
    living = list(filter(_is_address, sources))
    if living and len(sources) > 1:
        raise UsageError(tr("The address of one member is enough: its cluster knows the rest."))
    return _living(living[0], wishes) if living else _written([Path(source) for source in sources], wishes)


def describe_other(source: str, wishes: Wishes, first: ClusterSpec) -> ClusterSpec:
    """The same cluster with another configuration. Raises what :func:`describe` raises."""
    alike = replace(wishes, members=len(first.cluster.members), etcd=len(first.cluster.etcd), leader=first.leader)
    if not _is_address(source) and not _is_a_members(document := read_file(Path(source))):
        cluster = replace(first.cluster, settings=settings_of(document))
        return replace(first, cluster=cluster, not_simulated=tuple(not_simulated({}, document)), assumed=())
    return describe([source], alike)


def _is_address(source: str) -> bool:
    return re.match("https?://", source, re.IGNORECASE) is not None


def _written(paths: Sequence[Path], wishes: Wishes) -> ClusterSpec:
    documents = [read_file(path) for path in paths]
    shared = [document for document in documents if not _is_a_members(document)]
    files = [document for document in documents if _is_a_members(document)]
    assumed = []
    if shared:
        settings = shared[-1]
    else:
        settings = next(filter(None, (section(document, "bootstrap", "dcs") for document in files)), {})
        assumed.append(
            tr(
                "The settings are those of bootstrap.dcs, which Patroni reads only when it creates a cluster. Those of "
                "today: patronictl show-config > now.yml"
            )
        )
    etcd_hosts, beside = _etcd_of(files)
    members = _members(files, wishes.members or max(len(files), len(etcd_hosts) if beside else USUAL_NODES))
    etcd = _etcd_nodes(wishes.etcd or len(etcd_hosts) or USUAL_NODES, list(members) if beside else [])
    left_out = dict.fromkeys(
        name for document in files or [{}] for name in not_simulated(document, settings)
    )  # each once, in their order
    local = next((section(document, "postgresql", "parameters") for document in files), {})
    return _described(members, etcd, settings, wishes, tuple(left_out), local, tuple(assumed))


def _is_a_members(document: Mapping[Any, Any]) -> bool:
    """Whether it is a member's file, and not the settings that all share."""
    return any(name in document for name in ("scope", "name", "restapi", "bootstrap", "etcd3", "etcd"))


def _members(files: Sequence[Mapping[Any, Any]], wanted: int) -> dict[str, dict[str, Any]]:
    """By name, what counts of each one's own settings. Those without a file are like the first, but for its tags."""
    members: dict[str, dict[str, Any]] = {}
    names = _more_names([str(document.get("name", "")) for document in files])
    for document in files:
        given = str(document.get("name", ""))
        name = given if _NAME.fullmatch(given) and given not in members else next(names)
        members[name] = own_settings_of(document)
    like_the_first = {key: value for key, value in next(iter(members.values()), {}).items() if key != "tags"}
    while len(members) < wanted:
        members[next(names)] = like_the_first
    return members


def _more_names(given: Sequence[str]) -> Iterator[str]:
    """``db2``, ``db3`` after ``db1``; else ``pg-1``, ``pg-2``, …"""
    numbered = next(filter(None, (re.fullmatch(r"(\w[\w.-]*?)\d{1,3}", name) for name in given)), None)
    stem = numbered[1] if numbered else "pg-"
    return (name for name in (f"{stem}{number}" for number in count(1)) if name not in given)


def _etcd_of(files: Sequence[Mapping[Any, Any]]) -> tuple[set[str], bool]:
    """The hosts of etcd, as far as a file lists them all, and whether etcd runs on the members' machines."""
    listed: set[str] = set()
    for document in files:
        etcd = section(document, "etcd3") or section(document, "etcd")
        hosts = etcd.get("hosts")
        hosts = hosts.split(",") if isinstance(hosts, str) else hosts if isinstance(hosts, list) else []
        listed |= {host for host in map(_host_in, hosts) if host}
        own = {_host_in(section(document, part).get("connect_address")) for part in ("postgresql", "restapi")}
        if (listed & own) - {""} or _host_in(etcd.get("host")) in _LOCAL:
            return listed, True
    return listed, False


def _host_in(address: object) -> str:
    """Without port and password; empty if there is none."""
    text = str(address or "").strip(" '\"")
    try:
        return urlsplit(text if "//" in text else f"//{text}").hostname or ""
    except ValueError:
        return ""


def _etcd_nodes(wanted: int, machines: Sequence[str]) -> tuple[str, ...]:
    return tuple((*machines, *(f"e{number}" for number in range(1, wanted + 1)))[:wanted])


def _living(url: str, wishes: Wishes) -> ClusterSpec:
    api = RestApi(url)
    settings, cluster = api.get("/config"), api.get("/cluster")
    found = [member for member in cluster.get("members") or [] if isinstance(member, dict)]
    members = {
        str(member["name"]): own_settings_of({"tags": member.get("tags")}) for member in found if member.get("name")
    }
    leader = next((str(member["name"]) for member in found if member.get("role") in ("leader", "standby_leader")), None)
    if wishes.members:
        members = dict(list(members.items())[: wishes.members])
        members |= _members([{"name": name} for name in members], wishes.members) | members
    assumed = (
        tr("The REST API tells nothing of etcd and of watchdogs: assumed are {etcd} etcd nodes of their own "
           "(--etcd), and no watchdog.", etcd=wishes.etcd or USUAL_NODES),
    )  # fmt: skip
    etcd = _etcd_nodes(wishes.etcd or USUAL_NODES, [])
    return _described(members, etcd, settings, wishes, tuple(not_simulated({}, settings)), {}, assumed, leader)


def _described(
    members: Mapping[str, Mapping[str, Any]], etcd: tuple[str, ...], settings: Mapping[Any, Any], wishes: Wishes,
    left_out: tuple[str, ...], local: Mapping[Any, Any], assumed: tuple[str, ...], leader: str | None = None,
) -> ClusterSpec:  # fmt: skip
    watched = (name for name, own in members.items() if own.get("watchdog", {}).get("mode") not in _NO_WATCHDOG)
    cluster = SimulatedCluster(members, etcd, settings_of(settings), frozenset(watched), wishes.etcd_has_two_names)
    if wishes.leader and wishes.leader not in members:
        raise UnknownNodeError(wishes.leader, members)
    for name in (name for site in wishes.sites.values() for name in site):
        if name not in cluster.machines:
            raise UnknownNodeError(name, cluster.machines)
    leader = wishes.leader or leader or _first_to_lead(members)
    return ClusterSpec(cluster, leader, wishes.sites, left_out, chosen(local, SHARED_PARAMETERS), assumed)


_NO_WATCHDOG = (None, False, "off")


def _first_to_lead(members: Mapping[str, Mapping[str, Any]]) -> str:
    """The first one whose tags allow it."""
    return next((name for name, own in members.items() if may_lead(own.get("tags", {}))), next(iter(members)))
