"""Tests the leader as an application uses it: connects from this machine as the role ``app``, and commits.

Until chapter 04 has created that role or its database, only the port is tested from this machine, and the commit is
made on the node as ``postgres``.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from labhelpers.common.errors import LabError, PostgresUnreachableError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.patroni.settings import Settings
from labhelpers.common.waiting import extended
from labhelpers.lab.clients.commit_probe import commit_as_client, commit_as_superuser
from labhelpers.lab.clients.postgres import answer_within
from labhelpers.lab.diagnosis import commit_failures
from labhelpers.lab.diagnosis.commit_failures import ServerState, read_server_state
from labhelpers.lab.diagnosis.node_reports import log_path
from labhelpers.lab.diagnosis.problem import Problem
from labhelpers.lab.diagnosis.unresponsive_postgres import connection_error
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.ssh import Node

if TYPE_CHECKING:
    import psycopg

COMMIT_SECONDS = 2.0
"""The time limit for the test commit, which takes milliseconds on a healthy lab."""

_SESSION = """\
select pg_is_in_recovery(), setting::bool, source from pg_settings where name = 'default_transaction_read_only'"""
_WRITE_TEMPORARY_FILE = "set work_mem = '64kB'; select count(*) from generate_series(1, 5000)"
"""Fails if the data directory's disk is full. A commit alone would not, because WAL files are allocated in advance."""
_ARCHIVE_FAILURE = """\
select last_failed_wal from pg_stat_archiver
where current_setting('archive_mode') <> 'off' and last_failed_time > coalesce(last_archived_time, '-infinity')"""
_ARCHIVE_STALL = """\
select split_part(min(name), '.ready', 1) from pg_ls_archive_statusdir(), pg_stat_archiver
where current_setting('archive_mode') <> 'off' and name like '%.ready'
and greatest(modification, last_archived_time, pg_postmaster_start_time()) < now() - interval '1 min'
having count(*) > 0"""
"""Finds a command that hangs or is empty: neither counts as a failure in ``pg_stat_archiver``."""


@dataclass(slots=True)
class CommitResult:
    """The result of testing the leader.

    Attributes:
        problems: The reason why the test failed, and warnings.
        position: The WAL position of the test commit, in bytes; None if there was no commit.
    """

    problems: list[Problem] = field(default_factory=list)
    position: int | None = None


def try_commit(lab: Lab, node: Node, *, is_standby: bool) -> CommitResult:
    """Connect to the leader, make a test commit, and check its WAL archiving.

    A test that times out for no visible reason is repeated once, because this machine may just have been busy.

    Args:
        node: The leader's node, which must be running.
        is_standby: Whether it leads a standby cluster. Then only the connection is tested.

    Returns:
        The commit's position, or the reason why it failed.
    """
    result = _try_once(lab, node, is_standby)
    if any(problem.kind in ("connection-hangs", "commit-hangs") for problem in result.problems):
        return _try_once(lab, node, is_standby)
    return result


def _try_once(lab: Lab, node: Node, is_standby: bool) -> CommitResult:
    import psycopg

    try:
        connection = lab.postgres.connect(node.name)
    except PostgresUnreachableError as error:
        return _without_connection(lab, node, error, is_standby)
    except (LabError, OSError) as error:  # the password's file can't be read
        return _failed(lab, node.name, str(error))
    try:
        with connection, answer_within(connection, node.name, extended(COMMIT_SECONDS)):
            result = CommitResult() if is_standby else _commit(lab, node, connection)
            if result.position is not None:
                with suppress_and_log(psycopg.errors.InsufficientPrivilege):  # without pg_monitor, only failures show
                    result.problems += _archiving_problems(lab, node.name, connection)
            return result
    except (PostgresUnreachableError, psycopg.errors.QueryCanceled):
        return _timed_out(lab, node)
    except psycopg.Error as error:
        return _failed(lab, node.name, error.diag.message_primary or " ".join(str(error).split()))


def commits(lab: Lab, node: str) -> bool:
    """Return whether a client's test commit on a node succeeds within ``COMMIT_SECONDS``."""
    import psycopg

    with (
        suppress_and_log(LabError, psycopg.Error),
        lab.postgres.connect(node) as connection,
        answer_within(connection, node, extended(COMMIT_SECONDS)),
    ):
        return commit_as_client(connection, lab.topology, COMMIT_SECONDS) is not None
    return False


def _commit(lab: Lab, node: Node, connection: psycopg.Connection[Any]) -> CommitResult:
    from psycopg.errors import ConfigurationLimitExceeded

    [(in_recovery, is_read_only, source)] = connection.execute(_SESSION).fetchall()
    if in_recovery:
        state = read_server_state(node, lab.topology) or ServerState()
        return CommitResult([commit_failures.why_still_in_recovery(node.name, state, lab.topology)])
    if is_read_only:
        return CommitResult([commit_failures.why_read_only(node.name, source)])
    with suppress_and_log(ConfigurationLimitExceeded):  # temp_file_limit does not keep a client from committing
        connection.execute(_WRITE_TEMPORARY_FILE)
    position = commit_as_client(connection, lab.topology, COMMIT_SECONDS)
    return _timed_out(lab, node) if position is None else CommitResult(position=position)


def _without_connection(lab: Lab, node: Node, error: PostgresUnreachableError, is_standby: bool) -> CommitResult:
    topology = lab.topology
    state = read_server_state(node, topology)
    if port_error := connection_error((node.spec.address, topology.port)):
        return CommitResult([commit_failures.why_port_is_closed(node.name, port_error, state, topology)])
    if state is None or state.has_client:
        return CommitResult([commit_failures.why_client_is_refused(node.name, error.reason, state, topology)])
    if is_standby:
        return CommitResult()
    if state.in_recovery:
        return CommitResult([commit_failures.why_still_in_recovery(node.name, state, topology)])
    try:
        position = commit_as_superuser(node, topology, COMMIT_SECONDS)
    except LabError as failure:
        return _failed(lab, node.name, str(failure))
    return _timed_out(lab, node) if position is None else CommitResult(position=position)


def _timed_out(lab: Lab, node: Node) -> CommitResult:
    state, settings = read_server_state(node, lab.topology) or ServerState(), Settings()
    with suppress_and_log(LabError):
        settings = Settings.from_config(lab.patroni.config(node.name))
    problem = commit_failures.why_commit_waits(node.name, state, settings, extended(COMMIT_SECONDS), lab.topology)
    return CommitResult([problem])


def _failed(lab: Lab, node: str, reason: str) -> CommitResult:
    text = tr("a test commit on the leader fails ({reason})", reason=reason)
    remedy = tr("free disk space (df -h)") if "No space left" in reason else _search_log(lab, "-E 'ERROR|PANIC'")
    return CommitResult([commit_failures.client_problem("commit-fails", node, text, remedy)])


def _search_log(lab: Lab, grep_arguments: str) -> str:
    """Return a command that finds an error in PostgreSQL's log, whose last lines may all be about refused logins."""
    return f"grep {grep_arguments} {log_path(lab.topology)} | grep -v HINT | tail"


def _archiving_problems(lab: Lab, node: str, connection: psycopg.Connection[Any]) -> list[Problem]:
    if row := connection.execute(_ARCHIVE_FAILURE).fetchone():
        text = tr("WAL archiving fails at {file}, so WAL accumulates on the leader", file=row[0])
    elif row := connection.execute(_ARCHIVE_STALL).fetchone():
        text = tr("WAL archiving has stalled: {file} has been waiting for more than a minute", file=row[0])
    else:
        return []
    search = _search_log(lab, "-B 12 -E 'archive command failed|archiving is not configured'")
    remedy = tr("correct archive_command, or bring the archive back; the reason is in: {log}", log=search)
    return [Problem("archiving-fails", node, text, remedy=remedy, is_warning=True)]
