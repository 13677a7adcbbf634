"""Finds an interrupted ``goto`` or ``snapshot``, and says what to do."""

from __future__ import annotations

from labhelpers.common.command_hints import command_hint, program
from labhelpers.common.i18n import tr
from labhelpers.common.paths import LabPaths
from labhelpers.lab.lock import is_held
from labhelpers.lifecycle.snapshots.generations import is_from_earlier_version
from labhelpers.lifecycle.snapshots.records import read_position


def is_cut_off(paths: LabPaths) -> bool:
    """Whether there is something to resume: nodes whose start nobody has awaited, or a lab without generations."""
    where = read_position(paths)
    return not where.settled if where else is_from_earlier_version(paths.root)


def unfinished_text(lab: str) -> str | None:
    """The message about a running or interrupted ``goto`` or ``snapshot``, with what to do; None: there is none."""
    where = read_position(LabPaths(lab))
    if where is None or where.settled:
        return None
    what, up = f"{program()} {where.command}", command_hint("up", lab)
    if is_held(lab):
        return tr("Under way: {what}.", what=what)
    if where.leaving:
        return tr("Interrupted: {what}. No disk was replaced. Start the nodes again: {up}", what=what, up=up)
    return tr("The lab was put at {name!r} and has not become healthy yet. Wait for it: {up}", name=where.name, up=up)
