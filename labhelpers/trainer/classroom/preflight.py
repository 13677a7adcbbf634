"""Whether a machine will do for the course, before anything is installed there."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import msgspec

from labhelpers.common.i18n import duration, tr
from labhelpers.lab.playbook.files.preflight import COURSE_MEGABYTES, IMAGE_MEGABYTES, SNAPSHOT_MEGABYTES
from labhelpers.lifecycle.doctor import MEMORY_MB_NEEDED
from labhelpers.trainer.classroom.ansible import HostResult
from labhelpers.trainer.classroom.selection import class_command

RELEASES = ("12", "13")
CLOCK_SECONDS = 60
"""More than that, and packages, certificates and the times in ``class status`` are no longer right. The measurement
itself may be off by some seconds."""

ENVIRONMENT_MEGABYTES = 900
"""The clone with its Python environment, and the system packages."""


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """What ``check.yml`` prints. ``commit``: of the course there, or empty. ``clock_seconds``: ahead of the trainer."""

    system: str
    release: str
    disk_mb: int
    memory_mb: int
    sudo: bool
    clock_seconds: int
    commit: str
    lab: bool
    image: bool


def facts(answer: HostResult) -> MachineFacts | None:
    """What the machine said of itself; None if it said something else. What a login there prints comes before it."""
    try:
        return msgspec.json.decode(answer.text.rpartition("\n")[2], type=MachineFacts)
    except msgspec.DecodeError:
        return None


def unfit(answers: Mapping[str, HostResult]) -> dict[str, str]:
    """The machines that will not do or do not answer, and why, out of the answers to ``check.yml``."""
    found = {name: _why_unfit(answer) for name, answer in answers.items()}
    return {name: problem for name, problem in found.items() if problem}


def _why_unfit(answer: HostResult) -> str:
    if not answer.ok:
        return answer.problem
    said = facts(answer)
    return "; ".join(problems(said)) if said else tr("its answer can't be read; log in there and see what it prints")


def problems(of: MachineFacts) -> Iterator[str]:
    """What is in the way of the course on that machine, each with what to do."""
    if of.system != "debian" or of.release not in RELEASES:
        yield tr("it has {system} {release}; install Debian 12 or 13", system=of.system, release=of.release)
    needed = disk_mb_needed(of)
    if of.disk_mb < needed:
        yield tr("the disk has {free} MB free; make it {needed} MB", free=of.disk_mb, needed=needed)
    if not of.lab and of.memory_mb < MEMORY_MB_NEEDED:
        yield tr("{free} MB of memory are free; make it {needed} MB", free=of.memory_mb, needed=MEMORY_MB_NEEDED)
    if not of.sudo:
        yield tr("its user can't become root without a password; add a line to /etc/sudoers.d: USER ALL=(ALL) "
                 "NOPASSWD:ALL")  # fmt: skip
    if abs(of.clock_seconds) > CLOCK_SECONDS:
        yield tr("its clock is off by {seconds}; there: sudo timedatectl set-ntp true",
                 seconds=duration(abs(of.clock_seconds)))  # fmt: skip


def disk_mb_needed(of: MachineFacts) -> int:
    """Megabytes that the course still needs there."""
    if of.lab:
        return SNAPSHOT_MEGABYTES
    return COURSE_MEGABYTES + (0 if of.image else IMAGE_MEGABYTES) + (0 if of.commit else ENVIRONMENT_MEGABYTES)


def course_text(of: MachineFacts, commit: str) -> str:
    """Whether the machine has the same course as the trainer."""
    if not of.commit:
        return tr("not there")
    return tr("the same") if of.commit == commit else tr("another: {setup}", setup=class_command("setup"))
