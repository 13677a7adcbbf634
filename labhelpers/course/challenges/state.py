"""Records which challenge is in progress in a lab, and detects when a ``goto`` has removed it.

``challenge.json`` in the lab's directory is written before the fault is made, so that the lab can always be restored. A
marker on the backup node shows that the fault is still in the lab: a ``goto`` removes the marker together with the
fault.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import duration, plural, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.state_files import try_read, write
from labhelpers.common.suggested_commands import command_hint
from labhelpers.lab import exam
from labhelpers.lab.lab import Lab
from labhelpers.recording.impact import Cost

MARK = "/var/lib/workshop-challenge"
COMMAND_TIMEOUT_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class ChallengeRecord:
    """The record of a challenge that was begun and has not ended.

    Attributes:
        id: A random identifier, which is also the content of the mark.
        name: The challenge's name.
        seed: The seed from which ``values`` were drawn.
        values: The drawn values, by name.
        snapshot_id: The id of the snapshot with the lab's former state.
        snapshot_name: The name of that snapshot.
        can_write: True if a client could write at the beginning, so that an outage can be measured.
        began_at: The start, in seconds since 1970; None while the fault is not completely injected.
        hints: The number of hints given, by the key of the finding.
        cost: The cost to the client so far.
    """

    id: str
    name: str
    seed: int
    values: dict[str, str]
    snapshot_id: str
    snapshot_name: str
    can_write: bool
    began_at: float | None = None
    hints: dict[str, int] = field(default_factory=dict)
    cost: Cost = field(default_factory=Cost)

    def summary(self, until: float) -> str:
        """Return the duration and the number of hints, in words.

        Args:
            until: The end of the duration, in seconds since 1970.

        Returns:
            The two values, separated by a comma.
        """
        elapsed = duration(max(until - (self.began_at or until), 0.0))
        hints = plural("{count} hint", "{count} hints", sum(self.hints.values()))
        return f"{elapsed}, {hints}"


def path_of(paths: LabPaths) -> Path:
    """Return the path of the challenge's record.

    Returns:
        ``challenge.json`` in the lab's directory.
    """
    return paths.root / "challenge.json"


def read_challenge(paths: LabPaths) -> ChallengeRecord | None:
    """Read the challenge's record. The lab may have been put into another state since; see ``is_in_lab``.

    Returns:
        The record, or None if there is none.
    """
    return try_read(path_of(paths), ChallengeRecord)


def write_challenge(paths: LabPaths, record: ChallengeRecord) -> None:
    """Write the challenge's record.

    Args:
        record: The record, which replaces the previous one.
    """
    write(path_of(paths), record)


def delete_challenge(paths: LabPaths) -> None:
    """Delete the challenge's record, if there is one."""
    path_of(paths).unlink(missing_ok=True)


def mark(lab: Lab, record: ChallengeRecord) -> None:
    """Write the challenge's id to the backup node, where a ``goto`` removes it together with the fault."""
    lab.nodes[lab.topology.backup[0]].run(f"echo {record.id} >{MARK}", timeout=COMMAND_TIMEOUT_SECONDS)


def unmark(lab: Lab) -> None:
    """Remove the challenge's mark from the backup node."""
    lab.nodes[lab.topology.backup[0]].run(f"rm -f {MARK}", timeout=COMMAND_TIMEOUT_SECONDS)


def is_in_lab(lab: Lab, record: ChallengeRecord) -> bool:
    """Return whether the challenge is still in the lab.

    Returns:
        True if the mark has the challenge's id, or if the node does not answer, which does not prove the contrary.
    """
    result = lab.nodes.try_run(lab.topology.backup, f"cat {MARK}", timeout=COMMAND_TIMEOUT_SECONDS)[0]
    return result.exited is None or result.stdout.strip() == record.id


def current(lab: Lab) -> ChallengeRecord | None:
    """Return the challenge that is in the lab now, and delete the record of one that a ``goto`` has removed.

    Returns:
        The record of the challenge, or None if there is none.
    """
    record = read_challenge(lab.paths)
    if record is not None and record.began_at is not None and not is_in_lab(lab, record):
        delete_challenge(lab.paths)
        return None
    return record


def require_no_challenge(lab: Lab) -> None:
    """Refuse a command that would reveal or repair the cause of a challenge.

    Raises:
        LabError: A challenge or an exam is in progress in the lab.
    """
    exam.refuse_in_exam(lab.paths)
    record = current(lab)
    if record is not None:
        continue_command, hint, give_up_command = (
            command_hint(f"challenge{option}", lab.name) for option in ("", " --hint", " --give-up")
        )
        message = tr(
            "The challenge {name!r} is in progress, and this command would solve it for you. Continue it: {on}. A "
            "hint: {hint}. Give it up: {end}",
            name=record.name,
            on=continue_command,
            hint=hint,
            end=give_up_command,
        )
        raise LabError(message)


def reminder(lab: Lab) -> str | None:
    """Return a reminder of the current challenge or shift, for a person who looks at the lab.

    Returns:
        The message, or None if neither is in progress.
    """
    if exam.holder(lab.paths):
        return exam.reminder()
    record = current(lab)
    if record is None:
        return None
    continue_command, give_up_command = (
        command_hint("challenge", lab.name),
        command_hint("challenge --give-up", lab.name),
    )
    return tr(
        "The challenge {name!r} is in progress. Continue it: {on}. Give it up: {end}",
        name=record.name,
        on=continue_command,
        end=give_up_command,
    )
