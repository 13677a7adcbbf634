"""One lab: the object that gives access to its nodes and services.

>>> lab = open_lab()
>>> lab.nodes["pg-1"].run("hostname").stdout
'pg-1\\n'
"""

from __future__ import annotations

import os
import re
import secrets
from contextlib import suppress
from pathlib import Path
from tempfile import NamedTemporaryFile

from labhelpers.common.errors import LabError, LabNotFoundError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.common.paths import SECRET_NAME, LabPaths
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.patroni_cluster import PatroniCluster
from labhelpers.lab.clients.pgbackrest import PgBackRest
from labhelpers.lab.clients.postgres import Postgres
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology, load_topology, scratch_lab_name


class Lab:
    """A lab on this machine; get it from :func:`open_lab`."""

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

    def cluster(self, scope: str | None = None) -> PatroniCluster:
        """The Patroni cluster of that scope, by default the course's. It need not exist."""
        return PatroniCluster(self.topology, scope or self.topology.scope)

    def for_instance(self, instance: str, port: int) -> Lab:
        """This lab as another instance on its nodes sees it. Recordings, incidents, the panel and healing take it as
        they take the lab. The instance need not exist yet.

        >>> shop = lab.for_instance("17-shop", 5433)

        Raises :class:`UsageError` for a name that is not one of Debian's.
        """
        if not re.fullmatch(r"[0-9]+-[a-z0-9_]+", instance):
            raise UsageError(tr("{name!r} is not the name of an instance, such as 17-shop.", name=instance))
        return Lab(self.topology.for_instance(instance, port))

    def secret(self, name: str) -> str:
        """The lab's secret of that name: created at its first use, in a file that only its owner can read.

        Raises :class:`UsageError` where the name can't be a file's, and :class:`LabError` where the file is damaged.
        """
        if not SECRET_NAME.fullmatch(name):
            raise UsageError(
                tr("{name!r} is not a secret's name: letters, digits, hyphens, at most 64, such as 'app'.", name=name)
            )
        path = self.paths.keys / f"{name}.secret"
        if not path.exists():
            _draw(path)
        try:
            return path.read_text(encoding="ascii")
        except UnicodeDecodeError:
            raise LabError(
                tr(
                    "{path} is damaged: the password in it is lost. Delete the file, then run the chapter that set it "
                    "again.",
                    path=path,
                )
            ) from None

    def close(self) -> None:
        self.nodes.close()


def _draw(path: Path) -> None:
    """Create the secret. Of several processes that do so at once, one wins and all read the same secret."""
    with NamedTemporaryFile("w", dir=path.parent, prefix=f".{path.name}.", encoding="ascii") as new:
        new.write(secrets.token_urlsafe(18))
        new.flush()
        with suppress(FileExistsError):
            os.link(new.name, path)


def open_lab(lab: str | None = None) -> Lab:
    """The lab of that name (``WORKSHOP_LAB``, else the trainee's, where none is given).

    Raises :class:`LabNotFoundError` where it is not there and :class:`UsageError`.
    """
    topology = load_topology(lab)
    if not LabPaths(topology.lab).exists:
        raise LabNotFoundError(topology.lab)
    return Lab(topology)


def scratch_lab() -> Lab:
    """Return the second lab, which chapter 02 builds beside the trainee's lab. It need not exist yet."""
    return Lab(load_topology(scratch_lab_name()))


_current: Lab | None = None


def current_lab() -> Lab:
    """The lab that this process works on: opened at the first call, or by ``%chapter``."""
    global _current
    if _current is None or not _current.paths.exists:
        _current = open_lab()
    return _current
