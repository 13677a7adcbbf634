"""Tells whom ``pg_hba`` admits for replication. A rule's options, which may hold a password, are not kept.

https://www.postgresql.org/docs/current/auth-pg-hba-conf.html
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from labhelpers.common.patroni.allowlist import section

_LOOPBACK = ("127.0.0.1", "::1")
_LOCAL_ADDRESSES = {"*": _LOOPBACK, "localhost": _LOOPBACK, "0.0.0.0": _LOOPBACK[:1], "127.0.0.1": _LOOPBACK[:1]}
"""The addresses in ``listen`` for which Patroni connects to localhost (patroni/postgresql/config.py)."""
_SOCKET = ""
"""Stands for a Unix socket where an address is expected."""


@dataclass(frozen=True, slots=True)
class _Rule:
    kind: str
    users: tuple[str, ...]
    address: str
    method: str

    def matches(self, user: str, client: str) -> bool | None:
        """Return whether the rule applies to a connection, or None if the file alone does not tell."""
        answers = self._matches_user(user), self._matches_client(client), self.kind in ("local", "host") or None
        if False in answers:
            return False
        return None if None in answers else True

    def _matches_user(self, user: str) -> bool | None:
        if "all" in self.users or user in self.users:
            return True
        return None if not user or any(name.startswith(("+", "@", "/")) for name in self.users) else False

    def _matches_client(self, client: str) -> bool | None:
        if _SOCKET in (client, self.address):
            return client == self.address
        if self.address in ("all", "samehost", "samenet"):
            return True
        if client in _LOOPBACK and "/" not in self.address:
            return self.address == "localhost"
        try:
            return ipaddress.ip_address(client) in ipaddress.ip_network(self.address, strict=False)
        except ValueError:  # a host name, or an IPv6 mask in a column of its own
            return False if self.is_local and client not in _LOOPBACK else None

    @property
    def is_local(self) -> bool:
        """True if no other machine can match it."""
        return self.address in (_SOCKET, "localhost", "samehost") or self.address.startswith(("127.", "::1/"))


def _rules(lines: object) -> Iterator[_Rule]:
    """Yield the rules for physical replication, which the database ``all`` does not cover."""
    for line in lines if isinstance(lines, list) else ():
        words = str(line).partition("#")[0].split()
        if words[:1] == ["local"]:
            words.insert(3, _SOCKET)
        elif len(words) > 5 and set(words[4]) & set(".:"):  # the mask has a column of its own
            words[3:5] = [f"{words[3]}/{words[4]}"]
        if len(words) > 4 and "replication" in words[1].split(","):
            kind, _, users, address, method, *options = words
            is_mapped = any(option.startswith("map=") for option in options)
            yield _Rule(kind, tuple(users.replace('"', "").split(",")), address, "" if is_mapped else method)


def admits_replicas(lines: object) -> bool:
    """Return whether a line of ``pg_hba`` admits replication connections from another machine."""
    return any(rule.method != "reject" and not rule.is_local for rule in _rules(lines))


def login_settings(config: Mapping[Any, Any], is_dynamic: bool) -> dict[str, Any]:
    """Return what a configuration sets of the keys that decide Patroni's replication login to its own PostgreSQL."""
    postgresql = section(config, "postgresql")
    settings: dict[str, Any] = {}
    if "pg_hba" in postgresql:
        lines = postgresql["pg_hba"]
        is_complete = lines and isinstance(lines, list) and not any(str(one).startswith("include") for one in lines)
        settings["rules"] = tuple(_rules(lines)) if is_complete else None
    if section(postgresql, "parameters").get("hba_file"):  # Patroni then ignores pg_hba
        settings["has_hba_file"] = True
    if "use_unix_socket_repl" in postgresql:
        settings["uses_socket"] = bool(postgresql["use_unix_socket_repl"])
    if not is_dynamic:
        settings["listen"] = str(postgresql.get("listen") or "")
        settings["user"] = str(section(postgresql, "authentication", "replication").get("username") or "")
    return settings


def missing_login_rule(settings: Mapping[str, Any]) -> str:
    """Return a line that would admit Patroni's local replication login, or an empty string if it may be admitted.

    Args:
        settings: The ``login_settings`` of the dynamic configuration, overridden by those of a member's file.
    """
    if settings.get("rules") is None or settings.get("has_hba_file"):
        return ""
    if any(_may_admit(settings["rules"], settings.get("user", ""), client) for client in _own_addresses(settings)):
        return ""
    if settings.get("uses_socket"):
        return "local replication USER scram-sha-256"
    return "host replication USER samehost scram-sha-256"


def _own_addresses(settings: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the addresses from which Patroni may connect to its own PostgreSQL."""
    if settings.get("uses_socket"):
        return (_SOCKET,)
    if not settings.get("listen"):  # the member's file is missing
        return (_SOCKET, *_LOOPBACK)
    hosts = [host.strip(" []") for host in settings["listen"].rsplit(":", 1)[0].split(",")]
    first_host = "::1" if hosts[0] == "::" else hosts[0]
    return tuple(address for host in hosts for address in _LOCAL_ADDRESSES.get(host, ())) or (first_host,)


def _may_admit(rules: tuple[_Rule, ...], user: str, client: str) -> bool:
    for rule in rules:
        # Patroni runs as postgres, so peer authentication without a map admits no other role.
        is_refused = rule.method == "reject" or (rule.method == "peer" and user not in ("", "postgres"))
        matches = rule.matches(user, client)
        if matches or (matches is None and not is_refused):
            return not is_refused
    return False
