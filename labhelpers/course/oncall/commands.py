"""The trainee's commands in a shift: begin, listen, acknowledge, name the cause, get a hint, give up.

Each raises ``LabError`` if the state of the shift does not allow it.
"""

from __future__ import annotations

import os
import secrets
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from labhelpers.common import state_files
from labhelpers.common.child_environment import as_child, for_python, python_argv
from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import LabError, UsageError
from labhelpers.common.i18n import duration, language, tr
from labhelpers.common.paths import LabPaths
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.checks import check_in_order
from labhelpers.course.oncall import report, state
from labhelpers.course.oncall.scenarios import CASES, CAUSES
from labhelpers.course.oncall.state import Call, ShiftState, changing
from labhelpers.lab import exam_mode
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.run_ansible import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult
from labhelpers.recording.recording_lock import take_lock

MINUTES, MINUTES_A_CALL = 45, 7.5
FIRST_YEAR = "03-17"
ANSWER_TIMEOUT_SECONDS = 60.0
LOG = "shift.log"


def chapters_in(text: str) -> tuple[str, ...]:
    """Parse the value of ``--chapters``.

    Args:
        text: Chapters and ranges with commas between them, such as ``03-09,11``.

    Returns:
        The sorted numbers of those chapters that have scenarios.

    Raises:
        UsageError: A part names no such chapter.
    """
    available, selected = sorted({case.chapter for case in CASES.values()} - {""}), set[str]()
    for part in text.split(","):
        first, _, last = part.strip().partition("-")
        matches = {chapter for chapter in available if f"{first:0>2}" <= chapter <= f"{last or first:0>2}"}
        if not matches or not (first + last).isdecimal():
            raise UsageError(tr("{part!r} names no chapter with faults. For example: --chapters 03-09,11", part=part))
        selected |= matches
    return tuple(sorted(selected))


def begin(
    lab: Lab,
    minutes: int,
    seed: int | None,
    chapters: Sequence[str],
    *,
    exam: bool,
    progress: ProgressCallback = no_progress,
) -> None:
    """Take a snapshot of the lab, and start the process that runs the shift.

    Args:
        lab: The lab, whose cluster must be healthy.
        minutes: The shift's duration, which determines the number of calls.
        seed: The seed from which the scenarios are drawn; None for a random one.
        chapters: The numbers of the chapters whose scenarios may occur.
        exam: Refuse hints, heal and goto during the shift.
        progress: Receives the progress of the snapshot.

    Raises:
        LabError: A shift, a challenge or a recording is under way, the cluster is not healthy, or the shift failed to
            start.
    """
    if exam_mode.holder(lab.paths):
        raise LabError(exam_mode.reminder())
    require_no_challenge(lab)
    _require_not_interrupted(lab.paths)
    for result in check_in_order(lab, ("04.cluster", "04.client")):
        for finding in result.findings:
            message = tr(
                "A shift begins on a healthy cluster. {node}: {found}. To get one: {goto}",
                node=finding.node,
                found=finding.observed,
                goto=command_hint("goto 11", lab.name),
            )
            raise LabError(message)
    take_lock(lab.paths.recordings, lab.name).close()
    snapshot = operations.keep_to_return(lab, progress=progress)
    seed = secrets.randbelow(10_000) if seed is None else seed
    shift = ShiftState(
        seed, minutes, tuple(chapters), exam, snapshot.id, snapshot.name, max(1, round(minutes / MINUTES_A_CALL))
    )
    state_files.write(state.path_of(lab.paths), shift)
    with (lab.paths.log / LOG).open("ab") as log:
        process = subprocess.Popen(
            python_argv("labhelpers.course.oncall", lab.name),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            **as_child({**for_python(), "WORKSHOP_LANGUAGE": language()}),
        )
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
    shift = None if exam_mode.holder(paths) else state.last(paths)
    if shift and not shift.is_over:
        message = tr(
            "The shift was interrupted (see {log}). Put the lab back: {back}",
            log=paths.log / LOG,
            back=command_hint("shift --give-up"),
        )
        raise LabError(message)


def has_news(paths: LabPaths) -> bool:
    """Return whether a shift is running, or has ended without its result being shown.

    A trainee who comes back in either case wants that shift, not a new one.

    Args:
        paths: The lab's paths.

    Returns:
        False if a new shift should begin.
    """
    shift = state.last(paths)
    return shift is not None and not shift.was_reported


def listen(paths: LabPaths, say: Callable[[str], None], *, wait: bool = True) -> None:
    """Report the events of the shift so far, and its result when it is over.

    Args:
        paths: The lab's paths.
        say: Called once with each message.
        wait: Keep reporting until the shift is over.

    Raises:
        LabError: There is no shift, or it was interrupted.
    """
    shown_messages = set()
    while True:
        _require_not_interrupted(paths)
        shift = state.read(paths)
        for message in _news(shift):
            if message not in shown_messages:
                shown_messages.add(message)
                say(message)
        if shift.is_over:
            say(report.text(paths, shift))
            with changing(paths) as locked_shift:
                locked_shift.was_reported = True
        if shift.is_over or not wait:
            return
        time.sleep(1.0)


def _news(shift: ShiftState) -> Iterator[str]:
    yield tr(
        "You are on call for {minutes} minutes (seed {seed}). Work in another terminal, in new shells: {ssh}. "
        "What you type on the nodes goes into the report.",
        minutes=shift.minutes,
        seed=shift.seed,
        ssh=command_hint("ssh NODE"),
    )
    yield tr("After each page, repair the fault and say what it was: {cause}", cause=command_hint("shift --cause WORD"))
    yield "\n".join(f"  {word:14} {meaning}" for word, meaning in CAUSES.items())
    yield tr("To go on without waiting: {next}", next=command_hint("shift --next"))
    for number, call in enumerate(shift.calls, start=1):
        at, due = (time.strftime("%X", time.localtime(shift.began + moment)) for moment in (call.paged_at, call.due_at))
        yield "\n" + tr(
            "{at} PAGE {number}: {page} You have until {due}.", at=at, number=number, page=call.page, due=due
        )
        if call.closed_at is not None and call.repaired_at is None:
            yield tr("Page {number}: a colleague takes over.", number=number) + f" {report.describe_cause(call)}"
        elif call.closed_at is not None:
            elapsed = duration(call.closed_at - call.paged_at)
            yield (
                tr("Page {number}: closed after {took}.", number=number, took=elapsed)
                + f" {report.describe_cause(call)}"
            )
    if len(shift.calls) == shift.planned and not shift.open_call and not shift.is_over:
        yield tr("That was the last page. The report is being written.")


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
        raise LabError(tr("The pager is quiet. Wait for the next page: {listen}", listen=command_hint("shift")))
    call.noticed_at = call.noticed_at or shift.now
    return call


def acknowledge(paths: LabPaths) -> None:
    """Record that the trainee has noticed the page. The first command on a node has the same effect.

    Args:
        paths: The lab's paths.

    Raises:
        LabError: No call is open.
    """
    with _running(paths) as shift:
        _notice_open_call(shift)


def name_cause(paths: LabPaths, cause: str) -> None:
    """Record the cause that the trainee names. The last answer before the call is closed counts.

    Args:
        paths: The lab's paths.
        cause: A key of ``CAUSES``.

    Raises:
        UsageError: The cause is unknown.
        LabError: No call is open.
    """
    if cause not in CAUSES:
        raise UsageError(tr("{cause!r} is not among the causes: {listed}.", cause=cause, listed=", ".join(CAUSES)))
    with _running(paths) as shift:
        call = _notice_open_call(shift)
        call.answer, call.named_at = cause, shift.now


def hurry(paths: LabPaths) -> None:
    """Close the open call as it is, and have the next fault injected at once.

    Args:
        paths: The lab's paths.

    Raises:
        LabError: No shift is running.
    """
    with _running(paths) as shift:
        shift.hurry = True


def hint(paths: LabPaths) -> str:
    """Request the next hint for the open call from the shift's process, which alone knows the fault.

    Args:
        paths: The lab's paths.

    Returns:
        The hint.

    Raises:
        LabError: The shift is an exam, or no call is open.
        WaitTimeoutError: The shift's process did not answer in time.
    """
    exam_mode.refuse_in_exam(paths)
    with _running(paths) as shift:
        _notice_open_call(shift).hints += 1

    def answered_hint() -> str:
        call = state.read(paths).calls[len(shift.calls) - 1]
        return call.hint if call.hints_given == call.hints else ""

    return wait_until(answered_hint, goal=tr("a hint"), timeout=ANSWER_TIMEOUT_SECONDS, every=0.5)


def give_up(lab: Lab, *, progress: ProgressCallback = no_progress) -> RestoreResult:
    """End the shift, and restore the snapshot from before it.

    Args:
        lab: The lab of the shift.
        progress: Receives the progress of the restore.

    Returns:
        The result of the restore.

    Raises:
        LabError: There is no shift, its process does not end, or the restore fails.
    """
    shift = state.read(lab.paths)
    if (holder := exam_mode.holder(lab.paths)) and holder.process.alive:
        os.kill(holder.process.pid, signal.SIGTERM)
        wait_until(
            lambda: not exam_mode.holder(lab.paths), goal=tr("the shift to end"), timeout=2 * ANSWER_TIMEOUT_SECONDS
        )
    state.path_of(lab.paths).unlink()
    # Without its process the shift may be long over, and the lab may hold newer work.
    return operations.goto(lab, shift.back, progress=progress, keep=holder is None)
