"""Finds the login with which a node replicates.

A variable of Patroni's unit overrides Patroni's file. Without a password from either, libpq reads ``~/.pgpass``.
Sources: https://patroni.readthedocs.io/en/latest/ENVIRONMENT.html, and "The Password File" in PostgreSQL's manual.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from labhelpers.common.patroni.allowlist import section
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.course.toolkit.check_helpers import Facts
from labhelpers.lab.nodes.topology import Topology

ENVIRONMENT_FILE = "/etc/patroni/env.conf"
PASSWORD_FILE = "/var/lib/postgresql/.pgpass"
_PREFIX = "PATRONI_REPLICATION_"
_PASSWORD_ENTRY = re.compile(r"^([^:\n]*):[^:\n]*:(?:replication|\*):([^:\n]*):(.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Login:
    """A node's login for replication.

    Attributes:
        role: The role; empty if none is configured.
        password: The password; empty if it is nowhere.
        source: The file that has the password, or should have it.
        has_certificate: Whether the node has a client certificate, with which it may need no password.
    """

    role: str
    password: str
    source: str
    has_certificate: bool


def login_probes(topology: Topology) -> dict[str, str]:
    """Return the probes whose facts ``read_login`` needs."""
    return {
        "config": f"cat {topology.patroni_config}",
        # systemd's syntax is not the shell's, so systemd reads the file.
        "environment": f"! grep -qs {_PREFIX} {ENVIRONMENT_FILE} || "
        f"systemd-run -qGP -p EnvironmentFile={ENVIRONMENT_FILE} env </dev/null",
        "pgpass": f"find {PASSWORD_FILE} -user postgres ! -perm /077 -exec cat {{}} +",  # libpq ignores any other
    }


def read_login(facts: Facts, topology: Topology) -> Login:
    """Return the login that a node's files specify."""
    in_file = section(read_yaml(facts["config"])[0], "postgresql", "authentication", "replication")
    variables = re.findall(rf"^{_PREFIX}(\w+)=(.+)$", facts.require("environment"), re.MULTILINE)
    in_environment = {name.lower(): value for name, value in variables}
    settings = {**in_file, **in_environment}
    role, password = str(settings.get("username") or ""), str(settings.get("password") or "")
    source = ENVIRONMENT_FILE if "password" in in_environment else topology.patroni_config
    if not password and (password := _password_in(facts["pgpass"], role, topology)):
        source = PASSWORD_FILE
    return Login(role, password, source, has_certificate=bool(settings.get("sslcert")))


def unescaped(password: str) -> str:
    """Return the password that a field of a password file stands for."""
    return re.sub(r"\\(.)", r"\1", password)


def _password_in(pgpass: str, role: str, topology: Topology) -> str:
    hosts = {"*", *topology.postgres, *(topology.node(node).address for node in topology.postgres)}
    entries = _PASSWORD_ENTRY.findall(pgpass)
    return next((unescaped(password) for host, user, password in entries if host in hosts and user in (role, "*")), "")
