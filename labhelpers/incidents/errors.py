"""The errors of incidents. Each is one sentence that says what to do.

UnknownIncident      no incident of that name: the list (exit status 2)
WrongTarget          a node that this incident can't strike (exit status 2)
WrongGroups          invalid groups for a partition (exit status 2)
IncidentNotPossible  impossible in the lab's present state, with what to do
IncidentInProgress   somebody else is injecting an incident
LabBusy              the lab's nodes are being replaced: neither broken nor healed
JournalBusy          the journal is locked for too long
JournalUnwritable    the journal can't be written, so nothing is injected
AutoUndoAbsent       the automatic undo does not start, so nothing is injected
IncidentFailed       the injection failed, and was undone if possible
HealIncomplete       something could not be undone; it stays in the journal
IncidentOver         it can't get more time because it is already undone
"""

from __future__ import annotations

from labhelpers.support.errors import LabError
from labhelpers.support.i18n import tr
from labhelpers.support.selected_lab import command


class IncidentNotPossible(LabError):
    """The incident is impossible now. ``why`` is the cause; ``reason`` adds what to do."""

    def __init__(self, kind: str, why: str, remedy: str) -> None:
        self.kind, self.why, self.reason = kind, why, f"{why}. {remedy}"
        reason = self.reason
        super().__init__(tr("Not now ({kind}): {reason}", kind=kind, reason=reason))


class JournalBusy(LabError):
    """``holder`` has kept the journal locked for longer than the ``seconds`` that others wait."""

    def __init__(self, seconds: float, holder: str) -> None:
        self.seconds, self.holder = seconds, holder
        who, heal = f" ({holder})" if holder else "", command("heal")
        super().__init__(
            tr(
                "Another process{who} has held the incident journal for {seconds:g} s. Try again: {heal}",
                who=who,
                seconds=seconds,
                heal=heal,
            )
        )


class JournalUnwritable(LabError):
    def __init__(self, path: object, reason: str) -> None:
        self.path, self.reason = path, reason
        super().__init__(
            tr(
                "The journal {path} can't be written ({reason}), so nothing was injected. Free some room, then "
                "try again.",
                path=path,
                reason=reason,
            )
        )


class AutoUndoAbsent(LabError):
    """The process that undoes incidents did not start within ``seconds``; without it nothing is injected."""

    def __init__(self, seconds: float, log: object) -> None:
        self.seconds, self.log = seconds, log
        super().__init__(
            tr(
                "Nothing was injected: the process that would undo it did not start within {seconds:g} s. See {log}, "
                "then try again.",
                seconds=seconds,
                log=log,
            )
        )


class HealIncomplete(LabError):
    def __init__(self, what: str, reason: str, lab: str | None = None) -> None:
        self.what, self.reason = what, reason
        heal = command("heal", lab)
        super().__init__(
            tr(
                "{what} could not be undone ({reason}). It stays in the journal; try again: {heal}",
                what=what,
                reason=reason,
                heal=heal,
            )
        )
