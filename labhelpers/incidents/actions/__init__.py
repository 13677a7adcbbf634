"""The actions that incidents consist of, each with its inverse and its detection.

**Invariant.** ``undo`` may be repeated, also if ``inject`` never happened, was interrupted, or was already repaired by
hand: it first looks at the state and changes only what is wrong. An action is plain data, so that the journal can store
it and any process can undo it.

    action = Freeze(("pg-1",))
    action.inject(driver, tag="primary-frozen-1a2b3c")
    action.undo(driver, tag="primary-frozen-1a2b3c")
"""

from __future__ import annotations

from typing import get_args

from labhelpers.incidents.actions.base import (
    POWEROFF_SECONDS,
    REACH_SECONDS,
    run_on,
    start_or_thaw,
    wait_until_reachable,
)
from labhelpers.incidents.actions.machines import Freeze, PowerCut, Shutdown, SitePowerCut
from labhelpers.incidents.actions.network import Distance, LinkFlaps, PacketLoss, Partition, SlowLink
from labhelpers.incidents.actions.processes import (
    RESTARTED_AFTER_SIGKILL,
    CrashPatroni,
    CrashPostgres,
    HangPostgres,
    StopPatroni,
)
from labhelpers.incidents.actions.resources import SlowDisk, StarveCpu
from labhelpers.incidents.actions.wal import PauseReplay, SmallDisk, WriteWal
from labhelpers.simulation import Fault

__all__ = [
    "POWEROFF_SECONDS",
    "REACH_SECONDS",
    "RESTARTED_AFTER_SIGKILL",
    "Action",
    "Freeze",
    "Partition",
    "PowerCut",
    "action_for",
    "run_on",
    "start_or_thaw",
    "wait_until_reachable",
]

Action = (
    Freeze
    | PowerCut
    | SitePowerCut
    | Shutdown
    | CrashPostgres
    | CrashPatroni
    | StopPatroni
    | PauseReplay
    | SmallDisk
    | HangPostgres
    | WriteWal
    | SlowLink
    | Partition
    | LinkFlaps
    | PacketLoss
    | Distance
    | SlowDisk
    | StarveCpu
)
"""Any action. Its ``inject`` returns the time of the fault (monotonic seconds) if that is not when it returns."""


def action_for(fault: Fault) -> Action:
    """Return the action that causes a fault on a lab: the inverse of the actions' property ``fault``.

    Args:
        fault: A fault of a kind for which there is an action.

    Returns:
        The action on the fault's nodes or groups.
    """
    if fault.kind == "partition":
        return Partition(fault.groups, fault.one_way)
    if fault.kind == "freeze":
        return Freeze(fault.nodes)
    return next(action for action in get_args(Action) if action.__struct_config__.tag == fault.kind)(*fault.nodes)
