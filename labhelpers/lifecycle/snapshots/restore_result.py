"""The result of a ``goto`` or a ``snapshot``: where the lab is, and how to return. It is also reported after an
interruption."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.paths import LabPaths
from labhelpers.lifecycle.snapshots.generations import current
from labhelpers.lifecycle.snapshots.records import FRESH, Snapshot, read_position, record_path


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """What a ``goto`` or a ``snapshot`` did."""

    save: Snapshot | None
    """The save at which the lab is now; None: unchanged, because the chapter starts from any state."""
    automatic: Snapshot | None
    """The automatic save of the former state; None: it was unchanged."""
    ready_seconds: float
    """The time from the call until the lab was as healthy as when it was saved."""
    parts: dict[str, float]
    """The seconds of its parts: look, build, stop, start, leader, others, etcd, streaming, listed."""

    def __str__(self) -> str:
        return self.describe()

    def describe(self) -> str:
        """The message that says where the lab is and how to return."""
        if self.save is None:
            return tr("This chapter starts from any state: the lab stays as it is.")
        took = in_seconds(self.ready_seconds)
        said = tr("The lab is at {snapshot!r} ({took}).", snapshot=self.save.name, took=took)
        if self.automatic is None:
            return said
        return f"{said} {_kept_text(self.automatic)}"


def _kept_text(kept: Snapshot, lab: str | None = None) -> str:
    back = command_hint(f"goto {kept.name}", lab)
    return tr("The earlier state is kept as {kept!r}; return to it: {back}", kept=kept.name, back=back)


def tell(sentence: str) -> None:
    """Print a message to stderr, where the next progress line does not overwrite it."""
    print(sentence, file=sys.stderr, flush=True)


@contextmanager
def naming_kept_snapshot(paths: LabPaths, kept: Snapshot | None) -> Iterator[None]:
    """If ``goto`` ends early, by Ctrl-C too, print the name of the automatic save, if one was made."""
    try:
        yield
    except BaseException:
        if kept and record_path(paths, kept).exists() and kept.id != current(paths.root):
            tell(_kept_text(kept, paths.lab))
        raise


@contextmanager
def naming_left_state(paths: LabPaths) -> Iterator[None]:
    """If the lab fails in its new state, print the name of the state that it left."""
    before = read_position(paths)
    try:
        yield
    except LabError:
        after = read_position(paths)
        name = before.name if before else FRESH
        if after and after.save != (before.save if before else FRESH):
            back = command_hint(f"goto {name}", paths.lab)
            tell(tr("The lab was at {name!r} before; return to it: {back}", name=name, back=back))
        raise
