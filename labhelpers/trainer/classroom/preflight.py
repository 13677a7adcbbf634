"""Checks that a machine meets the course's requirements, before anything is installed on it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import msgspec

from labhelpers.common.i18n import duration, tr
from labhelpers.lab.playbook.files.preflight import COURSE_MEGABYTES, IMAGE_MEGABYTES, SNAPSHOT_MEGABYTES
from labhelpers.lifecycle.doctor import MEMORY_MB_NEEDED
from labhelpers.trainer.classroom.playbook import HostResult
from labhelpers.trainer.classroom.suggestions import class_command

RELEASE = "13"
"""The course runs on the machine's own Python, and that of Debian 12 is too old."""

MAX_CLOCK_OFFSET_SECONDS = 60
"""The largest tolerated clock offset.

Beyond it, packages, certificates and the times in ``class status`` are no longer right. The measurement itself may
be off by some seconds.
"""

ENVIRONMENT_MEGABYTES = 900
"""The size of the clone with its Python environment, and of the system packages."""


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """The facts about a machine that ``check.yml`` prints.

    Attributes:
        system: The distribution, such as ``debian``.
        release: The distribution's version, such as ``13``.
        disk_mb: The free disk space.
        memory_mb: The free memory.
        sudo: True if the user can become root without a password.
        clock_seconds: The offset by which its clock is ahead of the trainer's.
        commit: The commit of the course on the machine; empty if it has none.
        lab: True if the machine has a lab.
        image: True if the machine has the nodes' image.
    """

    system: str
    release: str
    disk_mb: int
    memory_mb: int
    sudo: bool
    clock_seconds: int
    commit: str
    lab: bool
    image: bool


def facts(result: HostResult) -> MachineFacts | None:
    """Parse the last line of a machine's output. Anything that a login prints comes before it.

    Args:
        result: The machine's result of ``check.yml``.

    Returns:
        The facts, or None if the line is something else.
    """
    try:
        return msgspec.json.decode(result.text.rpartition("\n")[2], type=MachineFacts)
    except msgspec.DecodeError:
        return None


def unfit(results: Mapping[str, HostResult]) -> dict[str, str]:
    """Find the machines that do not meet the requirements or do not answer.

    Args:
        results: The results of ``check.yml``, by machine name.

    Returns:
        The reason for each such machine, by name.
    """
    reasons = {name: _why_unfit(result) for name, result in results.items()}
    return {name: problem for name, problem in reasons.items() if problem}


def _why_unfit(result: HostResult) -> str:
    if not result.ok:
        return result.problem
    machine = facts(result)
    if machine is None:
        return tr("its answer can't be read; log in there and see what it prints")
    return "; ".join(problems(machine))


def problems(machine: MachineFacts) -> Iterator[str]:
    """Compare a machine with the course's requirements.

    Yields:
        A message for each requirement that is not met, with what to do.
    """
    if machine.system != "debian" or machine.release != RELEASE:
        yield tr("it has {system} {release}; install Debian 13", system=machine.system, release=machine.release)
    needed = disk_mb_needed(machine)
    if machine.disk_mb < needed:
        yield tr("the disk has {free} MB free, and {needed} MB are needed", free=machine.disk_mb, needed=needed)
    if not machine.lab and machine.memory_mb < MEMORY_MB_NEEDED:
        yield tr(
            "{free} MB of memory are free, and {needed} MB are needed", free=machine.memory_mb, needed=MEMORY_MB_NEEDED
        )
    if not machine.sudo:
        yield tr(
            "its user can't become root without a password; add a line to /etc/sudoers.d: USER ALL=(ALL) NOPASSWD:ALL"
        )
    if (offset := abs(machine.clock_seconds)) > MAX_CLOCK_OFFSET_SECONDS:
        yield tr("its clock is off by {seconds}; run there: sudo timedatectl set-ntp true", seconds=duration(offset))


def disk_mb_needed(machine: MachineFacts) -> int:
    """Return the disk space that the course still needs on a machine.

    Returns:
        The space in megabytes.
    """
    if machine.lab:
        return SNAPSHOT_MEGABYTES
    image_mb = 0 if machine.image else IMAGE_MEGABYTES
    return COURSE_MEGABYTES + image_mb + (0 if machine.commit else ENVIRONMENT_MEGABYTES)


def course_text(machine: MachineFacts, commit: str | None) -> str:
    """Say whether a machine has the same course as the trainer, whose commit is unknown without a clone.

    Returns:
        A few words, with the command to run if the machine has another commit.
    """
    if not machine.commit:
        return tr("not installed")
    if commit is None:
        return machine.commit[:8]
    return (
        tr("the same")
        if machine.commit == commit
        else tr("another version; to update it: {setup}", setup=class_command("setup"))
    )
