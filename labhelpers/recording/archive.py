"""Keeps a recording's settings and commit audits beside its file, so that a later notebook can compare it.

The audits cannot be repeated: the table against which the commits were counted has changed since.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common import state_files
from labhelpers.recording import tables
from labhelpers.recording.analysis.audit import Account, lost_commits
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import Mark
from labhelpers.recording.storage import Damage, Recording, report_damage
from labhelpers.simulation.settings import Settings

if TYPE_CHECKING:
    import pandas as pd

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

    def outage(self, mark: Mark | None = None, client: str | None = None) -> Outage | None:
        """Return a client's outage after an incident, as ``Session.outage`` does, but without a prediction."""
        return measure_outage(self.recording, mark, client=client)

    def commits(self) -> pd.DataFrame:
        """Return a table with a row for each attempt of each client, as ``Session.commits`` does."""
        return tables.commits(self.recording, self.accounts)

    def members(self) -> pd.DataFrame:
        """Return a table with a row for each sample of each member, as ``Session.members`` does."""
        return tables.members(self.recording)


def save_audit(path: Path, settings: Settings, accounts: list[Account]) -> None:
    """Store the audits of the recording at ``path``, without the whole configuration, which may hold passwords."""
    state_files.write(path.with_suffix(SUFFIX), _AuditFile(replace(settings, written={}), accounts))


def load_session(path: Path, name: str) -> PastSession | None:
    """Read the recording at ``path`` with its audits; None if its commits were never counted."""
    audit = state_files.try_read(path.with_suffix(SUFFIX), _AuditFile)
    if audit is None:
        return None
    recording = Recording.load(path)
    is_cut_off = any(
        len(recording.commits.get(account.client, ())) < account.acknowledged for account in audit.accounts
    )
    if is_cut_off and not recording.damage:
        recording.add(Damage())
        report_damage(path)
    return PastSession(name, recording, audit.settings, audit.accounts)
