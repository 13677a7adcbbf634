"""Data classes for a user's cluster as its configuration describes it, without secrets or assumed values."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import SHARED_PARAMETERS, chosen, own_settings_of, section, settings_of
from labhelpers.common.patroni.settings import dcs_sections, is_usable_address, local_configuration
from labhelpers.simulation.model import DcsSettings
from labhelpers.simulation.sources.documents import UnusableSourceError, refuse_placeholders
from labhelpers.simulation.sources.hba import login_settings
from labhelpers.simulation.sources.keys import DYNAMIC, KeyReport, without_newer_keys

NAME = re.compile(r"\w[\w.:-]{0,252}")
"""A name of a member, a host or a site."""
PERSONAL_KEYS = ("tags", "site")
"""The parts of one member's file that say nothing about another member."""
_ADDRESS_KEYS = ("proxy", "url", "hosts", "host", "partner_addrs", "self_addr")


@dataclass(frozen=True, slots=True)
class Caveat:
    """Something that the user must know in order to trust the result.

    Attributes:
        topic: A stable identifier, such as ``paused``.
        text: A translated sentence.
    """

    topic: str
    text: str


@dataclass(frozen=True, slots=True)
class ConfiguredDcs:
    """The DCS that a member uses.

    Attributes:
        section: The name of its section in Patroni's configuration, such as ``etcd3`` or ``zookeeper``.
        endpoints: The host and port of each configured server. The port is None where the default applies.
        settings: The simulated settings of the section. Their ``kind`` is etcd for a DCS that is not simulated.
    """

    section: str
    endpoints: tuple[tuple[str, int | None], ...] = ()
    settings: DcsSettings = field(default_factory=DcsSettings)


@dataclass(frozen=True, slots=True)
class ConfiguredMember:
    """One member, as far as its configuration describes it.

    Attributes:
        name: Its name, or an empty string if the configuration has none.
        settings: The allowed part of its local configuration.
        hosts: The names and addresses of its machine.
        scope: The name of its cluster, with its Citus group; or an empty string.
        dcs: Its DCS, or None if the configuration has none.
        bootstrap: The allowed part of ``bootstrap.dcs``, or None if there is no such section.
        shared_parameters: The PostgreSQL parameters that it sets although only the dynamic configuration can.
        unusable_addresses: The sections, ``restapi`` or ``postgresql``, whose published address is of no use to other
            machines.
        has_file: False if only the REST API describes it.
        can_bootstrap: Whether it has a ``bootstrap`` section, without which it never creates the cluster.
        login: The ``hba.login_settings`` of its local configuration.
        bootstrap_login: Those of its ``bootstrap.dcs``.
        site: Its ``site``, even if the simulated Patroni ignores that key; or an empty string.
    """

    name: str
    settings: Mapping[str, Any] = field(default_factory=dict)
    hosts: frozenset[str] = frozenset()
    scope: str = ""
    dcs: ConfiguredDcs | None = None
    bootstrap: Mapping[str, Any] | None = None
    shared_parameters: Mapping[str, Any] = field(default_factory=dict)
    unusable_addresses: frozenset[str] = frozenset()
    has_file: bool = True
    can_bootstrap: bool = False
    login: Mapping[str, Any] = field(default_factory=dict)
    bootstrap_login: Mapping[str, Any] = field(default_factory=dict)
    site: str = ""


@dataclass(frozen=True, slots=True)
class Deployment:
    """Everything that the sources say about one cluster.

    Attributes:
        members: The members that they describe.
        settings: The allowed part of the dynamic configuration, or None if at most ``bootstrap.dcs`` gives it.
        keys: A report on every key.
        caveats: Remarks on how the sources were read.
        lists_all_members: True if the cluster has no other members.
        leader: The current leader, if the cluster is running.
        patroni_version: The version that the cluster runs, or an empty string.
        api_passwords_agree: Whether each member with a file sends the password that the others' REST API asks for.
        login: The ``hba.login_settings`` of the dynamic configuration that ``settings`` comes from.
        given_order: The members' names in the order in which the user has given their files.
    """

    members: tuple[ConfiguredMember, ...] = ()
    settings: Mapping[str, Any] | None = None
    keys: tuple[KeyReport, ...] = ()
    caveats: tuple[Caveat, ...] = ()
    lists_all_members: bool = False
    leader: str | None = None
    patroni_version: str = ""
    api_passwords_agree: bool = False
    login: Mapping[str, Any] = field(default_factory=dict)
    given_order: tuple[str, ...] = ()

    @property
    def dynamic_login(self) -> Mapping[str, Any]:
        """``login``, or without a dynamic configuration that of the first ``bootstrap.dcs``."""
        if self.settings is not None:
            return self.login
        return next((member.bootstrap_login for member in self.members if member.bootstrap is not None), {})

    @property
    def scope(self) -> str:
        """The cluster's name, or an empty string if it is not known."""
        return next((member.scope for member in self.members if NAME.fullmatch(member.scope)), "")

    @property
    def dcs(self) -> ConfiguredDcs | None:
        """The DCS of the first member that has one. All members have the same kind."""
        return next((member.dcs for member in self.members if member.dcs), None)


def dynamic_settings(config: Mapping[Any, Any], source: str) -> dict[str, Any]:
    """Return the allowed part of a dynamic configuration.

    Raises:
        TemplateError: A simulated value is a placeholder.
    """
    settings = without_newer_keys(settings_of(config), DYNAMIC)
    refuse_placeholders(settings, source)
    return settings


def configured_member(config: Mapping[Any, Any], source: str) -> ConfiguredMember:
    """Reduce a member's complete local configuration to what a simulation may use.

    Args:
        config: The configuration, after its fragments and variables have been merged.

    Raises:
        UnusableSourceError: Patroni cannot load the configuration, or a value that matters is a placeholder.
    """
    effective = local_configuration(config)
    if effective is None:
        raise UnusableSourceError(source, tr("Patroni cannot load it. Check it with: patroni --validate-config"))
    name, settings = str(effective.get("name") or ""), own_settings_of(config)
    refuse_placeholders({"name": name, **settings}, source)
    if name and not NAME.fullmatch(name):
        raise UnusableSourceError(source, tr("a member's name may have only letters, digits, dots and hyphens."))
    if config.get("site") and "site" not in settings:
        raise UnusableSourceError(source, tr("{key} must be a number, a boolean or a short text.", key="site"))
    if not isinstance(section(settings, "watchdog").get("safety_margin", 0), int):
        raise UnusableSourceError(source, tr("watchdog.safety_margin must be a whole number of seconds."))
    addresses = (section(config, part).get(key) for part in ("restapi", "postgresql") for key in _OWN_ADDRESSES)
    bootstrap = section(effective, "bootstrap", "dcs")  # for Citus, Patroni adds synchronous_mode to it
    scope = str(effective.get("scope") or "")
    return ConfiguredMember(
        name,
        without_newer_keys(settings),
        frozenset(endpoint[0] for endpoint in map(parse_endpoint, addresses) if endpoint),
        f"{scope}/{effective['citus']['group']}" if "citus" in effective else scope,
        _configured_dcs(effective, source),
        dynamic_settings(bootstrap, source) if bootstrap else None,
        chosen(section(config, "postgresql", "parameters"), SHARED_PARAMETERS),
        frozenset(part for part in ("restapi", "postgresql") if _publishes_unusable_address(section(config, part))),
        can_bootstrap="bootstrap" in config,
        login=login_settings(effective, is_dynamic=False),
        bootstrap_login=login_settings(bootstrap, is_dynamic=True),
        site=str(settings.get("site", "")),
    )


def _publishes_unusable_address(config: Mapping[Any, Any]) -> bool:
    """Without ``connect_address``, Patroni publishes the address in ``listen``, and prefers a local one."""
    address = config.get("connect_address") or config.get("listen")
    return bool(address) and not all(is_usable_address(part.strip()) for part in str(address).split(","))


_OWN_ADDRESSES = ("connect_address", "listen")


def _configured_dcs(config: Mapping[str, Any], source: str) -> ConfiguredDcs | None:
    name = next((name for name in dcs_sections() if name in config), None)
    if name is None:
        return None
    values = section(config, name)
    key = next((key for key in _ADDRESS_KEYS if values.get(key)), "hosts")
    addresses = values.get(key) or []
    addresses = [str(address) for address in addresses] if isinstance(addresses, list) else str(addresses).split(",")
    if key == "partner_addrs":
        addresses.append(str(values.get("self_addr") or ""))
    without_passwords = [address.rpartition("@")[2] if "//" in address else address for address in addresses]
    refuse_placeholders({f"{name}.{key}": without_passwords}, source)
    endpoints = tuple(filter(None, map(parse_endpoint, addresses)))
    return ConfiguredDcs(name, endpoints, _dcs_settings(name, values, source))


def _dcs_settings(name: str, values: Mapping[Any, Any], source: str) -> DcsSettings:
    if name == "kubernetes":
        flags = {key: bool(values.get(key)) for key in ("use_endpoints", "bypass_api_service")}  # as Patroni tests them
        return DcsSettings(
            "kubernetes", use_endpoints=flags["use_endpoints"], bypass_api_service=flags["bypass_api_service"]
        )
    if name != "consul":
        return DcsSettings()
    checks = values.get("checks") or []
    consistency: Any = values.get("consistency") or "default"
    if not isinstance(checks, list) or consistency not in ("default", "consistent", "stale"):
        raise UnusableSourceError(source, tr("Patroni cannot load it. Check it with: patroni --validate-config"))
    return DcsSettings("consul", tuple(check for check in map(str, checks) if NAME.fullmatch(check)), consistency)


def parse_endpoint(address: object) -> tuple[str, int | None] | None:
    """Return the host and port of an address, without its password; or None if it has no valid host.

    Args:
        address: A URL, ``host:port`` or a host.
    """
    text = str(address or "").strip(" '\"").rpartition("@")[2]
    try:
        parts = urlsplit(text if "//" in text else f"//{text}")
        host, port = parts.hostname or "", parts.port
    except ValueError:
        return None
    return (host, port) if NAME.fullmatch(host) or host == "::1" else None


def natural_order(name: str) -> list[str]:
    """Return a sort key with which ``db2`` precedes ``db10``."""
    return [*(part.zfill(20) if part.isdigit() else part for part in re.split(r"(\d+)", name)), name]


def one_cluster(members: Sequence[ConfiguredMember]) -> tuple[ConfiguredMember, ...]:
    """Return members in the order of their names, which unlike that of the sources is always the same.

    Raises:
        UsageError: The members do not form one cluster.
    """
    if len({member.scope for member in members} - {""}) > 1:
        raise UsageError(
            tr("These members have different scopes or Citus groups. Give the files of one cluster or one group.")
        )
    if len(sections := {member.dcs.section for member in members if member.dcs}) > 1:
        raise UsageError(
            tr(
                "These members use different DCS ({sections}), so they are not one cluster.",
                sections=", ".join(sorted(sections)),
            )
        )
    names = [member.name for member in members]
    if len(set(names)) < len(names):
        raise UsageError(tr("Several members have the same name, or none. Give each its own name or PATRONI_NAME."))
    return tuple(sorted(members, key=lambda member: natural_order(member.name)))
