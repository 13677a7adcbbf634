"""Begins challenges, gives hints, gives challenges up, and waits until the lab is repaired and stays so."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labhelpers.common.command_hints import command_hint
from labhelpers.common.errors import BusyError, LabError, UsageError, WaitTimeoutError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.common.locks import take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.catalogue import CHALLENGES
from labhelpers.course.challenges.state import UnderWay, current, forget, mark, note, read_under_way, unmark
from labhelpers.course.checks import CheckResult, Finding, run_check
from labhelpers.course.toolkit.challenge import Challenge, carry_out
from labhelpers.course.toolkit.probes import NODE_AWAY
from labhelpers.lab import exam_mode, progress_log
from labhelpers.lifecycle.provision import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.restore_result import RestoreResult
from labhelpers.recording.impact import Cost, cost_of
from labhelpers.recording.session import Session

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

Say = Callable[[str], None]

WELL_SECONDS = 20.0
"""How long a healthy lab may need until all checks pass."""
SHOWS_SECONDS = 60.0
"""How long a fault may need to show: Patroni's loop takes ten seconds, and a faulty service retries for a while."""
LOOK_EVERY_SECONDS = 3.0
PROVE_AGAIN_SECONDS = 60.0
"""After a failed test, the next one starts no earlier than this, so that the trainee can work."""


def find(name: str) -> Challenge:
    """The challenge of that name. Raises :class:`UsageError`."""
    if name not in CHALLENGES:
        listing = command_hint("challenge")
        raise UsageError(
            tr("There is no challenge {name!r}. List them: {listing}.", name=name, listing=listing)
            + did_you_mean(name, CHALLENGES)
        )
    return CHALLENGES[name]


def first_wrong(lab: Lab, challenge: Challenge) -> CheckResult | None:
    """The first of the challenge's checks that does not pass; None: all pass."""
    for name in challenge.checks:
        result = run_check(lab, name)
        if not result.passed:
            return result
    return None


# --- begin ------------------------------------------------------------------------------------------------------------


def begin(lab: Lab, name: str, *, seed: int | None = None, progress: ProgressCallback = no_progress) -> UnderWay:
    """Save the lab's state, then put the fault into the lab. After any failure, the lab is restored.

    Raises :class:`UsageError`, :class:`BusyError`, :class:`LabError`, and what a save
    raises.
    """
    challenge, before = find(name), current(lab)
    if exam_mode.holder(lab.paths):
        raise LabError(exam_mode.reminder())
    if before is not None:
        raise _still_there(before.name, lab.name)
    wrong = _wrong_for_long(lab, challenge)
    if wrong is not None:
        finding, run = wrong.findings[0], command_hint(f"run {challenge.chapter}", lab.name)
        raise LabError(
            tr(
                "This challenge needs a healthy lab after chapter {chapter}, but {check} does not pass: {node}: "
                "{found}. Do the chapter, or let the workshop execute it: {run}",
                chapter=challenge.chapter,
                check=wrong.check.name,
                node=finding.node,
                found=finding.found,
                run=run,
            )
        )
    seed = secrets.randbelow(10_000) if seed is None else seed
    leader = lab.patroni.known_leader()
    back = operations.keep_to_return(lab, progress=progress)
    this = UnderWay(
        id=secrets.token_hex(4), name=name, seed=seed, values=challenge.draw(seed, lab.topology, leader),
        back=back.id, kept_as=back.name, application=leader is not None and run_check(lab, "04.client").passed,
    )  # fmt: skip
    note(lab.paths, this)
    progress(tr("Preparing the challenge"), lab.containers.states())
    try:
        mark(lab, this)
        carry_out(lab, challenge.wrong, this.values)
        _await_its_effect(lab, challenge)
    except LabError:
        give_up(lab, progress=progress)
        raise
    this = replace(this, began_at=time.time())
    note(lab.paths, this)
    return this


def _wrong_for_long(lab: Lab, challenge: Challenge) -> CheckResult | None:
    """The check that still fails after the lab had time to settle, or at once if a node does not run. None: all
    pass."""
    wrong: CheckResult | None = None

    def decided() -> bool:
        nonlocal wrong
        wrong = first_wrong(lab, challenge)
        return wrong is None or wrong.findings[0].key in NODE_AWAY

    with suppress_and_log(WaitTimeoutError):
        wait_until(decided, what=challenge.name, timeout=WELL_SECONDS, every=1.0)
    return wrong


def _await_its_effect(lab: Lab, challenge: Challenge) -> None:
    try:
        wait_until(lambda: first_wrong(lab, challenge), what=challenge.name, timeout=SHOWS_SECONDS, every=1.0)
    except WaitTimeoutError:
        raise LabError(
            tr(
                "The challenge {name!r} did not take effect; the lab was restored. Try another one.",
                name=challenge.name,
            )
        ) from None


# --- while it lasts ---------------------------------------------------------------------------------------------------


def _required(lab: Lab) -> UnderWay:
    this = current(lab)
    if this is None:
        raise _no_challenge(lab.name)
    if this.began_at is None:
        back = command_hint("challenge --give-up", lab.name)
        raise LabError(
            tr(
                "The challenge {name!r} was interrupted before it could begin. Restore the lab: {back}",
                name=this.name,
                back=back,
            )
        )
    return this


def status(lab: Lab) -> str:
    """The present challenge, in words. Raises :class:`LabError`."""
    this = _required(lab)
    return f"{this.name} ({this.told(time.time())})\n{find(this.name).symptom(this.values)}"


def hint(lab: Lab) -> str:
    """The next hint for what is wrong now: where to look, then what to do, then what to type.

    Raises :class:`LabError`.
    """
    this = _required(lab)
    result = first_wrong(lab, find(this.name))
    if result is None:
        return tr("Everything looks right now. The challenge goes on to test that it lasts.")
    finding = result.findings[0]
    given = this.hints.get(finding.key, 0)
    note(lab.paths, replace(this, hints={**this.hints, finding.key: given + 1}))
    return next_hint(finding, given)


def next_hint(finding: Finding, given: int) -> str:
    """The hint for somebody who has had so many on that finding. The last one is repeated."""
    steps = (finding.hint, finding.second, f"{finding.found}\n{finding.command}")
    return f"{finding.node}: {steps[min(given, len(steps) - 1)]}"


def give_up(lab: Lab, *, progress: ProgressCallback = no_progress) -> RestoreResult:
    """Return the lab to its state before the challenge. Raises :class:`LabError`, and what ``goto`` raises."""
    this = current(lab)
    if this is None:
        raise _no_challenge(lab.name)
    arrival = operations.goto(lab, this.back, progress=progress, keep=False)
    forget(lab.paths)
    if this.began_at is not None and this.name in CHALLENGES:  # another version of the workshop may have begun it
        progress_log.write(lab.paths, _line(this, time.time(), solved=False))
    return arrival


def _line(this: UnderWay, until: float, *, solved: bool) -> progress_log.ChallengeEntry:
    """The entry for the trainee's ledger."""
    cost = this.cost if this.application else None
    return progress_log.ChallengeEntry(
        this.name, solved, until - (this.began_at or until), sum(this.hints.values()),
        cost.waited_seconds if cost else None, cost.lost if cost else None, chapter=find(this.name).chapter,
    )  # fmt: skip


# --- the end ----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Solved:
    """The result of a solved challenge. ``at`` is the time of the repair (seconds since 1970), before the test."""

    under_way: UnderWay
    at: float
    lab: str

    def __str__(self) -> str:
        back = command_hint(f"goto {self.under_way.kept_as}", self.lab)
        took = self.under_way.told(self.at)
        return "\n".join(
            (
                tr("Solved in {took}, and the repair holds.", took=took),
                *([str(self.under_way.cost)] if self.under_way.application else ()),
                tr("Return the lab to its state before the challenge: {back}", back=back),
            )
        )


def begin_or_continue(
    lab: Lab, name: str | None, *, seed: int | None = None, progress: ProgressCallback = no_progress
) -> UnderWay:
    """Begin the challenge, or continue the one that is in the lab.

    Raises what :func:`begin` raises, and :class:`LabError` where none is named.
    """
    if name is None:
        return _required(lab)
    before = current(lab)
    if before is None:
        return begin(lab, name, seed=seed, progress=progress)
    if name != before.name:
        raise _still_there(before.name, lab.name)
    return _required(lab)


def _introduction(this: UnderWay, lab: str) -> str:
    shell, hints, end = (command_hint(words, lab) for words in ("ssh NODE", "challenge --hint", "challenge --give-up"))
    again = command_hint(f"challenge --seed {this.seed} {this.name}", lab)
    return "\n".join((
        find(this.name).symptom(this.values), "",
        tr("Find the cause and repair it, in another terminal: {shell}. The challenge ends by itself.", shell=shell),
        tr("A hint: {hints}. Give up: {end}", hints=hints, end=end),
        tr("Give somebody else the same challenge: {again}", again=again),
    ))  # fmt: skip


def await_solution(lab: Lab, this: UnderWay, say: Say) -> Solved | None:
    """Say the symptom, and watch the lab until it is repaired and has passed the test. None: the challenge is no longer
    in the lab.

    The cost is recorded even after an interruption, so that it counts when the trainee continues. Raises
    :class:`BusyError`.
    """
    lock = take(lab.paths.root / "challenge.lock", "challenge")
    if lock is None:
        hint = command_hint("challenge --hint", lab.name)
        raise BusyError(
            tr(
                "Another terminal or notebook is already waiting for {name!r} to end. For a hint: {hint}",
                name=this.name,
                hint=hint,
            )
        )
    with lock:
        say(_introduction(this, lab.name))
        with metered(lab, this.application, say) as meter:
            try:
                solved_at = _solved_at(lab, find(this.name), say, meter)
            finally:
                spent = meter.cost()
                this = read_under_way(lab.paths) or this  # another terminal has noted its hints
                this = replace(this, cost=this.cost + spent)
                if current(lab):
                    note(lab.paths, this)
        if solved_at is None:
            return None
        unmark(lab)
        forget(lab.paths)
    progress_log.write(lab.paths, _line(this, solved_at, solved=True))
    return Solved(this, solved_at, lab.name)


def gone() -> str:
    return tr("The challenge is no longer in this lab: it was given up, or the lab was put into another state.")


def _solved_at(lab: Lab, challenge: Challenge, say: Say, meter: Meter) -> float | None:
    """The time of the repair (seconds since 1970), once the lab has passed the test; None: the challenge is no longer
    in the lab."""
    while current(lab):
        if first_wrong(lab, challenge) is None:
            at, meter.until = time.time(), time.monotonic()
            proof = challenge.proof.title
            say(tr("Everything looks right. Now the repair has to pass a test: {proof}.", proof=proof))
            failed = _why_it_does_not_hold(lab, challenge)
            if failed is None:
                return at
            meter.until = None
            say(tr("The repair does not hold yet. {failed}", failed=failed))
            time.sleep(PROVE_AGAIN_SECONDS)
        time.sleep(LOOK_EVERY_SECONDS)
    return None


def _why_it_does_not_hold(lab: Lab, challenge: Challenge) -> str | None:
    """Test the repaired lab, then check it again. The problem, or None if the repair holds."""
    try:
        challenge.proof.hold(lab)
    except LabError as error:
        return str(error)
    wrong = _wrong_for_long(lab, challenge)
    if wrong is None:
        return None
    title = str(wrong.check.title)
    return tr("After the test, this check no longer passed: {title}.", title=title)


def _still_there(name: str, lab: str) -> BusyError:
    on = command_hint("challenge", lab)
    end = command_hint("challenge --give-up", lab)
    return BusyError(
        tr(
            "The challenge {name!r} is still in this lab. Continue it: {on}. Give it up: {end}",
            name=name,
            on=on,
            end=end,
        )
    )


def _no_challenge(lab: str) -> LabError:
    listing = command_hint("challenge", lab)
    return LabError(tr("No challenge is in this lab. List them: {listing}", listing=listing))


class Meter:
    """A recording with one client. Nothing after ``until`` counts (monotonic seconds)."""

    def __init__(self, session: Session | None) -> None:
        self._session = session
        self.until: float | None = None

    def cost(self) -> Cost:
        """End the recording and return the cost; unknown without a recording."""
        if self._session is None:
            return Cost(None, None)
        until = self.until or time.monotonic()
        self._session.stop()
        return cost_of(self._session, until)


@contextmanager
def metered(lab: Lab, application: bool, say: Callable[[str], None]) -> Iterator[Meter]:
    """Measure during this block, if the lab has an ``application`` and no other recording."""
    session = None
    if application:
        try:
            session = Session(lab, "challenge").start()
        except BusyError:
            say(tr("Another recording of this lab is under way, so the cost of your actions is not measured."))
    try:
        yield Meter(session)
    finally:
        if session:
            session.stop()
