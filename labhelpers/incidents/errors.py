"""The errors raised when an incident cannot be injected or undone. Each message says what to do."""

from __future__ import annotations

from labhelpers.common.errors import BusyError, LabError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.suggested_commands import command_hint


class IncidentNotPossibleError(LabError):
    """The incident cannot be injected in the lab's present state.

    Attributes:
        kind: The incident's id in the catalogue.
        why: The cause.
        reason: The cause, followed by the remedy.
    """

    def __init__(self, kind: str, why: str, remedy: str) -> None:
        self.kind = kind
        self.why = why
        self.reason = f"{why}. {remedy}"
        super().__init__(tr("Can't inject {kind} now: {reason}", kind=kind, reason=self.reason))


class LabBusyError(BusyError):
    """Another command is starting, stopping or replacing the lab's nodes."""

    def __init__(self, lab: str) -> None:
        message = LazyText(
            "The lab {lab!r} is being built, restored or destroyed right now. Wait until that has finished, then try "
            "again."
        )
        super().__init__(message.translate(lab=lab))


class JournalUnwritableError(LabError):
    """The journal cannot be written, so nothing was injected.

    Attributes:
        path: The file or directory that could not be written.
        reason: The operating system's message.
    """

    def __init__(self, path: object, reason: str) -> None:
        self.path, self.reason = path, reason
        message = LazyText(
            "The incident journal {path} can't be written ({reason}), so nothing was injected. Free disk space, then "
            "try again."
        )
        super().__init__(message.translate(path=path, reason=reason))


class AutoUndoNotRunningError(LabError):
    """The process that undoes incidents did not start in time, so nothing was injected.

    Attributes:
        seconds: The timeout that expired.
        log: The path of that process's log file.
    """

    def __init__(self, seconds: float, log: object) -> None:
        self.seconds, self.log = seconds, log
        message = LazyText(
            "Nothing was injected: the process that would undo it did not start within {seconds:g} s. See {log}, "
            "then try again."
        )
        super().__init__(message.translate(seconds=seconds, log=log))


class HealIncompleteError(LabError):
    """An incident could not be undone, and stays in the journal.

    Attributes:
        what: The incident's title and nodes.
        reason: The message of the failure.
    """

    def __init__(self, what: str, reason: str, lab: str | None = None) -> None:
        self.what, self.reason = what, reason
        message = LazyText("{what} could not be undone ({reason}). It stays in the journal; try again: {heal}")
        super().__init__(message.translate(what=what, reason=reason, heal=command_hint("heal", lab)))
