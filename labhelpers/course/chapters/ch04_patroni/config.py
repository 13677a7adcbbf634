"""Explains mistakes in ``/etc/patroni/dcs.yml`` and in the configuration that is generated from it.

Format: https://patroni.readthedocs.io/en/latest/yaml_configuration.html
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.common.patroni.allowlist import section
from labhelpers.common.yaml_text import YamlMistakeError, load_documents
from labhelpers.course.toolkit import Finding
from labhelpers.course.toolkit.check_helpers import on_cell

CLIENT_PORT = "2379"


@dataclass(frozen=True, slots=True)
class PatroniFault:
    """One mistake in a Patroni configuration file.

    Attributes:
        key: The kind of mistake, such as ``config-scope``. It becomes the key of the finding.
        observed: The wrong setting as written in the file, or a translated clause that describes it.
        expected: The correct setting, in the file's notation.
    """

    key: str
    observed: str
    expected: str


def read_yaml(text: str) -> tuple[dict[str, Any] | None, str]:
    """Return the mapping and "", or None and the reason why the text is not a YAML mapping."""
    try:
        documents = load_documents(text)
    except YamlMistakeError as mistake:
        return None, str(mistake)
    if len(documents) > 1:
        return None, tr("a line --- divides it into several documents")
    if not documents or not isinstance(documents[0], dict):
        return None, tr("it needs lines of the form “key: value”")
    return documents[0], ""


def unparsable(node: str, path: str, text: str) -> Iterator[Finding]:
    """Yield a finding if a node's file is not a YAML mapping, so that a check can conclude nothing from it."""
    if error := read_yaml(text)[1]:
        yield Finding(
            "config-yaml",
            node,
            observed=tr("{path} cannot be read: {reason}", path=path, reason=error),
            expected=tr("a valid configuration"),
            hint=tr("A running Patroni keeps the configuration that it has loaded. What happens at its next start?"),
            remedy=tr("Correct it in {file}.", file=path),
            command=on_cell(node, f"cat -nT {path}"),
        )


def dcs_faults(
    document: Mapping[str, Any], addresses: Mapping[str, str], etcd: tuple[str, ...]
) -> Iterator[PatroniFault]:
    """Validate the DCS settings, which must be an ``etcd3`` section with the three etcd members.

    Args:
        document: The parsed ``dcs.yml`` or Patroni configuration.
        addresses: The address of each node, by name.

    Yields:
        The first mistake, if there is one.
    """
    expected = "etcd3: hosts: " + ", ".join(f"{node}:{CLIENT_PORT}" for node in etcd)
    if "etcd3" not in document:
        other_stores = [
            name for name in ("etcd", "consul", "zookeeper", "raft", "kubernetes", "exhibitor") if name in document
        ]
        key = "dcs-v2" if other_stores == ["etcd"] else "dcs-none"
        if other_stores:
            observed = tr("the file configures {stores} as the DCS, and not etcd3", stores=", ".join(other_stores))
        else:
            observed = tr("the file has no section etcd3")
        yield PatroniFault(key, observed, expected)
        return
    if not isinstance(document["etcd3"], Mapping):
        yield PatroniFault("dcs-hosts", tr("the section etcd3 has no indented line hosts"), expected)
        return
    if "hosts" not in document["etcd3"]:
        if "host" in document["etcd3"]:
            yield PatroniFault("dcs-host", tr("the section etcd3 has host, which takes a single address"), expected)
        else:
            yield PatroniFault("dcs-hosts", tr("the section etcd3 has no indented line hosts"), expected)
        return
    if problem := next(_hosts_problems(document["etcd3"], {node: addresses[node] for node in etcd}), None):
        yield PatroniFault("dcs-hosts", problem, expected)


def _hosts_problems(etcd3: Mapping[str, Any], members: Mapping[str, str]) -> Iterator[str]:
    """Yield what is wrong with ``hosts``, given the address of each etcd member by its name."""
    value = etcd3["hosts"] or []
    hosts = [str(host).strip() for host in (value if isinstance(value, list) else str(value).split(","))]
    addresses, ports = set(), set()
    for host in hosts:
        name, _, port = host.partition(":")
        if "://" in host:
            yield tr("{host} is a URL, but hosts takes addresses without {scheme}://", host=host, scheme=name)
        elif not re.fullmatch(r"[\w.-]+(:\d+)?", host):
            yield tr("the entry “{host}” of hosts is not a single address of the form name:port", host=host)
        elif name not in (*members, *members.values()):
            yield tr("hosts lists {host}, which is not an etcd member", host=name)
        addresses.add(members.get(name, name))
        ports.add(port or CLIENT_PORT)
    if missing := ", ".join(node for node, address in members.items() if address not in addresses):
        yield tr("hosts does not list {missing}", missing=missing)
    has_tls_port = etcd3.get("protocol") == "https" and len(ports) == 1
    if ports != {CLIENT_PORT} and not has_tls_port:
        yield tr("a port in {hosts} is not the one on which etcd serves clients", hosts=", ".join(hosts))


def address_of(value: Any, addresses: Mapping[str, str]) -> str:
    """Return the host of a ``host:port``, with a node's name replaced by its address."""
    host = str(value or "").rpartition(":")[0]
    return addresses.get(host, host)


def port_of(value: Any) -> str:
    """Return the port of a ``host:port``."""
    return str(value or "").rpartition(":")[2]


def config_faults(
    document: Mapping[str, Any], node: str, scope: str, addresses: Mapping[str, str], etcd: tuple[str, ...]
) -> Iterator[PatroniFault]:
    """Validate the scope, name, DCS settings and addresses in a node's Patroni configuration.

    Args:
        addresses: The address of each node, by name.
    """
    if str(document.get("scope", "")) != scope:
        yield PatroniFault("config-scope", f"scope: {document.get('scope', '—')}", f"scope: {scope}")
    if document.get("name") != node:
        yield PatroniFault("config-name", f"name: {document.get('name', '—')}", f"name: {node}")
    for fault in dcs_faults(document, addresses, etcd):
        yield PatroniFault("config-dcs", fault.observed, fault.expected)
    for name, port in (("restapi", 8008), ("postgresql", 5432)):
        settings = section(document, name)
        connect_address = settings.get("connect_address")
        expected = f"{addresses[node]}:{port}"
        if f"{address_of(connect_address, addresses)}:{port_of(connect_address)}" != expected:
            yield PatroniFault("config-address", f"{name}.connect_address: {connect_address or '—'}", expected)
            continue
        listen = settings.get("listen")
        if listen and port_of(listen) != str(port):
            yield PatroniFault("config-address", f"{name}.listen: {listen}", f"{name}.listen: *:{port}")
