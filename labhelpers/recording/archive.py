"""Keeps a recording's settings and commit audits beside its file, so that a later notebook can compare it.

The audits cannot be repeated: the table against which the commits were counted has changed since.
"""

from __future__ import annotations

import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common import state_files
from labhelpers.common.i18n import tr
from labhelpers.common.patroni.settings import Settings
from labhelpers.recording import tables
from labhelpers.recording.analysis.audit import Account, lost_commits
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.results import credible
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import ClientEnd, Mark
from labhelpers.recording.storage import Damage, Recording, report_damage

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
        settings: Patroni's settings when it began; None without the audit's file.
        accounts: The last commit audit of each client; empty if the commits were never counted.
    """

    name: str
    recording: Recording
    settings: Settings | None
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


def load_session(path: Path, name: str | None = None) -> PastSession:
    """Read the recording at ``path`` with its audits. If its commits were never counted, say so on stderr."""
    recording = Recording.load(path)
    assert recording.header is not None
    audit_path = path.with_suffix(SUFFIX)
    audit = _read_audit(audit_path)
    accounts = audit.accounts if audit else []
    is_cut_off = any(len(recording.commits.get(account.client, ())) < account.acknowledged for account in accounts)
    if is_cut_off and not recording.damage:
        recording.add(Damage())
        report_damage(path)
    if not accounts:
        message = tr(
            "The lost commits of {path} are unknown: they were not counted when it ended, or {audit} is not beside it.",
            path=path,
            audit=audit_path.name,
        )
        print(message, file=sys.stderr)
        _end_clients(recording)
    return PastSession(
        name or recording.header.name, recording, audit.settings if audit else None, credible(recording, accounts)
    )


def _read_audit(path: Path) -> _AuditFile | None:
    """Read an audit, or say why it is unusable. The file may be the user's copy, so a damaged one is not set aside."""
    try:
        return state_files.read(path.resolve() if path.is_symlink() else path, _AuditFile)
    except FileNotFoundError:
        return None
    except state_files.StateFileDamagedError as problem:
        print(problem, file=sys.stderr)
    except OSError as problem:
        print(
            tr("{path} can't be read ({reason}): it is ignored.", path=path, reason=problem.strerror), file=sys.stderr
        )
    return None


def _end_clients(recording: Recording) -> None:
    """End the clients of a killed recording with its sampler. They exit one by one, which would look like an outage."""
    for client in recording.clients:
        if client.client not in recording.client_ends and recording.samples:
            recording.add(ClientEnd(recording.samples[-1].at, client.client))
