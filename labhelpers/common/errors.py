"""The errors that a person can cause or meet. Each is one sentence that says what to do next.

The sentence stands at the ``raise``. A class of its own is for an error that a caller handles, or that several
modules raise. Below each class, by folder, those that are derived from it:

LabError: what a person can cause or meet
    support     Busy CommandFailedError CommandSucceededError HostError LabNotFoundError LockHeldError
                ServiceUnreachableError StateFileDamagedError StateFileTooNewError UsageError WaitTimeoutError
    simulation  ImpossibleStateError NotSimulatedError
    nodes       LabConfigDamagedError
    cluster     BackupInfoUnreadableError SqlError
    incidents   AutoUndoNotRunningError HealIncompleteError IncidentNotPossibleError JournalUnwritableError
    snapshots   BadArchiveError DiskError
    checks      CheckFailedError
    course      NotebooksMissingError SourceError InvalidSourcesError
    magics      Interrupted WrongStateError
HostError: this machine lacks something
    nodes       NodesRefusedError RootCommandFailedError RootNeedsPasswordError
ServiceUnreachableError: etcd, Patroni or PostgreSQL does not answer
    support     EtcdUnreachableError PatroniUnreachableError PostgresUnreachableError
UsageError: wrong input; exit status 2
    support     UnknownNodeError
    snapshots   UnknownSnapshotError
    course      NothingToResumeError UnknownChapterError
EtcdUnreachableError
    support     EtcdRefusedError
PatroniUnreachableError
    support     PatroniRefusedError
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Sequence
from unicodedata import category

from labhelpers.common.command_hints import command_hint
from labhelpers.common.command_output import CommandResult, shortened
from labhelpers.common.i18n import tr

STDERR_LINES = 5
LONGEST_QUOTE = 1_000
"""Characters of one line that an error quotes."""


def printable(text: str) -> str:
    """The text with its control characters escaped, so that input or a node's output never controls a terminal."""
    return "".join(
        repr(character)[1:-1] if category(character) == "Cc" and character not in "\n\t" else character
        for character in text
    )


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """`` Did you mean 'heal'?``, to add to a sentence; empty if no word is similar."""
    nearest = difflib.get_close_matches(word, list(known), n=1)
    return tr(" Did you mean {nearest!r}?", nearest=nearest[0]) if nearest else ""


class LabError(Exception):
    """What failed, where, why, and what to do next, in one sentence.

    In a notebook it shows as that sentence alone: IPython asks an exception for
    ``_render_traceback_``, and papermill and nbval still see the cell fail.
    """

    exit_code = 1

    def __init__(self, said: str) -> None:
        super().__init__(printable(said))

    def _render_traceback_(self) -> list[str]:
        return [f"{type(self).__name__}: {self}"]


class BusyError(LabError):
    """Something else is at work: the same command succeeds once that has ended."""


class UsageError(LabError):
    """Wrong input: what exists, or the rule."""

    exit_code = 2


class UnknownNodeError(UsageError):
    def __init__(self, name: str, known: Iterable[str]) -> None:
        self.name, self.known = name, tuple(known)
        listed = ", ".join(self.known)
        super().__init__(
            tr("There is no node {name!r}. The nodes are: {listed}.", name=name, listed=listed)
            + did_you_mean(name, self.known)
        )


class LabNotFoundError(LabError):
    def __init__(self, lab: str) -> None:
        self.lab = lab
        up = command_hint("up", lab)
        super().__init__(tr("The lab {lab!r} does not exist. Build it: {up}", lab=lab, up=up))


class HostError(LabError):
    """This machine lacks something; the sentence says what to do."""


def _describe(result: CommandResult) -> str:
    if result.exited is None:
        return f"{result.node}: {result.error}"
    sentence = tr("{node}: exit status {exited}", node=result.node, exited=result.exited)
    last = [line for line in result.stderr.splitlines() if line.strip()][-STDERR_LINES:]
    return sentence + (" — " + "\n".join(shortened(line, LONGEST_QUOTE) for line in last) if last else "")


class CommandFailedError(LabError):
    """A command failed on at least one node. ``results`` has the results of all nodes, including the successful
    ones."""

    def __init__(self, results: Sequence[CommandResult]) -> None:
        self.results = tuple(results)
        self.failed = tuple(result for result in results if result.failed)
        nodes = ", ".join(result.node for result in self.failed)
        details = "; ".join(_describe(result) for result in self.failed)
        super().__init__(tr("The command failed on {nodes}. {details}", nodes=nodes, details=details))


class CommandSucceededError(LabError):
    """A command succeeded although the lesson needs it to fail."""

    def __init__(self, nodes: Iterable[str]) -> None:
        self.nodes = tuple(nodes)
        listed = ", ".join(self.nodes)
        super().__init__(
            tr(
                "The command was expected to fail and succeeded on {listed}: the lab is not in the state that this "
                "step needs.",
                listed=listed,
            )
        )


class WaitTimeoutError(LabError):
    """What was awaited did not come in time; the sentence repeats the limit (seconds) and what was seen last."""

    def __init__(self, what: str, timeout: float, last_seen: str) -> None:
        self.what, self.timeout, self.last_seen = what, timeout, last_seen
        super().__init__(
            tr(
                "Waited {within:g} s for {what}, in vain. Last seen: {last_seen}.",
                within=timeout,
                what=what,
                last_seen=last_seen,
            )
        )


class ServiceUnreachableError(LabError):
    """A service does not answer: where it was asked, and why it did not."""

    service = ""

    def __init__(self, node: str, reason: str, lab: str | None = None) -> None:
        self.node, self.reason = node, reason
        status = command_hint("status", lab)
        super().__init__(
            tr("{service} does not answer on {node} ({reason}). See what runs: {status}", service=self.service,
               node=node, reason=reason, status=status)
        )  # fmt: skip


class EtcdUnreachableError(ServiceUnreachableError):
    service = "etcd"


class EtcdRefusedError(EtcdUnreachableError):
    """It answers, but only with this reason for not answering."""


class PatroniUnreachableError(ServiceUnreachableError):
    """``status``: the HTTP status, if it answered."""

    service = "Patroni"

    def __init__(self, node: str, reason: str, lab: str | None = None, status: int | None = None) -> None:
        super().__init__(node, reason, lab)
        self.status = status


class PatroniRefusedError(PatroniUnreachableError):
    """Its REST API wants another password, certificate or address than the node's own file names."""

    def __init__(self, node: str, reason: str, lab: str | None = None) -> None:
        super().__init__(node, reason, lab)
        self.args = (
            printable(
                tr(
                    "Patroni on {node} refuses the request ({reason}). {remedy}",
                    node=node,
                    reason=reason,
                    remedy=letting_in(),
                )
            ),
        )


def letting_in() -> str:
    """What to do where Patroni's REST API refuses other nodes or this machine."""
    return tr(
        "In each node's Patroni file, give restapi the same authentication, and let its allowlist name all nodes and "
        "this machine. If it has a certfile, ctl needs the cacert that signed it; if it has verify_client, ctl also "
        "needs a certfile and keyfile. Then reload Patroni."
    )


class PostgresUnreachableError(ServiceUnreachableError):
    service = "PostgreSQL"
