"""Lists a trainee's commands on the host: ``heal``, and the LXC commands that the nodes' states imply.

The host's shells are the trainee's own, so a shift does not log them.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from labhelpers.course.oncall.state import ShellCommand
from labhelpers.lab.exam import Heal
from labhelpers.recording.records import NodeChange

HOST = "host"
"""The ``node`` of a command on the host."""
HEAL = "workshop heal"
"""How a report names ``heal``, whether it was typed or came from a button."""
SAMPLING_SECONDS = 3.0
"""Seconds that the recording may need to see what ``heal`` has done to a node."""
_PROGRAMS = {
    ("frozen", "running"): "lxc-unfreeze",
    ("stopped", "running"): "lxc-start",
    ("running", "frozen"): "lxc-freeze",
    ("running", "stopped"): "lxc-stop",
    ("frozen", "stopped"): "lxc-stop",
}


def infer(changes: Iterable[NodeChange], began: float, since: float) -> set[ShellCommand]:
    """Return the command that has the effect of each change of a node's state.

    Args:
        changes: The nodes' states, in time order.
        began: The start of the shift, in monotonic seconds.
        since: Seconds since the start, up to which the changes are the shift's own doing.

    Returns:
        The commands, timed in seconds since ``began``.
    """
    commands, states = set(), dict[str, str]()
    for change in changes:
        program = _PROGRAMS.get((states.get(change.node, ""), change.state))
        if program and change.at - began > since:
            commands.add(ShellCommand(change.at - began, HOST, f"{program} {change.node}", is_inferred=True))
        states[change.node] = change.state
    return commands


def with_heals(inferred: Iterable[ShellCommand], heals: Sequence[Heal], began: float) -> set[ShellCommand]:
    """Return a command for each heal, and those inferred commands that are not the effect of one.

    Args:
        began: The start of the shift, in seconds since 1970.
    """

    def is_by_heal(command: ShellCommand) -> bool:
        at = began + command.at
        return any(heal.is_repair and heal.began <= at <= (heal.ended or math.inf) + SAMPLING_SECONDS for heal in heals)

    own_commands = {command for command in inferred if not is_by_heal(command)}
    return own_commands | {ShellCommand(heal.began - began, HOST, HEAL) for heal in heals}
