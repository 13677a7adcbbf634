"""Reads the contents of the repository on the backup server from pgBackRest.

``pgbackrest info --output=json`` (https://pgbackrest.org/command.html#command-info) is run on the backup server as
``postgres``, which owns the repository.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from labhelpers.common.errors import CommandFailedError, LabError, quoted
from labhelpers.common.i18n import tr
from labhelpers.lab.nodes.ssh import Nodes
from labhelpers.lab.nodes.topology import Topology

INFO_COMMAND = "pgbackrest info --output=json --log-level-console=off --log-level-stderr=error"
USER = "postgres"
STANZA = "main"
TIMEOUT = 30.0
"""Seconds for ``info``: it reads a few files of the repository."""

OK = 0
"""The status code of a stanza whose archive and backups are usable."""
UNREADABLE = 99
"""The status code of a repository that could not be read. ``info`` then lists no backups, and still exits with 0."""


class BackupInfoUnreadableError(LabError):
    """The output of ``pgbackrest info`` is missing or can't be parsed.

    Attributes:
        node: The backup server's name.
        why: The reason, in words.
    """

    def __init__(self, node: str, why: str) -> None:
        self.node, self.why = node, why
        super().__init__(
            tr(
                "pgBackRest on {node} does not list its backups ({why}). To see why, run there: pgbackrest info",
                node=node,
                why=why,
            )
        )


@dataclass(frozen=True, slots=True)
class Backup:
    """One backup in the repository.

    Attributes:
        label: pgBackRest's name for it.
        kind: ``full``, ``diff`` or ``incr``.
        started_at: The time at which it began, in UTC.
        wal_stop: The name of its last WAL segment.
        failed: Whether pgBackRest found a page whose checksum is wrong.
    """

    label: str
    kind: str
    started_at: datetime
    wal_stop: str
    failed: bool

    @property
    def timeline(self) -> int:
        """The timeline that it was taken on: the first eight hexadecimal digits of its WAL segments' names."""
        return int(self.wal_stop[:8], 16)


@dataclass(frozen=True, slots=True)
class Stanza:
    """The repository's contents for one cluster.

    Attributes:
        name: The stanza's name.
        status_code: 0 if it is usable, 1 if it does not exist, 2 if it has no backups.
        status: pgBackRest's message for that code.
        system_id: The system identifier of its latest database, or None if it has none.
        backups: Its backups, the oldest first.
    """

    name: str
    status_code: int
    status: str
    system_id: int | None
    backups: tuple[Backup, ...]

    @property
    def is_ok(self) -> bool:
        """Whether the stanza's archive and backups are usable."""
        return self.status_code == OK

    @property
    def last(self) -> Backup | None:
        """The latest backup, or None if there is none."""
        return self.backups[-1] if self.backups else None

    def of_kind(self, kind: str) -> tuple[Backup, ...]:
        """Select the backups of one type.

        Args:
            kind: ``full``, ``diff`` or ``incr``.

        Returns:
            Those backups, the oldest first.
        """
        return tuple(backup for backup in self.backups if backup.kind == kind)


class PgBackRest:
    """A client that reads a lab's pgBackRest repository.

    Example::

        lab.pgbackrest.stanza().last.kind  # 'full'

    Args:
        topology: The topology that names the backup server.
        nodes: Runs commands on that server.
    """

    def __init__(self, topology: Topology, nodes: Nodes) -> None:
        self._topology = topology
        self._nodes = nodes

    def info(self) -> tuple[Stanza, ...]:
        """Run ``pgbackrest info`` on the backup server.

        Returns:
            Every stanza in the repository.

        Raises:
            BackupInfoUnreadableError: The command failed, or its output can't be parsed.
        """
        node = self._topology.backup[0]
        try:
            output = self._nodes[node].run(INFO_COMMAND, user=USER, timeout=TIMEOUT)
        except CommandFailedError as error:
            (result,) = error.results
            reason = result.error or quoted(result.stderr or result.stdout) or str(result.exited)
            raise BackupInfoUnreadableError(node, reason) from error
        return parse_info(output.stdout, node)

    def stanza(self, name: str = STANZA) -> Stanza | None:
        """Read one stanza.

        Args:
            name: The stanza's name.

        Returns:
            The stanza, or None if the repository does not have it.

        Raises:
            BackupInfoUnreadableError: ``pgbackrest info`` failed, or its output can't be parsed.
        """
        return next((stanza for stanza in self.info() if stanza.name == name and stanza.status_code != 1), None)


def parse_info(text: str, node: str = "backup") -> tuple[Stanza, ...]:
    """Parse the output of ``pgbackrest info --output=json``.

    Args:
        text: The output.
        node: The node that printed it, for the error message.

    Returns:
        The stanzas that it lists.

    Raises:
        BackupInfoUnreadableError: The text is not such output, or says that the repository could not be read.
    """
    try:
        entries = json.loads(text)
        for status in (part["status"] for entry in entries for part in (*entry.get("repo", ()), entry)):
            if status["code"] == UNREADABLE:
                raise BackupInfoUnreadableError(node, quoted(status["message"]))
        return tuple(_stanza(entry) for entry in entries)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise BackupInfoUnreadableError(node, f"{type(error).__name__}: {error}") from error


def _stanza(entry: dict[str, Any]) -> Stanza:
    databases = entry.get("db") or []
    return Stanza(
        name=entry["name"],
        status_code=entry["status"]["code"],
        status=entry["status"]["message"],
        system_id=databases[-1].get("system-id") if databases else None,
        backups=tuple(_backup(backup) for backup in entry.get("backup") or ()),
    )


def _backup(entry: dict[str, Any]) -> Backup:
    return Backup(
        label=entry["label"],
        kind=entry["type"],
        started_at=datetime.fromtimestamp(entry["timestamp"]["start"], UTC),
        wal_stop=entry["archive"]["stop"],
        failed=bool(entry.get("error")),
    )
