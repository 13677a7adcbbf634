"""Explains mistakes in ``/etc/patroni/dcs.yml`` and in the configuration that is generated from it.

Format: https://patroni.readthedocs.io/en/latest/yaml_configuration.html
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from labhelpers.common.i18n import tr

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
    """Parse a YAML file that should hold a mapping.

    Args:
        text: The file's content.

    Returns:
        The mapping and "", or None and the reason why the text is not a YAML mapping.
    """
    try:
        document = yaml.safe_load(text)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        return None, f"{getattr(error, 'problem', None) or 'YAML'}" + (f", line {mark.line + 1}" if mark else "")
    return (document, "") if isinstance(document, dict) else (None, "not a mapping")


def dcs_faults(
    document: Mapping[str, Any], addresses: Mapping[str, str], etcd: tuple[str, ...]
) -> Iterator[PatroniFault]:
    """Validate the DCS settings, which must be an ``etcd3`` section with the three etcd members.

    Args:
        document: The parsed ``dcs.yml`` or Patroni configuration.
        addresses: The address of each node, by name.
        etcd: The names of the etcd nodes.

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
    value = document["etcd3"]["hosts"] or ""
    hosts = [str(host).strip() for host in (value if isinstance(value, list) else str(value).split(","))]
    endpoints = {
        addresses.get(name, name) + ":" + (port or CLIENT_PORT)
        for name, _, port in (host.partition(":") for host in hosts)
    }
    ports = {address.rpartition(":")[2] for address in endpoints}
    port = ports.pop() if document["etcd3"].get("protocol") == "https" and len(ports) == 1 else CLIENT_PORT
    if endpoints != {f"{addresses[node]}:{port}" for node in etcd}:
        observed = tr("the section etcd3 lists these hosts: {hosts}", hosts=", ".join(hosts) or "—")
        if {endpoint.rpartition(":")[0] for endpoint in endpoints} == {addresses[node] for node in etcd}:
            observed = tr("a port in {hosts} is not the one on which etcd serves clients", hosts=", ".join(hosts))
        yield PatroniFault("dcs-hosts", observed, expected)


def address_of(value: Any, addresses: Mapping[str, str]) -> str:
    """Return the address part of a ``host:port``.

    Args:
        value: A setting of the form ``host:port``, or None.
        addresses: The address of each node, by name.

    Returns:
        The node's address if the host is a node's name, otherwise the host as written.
    """
    host = str(value or "").rpartition(":")[0]
    return addresses.get(host, host)


def port_of(value: Any) -> str:
    """Return the port of a ``host:port``.

    Args:
        value: A setting of the form ``host:port``, or None.

    Returns:
        The text after the last colon; "" for None.
    """
    return str(value or "").rpartition(":")[2]


def config_faults(
    document: Mapping[str, Any], node: str, scope: str, addresses: Mapping[str, str], etcd: tuple[str, ...]
) -> Iterator[PatroniFault]:
    """Validate the scope, name, DCS settings and addresses in a node's Patroni configuration.

    Args:
        document: The parsed configuration file.
        node: The name of the node that the file belongs to.
        scope: The expected name of the cluster.
        addresses: The address of each node, by name.
        etcd: The names of the etcd nodes.

    Yields:
        Each mistake.
    """
    if str(document.get("scope", "")) != scope:
        yield PatroniFault("config-scope", f"scope: {document.get('scope', '—')}", f"scope: {scope}")
    if document.get("name") != node:
        yield PatroniFault("config-name", f"name: {document.get('name', '—')}", f"name: {node}")
    for fault in dcs_faults(document, addresses, etcd):
        yield PatroniFault("config-dcs", fault.observed, fault.expected)
    for section, port in (("restapi", 8008), ("postgresql", 5432)):
        settings = document.get(section)
        connect_address = settings.get("connect_address") if isinstance(settings, Mapping) else None
        expected = f"{addresses[node]}:{port}"
        if f"{address_of(connect_address, addresses)}:{port_of(connect_address)}" != expected:
            yield PatroniFault("config-address", f"{section}.connect_address: {connect_address or '—'}", expected)
            continue
        listen = settings.get("listen") if isinstance(settings, Mapping) else None
        if listen and port_of(listen) != str(port):
            yield PatroniFault("config-address", f"{section}.listen: {listen}", f"{section}.listen: *:{port}")


def replication_login(document: Mapping[str, Any] | None) -> tuple[str, str]:
    """Return the credentials that Patroni uses for replication.

    Args:
        document: The parsed configuration file, or None if it could not be parsed.

    Returns:
        The role and the password. Each is "" if the file does not set it.
    """
    section: Any = document or {}
    for key in ("postgresql", "authentication", "replication"):
        section = section.get(key) if isinstance(section, Mapping) else None
    if not isinstance(section, Mapping):
        return "", ""
    return str(section.get("username") or ""), str(section.get("password") or "")
