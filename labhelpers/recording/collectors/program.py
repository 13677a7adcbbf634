"""Makes a user's program a client of a recording: starts it through ``relay.py``, and audits its keys."""

from __future__ import annotations

import os
import re
import time
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common.environment import for_python
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import tr
from labhelpers.lab.clients.postgres import CLIENT_DATABASE, CLIENT_ROLE, Postgres, SqlError
from labhelpers.recording.analysis.audit import Account, account_for, duplicates_sentences
from labhelpers.recording.analysis.contradictions import impossible_commit
from labhelpers.recording.analysis.wording import contradiction_words, slow_pattern_words
from labhelpers.recording.collectors.relay import RelaySettings
from labhelpers.recording.collectors.resolver import Resolver
from labhelpers.recording.collectors.workload import UNDEFINED_TABLE
from labhelpers.recording.collectors.workload_launcher import ClientProcess, namespace_of
from labhelpers.recording.records import PROGRAM, Attempt, ClientInfo
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LONGEST_NAME = 30
"""Characters. A chart has the name in its margin."""
PLAIN_OUTPUT = {"TERM": "dumb", "NO_COLOR": "1", "FORCE_COLOR": None, "CLICOLOR_FORCE": None}
"""On a terminal, some programs would colour their keys. ipykernel sets the last two, which override the others."""
EXAMPLE_PATTERN = r'r"order (?P<key>\S+) saved"'


@dataclass(frozen=True, slots=True)
class Program:
    """A program of your own, as a client of a recording. It prints the key of each confirmed commit.

    It runs on the host, in the current directory, as you and without a shell. libpq's variables (``PGHOST``,
    ``PGPORT``, ``PGUSER``, ``PGPASSWORD``, ``PGDATABASE``, ``PGTARGETSESSIONATTRS``) lead it to whichever member
    accepts writes, and set no timeout. It ends with the recording, and so do its children.

    Attributes:
        argv: The command and its arguments.
        name: Its name in the chart and in the tables, of at most 30 characters.
        stored: A query with one column, which lists the keys that the database has. It runs on the leader, with the
            program's ``PGUSER``, ``PGPASSWORD`` and ``PGDATABASE``. Without it, the lost commits are unknown.
        env: Variables to add to its environment, or to override; None removes one. With ``PGHOST`` among them,
            ``PGTARGETSESSIONATTRS`` is not set.
        pattern: A regular expression that finds a commit in a line of standard output or standard error. Its group
            ``key`` is the key. The optional group ``worker`` is the stable name of a thread or connection, and ``ms``
            the commit's duration in milliseconds, such as ``12.5``. By default, only a line of standard output with
            nothing but UUIDs counts. Other lines are the program's log.
        failed: A regular expression that finds a failed attempt in a line of that log. Without it, their number is
            unknown.
        site: The site in which it runs. It then has that site's distances, losses and partitions, and dies with it.
            ``localhost`` is the site's; its account, files, environment and DNS stay yours.

    Raises:
        UsageError: ``argv`` is not a list of words, ``name`` is empty or too long, ``pattern`` has no group ``key``, or
            ``failed`` is no regular expression.
    """

    argv: Sequence[str | os.PathLike[str]]
    _: KW_ONLY
    name: str = "program"
    stored: str | None = None
    env: Mapping[str, object] = field(default_factory=dict, repr=False)
    pattern: str | None = None
    failed: str | None = None
    site: str | None = None

    def __post_init__(self) -> None:
        if isinstance(self.argv, str | bytes) or not isinstance(self.argv, Sequence) or not self.argv:
            message = tr(
                "A program runs without a shell, so its command must be a list such as {example}, not {argv!r}.",
                example='["python3", "shop.py"]',
                argv=self.argv,
            )
            raise UsageError(message)
        name = self.name
        if not (isinstance(name, str) and name.strip() and name.isprintable() and len(name) <= LONGEST_NAME):
            message = tr(
                "A program's name must have 1 to {most} printable characters, unlike {name!r}.",
                most=LONGEST_NAME,
                name=name,
            )
            raise UsageError(message)
        if self.pattern is not None and "key" not in (_groups(self.pattern) or ()):
            message = tr(
                "A program's pattern must be the text of a regular expression with a group key, such as {example}, "
                "unlike {pattern!r}.",
                example=EXAMPLE_PATTERN,
                pattern=self.pattern,
            )
            raise UsageError(message)
        if self.failed is not None and _groups(self.failed) is None:
            message = tr(
                "failed must be the text of a regular expression, such as {example}, unlike {pattern!r}.",
                example=r'r"order \S+ failed"',
                pattern=self.failed,
            )
            raise UsageError(message)


def _groups(pattern: object) -> Collection[str] | None:
    """Return the named groups of a regular expression; None if it is none, or empty."""
    try:
        return re.compile(pattern).groupindex if isinstance(pattern, str) and pattern else None
    except re.error:
        return None


def _umask() -> int:
    """Return this process's umask, which ``sudo`` changes. ``os.umask`` would set it for all threads meanwhile."""
    status = Path("/proc/self/status").read_bytes()
    return int(status.partition(b"\nUmask:")[2].split()[0], 8)


def program_environment(lab: Lab, env: Mapping[str, object]) -> dict[str, str]:
    """Return this process's environment with the lab's libpq variables instead of its own, and with ``env``."""
    topology = lab.topology
    libpq = {
        "PGHOST": ",".join(topology.node(member).address for member in topology.postgres),
        "PGPORT": topology.port,
        "PGUSER": CLIENT_ROLE,
        "PGPASSWORD": lab.secret(CLIENT_ROLE),
        "PGDATABASE": CLIENT_DATABASE,
        # Through a proxy, it would reject a demoted leader on behalf of a program that does not do so itself.
        "PGTARGETSESSIONATTRS": None if "PGHOST" in env else "read-write",
    }
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    variables = {**inherited, **PLAIN_OUTPUT, **libpq, **env}
    return {name: str(value) for name, value in variables.items() if value is not None}


class UnknownLossError(LabError):
    """A program's keys cannot show which of its commits were lost."""

    def __init__(self, name: str, reason: str) -> None:
        super().__init__(tr("The lost commits of {name} cannot be counted: {reason}", name=name, reason=reason))


class ProgramClient(ClientProcess):
    """The handle of a running ``Program``.

    Attributes:
        postgres: The client that runs ``stored``, with the program's password.
    """

    _exit_seconds = 60.0  # the relay ends by itself, and a killed one would leave the program running

    def __init__(self, lab: Lab, program: Program) -> None:
        super().__init__(PROGRAM + program.name)
        self.program = program
        self._lab = lab
        self._stored_before: Collection[str] = ()
        self._resolver: Resolver | None = None
        if program.site is not None:
            self.namespace, self.site = namespace_of(lab, program.site), program.site
        environment = program_environment(lab, program.env)
        argv = [str(word) for word in program.argv]
        self._settings = RelaySettings(self.name, argv, environment, program.pattern, program.failed, _umask())
        self.postgres = Postgres(lab.topology, lambda _: environment.get("PGPASSWORD") or lab.secret(CLIENT_ROLE))

    def info(self) -> ClientInfo:
        """Return the record that describes this client, stamped with the current time."""
        prints_failures = self.program.failed is not None
        return ClientInfo(
            time.monotonic(), self.name, namespace=self.namespace, prints_failures=prints_failures, site=self.site
        )

    def start(self, log: Path) -> None:
        """Note the keys that are stored already, and start the program.

        Args:
            log: The recording's file, to which each commit is appended.

        Raises:
            LabError: The query ``stored`` fails, or there is no leader to run it on.
        """
        if self.program.stored is not None:
            self._stored_before = self._stored_keys(self._lab.patroni.wait_for_leader(), may_lack_table=True)
        # In its own session, because Jupyter kills the kernel's whole process group, and the relay must clean up.
        apart: dict[str, Any] = {"start_new_session": True}
        if self.namespace:
            self._resolver = Resolver(self.namespace)
            apart = {"process_group": 0}  # sudo remembers a password only within a session
        self._spawn("labhelpers.recording.collectors.relay", self._settings.to_line(), log, env=for_python(), **apart)

    def stop(self) -> None:
        """Stop the program, its children and its resolver. May be called twice, or before ``start``."""
        super().stop()
        if self._resolver is not None:
            self._resolver.close()

    def check_keys(self, commits: Sequence[Attempt]) -> None:
        """Verify, before any incident, that ``stored`` returns everything that the program has printed.

        Raises:
            LabError: The query fails, or lacks one of the keys.
        """
        if self.program.stored is not None:
            stored = self._stored_keys(self._lab.patroni.wait_for_leader())
            if missing := next((commit for commit in commits if commit.key not in stored), None):
                raise self._mismatch(missing, stored)

    def keys_advice(self) -> str:
        """Say which lines count as commits, for a program that has printed none."""
        if self.program.pattern is not None:
            return tr("Only a line that matches its pattern counts as a commit.")
        return tr(
            "Only a line of nothing but UUIDs counts as a commit. For other keys, give a pattern: {whole} for a key "
            "alone on its line, or one such as {example}.",
            whole=r'r"^(?P<key>\S+)$"',
            example=EXAMPLE_PATTERN,
        )

    def account(self, recording: Recording, leader: str) -> Account | None:
        """Audit the program's commits against the keys on a node; None if it has no query for them.

        Raises:
            LabError: The query fails, or the program's lines do not identify its commits.
        """
        attempts = list(recording.attempts)
        commits = list(recording.commits.get(self.name, ()))
        if self.program.stored is None or not commits:
            return None
        if (end := recording.program_ends.get(self.name)) and end.is_pattern_slow:
            raise UnknownLossError(self.program.name, slow_pattern_words() + ".")
        if impossible_commit(recording, self.name, recording.begin, recording.end):
            raise UnknownLossError(self.program.name, contradiction_words() + ".")
        stored = self._stored_keys(leader)
        foreign = {attempt.key for attempt in attempts if attempt.client != self.name}  # programs may share a table
        repeated = (key for key, count in stored.items() if count > 1)
        duplicates = sum(key not in self._stored_before and key not in foreign for key in repeated)
        present = {commit.sequence for commit in commits if commit.key in stored}
        try:
            self._check_unique(commits)
            self._check_unmixed(attempts, stored)
        except UnknownLossError as error:
            raise LabError(" ".join([str(error), *duplicates_sentences(duplicates)])) from error
        if not present:
            raise self._mismatch(commits[0], stored)
        account = account_for(self.name, commits, {leader: {self.name: present}}, leader)
        return replace(account, duplicates=duplicates)

    def _check_unmixed(self, attempts: Sequence[Attempt], stored: Collection[str]) -> None:
        """Refuse a missing key from a mixed line: it is a lost commit, or one that failed."""
        for attempt in attempts:
            if attempt.client == self.name and attempt.outcome == "unknown" and attempt.key not in stored:
                reason = tr(
                    "its threads mixed their lines, so the missing key {key!r} may be a commit or not. Write each "
                    "line with one call, newline included.",
                    key=attempt.key,
                )
                raise UnknownLossError(self.program.name, reason)

    def _check_unique(self, commits: Sequence[Attempt]) -> None:
        """Refuse a key whose row may be that of another commit: after a failover, a sequence gives lost keys again."""
        printed: set[str | None] = set()
        for commit in commits:
            if commit.key in printed:
                reason = tr("it printed {key!r} twice. Use keys that never repeat, such as UUIDs.", key=commit.key)
                raise UnknownLossError(self.program.name, reason)
            if commit.key in self._stored_before:
                reason = tr(
                    "{key!r} was stored before it started. Use keys that never repeat, such as UUIDs.", key=commit.key
                )
                raise UnknownLossError(self.program.name, reason)
            printed.add(commit.key)

    def _stored_keys(self, node: str, *, may_lack_table: bool = False) -> Counter[str]:
        variable = self._settings.environment.get
        user, database = variable("PGUSER", CLIENT_ROLE), variable("PGDATABASE", CLIENT_DATABASE)
        try:
            columns, rows = self.postgres.query(node, self.program.stored or "", user=user, dbname=database)
        except SqlError as error:
            if may_lack_table and error.sqlstate == UNDEFINED_TABLE:  # the program may create it
                return Counter()
            reason = tr("its query failed. Correct the argument stored. {error}", error=error)
            raise UnknownLossError(self.program.name, reason) from error
        if len(columns) != 1:
            reason = tr("its query returns {count} columns. Select only the key.", count=len(columns))
            raise UnknownLossError(self.program.name, reason)
        return Counter(str(key).strip() for (key,) in rows)

    def _mismatch(self, commit: Attempt, stored: Collection[str]) -> UnknownLossError:
        example = next((key for key in stored if key not in self._stored_before), None)
        reason = tr(
            "it printed {key!r}, which its query does not return (a new key there: {example}). Print each key after "
            "its commit, as the query spells it.",
            key=commit.key,
            example=tr("none") if example is None else repr(example),
        )
        return UnknownLossError(self.program.name, reason)
