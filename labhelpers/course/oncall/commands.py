"""What the trainee can do in a shift. Each function raises :class:`LabError` if it is not the moment for it."""

from __future__ import annotations

import os
import secrets
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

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
from labhelpers.course.oncall.state import Call, Logbook, changing
from labhelpers.lab import exam_mode
from labhelpers.lifecycle.provision import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult
from labhelpers.recording.recording_lock import take_lock

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

MINUTES, MINUTES_A_CALL = 45, 7.5
FIRST_YEAR = "03-17"
ANSWER_SECONDS = 60.0
LOG = "shift.log"


def chapters_in(text: str) -> tuple[str, ...]:
    """The chapters with cases that ``03-09,11`` names. Raises :class:`UsageError`."""
    known, found = sorted({case.chapter for case in CASES.values()} - {""}), set[str]()
    for part in text.split(","):
        first, _, last = part.strip().partition("-")
        named = {each for each in known if f"{first:0>2}" <= each <= f"{last or first:0>2}"}
        if not named or not (first + last).isdecimal():
            raise UsageError(tr("{part!r} names no chapter with faults. For example: --chapters 03-09,11", part=part))
        found |= named
    return tuple(sorted(found))


def begin(
    lab: Lab,
    minutes: int,
    seed: int | None,
    chapters: Sequence[str],
    *,
    exam: bool,
    progress: ProgressCallback = no_progress,
) -> None:
    """Save the lab's state, and start the process that runs the shift."""
    if exam_mode.holder(lab.paths):
        raise LabError(exam_mode.reminder())
    require_no_challenge(lab)
    _require_no_remains(lab.paths)
    for result in check_in_order(lab, ("04.cluster", "04.client")):
        for finding in result.findings:
            raise LabError(
                tr("A shift begins on a healthy cluster. {node}: {found}. To get one: {goto}", node=finding.node,
                   found=finding.found, goto=command_hint("goto 11", lab.name))
            )  # fmt: skip
    take_lock(lab.paths.recordings, lab.name).close()
    back = operations.keep_to_return(lab, progress=progress)
    seed = secrets.randbelow(10_000) if seed is None else seed
    book = Logbook(seed, minutes, tuple(chapters), exam, back.id, back.name, max(1, round(minutes / MINUTES_A_CALL)))
    state_files.write(state.path_of(lab.paths), book)
    with (lab.paths.log / LOG).open("ab") as log:
        process = subprocess.Popen(
            python_argv("labhelpers.course.oncall", lab.name), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            start_new_session=True, **as_child({**for_python(), "WORKSHOP_LANGUAGE": language()}),
        )  # fmt: skip
    ending = threading.Thread(target=process.wait, daemon=True)
    ending.start()
    what = tr("the shift to begin")
    wait_until(lambda: state.read(lab.paths).began or not ending.is_alive(), what=what, timeout=2 * ANSWER_SECONDS)
    _require_no_remains(lab.paths)
    if problem := state.read(lab.paths).problem:
        raise LabError(problem)


def _require_no_remains(paths: LabPaths) -> None:
    book = None if exam_mode.holder(paths) else state.last(paths)
    if book and not book.is_over:
        raise LabError(
            tr("The shift was interrupted (see {log}). Put the lab back: {back}", log=paths.log / LOG,
               back=command_hint("shift --give-up"))
        )  # fmt: skip


def has_news(paths: LabPaths) -> bool:
    """Whether a shift runs, or has ended while nobody listened. Whoever comes back then wants no new one."""
    book = state.last(paths)
    return book is not None and not book.was_reported


def listen(paths: LabPaths, say: Callable[[str], None], *, wait: bool = True) -> None:
    """Say what has happened so far and, with ``wait``, what happens until the shift is over."""
    said = set()
    while True:
        _require_no_remains(paths)
        book = state.read(paths)
        for news in _news(book):
            if news not in said:
                said.add(news)
                say(news)
        if book.is_over:
            say(report.text(paths, book))
            with changing(paths) as told:
                told.was_reported = True
        if book.is_over or not wait:
            return
        time.sleep(1.0)


def _news(book: Logbook) -> Iterator[str]:
    yield tr(
        "You are on call for {minutes} minutes (seed {seed}). Work in another terminal, in new shells: {ssh}. "
        "What you type on the nodes goes into the report.",
        minutes=book.minutes, seed=book.seed, ssh=command_hint("ssh NODE"),
    )  # fmt: skip
    yield tr("After each page, repair the fault and say what it was: {cause}", cause=command_hint("shift --cause WORD"))
    yield "\n".join(f"  {word:14} {meaning}" for word, meaning in CAUSES.items())
    yield tr("To go on without waiting: {next}", next=command_hint("shift --next"))
    for number, call in enumerate(book.calls, start=1):
        at, due = (time.strftime("%X", time.localtime(book.began + each)) for each in (call.paged_at, call.due_at))
        yield "\n" + tr(
            "{at} PAGE {number}: {page} You have until {due}.", at=at, number=number, page=call.page, due=due
        )
        if call.closed_at is not None and call.repaired_at is None:
            yield tr("Page {number}: a colleague takes over.", number=number) + f" {report.truth(call)}"
        elif call.closed_at is not None:
            took = duration(call.closed_at - call.paged_at)
            yield tr("Page {number}: closed after {took}.", number=number, took=took) + f" {report.truth(call)}"
    if len(book.calls) == book.planned and not book.open_call and not book.is_over:
        yield tr("That was the last page. The report is being written.")


@contextmanager
def _running(paths: LabPaths) -> Iterator[Logbook]:
    _require_no_remains(paths)
    with changing(paths) as book:
        if book.is_over:
            raise LabError(tr("The shift is over. Its result: {report}", report=command_hint("shift --report")))
        yield book


def _noticed(book: Logbook) -> Call:
    call = book.open_call
    if call is None:
        raise LabError(tr("The pager is quiet. Wait for the next page: {listen}", listen=command_hint("shift")))
    call.noticed_at = call.noticed_at or book.now
    return call


def acknowledge(paths: LabPaths) -> None:
    """The trainee has seen the page. The first command on a node says the same."""
    with _running(paths) as book:
        _noticed(book)


def name_cause(paths: LabPaths, cause: str) -> None:
    """Note the answer to "What was it?". The last one before the call is closed counts."""
    if cause not in CAUSES:
        raise UsageError(tr("{cause!r} is not among the causes: {listed}.", cause=cause, listed=", ".join(CAUSES)))
    with _running(paths) as book:
        call = _noticed(book)
        call.answer, call.named_at = cause, book.now


def hurry(paths: LabPaths) -> None:
    """Close the open call as it is, and have the next fault come at once."""
    with _running(paths) as book:
        book.hurry = True


def hint(paths: LabPaths) -> str:
    """The next hint for the open call. Only the shift's process knows the fault, so it is asked."""
    exam_mode.refuse_in_exam(paths)
    with _running(paths) as book:
        _noticed(book).hints += 1

    def given() -> str:
        call = state.read(paths).calls[len(book.calls) - 1]
        return call.hint if call.hints_given == call.hints else ""

    return wait_until(given, what=tr("a hint"), timeout=ANSWER_SECONDS, every=0.5)


def give_up(lab: Lab, *, progress: ProgressCallback = no_progress) -> RestoreResult:
    """End the shift, and return the lab to its state before it."""
    book = state.read(lab.paths)
    if (holder := exam_mode.holder(lab.paths)) and holder.process.alive:
        os.kill(holder.process.pid, signal.SIGTERM)
        wait_until(lambda: not exam_mode.holder(lab.paths), what=tr("the shift to end"), timeout=2 * ANSWER_SECONDS)
    state.path_of(lab.paths).unlink()
    # Without its process the shift may be long over, and the lab may hold newer work.
    return operations.goto(lab, book.back, progress=progress, keep=holder is None)
