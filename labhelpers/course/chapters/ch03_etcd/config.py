"""Validates the variables of the three etcd members together, by etcd's rules for a static cluster.

See https://etcd.io/docs/v3.5/op-guide/clustering/#static
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

DEFAULT_TOKEN = "etcd-cluster"
PEER_PORT, CLIENT_PORT = "2380", "2379"
_INVISIBLE = re.compile(r"[\s\u00a0\u200b-\u200f\u202f\u2060\ufeff]")


@dataclass(frozen=True, slots=True)
class Environment:
    """The ``ETCD_*`` variables of an environment file.

    Attributes:
        values: The assignments that take effect, by variable name.
        plus: The names of the variables written with ``+=``, which systemd ignores.
    """

    values: Mapping[str, str]
    plus: frozenset[str]

    def get(self, name: str, default: str = "") -> str:
        """Return the value of a variable."""
        return self.values.get(name, default)


def parse_environment(variables: str, file: str = "") -> Environment:
    """Pick the ``ETCD_*`` variables from a process's environment.

    Args:
        variables: One ``NAME=value`` on each line, as ``env`` prints them.
        file: The content of ``/etc/default/etcd``, for the lines that systemd has ignored.
    """
    values = dict(re.findall(r"(?m)^(ETCD_\w+)=(.*)$", variables))
    return Environment(values, frozenset(re.findall(r"(?m)^\s*(ETCD_\w+)\+=", file)))


@dataclass(frozen=True, slots=True)
class EtcdFault:
    """One mistake in the etcd configuration of one node.

    Attributes:
        key: The kind of mistake, such as ``config-name``. It becomes the key of the finding.
        node: The node whose file has the mistake.
        variable: The name of the wrong variable.
        value: The value in the file, or "" if the variable is not set.
        expected: The correct value.
    """

    key: str
    node: str
    variable: str
    value: str
    expected: str


def has_blank(value: str) -> bool:
    """Return whether a value contains a space or an invisible character, which etcd would take literally."""
    return bool(_INVISIBLE.search(value))


def urls(value: str) -> list[str]:
    """Split a list of URLs at its commas, and drop empty items."""
    return [url.strip() for url in value.split(",") if url.strip()]


def resolve(url: str, addresses: Mapping[str, str]) -> str:
    """Replace a node's name in a URL by its address, because an advertised URL may use either.

    Args:
        url: A URL such as ``http://e1:2380``.
        addresses: The address of each node, by name.

    Returns:
        The URL with the address and without a trailing slash. A URL of another form is only stripped of spaces.
    """
    match = re.fullmatch(r"(https?://)([^:/]+)(:\d+)?/?", url.strip())
    if not match:
        return url.strip()
    return f"{match[1]}{addresses.get(match[2], match[2])}{match[3] or ''}"


def members_of(value: str, addresses: Mapping[str, str]) -> dict[str, str]:
    """Parse the value of ``ETCD_INITIAL_CLUSTER``.

    Args:
        value: Pairs of the form ``name=URL``, separated by commas.
        addresses: The address of each node, by name.

    Returns:
        The peer URL of each member name, with node names replaced by addresses.
    """
    pairs = (part.partition("=") for part in value.split(",") if part.strip())
    return {name.strip(): resolve(url, addresses) for name, _, url in pairs}


def faults(
    files: Mapping[str, Environment], addresses: Mapping[str, str], nodes: tuple[str, ...]
) -> Iterator[EtcdFault]:
    """Validate the configuration files of the etcd members, first one by one and then against each other.

    Args:
        files: The parsed file of each node that answered, by node name.
        addresses: The address of each node, by name.

    Yields:
        Each mistake, in the order in which a person should repair them.
    """
    scheme = "https" if any(file.get("ETCD_PEER_CERT_FILE") for file in files.values()) else "http"
    peers = {node: f"{scheme}://{addresses[node]}:{PEER_PORT}" for node in nodes}
    expected = ",".join(f"{node}={peers[node]}" for node in nodes)
    for node, file in files.items():
        yield from _node_faults(node, file, addresses, peers, expected)
    tokens = {node: file.get("ETCD_INITIAL_CLUSTER_TOKEN", DEFAULT_TOKEN) for node, file in files.items()}
    if len(set(tokens.values())) > 1:
        by_frequency = sorted(tokens.values(), key=lambda token: -list(tokens.values()).count(token))
        for node, token in tokens.items():
            if token != by_frequency[0]:
                yield EtcdFault("config-token", node, "ETCD_INITIAL_CLUSTER_TOKEN", token, by_frequency[0])
    clusters = {node: members_of(file.get("ETCD_INITIAL_CLUSTER"), addresses) for node, file in files.items()}
    member_names = {
        node: tuple(sorted(members))
        for node, members in clusters.items()
        if set(members.values()) == set(peers.values())
    }
    if len(set(member_names.values())) > 1:
        node = next(reversed(member_names))
        yield EtcdFault(
            "config-cluster", node, "ETCD_INITIAL_CLUSTER", files[node].get("ETCD_INITIAL_CLUSTER"), expected
        )


def _node_faults(
    node: str, file: Environment, addresses: Mapping[str, str], peers: Mapping[str, str], expected: str
) -> Iterator[EtcdFault]:
    """Yield the mistakes in one node's file; ``expected`` is the correct ``ETCD_INITIAL_CLUSTER``."""
    cluster = file.get("ETCD_INITIAL_CLUSTER")
    members = members_of(cluster, addresses)
    for key, is_wrong, value in (
        ("config-plus", "ETCD_INITIAL_CLUSTER" in file.plus, "+="),
        ("config-missing", not cluster, ""),
        ("config-space", has_blank(cluster), cluster),
        ("config-cluster", sorted(members.values()) != sorted(peers.values()), cluster),
    ):
        if is_wrong:
            yield EtcdFault(key, node, "ETCD_INITIAL_CLUSTER", value, expected)
            return
    name = file.get("ETCD_NAME", "default")
    if members.get(name) != peers[node]:
        listed_name = next(member for member, url in members.items() if url == peers[node])
        yield EtcdFault("config-name", node, "ETCD_NAME", name, listed_name)
    advertised_urls = sorted(resolve(url, addresses) for url in urls(file.get("ETCD_INITIAL_ADVERTISE_PEER_URLS")))
    if advertised_urls != [peers[node]]:
        yield EtcdFault("config-peer", node, "ETCD_INITIAL_ADVERTISE_PEER_URLS", ",".join(advertised_urls), peers[node])
    client = f"http://{addresses[node]}:{CLIENT_PORT}"
    advertised_urls = sorted(resolve(url, addresses) for url in urls(file.get("ETCD_ADVERTISE_CLIENT_URLS")))
    if file.get("ETCD_CERT_FILE"):  # TLS may have a port of its own
        client = next((url for url in advertised_urls if url.startswith(f"https://{addresses[node]}:")), client)
    if "ETCD_ADVERTISE_CLIENT_URLS" in file.plus:
        yield EtcdFault("config-plus", node, "ETCD_ADVERTISE_CLIENT_URLS", "+=", client)
    elif advertised_urls != [client]:
        yield EtcdFault("config-client", node, "ETCD_ADVERTISE_CLIENT_URLS", ",".join(advertised_urls), client)
    for variable, own_url in (("ETCD_LISTEN_PEER_URLS", peers[node]), ("ETCD_LISTEN_CLIENT_URLS", client)):
        port = own_url.rpartition(":")[2]
        needed_urls = [own_url]
        if own_url == f"http://{addresses[node]}:{CLIENT_PORT}":  # where etcdctl connects by default
            needed_urls.insert(0, f"http://127.0.0.1:{port}")
        listen_urls = [resolve(url, {"localhost": "127.0.0.1"}) for url in urls(file.get(variable))]
        if not set(needed_urls) <= set(listen_urls) and f"http://0.0.0.0:{port}" not in listen_urls:
            key = "config-loopback" if own_url in listen_urls else "config-listen"
            yield EtcdFault(key, node, variable, file.get(variable), ",".join(needed_urls))
