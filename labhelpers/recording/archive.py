"""Keeps a recording's settings and commit audits beside its file, so that a later notebook can compare it.

The audits cannot be repeated: the table against which the commits were counted has changed since.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from labhelpers.common import state_files
from labhelpers.recording.analysis.audit import Account, lost_commits
from labhelpers.recording.analysis.outage import Outage, measure_outage
from labhelpers.recording.records import Mark
from labhelpers.recording.storage import Recording
from labhelpers.simulation.settings import Settings

SUFFIX = ".audit.json"


@dataclass(frozen=True, slots=True)
class _AuditFile:
    settings: Settings
    accounts: list[Account]


@dataclass(frozen=True, slots=True)
class PastSession:
    """A finished recording, read from its files.

    Attributes:
        name: The recording's name.
        recording: Its records.
        settings: Patroni's settings when it began.
        accounts: The last commit audit of each client.
    """

    name: str
    recording: Recording
    settings: Settings
    accounts: list[Account]

    @property
    def has_lost_commits(self) -> bool:
        """Whether an acknowledged commit was missing on the leader."""
        return bool(lost_commits(self.accounts))

    def outage(self, mark: Mark | None = None) -> Outage | None:
        """Return the outage after an incident, by default the latest; None if there was no fault."""
        return measure_outage(self.recording, mark)


def save_audit(path: Path, settings: Settings, accounts: list[Account]) -> None:
    """Store the audits of the recording at ``path``, without the whole configuration, which may hold passwords."""
    state_files.write(path.with_suffix(SUFFIX), _AuditFile(replace(settings, written={}), accounts))


def load_session(path: Path, name: str) -> PastSession | None:
    """Read the recording at ``path`` with its audits; None if its commits were never counted."""
    audit = state_files.try_read(path.with_suffix(SUFFIX), _AuditFile)
    return PastSession(name, Recording.load(path), audit.settings, audit.accounts) if audit else None
