"""The trainee's commands in a shift: begin, listen, acknowledge, name the cause, get a hint, give up.

Each raises ``LabError`` if the state of the shift does not allow it.
"""

from __future__ import annotations

import os
import secrets
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from labhelpers.common import state_files
from labhelpers.common.environment import start_detached
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import duration, plural, time_of_day, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.checks import check_in_order
from labhelpers.course.oncall import report, schedule, state
from labhelpers.course.oncall.scenarios import CAUSES
from labhelpers.course.oncall.state import Call, ShiftState, changing
from labhelpers.course.toolkit.check_helpers import lxc_option
from labhelpers.lab import exam as lab_exam
from labhelpers.lab import progress as lab_progress
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.results import RestoreResult
from labhelpers.recording.lock import take_lock

ANSWER_TIMEOUT_SECONDS = 60.0
LOG = "shift.log"


def begin(
    lab: Lab,
    minutes: int | None,
    seed: int | None,
    chapters: Sequence[str] | None,
    *,
    exam: bool,
    real_time: bool = False,
    progress: ProgressCallback = no_progress,
) -> None:
    """Take a snapshot of the lab, and start the process that runs the shift.

    Args:
        lab: The lab, whose cluster must be healthy.
        minutes: The shift's duration, which determines the number of calls; None for the default.
        seed: The seed from which the scenarios are drawn; None for a random one.
        chapters: The numbers of the chapters whose scenarios may occur; None for those that the trainee has done.
        exam: Refuse hints, heal and goto during the shift.
        real_time: Spread the pages over the whole duration, with quiet periods between them.

    Raises:
        LabError: A shift, a challenge or a recording is under way, the chapters have too few faults, the cluster is
            not healthy, or the shift failed to start.
    """
    if lab_exam.holder(lab.paths):
        raise LabError(lab_exam.reminder())
    require_no_challenge(lab)
    _require_not_interrupted(lab.paths)
    chapters = chapters or schedule.chapters_done(lab_progress.read(lab.paths))
    minutes = schedule.choose_minutes(chapters, minutes)
    for result in check_in_order(lab, ("04.cluster", "04.client")):
        for finding in result.findings:
            message = tr(
                "A shift needs a healthy cluster. {node}: {found}. To get one: {goto}",
                node=finding.node,
                found=finding.observed,
                goto=command_hint("goto 11", lab.name),
            )
            raise LabError(message)
    take_lock(lab.paths.recordings, lab.name).close()
    snapshot = operations.keep_to_return(lab, progress=progress)
    seed = secrets.randbelow(10_000) if seed is None else seed
    shift = ShiftState(
        seed,
        minutes,
        tuple(chapters),
        exam,
        snapshot.id,
        snapshot.name,
        schedule.pages_in(minutes),
        real_time=real_time,
    )
    state_files.write(state.path_of(lab.paths), shift)
    process = start_detached("labhelpers.course.oncall", lab.name, log=lab.paths.log / LOG)
    waiter = threading.Thread(target=process.wait, daemon=True)
    waiter.start()
    description = tr("the shift to begin")
    wait_until(
        lambda: state.read(lab.paths).began or not waiter.is_alive(),
        goal=description,
        timeout=2 * ANSWER_TIMEOUT_SECONDS,
    )
    _require_not_interrupted(lab.paths)
    if problem := state.read(lab.paths).problem:
        raise LabError(problem)


def _require_not_interrupted(paths: LabPaths) -> None:
    shift = None if lab_exam.holder(paths) else state.last(paths)
    if shift and not shift.is_over:
        message = tr(
            "The shift was interrupted (see {log}). Restore the lab: {back}",
            log=paths.log / LOG,
            back=command_hint("shift --give-up"),
        )
        raise LabError(message)


def has_news(paths: LabPaths) -> bool:
    """Return whether a shift is running, or has ended without its result being shown.

    A trainee who comes back in either case wants that shift, not a new one.

    Returns:
        False if a new shift should begin.
    """
    shift = state.last(paths)
    return shift is not None and not shift.was_reported


def listen(paths: LabPaths, say: Callable[[str], None], *, wait: bool = True) -> bool:
    """Report the events of the shift so far, and its result when it is over.

    Args:
        say: Called once with each message.
        wait: Keep reporting until the shift is over.

    Returns:
        True if the shift is over and has a report.

    Raises:
        LabError: There is no shift, or it was interrupted.
    """
    shown_messages: set[str] = set()
    lxc = lxc_option(load_topology(paths.lab))
    while True:
        latest = state.last(paths)
        if shown_messages and (latest is None or latest.is_given_up):
            say(tr("The shift was given up."))
            return False
        _require_not_interrupted(paths)
        shift = state.read(paths)
        for message in _news(shift, lxc):
            if message not in shown_messages:
                shown_messages.add(message)
                say(message)
        if shift.is_over:
            say(report.text(paths, shift))
            with changing(paths) as locked_shift:
                locked_shift.was_reported = True
        if shift.is_over or not wait:
            return shift.is_over
        time.sleep(1.0)


def _news(shift: ShiftState, lxc: str) -> Iterator[str]:
    yield plural(
        "You are on call for up to {minutes} minutes. Alerts: {pages}, from chapter {chapters} (seed {seed}).",
        "You are on call for up to {minutes} minutes. Alerts: {pages}, from chapters {chapters} (seed {seed}).",
        len(shift.chapters),
        minutes=shift.minutes,
        pages=shift.planned,
        chapters=", ".join(shift.chapters),
        seed=shift.seed,
    )
    yield tr(
        "Work in another terminal, in new shells: {ssh}. What you type on the nodes goes into the report.",
        ssh=command_hint(tr("ssh NODE")),
    )
    yield tr("On the host, LXC's commands have this form: {command}", command=f"sudo lxc-info{lxc} pg-1")
    cause = command_hint(tr("shift --cause WORD"))
    yield tr("After each alert, repair the fault and name its cause: {cause}", cause=cause)
    yield _causes()
    if not shift.exam:
        yield tr("A hint costs a point: {hint}", hint=command_hint("shift --hint"))
        yield tr("What {heal} finds or repairs for you earns no points.", heal=command_hint("heal"))
    yield tr("To leave an alert to a colleague: {next}", next=command_hint("shift --next"))
    yield _announce(shift, 1)
    for number, call in enumerate(shift.calls, start=1):
        at, due = (time_of_day(shift.began + moment) for moment in (call.paged_at, call.due_at))
        yield "\n" + tr(
            "{at} ALERT {number}: {page} You have until {due}.", at=at, number=number, page=call.page, due=due
        )
        yield from (tr("Alert {number}: {notice}", number=number, notice=notice) for notice in call.notices)
        if call.closed_at is None:
            continue
        if call.repaired_at is None:
            closing = tr("Alert {number}: a colleague takes over.", number=number)
        else:
            closing = tr(
                "Alert {number}: closed after {took}.", number=number, took=duration(call.closed_at - call.paged_at)
            )
        yield f"{closing} " + tr("The problem was: {problem}", problem=call.found)
        if number < shift.planned and not shift.is_over:
            yield _announce(shift, number + 1)
    if len(shift.calls) == shift.planned and not shift.open_call and not shift.is_over:
        yield tr("That was the last alert. The report is being written.")


def _causes() -> str:
    return "\n".join(f"  {word:14} {meaning}" for word, meaning in CAUSES.items())


def _announce(shift: ShiftState, number: int) -> str:
    if shift.real_time:
        return tr(
            "Alert {number} may take several minutes to arrive. To skip the wait: {next}",
            number=number,
            next=command_hint("shift --next"),
        )
    return tr("Alert {number} arrives within about a minute.", number=number)


@contextmanager
def _running(paths: LabPaths) -> Iterator[ShiftState]:
    _require_not_interrupted(paths)
    with changing(paths) as shift:
        if shift.is_over:
            raise LabError(tr("The shift is over. Its result: {report}", report=command_hint("shift --report")))
        yield shift


def _notice_open_call(shift: ShiftState) -> Call:
    call = shift.open_call
    if call is None:
        raise LabError(tr("No alert is open. Wait for the next one: {listen}", listen=command_hint("shift")))
    call.noticed_at = call.noticed_at or shift.now
    return call


def acknowledge(paths: LabPaths) -> None:
    """Record that the trainee has noticed the page. The first command on a node has the same effect.

    Raises:
        LabError: No call is open.
    """
    with _running(paths) as shift:
        _notice_open_call(shift)


def name_cause(paths: LabPaths, cause: str) -> str:
    """Record the cause that the trainee names. The last answer before the call is closed counts.

    Args:
        cause: A key of ``CAUSES``.

    Returns:
        The confirmation, which says whether the repair is still missing.

    Raises:
        UsageError: The cause is unknown.
        LabError: No call is open.
    """
    if cause not in CAUSES:
        raise UsageError(tr("{cause!r} is not among the causes:", cause=cause) + f"\n{_causes()}")
    with _running(paths) as shift:
        call = _notice_open_call(shift)
        if cause != call.answer:
            call.answer = cause
            call.named_at = shift.now
        call.answers.append(cause)
    if call.repaired_at is None:
        return tr("Noted. The alert closes once the repair is complete; the last check still found a problem.")
    return tr("Noted.")


def skip(paths: LabPaths) -> None:
    """Close the open call as it is, and have the next fault injected at once.

    Raises:
        LabError: No shift is running.
    """
    with _running(paths) as shift:
        shift.skip_requested = True


def hint(paths: LabPaths) -> str:
    """Request the next hint for the open call from the shift's process, which alone knows the fault.

    Raises:
        LabError: The shift is an exam, or no call is open.
        WaitTimeoutError: The shift's process did not answer in time.
    """
    lab_exam.refuse_in_exam(paths)
    with _running(paths) as shift:
        _notice_open_call(shift).hints += 1

    def answered_hint() -> str:
        call = state.read(paths).calls[len(shift.calls) - 1]
        return call.hint if call.hints_given == call.hints else ""

    return wait_until(answered_hint, goal=tr("a hint"), timeout=ANSWER_TIMEOUT_SECONDS, every=0.5)


def give_up(lab: Lab, *, progress: ProgressCallback = no_progress) -> RestoreResult:
    """End the shift, and restore the snapshot from before it. If this is interrupted, it can be repeated.

    Raises:
        LabError: There is no shift, its process does not end, or the restore fails.
    """
    with changing(lab.paths) as shift:
        shift.is_given_up = True
    if (holder := lab_exam.holder(lab.paths)) and holder.process.alive:
        os.kill(holder.process.pid, signal.SIGTERM)
        wait_until(
            lambda: not lab_exam.holder(lab.paths),
            goal=tr("the shift to end"),
            timeout=2 * ANSWER_TIMEOUT_SECONDS,
        )
    # Without its process the shift may be long over, and the lab may hold newer work.
    result = operations.goto(lab, shift.snapshot_id, progress=progress, keep=holder is None)
    state.path_of(lab.paths).unlink(missing_ok=True)
    return result
