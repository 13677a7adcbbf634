"""Loads the names, roles and addresses of a lab's nodes.

The Ansible inventory gives the names, the roles and the last number of each address. The network comes from
``lab.json`` once the lab is built. Without a usable ``lab.json``, the main lab has the inventory's network, and any
other lab has one derived from a hash of its name.
"""

from __future__ import annotations

import hashlib
import ipaddress
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import lru_cache
from importlib import resources
from pathlib import Path
from typing import Any, Literal, get_args

import yaml

from labhelpers.common.errors import LabError, UnknownNodeError, UsageError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.paths import LONGEST_LAB_NAME, STATE, LabPaths, validate_lab_name
from labhelpers.common.state_files import StateFileDamagedError, read, report_once
from labhelpers.common.suggested_commands import MAIN, command_hint, default_lab
from labhelpers.lab.edition import DEFAULT_EDITION, OLD_POSTGRES_VERSION, Edition, lab_edition
from labhelpers.lab.nodes.sites import Sites, read_sites

Role = Literal["etcd", "postgres", "backup"]
ROLES: tuple[Role, ...] = get_args(Role)
GROUPS: dict[Role, str] = {"etcd": "etcd", "postgres": "postgres", "backup": "backups"}
"""The inventory's group of each role (Ansible wants a group to have another name than its node)."""

_HOST = re.compile(r"\{\{\s*network\s*\}\}\.([0-9]+)")
_NODE_NAME = re.compile("[a-z][a-z0-9-]{0,8}")  # Linux takes an interface's name of 15 characters, six are the prefix
_BAD_ADDRESS = LazyText("the address of {name} must be '{{{{ network }}}}.N', N from {lowest} to {highest}")
_ADDRESS_TAKEN = LazyText("{name} has the address of {other} (.{number})")
_CONFIG_DAMAGED = LazyText("{path} is damaged ({why}). Nodes and data are intact. To regenerate the file: {up}")

POSTGRES_PORT = 5432

HOSTS = range(2, 255)
"""The host numbers that a node or the client may have; the machine itself is 1."""

PLAYBOOK = Path(str(resources.files("labhelpers.lab"))) / "playbook"
INVENTORY = PLAYBOOK / "inventory.yml"


def scratch_lab_name(lab: str | None = None) -> str:
    """Return the name of the second lab that chapter 02 builds beside a lab.

    The name differs for each lab, so that the second labs never collide.

    >>> scratch_lab_name("main"), scratch_lab_name("test-en")
    ('scratch', 'test-en-s')

    Args:
        lab: The first lab's name; by default that of the default lab.

    Returns:
        ``scratch`` for the trainee's lab, and a name that ends in ``-s`` for the others.
    """
    lab = lab or default_lab()
    return "scratch" if lab == MAIN else f"{lab[: LONGEST_LAB_NAME - 2]}-s"


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """The name, role and address of one node.

    Attributes:
        name: Its host name, such as ``pg-1``.
        role: The service that it runs.
        address: Its IPv4 address.
        interface: The name of this machine's end of the node's network link.
    """

    name: str
    role: Role
    address: str
    interface: str


@dataclass(frozen=True, slots=True)
class Topology:
    """The nodes of one lab and the network that they share.

    Attributes:
        lab: The lab's name.
        network: The first three numbers of its /24 network, such as ``10.0.3``.
        bridge: The name of its bridge on this machine.
        nodes: Its nodes in node order: etcd, PostgreSQL, backup.
        postgres_version: The major version of the PostgreSQL instance.
        client_address: The IPv4 address of the lab's client.
        instance_name: Debian's name of that instance, without the version.
        port: The port of that instance.
        edition: The versions with which the lab was built.
    """

    lab: str
    network: str
    bridge: str
    nodes: tuple[NodeSpec, ...]
    postgres_version: str
    client_address: str
    instance_name: str = "main"
    port: int = POSTGRES_PORT
    edition: Edition = DEFAULT_EDITION

    def for_instance(self, instance: str, port: int) -> Topology:
        """Return the same nodes with another PostgreSQL instance in place of the course's.

        Args:
            instance: Debian's name of the instance, ``VERSION-NAME``.
            port: The port of its PostgreSQL.

        Returns:
            A copy of this topology.
        """
        version, _, name = instance.partition("-")
        return replace(self, postgres_version=version, instance_name=name, port=port)

    @property
    def subnet(self) -> ipaddress.IPv4Network:
        """The lab's /24 network."""
        return ipaddress.IPv4Network(f"{self.network}.0/24")

    @property
    def gateway(self) -> str:
        """The machine's own address in the lab's network."""
        return f"{self.network}.1"

    @property
    def group(self) -> str:
        """The ``lxc.group`` that marks a container as this lab's."""
        return f"workshop-{self.lab}"

    @property
    def prefix(self) -> str:
        """The prefix of the lab's interfaces on this machine."""
        return interface_prefix(self.network)

    @property
    def instance(self) -> str:
        """Debian's name of the PostgreSQL instance, ``VERSION-main``, which also names Patroni's unit and file."""
        return f"{self.postgres_version}-{self.instance_name}"

    @property
    def patroni_unit(self) -> str:
        """Patroni's systemd unit on a PostgreSQL node."""
        return f"patroni@{self.instance}"

    @property
    def patroni_config(self) -> str:
        """The path of Patroni's local configuration file on a PostgreSQL node."""
        return f"/etc/patroni/{self.instance}.yml"

    @property
    def data_directory(self) -> str:
        """The path of the data directory on a PostgreSQL node."""
        return f"/var/lib/postgresql/{self.postgres_version}/{self.instance_name}"

    @property
    def scope(self) -> str:
        """The name of the course's Patroni cluster, which ``pg_createconfig_patroni`` takes from the instance.

        A node may run another cluster under the same systemd unit.
        """
        return self.instance

    @property
    def bin_directory(self) -> str:
        """The path of PostgreSQL's programs on a PostgreSQL node."""
        return f"/usr/lib/postgresql/{self.postgres_version}/bin"

    @property
    def variables(self) -> dict[str, str | int]:
        """The names and paths that depend on the versions, for the chapters' sources and for ``fill``."""
        version, patroni = self.postgres_version, self.edition.patroni_version
        own_package = f"/srv/packages/patroni-{patroni}/*.deb" if self.edition.repacks_patroni else None
        return {
            "version": int(version),
            "old_version": OLD_POSTGRES_VERSION,
            "patroni_version": patroni,
            "patroni_package": own_package or "patroni",
            "patroni_deb": own_package or f"/var/cache/apt/archives/patroni_{patroni}*.deb",
            "postgres_package": f"postgresql-{version}" if self.edition.uses_pgdg else "postgresql",
            "instance": self.instance,
            "patroni_unit": self.patroni_unit,
            "patroni_config": self.patroni_config,
            "data_dir": self.data_directory,
            "config_dir": f"/etc/postgresql/{version}/{self.instance_name}",
            "bin_dir": self.bin_directory,
            "log_file": f"/var/log/postgresql/postgresql-{self.instance}.log",
        }

    def fill(self, text: str) -> str:
        """Replace ``$patroni_unit`` and the other ``variables`` in a text that was declared before the lab was known.

        Args:
            text: A script or a message.

        Returns:
            The text with this lab's values. Any other ``$name`` is left for the shell.
        """
        variables = self.variables
        return re.sub(r"\$(\w+)", lambda match: str(variables.get(match[1], match[0])), text)

    @property
    def lxc_path(self) -> Path:
        """The directory of the containers: LXC's own for the trainee's lab, one inside the lab's for the others."""
        return Path("/var/lib/lxc") if self.lab == MAIN else STATE / "labs" / self.lab / "lxc"

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes, in node order."""
        return tuple(node.name for node in self.nodes)

    @property
    def hosts(self) -> tuple[str, ...]:
        """All names and addresses of the nodes."""
        return (*self.names, *(node.address for node in self.nodes))

    def _with_role(self, role: Role) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes if node.role == role)

    @property
    def etcd(self) -> tuple[str, ...]:
        """The names of the etcd nodes."""
        return self._with_role("etcd")

    @property
    def postgres(self) -> tuple[str, ...]:
        """The names of the PostgreSQL nodes."""
        return self._with_role("postgres")

    @property
    def backup(self) -> tuple[str, ...]:
        """The names of the backup servers."""
        return self._with_role("backup")

    def replicas(self, leader: str | None) -> list[str]:
        """List the PostgreSQL nodes other than the leader.

        Args:
            leader: The leader's node, or None if there is no leader.

        Returns:
            Their names, in node order.
        """
        return [node for node in self.postgres if node != leader]

    def node(self, name: str) -> NodeSpec:
        """Look up a node.

        Args:
            name: The node's name.

        Returns:
            Its role and address.

        Raises:
            UnknownNodeError: The lab has no such node.
        """
        for node in self.nodes:
            if node.name == name:
                return node
        raise UnknownNodeError(name, self.names)

    def node_at(self, host: str) -> str | None:
        """Return the name of the node that has this name or address, or None if the lab has no such node."""
        return next((node.name for node in self.nodes if host in (node.name, node.address)), None)

    @property
    def sites(self) -> Sites:
        """The lab's sites at this moment: any process may change them."""
        return read_sites(self.lab)

    def site(self, name: str) -> tuple[str, ...]:
        """Look up a site.

        Args:
            name: The site's name.

        Returns:
            Its nodes, in node order.

        Raises:
            UsageError: The lab has no such site.
        """
        sites = self.sites.nodes
        if not sites:
            raise UsageError(tr("The lab has no sites. Define them: {sites}", sites=sites_hint(self.lab)))
        if name not in sites:
            raise UsageError(
                tr("There is no site {name!r}. The sites are: {listed}.", name=name, listed=", ".join(sites))
            )
        return sites[name]

    def expand(self, names: Iterable[str]) -> list[str]:
        """Resolve names of nodes and groups to nodes.

        Args:
            names: Node names, roles (``etcd``, ``postgres``, ``backup``), sites or ``all``.

        Returns:
            The nodes' names, each once, in node order.

        Raises:
            UnknownNodeError: A name is neither a node nor a group.
        """
        selection: set[str] = set()
        for name in names:
            if name == "all":
                selection.update(self.names)
            elif name in ROLES:
                selection.update(self._with_role(name))
            elif name in self.names:
                selection.add(name)
            elif name in (sites := self.sites.nodes):
                selection.update(sites[name])
            else:
                raise UnknownNodeError(name, (*self.names, *sites))
        return [name for name in self.names if name in selection]


@dataclass(frozen=True, slots=True)
class Variables:
    """The inventory's variables for all nodes.

    Attributes:
        network: The first three numbers of the main lab's network.
        client_host: The last number of the client's address.
    """

    network: str
    client_host: int


def sites_hint(lab: str) -> str:
    """Return a command that gives a lab two data centres and a witness."""
    return command_hint("sites A=pg-1,pg-2,e1 B=pg-3,e2 C=e3", lab)


def interface_prefix(network: str) -> str:
    """Return the prefix of a lab's interface names on this machine.

    >>> interface_prefix("10.0.3")
    'w0003'

    Args:
        network: The first three numbers of the lab's network.

    Returns:
        ``w``, followed by the second and third number in hexadecimal.
    """
    _, second, third = (int(number) for number in network.split("."))
    return f"w{second:02x}{third:02x}"


def _network_of(lab: str, main_network: str) -> str:
    """Return a lab's /24 network: the inventory's for the main lab, else one in 10.64.0.0/10 derived from the name."""
    if lab == MAIN:
        return main_network
    digest = hashlib.sha256(lab.encode()).digest()
    return f"10.{64 + digest[0] % 64}.{digest[1]}"


def _as_dict(value: Any, path: Path, key: str) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise _bad_inventory(path, _line_of(path, key), _no_mapping(repr(key), value))
    return value


def _no_mapping(subject: str, value: Any) -> str:
    return tr("{what} must be a mapping, not {kind}", what=subject, kind=type(value).__name__)


def _read_inventory(path: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the inventory's variables, and its groups below ``nodes``."""
    try:
        document = yaml.safe_load(path.read_text(encoding="utf-8"))
    except OSError as error:
        raise _bad_inventory(path, None, error.strerror or str(error)) from error
    except UnicodeDecodeError as error:
        raise _bad_inventory(path, error.object[: error.start].count(b"\n") + 1, tr("not UTF-8")) from error
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        problem = getattr(error, "problem", None) or tr("not YAML")
        raise _bad_inventory(path, mark.line + 1 if mark else None, problem) from error
    if not isinstance(document, dict):
        raise _bad_inventory(path, None, _no_mapping(tr("the inventory"), document))
    everything = _as_dict(document.get("all"), path, "all")
    variables = _as_dict(everything.get("vars"), path, "vars")
    groups: Any = everything
    for step in ("children", "nodes", "children"):
        groups = _as_dict(groups.get(step), path, step)
    return variables, groups


@lru_cache
def _inventory(path: Path) -> tuple[Variables, tuple[tuple[str, Role, int], ...]]:
    """Return the inventory's variables, and its nodes as (name, role, host number)."""
    raw_variables, groups = _read_inventory(path)
    variables = _variables(path, raw_variables)
    nodes: list[tuple[str, Role, int]] = []
    owners = {variables.client_host: "client_host"}
    for role in ROLES:
        group = _as_dict(groups.get(GROUPS[role]), path, GROUPS[role])
        for key, host in _as_dict(group.get("hosts"), path, GROUPS[role]).items():
            name = str(key)
            if not _NODE_NAME.fullmatch(name):
                reason = tr("{name!r} is not a valid node name ({rule})", name=name, rule=_NODE_NAME.pattern)
                raise _bad_inventory(path, _line_of(path, name), reason)
            address = str(_as_dict(host, path, name).get("address", ""))
            match = _HOST.fullmatch(address)
            if not match or int(match[1]) not in HOSTS:
                reason = _BAD_ADDRESS.translate(name=name, lowest=HOSTS[0], highest=HOSTS[-1])
                raise _bad_inventory(path, _line_of(path, name), reason)
            number = int(match[1])
            if number in owners:
                reason = _ADDRESS_TAKEN.translate(name=name, other=owners[number], number=number)
                raise _bad_inventory(path, _line_of(path, name), reason)
            owners[number] = name
            nodes.append((name, role, number))
    return variables, tuple(nodes)


def _variables(path: Path, raw_variables: dict[str, Any]) -> Variables:
    def checked(name: str, rule: str, is_valid: Callable[[str], bool]) -> str:
        if name not in raw_variables:
            raise _bad_inventory(path, _line_of(path, "vars"), tr("'vars' lacks {name!r}", name=name))
        value = str(raw_variables[name])
        if not is_valid(value):
            reason = tr("{name} must be {rule}, not {value!r}", name=name, rule=rule, value=value)
            raise _bad_inventory(path, _line_of(path, name), reason)
        return value

    network = tr("the first three numbers of an IPv4 network, such as 10.0.3")
    host = tr("a number from {lowest} to {highest}", lowest=HOSTS[0], highest=HOSTS[-1])
    return Variables(
        network=checked("network", network, _is_network),
        client_host=int(checked("client_host", host, _is_host)),
    )


def _is_host(text: str) -> bool:
    return text.isascii() and text.isdigit() and int(text) in HOSTS


def _is_network(text: str) -> bool:
    try:
        ipaddress.IPv4Network(f"{text}.0/24")
    except ValueError:
        return False
    return True


@dataclass(frozen=True, slots=True)
class LabConfig:
    """The content of ``lab.json``, which records how the lab was built.

    Attributes:
        network: The first three numbers of the lab's network.
        bridge: The name of its bridge.
        image: The image that its nodes are based on.
        id_base: The first user id of its nodes on this machine.
    """

    network: str
    bridge: str
    image: str
    id_base: int

    def __post_init__(self) -> None:
        if not _is_network(self.network):
            raise ValueError(tr("{network!r} is not a network", network=self.network))


class LabConfigDamagedError(LabError):
    """``lab.json`` can't be used. Nothing is lost: the set-up writes it again.

    Attributes:
        damaged: The underlying error.
        path: The file's path.
        why: The damage, in words.
    """

    def __init__(self, damaged: StateFileDamagedError, lab: str) -> None:
        self.damaged = damaged
        self.path = damaged.path
        self.why = damaged.why
        super().__init__(_CONFIG_DAMAGED.translate(path=self.path, why=self.why, up=command_hint("up", lab)))


def read_lab_config(lab: str) -> LabConfig | None:
    """Read a lab's ``lab.json``.

    Args:
        lab: The lab's name.

    Returns:
        The settings with which the lab was built, or None if the file does not exist.

    Raises:
        LabConfigDamagedError: The file can't be used.
    """
    try:
        return read(LabPaths(lab).description, LabConfig)
    except FileNotFoundError:
        return None
    except StateFileDamagedError as problem:
        raise LabConfigDamagedError(problem, lab) from problem


def _line_of(path: Path, key: str) -> int | None:
    lines = path.read_text(encoding="utf-8").splitlines()
    return next((number for number, line in enumerate(lines, 1) if line.strip().startswith(f"{key}:")), None)


def load_topology(lab: str | None = None, inventory: Path = INVENTORY, edition: Edition | None = None) -> Topology:
    """Return a lab's topology as it was built or, if the lab does not exist, as it would be built.

    If ``lab.json`` is damaged, that is reported and the topology is computed too: the next build gives the same result.

    Args:
        lab: The lab's name; by default that of the default lab.
        inventory: The Ansible inventory that lists the nodes.
        edition: The versions; by default the lab's own.

    Returns:
        The topology, for the course's PostgreSQL instance.

    Raises:
        UsageError: The lab's name or the inventory is not valid.
    """
    lab = validate_lab_name(lab or default_lab())
    variables, hosts = _inventory(inventory)
    network = _network_of(lab, variables.network)
    bridge = "lxcbr0" if lab == MAIN else f"{interface_prefix(network)}-br"
    try:
        if config := read_lab_config(lab):
            network, bridge = config.network, config.bridge
    except LabConfigDamagedError as problem:
        report_once(problem)
    prefix, edition = interface_prefix(network), edition or lab_edition(lab)
    return Topology(
        lab=lab,
        network=network,
        bridge=bridge,
        nodes=tuple(NodeSpec(name, role, f"{network}.{host}", f"{prefix}-{name}") for name, role, host in hosts),
        postgres_version=str(edition.postgres_version),
        edition=edition,
        client_address=f"{network}.{variables.client_host}",
    )


def _bad_inventory(path: object, line: int | None, reason: str) -> UsageError:
    location = f"{path}:{line}" if line else f"{path}"
    return UsageError(tr("{where}: {why}. Correct the inventory, then try again.", where=location, why=reason))
