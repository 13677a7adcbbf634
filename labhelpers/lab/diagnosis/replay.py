"""Checks that the replicas replay the leader's WAL.

Patroni's lag does not show this: it counts WAL that a replica has received, whether or not it has been replayed.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from labhelpers.common.i18n import bytes_text, tr
from labhelpers.common.waiting import Deadline
from labhelpers.lab.diagnosis.commit_failures import ServerState, client_problem
from labhelpers.lab.diagnosis.problem import Problem

STALL_SECONDS = 2.0
"""The time without any progress after which the wait ends."""
CATCH_UP_SECONDS = 10.0
"""The longest wait for replicas that make progress."""
POLL_SECONDS = 0.05

Xlog = Mapping[str, Any]
"""The ``xlog`` section of a member's answer to ``GET /patroni``."""


def await_replay(read_xlog: Callable[[str], Xlog], replicas: Iterable[str], position: int) -> dict[str, Xlog]:
    """Wait until replicas have replayed up to a position, or make no more progress.

    Args:
        read_xlog: Returns the WAL positions of a node; empty if it does not answer.
        position: The WAL position, in bytes.

    Returns:
        The WAL positions of the replicas that are still behind, by node. Those that report none are left out.
    """
    catch_up, stall = Deadline(CATCH_UP_SECONDS), Deadline(STALL_SECONDS)
    replayed = dict.fromkeys(replicas, 0)
    while True:
        xlogs = {node: read_xlog(node) for node in replayed}
        behind = {node: xlog for node, xlog in xlogs.items() if xlog.get("replayed_location", position) < position}
        before, replayed = replayed, {node: xlog["replayed_location"] for node, xlog in behind.items()}
        if any(replayed[node] > before[node] for node in replayed):
            stall = Deadline(STALL_SECONDS)
        if not behind or stall.has_passed() or catch_up.has_passed():
            return behind
        time.sleep(POLL_SECONDS)


def why_replay_is_behind(node: str, xlog: Xlog, position: int, state: ServerState) -> Problem:
    """Explain why a streaming replica has not replayed up to a position.

    Args:
        xlog: Its WAL positions.
        position: The position that it should have reached, in bytes.

    Returns:
        The problem. It is only a warning if the replica has received the WAL and is configured to delay its replay.
    """
    text = tr("its replay is {size} behind the leader", size=bytes_text(position - xlog["replayed_location"]))
    if xlog.get("paused"):
        text += tr(", because it is paused")
        return client_problem(
            "replay-paused", node, text, "psql -c 'select pg_wal_replay_resume()'", is_permanent=False
        )
    has_received = xlog.get("received_location", 0) >= position
    if state.apply_delay != "0" and (has_received or state.startup_wait == "RecoveryApplyDelay"):
        text += tr(", as configured (recovery_min_apply_delay = {delay})", delay=state.apply_delay)
        return Problem("replay-delayed", node, text, is_warning=True)
    if has_received:
        text += tr(", although it has received that WAL (wait event: {event})", event=state.startup_wait or "?")
        remedy = tr("end queries that conflict with recovery, and check the startup process: ps -fC postgres")
    else:
        text += tr(", because the WAL arrives slowly or not at all")
        remedy = tr("check its network link, its disk (df -h) and its WAL receiver: ps -fC postgres")
    return client_problem("replay-behind", node, text, remedy, is_permanent=False)
