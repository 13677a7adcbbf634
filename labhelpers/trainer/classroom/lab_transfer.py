"""Help by save: a trainee's seven nodes as they stand, opened on the trainer's machine, and sent back repaired.

They keep their addresses, so they need a lab with the same network: the trainer's own. Its state is saved before, and
comes back when the trainee's lab is returned.

The file comes from a trainee's machine. It is imported as any stranger's save is
(:mod:`labhelpers.lifecycle.snapshots.archive`).
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.provision import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import archive, operations
from labhelpers.lifecycle.snapshots.compatibility import present_layers
from labhelpers.lifecycle.snapshots.records import read_snapshots
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult
from labhelpers.trainer.classroom import ansible
from labhelpers.trainer.classroom.ansible import HostResult
from labhelpers.trainer.classroom.inventory import Classroom
from labhelpers.trainer.classroom.selection import class_command

OWN = "before-helping"
"""The save of the trainer's own state, unless it is that of another save."""
FETCHED, RETURNED = "for-the-trainer", "from-the-trainer"
"""The names of the trainee's saves, on both machines."""


class _Snapshot(msgspec.Struct, frozen=True):
    layers: tuple[str, ...] = ()


class _Snapshots(msgspec.Struct, frozen=True):
    """What is needed of the document of ``workshop snapshots --json``."""

    saves: tuple[_Snapshot, ...] = ()


@dataclass(frozen=True, slots=True)
class Guest:
    """Whose lab was fetched last. ``own``: the save with the trainer's own state.

    ``layer``: the nodes' disks have it as long as the trainee's lab stands here.
    """

    seat: str
    layer: str
    own: str


def fetch(
    classroom: Classroom, seat: str, report: ansible.HostProgressCallback = ansible.no_progress
) -> tuple[HostResult, Path]:
    """Fetch the seat's lab as a save; returns the seat's answer and the file."""
    into = _directory(classroom)
    answers = ansible.play(
        classroom, "give_lab.yml", {"snapshot": FETCHED, "into": str(into)}, only=[seat], report=report
    )
    return answers[seat], into / f"{seat}.tar.gz"


def open_here(classroom: Classroom, lab: Lab, seat: str, file: Path, report: ProgressCallback = no_progress) -> None:
    """Put the trainer's lab into the state of that file, and remove the file.

    The trainer's own state stays as a save. If another trainee's lab stands there, that one becomes an automatic save.
    Raises what :func:`labhelpers.lifecycle.snapshots.archive.take` and
    :func:`labhelpers.lifecycle.snapshots.operations.goto` do. After a :class:`WaitTimeoutError`, :func:`guest` says
    whose lab did not get ready: the trainee's, which is here and as broken as it was there, or the trainer's own, which
    could not be kept.
    """
    before = guest(classroom, lab)
    own = before.own if before else operations.keep_to_return(lab, OWN, progress=report).name
    if any(save.name == FETCHED for save in read_snapshots(lab.paths)):
        operations.delete(lab.name, FETCHED)
    save = archive.take(lab, file, progress=report)
    file.unlink()
    note_guest(classroom, Guest(seat, save.layers[0], own))
    operations.goto(lab, FETCHED, progress=report)
    note_guest(classroom, Guest(seat, present_layers(lab)[0], own))  # many layers are merged into a new one


def note_guest(classroom: Classroom, whose: Guest) -> None:
    """Note whose lab was fetched, so that nobody is sent another one's."""
    state_files.write(_note(classroom), whose)


def guest(classroom: Classroom, lab: Lab) -> Guest | None:
    """The trainee whose lab stands here; None: it is the trainer's own."""
    noted = state_files.try_read(_note(classroom), Guest)
    return noted if noted and noted.layer in present_layers(lab) else None


def require_guest(classroom: Classroom, lab: Lab, seat: str) -> Guest:
    """That seat's trainee, whose lab stands here. Raises :class:`UsageError` if it is another lab."""
    here = guest(classroom, lab)
    if here is None or here.seat != seat:
        fetch = class_command(f"fetch {seat}")
        raise UsageError(
            tr(
                "The lab that stands here is that of {guest}, not of {seat}. Fetch it: {fetch}",
                guest=here.seat,
                seat=seat,
                fetch=fetch,
            )
            if here
            else tr("The lab of {seat} is not here. Fetch it: {fetch}", seat=seat, fetch=fetch)
        )
    return here


def snapshots_there(classroom: Classroom, seat: str) -> HostResult:
    """The answer of ``workshop snapshots --json`` on the seat, for :func:`pack`."""
    return ansible.play(classroom, "command.yml", {"words": ["snapshots", "--json"]}, only=[seat])[seat]


def pack(classroom: Classroom, lab: Lab, seat: str, there: HostResult, report: ProgressCallback = no_progress) -> Path:
    """Save the lab into a file, for :func:`give_back`, without what the saves there have: most of a lab is in them.

    Raises :class:`UsageError`.
    """
    whose = require_guest(classroom, lab, seat)
    try:
        known = {layer for save in msgspec.convert(there.document, _Snapshots).saves for layer in save.layers}
    except msgspec.ValidationError:
        known = set()  # another version of the course; the whole lab is sent
    operations.save(lab, RETURNED, replace=True, progress=report)
    save, file = operations.find(lab, RETURNED), _directory(classroom) / f"{seat}-returned.tar.gz"
    note_guest(classroom, replace(whose, layer=present_layers(lab)[0]))
    return archive.export(save, lab.paths, file, without=known, progress=report)


def give_back(
    classroom: Classroom, seat: str, file: Path, report: ansible.HostProgressCallback = ansible.no_progress
) -> HostResult:
    """Put the seat's lab into the state of the file. Its present one is kept there as an automatic save."""
    variables = {"snapshot": RETURNED, "archive": str(file)}
    answer = ansible.play(classroom, "take_lab.yml", variables, only=[seat], report=report)[seat]
    if answer.ok:
        file.unlink()
    return answer


def take_up_own(classroom: Classroom, lab: Lab, report: ProgressCallback = no_progress) -> RestoreResult:
    """Put the lab back into the trainer's own state, and delete the trainee's, which was returned."""
    here = guest(classroom, lab)
    assert here is not None
    arrival = operations.goto(lab, here.own, progress=report, keep=False)
    for name in (FETCHED, RETURNED):
        operations.delete(lab.name, name)
    return arrival


def _directory(classroom: Classroom) -> Path:
    """Saves contain the nodes' keys and passwords, so only the trainer may look into it."""
    directory = classroom.directory / "saves"
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return directory


def _note(classroom: Classroom) -> Path:
    return _directory(classroom) / "guest.json"
