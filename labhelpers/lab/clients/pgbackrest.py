"""Reads the contents of the repository on the backup server from pgBackRest.

``pgbackrest info --output=json`` (https://pgbackrest.org/command.html#command-info) is run on the backup server as
``postgres``, which owns the repository.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from labhelpers.common.errors import CommandFailedError, LabError
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology

USER = "postgres"
STANZA = "main"
TIMEOUT = 30.0
"""Seconds for ``info``: it reads a few files of the repository."""

OK = 0
"""The status code of a stanza whose archive and backups are usable."""


class BackupInfoUnreadableError(LabError):
    """pgBackRest did not list the repository's contents."""

    def __init__(self, node: str, why: str) -> None:
        self.node, self.why = node, why
        super().__init__(
            tr("pgBackRest on {node} does not list its backups ({why}). Ask it: pgbackrest info", node=node, why=why)
        )


@dataclass(frozen=True, slots=True)
class Backup:
    """One backup: ``kind`` is ``full``, ``diff`` or ``incr``."""

    label: str
    kind: str
    started_at: datetime
    wal_stop: str
    failed: bool
    """pgBackRest found a page whose checksum is wrong."""

    @property
    def timeline(self) -> int:
        """The timeline that it was taken on: the first eight hexadecimal digits of its WAL segments' names."""
        return int(self.wal_stop[:8], 16)


@dataclass(frozen=True, slots=True)
class Stanza:
    """The repository's contents for one cluster. Without backups ``status_code`` is 2, without stanza 1."""

    name: str
    status_code: int
    status: str
    system_id: int | None
    backups: tuple[Backup, ...]

    @property
    def is_ok(self) -> bool:
        return self.status_code == OK

    @property
    def last(self) -> Backup | None:
        return self.backups[-1] if self.backups else None

    def of_kind(self, kind: str) -> tuple[Backup, ...]:
        return tuple(backup for backup in self.backups if backup.kind == kind)


class PgBackRest:
    """pgBackRest of a lab.

    >>> lab.pgbackrest.stanza().last.kind
    'full'
    """

    def __init__(self, topology: Topology, nodes: Nodes) -> None:
        self._topology = topology
        self._nodes = nodes

    def info(self) -> tuple[Stanza, ...]:
        """Every stanza in the repository. Raises :class:`BackupInfoUnreadableError`."""
        node = self._topology.backup[0]
        try:
            said = self._nodes[node].run(
                "pgbackrest info --output=json --log-level-console=off", user=USER, timeout=TIMEOUT
            )
        except CommandFailedError as error:
            (result,) = error.results
            words = (result.stderr or result.stdout).strip().splitlines()
            raise BackupInfoUnreadableError(
                node, result.error or (words[-1] if words else str(result.exited))
            ) from error
        return parse_info(said.stdout, node)

    def stanza(self, name: str = STANZA) -> Stanza | None:
        """The stanza of that name, ``None`` if the repository has none. Raises :class:`BackupInfoUnreadableError`."""
        return next((stanza for stanza in self.info() if stanza.name == name and stanza.status_code != 1), None)


def parse_info(text: str, node: str = "backup") -> tuple[Stanza, ...]:
    """The stanzas in the output of ``info --output=json``. Raises :class:`BackupInfoUnreadableError`."""
    try:
        return tuple(_stanza(written) for written in json.loads(text))
    except (ValueError, KeyError, TypeError) as error:
        raise BackupInfoUnreadableError(node, f"{type(error).__name__}: {error}") from error


def _stanza(written: dict[str, Any]) -> Stanza:
    databases = written.get("db") or []
    return Stanza(
        name=written["name"], status_code=written["status"]["code"], status=written["status"]["message"],
        system_id=databases[-1].get("system-id") if databases else None,
        backups=tuple(_backup(each) for each in written.get("backup") or ()),
    )  # fmt: skip


def _backup(written: dict[str, Any]) -> Backup:
    return Backup(
        label=written["label"], kind=written["type"],
        started_at=datetime.fromtimestamp(written["timestamp"]["start"], UTC),
        wal_stop=written["archive"]["stop"], failed=bool(written.get("error")),
    )  # fmt: skip
