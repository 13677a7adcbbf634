"""Finds where the members' files cannot all be right. It sees their passwords, so it names keys, never values."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations, product
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.patroni.settings import is_usable_address
from labhelpers.simulation.sources.deployment import Caveat, ConfiguredDcs, ConfiguredMember, parse_endpoint

_Config = Mapping[Any, Any]


def conflicts(files: Sequence[tuple[ConfiguredMember, _Config]]) -> Iterator[Caveat]:
    """Yield a caveat for each conflict among members, each given with its whole local configuration."""
    texts: dict[str, str] = {}
    for (member, config), (other, other_config) in combinations(files, 2):
        names = f"{member.name}, {other.name}"
        values, other_values = _common_values(member.dcs, config), _common_values(other.dcs, other_config)
        for key, value in values.items():
            if value != other_values.get(key, value):
                text = tr("The files of {names} differ in {key}, on which members must agree.", names=names, key=key[0])
                texts.setdefault(key[0], text)
        for part in {"restapi", "postgresql"} - member.unusable_addresses:
            if (address := _address(config, part)) and address == _address(other_config, part):
                text = tr("The files of {names} publish the same {section} address.", names=names, section=part)
                texts.setdefault(part, text)
        hosts, other_hosts = _dcs_hosts(member.dcs), _dcs_hosts(other.dcs)
        # Members that name one server each may well use different servers of the same DCS.
        if hosts and other_hosts and hosts.isdisjoint(other_hosts) and len(hosts | other_hosts) > 2:
            texts.setdefault("dcs", tr("The files of {names} have no DCS server in common.", names=names))
    remedy = tr("Correct the file that is wrong.")
    return (Caveat("files-conflict", f"{text} {remedy}") for text in sorted(texts.values()))


def api_passwords_agree(configs: Sequence[_Config]) -> bool:
    """Return whether each member sends the password that every other's REST API asks for (``patroni/request.py``)."""
    return all(
        _credentials(receiver, "restapi") in (None, _credentials(sender, "ctl") or _credentials(sender, "restapi"))
        for sender, receiver in product(configs, repeat=2)
    )


def _credentials(config: _Config, part: str) -> object:
    account = section(config, part, "authentication")
    return f"{account.get('username')}:{account.get('password')}" if account else section(config, part).get("auth")


def _common_values(dcs: ConfiguredDcs | None, config: _Config) -> dict[tuple[str, str], object]:
    """Return what must be the same on all members, by its key and, for a password, its user."""
    values: dict[str, object] = {}
    if dcs:
        own = section(config, dcs.section)
        namespace = config.get("namespace") or own.get("namespace")  # as in patroni.dcs.get_dcs
        values["namespace"] = str(namespace or ("default" if dcs.section == "kubernetes" else "service")).strip("/")
        values |= {f"{dcs.section}.{key}": own.get(key) or None for key in ("labels", "scope_label")}
        values |= {"consul.dc": own["dc"]} if own.get("dc") else {}
    accounts = {name: section(config, "postgresql", "authentication", name) for name in _ACCOUNTS}
    return {(key, ""): value for key, value in values.items()} | {
        (f"postgresql.authentication.{name}.password", str(account.get("username"))): str(account["password"])
        for name, account in accounts.items()
        if account.get("password")
    }


_ACCOUNTS = ("replication", "superuser", "rewind")


def _address(config: _Config, part: str) -> tuple[str, int | None] | None:
    return parse_endpoint(section(config, part).get("connect_address") or section(config, part).get("listen"))


def _dcs_hosts(dcs: ConfiguredDcs | None) -> set[str]:
    return {host for host, _ in (dcs.endpoints if dcs else ()) if is_usable_address(f"{host}:1")}
