"""Waits until an incident has had its effect on a recording's clients."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress

from labhelpers.common.errors import WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.pauses import LONGEST_BASELINE_SECONDS
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.records import LINK_FLAPS
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording

WRITES_TIMEOUT_SECONDS = 90.0
UNDISTURBED_SECONDS = 20.0
"""A client that still writes this long after the fault was not disturbed by it (``loop_wait`` plus a margin)."""
RECOVERY_SECONDS = 20.0
"""A program that has resumed gets this long to recover."""


def wait_for_writes(
    session: Session, timeout: float = WRITES_TIMEOUT_SECONDS, *, client: str | Collection[str] | None = None
) -> Outage | None:
    """Wait until a client commits again, or has kept committing for 20 seconds after the fault, hiccups aside.

    If an outage is predicted, a client that keeps committing is watched for as long as the prediction reaches. A client
    that is pinned to the new leader must have committed too.

    A program that has resumed is then observed until it has recovered, which takes at least 8 seconds, or for 20
    seconds; longer if it commits in batches. One that hangs, exits or does not recover is a result, and no error: this
    function prints what happened, and returns. With a program, it also waits for the built-in client.

    A client that has died with its site is not waited for: this function prints that. Under ``link-flaps``, the wait
    lasts until the link has gone down and up for the last time, and ``timeout`` counts from then.

    Args:
        session: The running recording. It goes on after a timeout.
        timeout: Seconds to wait until the clients commit again.
        client: The client's name, as in ``results``, or a list of names; by default the built-in client that can write
            to any node.

    Returns:
        The client's outage after the latest fault; of several, the longest. Its ``is_over`` is false for a program that
        has not resumed.

    Raises:
        WaitTimeoutError: There was no fault, or a built-in client's writes did not resume in time.
        UsageError: The recording has no such client.
    """
    names: list[str | None] = [client] if client is None or isinstance(client, str) else [*client] or [None]
    programs = [name for name in names if name is not None and session.recording.client_named(name).is_program]

    def are_all(condition: Callable[[Recording, str | None], bool], clients: Iterable[str | None]) -> bool:
        session.check()
        recording = session.recording
        return all(condition(recording, name) for name in clients)

    awaited = [*names, None] if programs else names
    timeout += _flapping_seconds(session.recording)
    try:
        wait_until(
            lambda: are_all(_is_settled, awaited), goal=tr("a commit after the fault"), timeout=timeout, every=0.5
        )
    except WaitTimeoutError:
        built_in = [name for name in names if name not in programs]
        if not programs or measure_outage(session.recording) is None or not are_all(_is_settled, built_in):
            raise
    with suppress(WaitTimeoutError):  # then `recovered` is unknown
        longest = 2 * LONGEST_BASELINE_SECONDS
        wait_until(lambda: are_all(_is_judged, programs), goal="the programs' recovery", timeout=longest, every=0.5)
    outages = {name: outage for name in names if (outage := session.outage(client=name))}
    for name, outage in outages.items():
        has_problem = not outage.is_over or outage.recovered is False or not outage.was_observed
        if outage.died_with_site or (name in programs and has_problem):
            print(outage.sentence())
    return max(outages.values(), key=lambda one: (not one.died_with_site, not one.is_over, one.bounds[0]), default=None)


def _flapping_seconds(recording: Recording) -> float:
    """Return the time until all links stay up. A commit between two cuts says nothing about the next one."""
    ends = [recording.end]
    for mark in recording.faults:
        if mark.what == LINK_FLAPS and mark.until is None:
            ends.append(
                mark.at + mark.strength["times"] * (mark.strength["down_seconds"] + mark.strength["up_seconds"])
            )
    return max(ends) - recording.end


def _is_judged(recording: Recording, client: str | None) -> bool:
    """Return whether observing a program for longer would tell no more about its recovery."""
    outage = measure_outage(recording, client=client)
    if outage is None or outage.pace.rate_before is None or outage.recovered:
        return True
    if not outage.is_over or outage.fault_until is not None or outage.program_end is not None:
        return True
    watched_seconds = outage.observed_until - (outage.first_commit_at or outage.fault_at)
    return outage.recovered is False and watched_seconds > RECOVERY_SECONDS


def _is_settled(recording: Recording, client: str | None) -> bool:
    """Return whether the latest fault has had its effect on a client, and the client has resumed or exited."""
    outage = measure_outage(recording, client=client)
    if outage is None or outage.exit_status is not None or outage.is_pattern_slow or outage.died_with_site:
        return outage is not None
    if _flapping_seconds(recording):
        return False
    if not outage.is_over or outage.is_waiting_again or not _all_write_on(outage.new_leader, recording):
        return False
    if outage.first_commit_at is not None and recording.end - outage.first_commit_at < MARK_DELAY_SECONDS:
        return False  # an undo at once would look like the cause of that commit
    if outage.key_taken_at is not None:
        commits = recording.commits.get(outage.client or "")
        return not commits or commits[-1].finished > outage.key_taken_at
    # An isolated leader goes on for a while, and a slow disk may pause a client before the outage begins.
    fault, earliest, latest = outage.fault, 0.0, 0.0
    if fault is not None and fault.until is None and fault.measure == "first commit":
        earliest, latest = fault.low_seconds or 0.0, fault.high_seconds or 0.0
    watched_seconds = outage.observed_until - outage.fault_at
    return watched_seconds > (
        earliest
        if outage.interrupted and not (outage.is_hiccup or outage.is_inherited)
        else max(UNDISTURBED_SECONDS, latest)
    )


def _all_write_on(node: str | None, recording: Recording) -> bool:
    """Return whether all clients pinned to the node have committed. A leader is listed before its promotion ends."""
    return not node or all(info.client in recording.commits for info in recording.clients if info.pinned_to == node)
