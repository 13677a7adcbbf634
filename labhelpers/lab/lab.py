"""Defines ``Lab``, which gives access to one lab's nodes and services, and the functions that open it.

Example::

    lab = open_lab()
    print(lab.nodes["pg-1"].run("hostname").stdout)
"""

from __future__ import annotations

import os
import re
import secrets
from contextlib import suppress
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Self

from labhelpers.common.errors import LabError, LabNotFoundError, UsageError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.paths import SECRET_NAME, LabPaths
from labhelpers.lab.clients.cluster_clients import PatroniCluster
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.pgbackrest import PgBackRest
from labhelpers.lab.clients.postgres import Postgres
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology, load_topology, scratch_lab_name

_SECRET_DAMAGED = LazyText(
    "{path} is damaged: the password in it is lost. Delete the file, then run the chapter that set it again."
)


class Lab:
    """A lab on this machine; get it from ``open_lab``.

    The end of a ``with`` block only closes its connections: the nodes keep running, and no incident is undone.

    Attributes:
        topology: Its nodes and network.
        name: Its name.
        paths: Its files on this machine.
        containers: Starts, stops and freezes its nodes.
        nodes: Runs commands on its nodes.
        etcd: The client for its etcd.
        patroni: The client for the REST API of the course's cluster.
        postgres: Connects to its PostgreSQL nodes.
        pgbackrest: Reads its backup repository.
    """

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.name = topology.lab
        self.paths = LabPaths(topology.lab)
        self.containers = Containers(topology)
        self.nodes = Nodes(topology, self.containers)
        self.etcd = Etcd(topology)
        self.patroni = Patroni(topology)
        self.postgres = Postgres(topology, self.secret)
        self.pgbackrest = PgBackRest(topology, self.nodes)

    def __repr__(self) -> str:
        topology = self.topology
        return f"<Lab {self.name!r}: cluster {topology.scope}, nodes {' '.join(topology.names)} in {topology.subnet}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def cluster(self, scope: str | None = None) -> PatroniCluster:
        """Return the clients for one of the lab's Patroni clusters.

        Args:
            scope: The cluster's name; by default that of the course's cluster.

        Returns:
            The cluster, which need not exist.
        """
        return PatroniCluster(self.topology, scope or self.topology.scope)

    def for_instance(self, instance: str, port: int) -> Lab:
        """Return a view of this lab for another PostgreSQL instance on its nodes.

        Recordings, incidents, the panel and healing accept the result like any lab::

            shop = lab.for_instance(f"{lab.topology.postgres_version}-shop", 5433)

        Args:
            instance: Debian's name of the instance, ``VERSION-NAME``. The instance need not exist yet.
            port: The port of its PostgreSQL.

        Returns:
            A lab with the same nodes, whose clients address that instance.

        Raises:
            UsageError: ``instance`` does not have that form.
        """
        if not re.fullmatch(r"[0-9]+-[a-z0-9_]+", instance):
            raise UsageError(
                tr(
                    "{name!r} is not the name of an instance, such as {example}.",
                    name=instance,
                    example=self.topology.instance,
                )
            )
        return Lab(self.topology.for_instance(instance, port))

    def secret(self, name: str) -> str:
        """Return one of the lab's secrets, creating it on first use in a file that only its owner can read.

        Args:
            name: The secret's name, such as ``app``: at most 64 letters, digits and hyphens.

        Returns:
            The secret, as ASCII text.

        Raises:
            UsageError: The name is not valid.
            LabError: The secret's file is damaged.
        """
        if not SECRET_NAME.fullmatch(name):
            raise UsageError(
                tr(
                    "{name!r} is not a valid secret name. Use at most 64 letters, digits and hyphens, such as 'app'.",
                    name=name,
                )
            )
        path = self.paths.keys / f"{name}.secret"
        if not path.exists():
            _create_secret(path)
        try:
            return path.read_text(encoding="ascii")
        except UnicodeDecodeError:
            raise LabError(_SECRET_DAMAGED.translate(path=path)) from None

    def close(self) -> None:
        """Close the SSH connections to the nodes. They are opened again when needed."""
        self.nodes.close()


def _create_secret(path: Path) -> None:
    """Create the secret. Of several processes that do so at once, one wins and all read the same secret."""
    with NamedTemporaryFile("w", dir=path.parent, prefix=f".{path.name}.", encoding="ascii") as new:
        new.write(secrets.token_urlsafe(18))
        new.flush()
        with suppress(FileExistsError):
            os.link(new.name, path)


def open_lab(lab: str | None = None) -> Lab:
    """Open an existing lab.

    Args:
        lab: The lab's name; by default the running command's, else ``WORKSHOP_LAB``, else the trainee's lab.

    Returns:
        The lab, whose nodes need not be running.

    Raises:
        LabNotFoundError: The lab does not exist.
        UsageError: The name or the inventory is not valid.
    """
    topology = load_topology(lab)
    paths = LabPaths(topology.lab)
    if not paths.exists:
        raise LabNotFoundError(topology.lab)
    return Lab(topology)


def scratch_lab() -> Lab:
    """Return the second lab, which chapter 02 builds beside the trainee's lab. It need not exist yet."""
    return Lab(load_topology(scratch_lab_name()))


_current: Lab | None = None


def current_lab() -> Lab:
    """Return the lab that this process works on, which is opened at the first call or by ``%chapter``."""
    global _current
    if _current is None or not _current.paths.exists:
        _current = open_lab()
    return _current
