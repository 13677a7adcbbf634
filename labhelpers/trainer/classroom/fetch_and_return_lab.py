"""Transfers a trainee's lab to the trainer's machine as a snapshot, and sends it back repaired.

The seven nodes keep their addresses, so they need a lab with the same network: the trainer's own. A snapshot of that
lab is taken first, and is restored when the trainee's lab is returned.

The file comes from a trainee's machine, so it is imported like any untrusted snapshot
(``labhelpers.lifecycle.snapshots.export_import``).
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.run_ansible import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import export_import, operations
from labhelpers.lifecycle.snapshots.compatibility import present_layers
from labhelpers.lifecycle.snapshots.records import read_snapshots
from labhelpers.lifecycle.snapshots.report_operation_result import RestoreResult
from labhelpers.trainer.classroom import run_playbook
from labhelpers.trainer.classroom.read_ansible_inventory import Classroom
from labhelpers.trainer.classroom.run_playbook import HostResult
from labhelpers.trainer.classroom.suggested_class_commands import class_command

OWN = "before-helping"
"""The name of the snapshot with the trainer's own state, unless another snapshot already has that state."""
FETCHED, RETURNED = "for-the-trainer", "from-the-trainer"
"""The names of the trainee's snapshots, on both machines."""


class _Snapshot(msgspec.Struct, frozen=True):
    layers: tuple[str, ...] = ()


class _Snapshots(msgspec.Struct, frozen=True):
    """The needed part of the output of ``workshop snapshots --json``."""

    saves: tuple[_Snapshot, ...] = ()


class Guest(msgspec.Struct, frozen=True, rename={"host": "seat"}):
    """The record of the trainee's lab that was fetched last.

    Attributes:
        host: The name of the trainee's machine; ``seat`` in the file.
        layer: A disk layer that the nodes have as long as the trainer's lab is in the trainee's state.
        own: The name of the snapshot with the trainer's own state.
    """

    host: str
    layer: str
    own: str


def fetch(
    classroom: Classroom, host: str, report: run_playbook.HostProgressCallback = run_playbook.no_progress
) -> tuple[HostResult, Path]:
    """Fetch a trainee's lab as an exported snapshot.

    Args:
        classroom: The class, in whose directory the file is stored.
        host: The name of the trainee's machine.
        report: Receives each step of the playbook.

    Returns:
        The playbook's result, and the path of the file.
    """
    directory = _directory(classroom)
    variables = {"snapshot": FETCHED, "into": str(directory)}
    results = run_playbook.play(classroom, "give_lab.yml", variables, only=[host], report=report)
    return results[host], directory / f"{host}.tar.gz"


def open_here(classroom: Classroom, lab: Lab, host: str, file: Path, report: ProgressCallback = no_progress) -> None:
    """Put the trainer's lab into the state of a fetched file, and remove the file.

    The trainer's own state is kept as a snapshot. If the lab is in another trainee's state, that state becomes an
    automatic snapshot.

    Args:
        classroom: The trainee's class.
        lab: The trainer's lab.
        host: The name of the trainee's machine.
        file: The file that ``fetch`` returned.
        report: Receives each step.

    Raises:
        WaitTimeoutError: A lab did not become ready, and ``guest`` says which: the trainee's, which is here and as
            broken as it was there, or the trainer's own, which could not be kept.
        LabError: Importing or restoring the snapshot failed.
    """
    previous = guest(classroom, lab)
    own_snapshot = previous.own if previous else operations.keep_to_return(lab, OWN, progress=report).name
    if any(snapshot.name == FETCHED for snapshot in read_snapshots(lab.paths)):
        operations.delete(lab.name, FETCHED)
    snapshot = export_import.take(lab, file, progress=report)
    file.unlink()
    note_guest(classroom, Guest(host, snapshot.layers[0], own_snapshot))
    operations.goto(lab, FETCHED, progress=report)
    note_guest(classroom, Guest(host, present_layers(lab)[0], own_snapshot))  # many layers are merged into a new one


def note_guest(classroom: Classroom, record: Guest) -> None:
    """Record whose lab was fetched, so that nobody is sent another trainee's lab.

    Args:
        classroom: The class, in whose directory the record is stored.
        record: The new record, which replaces the previous one.
    """
    state_files.write(_guest_file(classroom), record)


def guest(classroom: Classroom, lab: Lab) -> Guest | None:
    """Return the record of the trainee whose state the trainer's lab is in.

    Args:
        classroom: The trainee's class.
        lab: The trainer's lab.

    Returns:
        The record, or None if the lab is in the trainer's own state.
    """
    record = state_files.try_read(_guest_file(classroom), Guest)
    return record if record and record.layer in present_layers(lab) else None


def require_guest(classroom: Classroom, lab: Lab, host: str) -> Guest:
    """Require that the trainer's lab is in a certain trainee's state.

    Args:
        classroom: The trainee's class.
        lab: The trainer's lab.
        host: The name of the trainee's machine.

    Returns:
        The record of the fetched lab.

    Raises:
        UsageError: The lab is in the trainer's own state or in another trainee's.
    """
    record = guest(classroom, lab)
    hint = class_command(f"fetch {host}")
    if record is None:
        raise UsageError(tr("The lab of {host} is not here. Fetch it: {fetch}", host=host, fetch=hint))
    if record.host != host:
        message = tr(
            "The lab that stands here is that of {guest}, not of {host}. Fetch it: {fetch}",
            guest=record.host,
            host=host,
            fetch=hint,
        )
        raise UsageError(message)
    return record


def snapshots_there(classroom: Classroom, host: str) -> HostResult:
    """Run ``workshop snapshots --json`` on a trainee's machine.

    Args:
        classroom: The trainee's class.
        host: The name of the trainee's machine.

    Returns:
        The result, for ``pack``.
    """
    return run_playbook.play(classroom, "command.yml", {"words": ["snapshots", "--json"]}, only=[host])[host]


def pack(
    classroom: Classroom, lab: Lab, host: str, listing: HostResult, report: ProgressCallback = no_progress
) -> Path:
    """Export the repaired lab, without the disk layers that the trainee's machine has, which are most of a lab.

    Args:
        classroom: The class, in whose directory the file is stored.
        lab: The trainer's lab, in the trainee's state.
        host: The name of the trainee's machine.
        listing: The result of ``snapshots_there``.
        report: Receives each step.

    Returns:
        The path of the file, for ``give_back``.

    Raises:
        UsageError: The lab is not in that trainee's state.
    """
    record = require_guest(classroom, lab, host)
    try:
        remote_snapshots = msgspec.convert(listing.document, _Snapshots).saves
    except msgspec.ValidationError:
        remote_snapshots = ()  # another version of the course; the whole lab is sent
    remote_layers = {layer for snapshot in remote_snapshots for layer in snapshot.layers}
    operations.save(lab, RETURNED, replace=True, progress=report)
    snapshot, file = operations.find(lab, RETURNED), _directory(classroom) / f"{host}-returned.tar.gz"
    note_guest(classroom, Guest(host, present_layers(lab)[0], record.own))
    return export_import.export(snapshot, lab.paths, file, without=remote_layers, progress=report)


def give_back(
    classroom: Classroom, host: str, file: Path, report: run_playbook.HostProgressCallback = run_playbook.no_progress
) -> HostResult:
    """Put a trainee's lab into the state of a file. Its current state is kept there as an automatic snapshot.

    Args:
        classroom: The trainee's class.
        host: The name of the trainee's machine.
        file: The file that ``pack`` returned. It is removed after a success.
        report: Receives each step of the playbook.

    Returns:
        The playbook's result.
    """
    variables = {"snapshot": RETURNED, "archive": str(file)}
    result = run_playbook.play(classroom, "take_lab.yml", variables, only=[host], report=report)[host]
    if result.ok:
        file.unlink()
    return result


def restore_own_state(classroom: Classroom, lab: Lab, report: ProgressCallback = no_progress) -> RestoreResult:
    """Restore the trainer's own state, and delete the snapshots of the trainee's lab, which was returned.

    Args:
        classroom: The trainee's class.
        lab: The trainer's lab, still in the trainee's state.
        report: Receives each step.

    Returns:
        The result of restoring the trainer's snapshot.
    """
    record = guest(classroom, lab)
    assert record is not None
    result = operations.goto(lab, record.own, progress=report, keep=False)
    for name in (FETCHED, RETURNED):
        operations.delete(lab.name, name)
    return result


def _directory(classroom: Classroom) -> Path:
    """Create the directory for transfers, private because snapshots contain the nodes' keys and passwords."""
    directory = classroom.directory / "saves"
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return directory


def _guest_file(classroom: Classroom) -> Path:
    return _directory(classroom) / "guest.json"
