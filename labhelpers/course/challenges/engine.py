"""Begins challenges, gives hints, lets the trainee give up, and waits until the lab is repaired and stays healthy."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Collection
from dataclasses import replace

from labhelpers.common.errors import (
    BusyError,
    CommandFailedError,
    LabError,
    LabNotFoundError,
    WaitTimeoutError,
)
from labhelpers.common.i18n import plural, tr
from labhelpers.common.locks import held, is_locked, take
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.suggested_commands import command_hint
from labhelpers.common.waiting import wait_until
from labhelpers.course.challenges.catalogue import CHALLENGES, find
from labhelpers.course.challenges.meter import Meter, metered
from labhelpers.course.challenges.state import (
    ChallengeRecord,
    current,
    delete_challenge,
    mark,
    read_challenge,
    unmark,
    write_challenge,
)
from labhelpers.course.challenges.texts import Solved
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.checks import run_check
from labhelpers.course.toolkit.challenge import Challenge, RepairableFault, run_scripts
from labhelpers.course.toolkit.check import CheckResult
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.lab import exam
from labhelpers.lab import progress as lab_progress
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.playbook import ProgressCallback, no_progress
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.snapshots.records import Snapshot
from labhelpers.lifecycle.snapshots.results import RestoreResult, naming_kept_snapshot, notify

Say = Callable[[str], None]

LOCK = "challenge.lock"
TEST_LOCK = "challenge-test.lock"
"""Held while a repair is tested. The checks fail now and then during that test, through no fault of the trainee."""
OTHER_LEADER = "leader-elsewhere"
"""The finding that a switchover to the first node repairs."""
HEALTHY_TIMEOUT_SECONDS = 20.0
"""Seconds that a healthy lab may need until all checks pass."""
EFFECT_TIMEOUT_SECONDS = 60.0
"""Seconds that a fault may need to show: an HA loop cycle takes 10 s, and a faulty service retries for a while."""
POLL_SECONDS = 3.0
RETEST_DELAY_SECONDS = 60.0
"""Minimum seconds between a failed test and the next one, so that the trainee can work."""


def first_failure(lab: Lab, challenge: Challenge) -> CheckResult | None:
    """Run the challenge's checks until one fails.

    Args:
        challenge: The challenge whose checks are run, in order.

    Returns:
        The result of the first failing check, or None if all pass.
    """
    results = (run_check(lab, name) for name in challenge.checks)
    return next((result for result in results if not result.passed), None)


def count_repaired(lab: Lab, challenge: Challenge) -> int:
    """Return how many of a challenge's faults are known to be repaired; 0 for a challenge with a single fault."""
    if len(challenge.faults) == 1:
        return 0
    return sum(_is_repaired(lab, fault) for fault in challenge.faults)


def _is_repaired(lab: Lab, fault: RepairableFault) -> bool:
    if isinstance(fault.repaired_if, str):
        return run_check(lab, fault.repaired_if).passed
    with suppress_and_log(LabError):
        return fault.repaired_if is not None and fault.repaired_if(lab)
    return False


def _partial_repair(repaired: int, challenge: Challenge) -> str:
    """Return how many faults are repaired and left; empty if none is repaired."""
    left = len(challenge.faults) - repaired
    if not repaired:
        return ""
    if not left:
        return tr("The challenge ends when the whole lab is healthy and passes a test. If it does not, ask for a hint.")
    return " ".join(
        (
            plural("{count} fault is repaired.", "{count} faults are repaired.", repaired),
            plural("{count} is left.", "{count} are left.", left),
        )
    )


# --- begin ------------------------------------------------------------------------------------------------------------


def begin(lab: Lab, name: str, *, seed: int | None = None, progress: ProgressCallback = no_progress) -> ChallengeRecord:
    """Take a snapshot of the lab, then inject the challenge's faults. If that fails, restore the lab.

    Args:
        lab: The lab. Unless all of the challenge's checks pass, it is prepared first, after an automatic snapshot.
        seed: The seed for the challenge's random values; None for a random seed.

    Returns:
        The record of the challenge, which is also written to the lab's directory.

    Raises:
        UsageError: There is no such challenge.
        BusyError: Another challenge is in the lab.
        LabError: The lab is in exam mode, it cannot be prepared, the snapshot fails, or the faults have no effect.
    """
    challenge, previous = find(name), current(lab)
    if exam.holder(lab.paths):
        raise LabError(exam.reminder())
    if previous is not None:
        raise _busy_error(previous.name, lab.name)
    if not lab.paths.exists:
        raise LabNotFoundError(lab.name)
    if reason := load_chapter(challenge.chapter).why_unavailable(lab.topology.edition):
        raise LabError(reason)
    snapshot = _keep_and_prepare(lab, challenge, progress)
    seed = secrets.randbelow(10_000) if seed is None else seed
    leader = lab.patroni.known_leader()
    record = ChallengeRecord(
        id=secrets.token_hex(4),
        name=name,
        seed=seed,
        values=challenge.draw(seed, lab.topology, leader),
        snapshot_id=snapshot.id,
        snapshot_name=snapshot.name,
        can_write=leader is not None and run_check(lab, "04.client").passed,
    )
    write_challenge(lab.paths, record)
    progress(tr("Preparing the challenge"), lab.containers.states())
    try:
        mark(lab, record)
        run_scripts(lab, challenge.injection, record.values)
        _await_effect(lab, challenge)
    except (CommandFailedError, WaitTimeoutError) as error:
        give_up(lab, progress=progress)
        message = tr(
            "The challenge {name!r} did not take effect, perhaps because of an earlier change to the lab. The lab was "
            "restored. Try another challenge, or first reset the lab: {reset}",
            name=name,
            reset=command_hint(f"goto {challenge.chapter}", lab.name),
        )
        raise LabError(message) from error
    except LabError:
        give_up(lab, progress=progress)
        raise
    record = replace(record, began_at=time.time())
    write_challenge(lab.paths, record)
    return record


def _keep_and_prepare(lab: Lab, challenge: Challenge, progress: ProgressCallback) -> Snapshot:
    """Make the challenge's checks pass, and return the snapshot of the lab as it was before."""
    failure = _obstacle(lab, challenge, progress)
    if failure is None:
        return operations.keep_to_return(lab, progress=progress)
    if failure.findings[0].key == OTHER_LEADER:
        snapshot = operations.keep_to_return(lab, progress=progress)
        with naming_kept_snapshot(lab.paths, snapshot):
            with suppress_and_log(LabError):  # the start state is tried next
                lab.patroni.switchover(lab.topology.postgres[0])
                lab.patroni.wait_for_healthy()
            if _obstacle(lab, challenge, progress):
                _goto_start(lab, challenge, progress)
                _complete_chapter(lab, challenge, progress)
        return snapshot
    # The goto keeps the present state without starting it again, which may be slow or impossible.
    present = operations.present_snapshot(lab)
    automatic = _goto_start(lab, challenge, progress).automatic
    kept = automatic or present or operations.keep_to_return(lab, progress=progress)
    with naming_kept_snapshot(lab.paths, kept):
        _complete_chapter(lab, challenge, progress)
    return kept


def _goto_start(lab: Lab, challenge: Challenge, progress: ProgressCallback) -> RestoreResult:
    from labhelpers.course.execution import start_states

    notify(tr("This challenge needs another state of the lab. You can return to the present one afterwards."))
    return start_states.goto_start(lab, start_states.first_with_work_of(challenge.chapter), progress=progress)


def _complete_chapter(lab: Lab, challenge: Challenge, progress: ProgressCallback) -> None:
    """Execute the challenge's chapter, unless its checks pass already."""
    from labhelpers.course.execution import start_states

    if _obstacle(lab, challenge, progress) is None:
        return
    start_states.execute_chapter(lab, challenge.chapter, progress=progress)
    if failure := _obstacle(lab, challenge, progress):
        message = tr(
            "The lab could not be prepared for this challenge ({problem}). Try another one.",
            problem=failure.findings[0].summary,
        )
        raise LabError(message)


def _obstacle(lab: Lab, challenge: Challenge, progress: ProgressCallback) -> CheckResult | None:
    """Return the failed check that keeps a challenge from beginning, or None."""
    progress(tr("Checking the lab"), lab.containers.states())
    return _persistent_failure(lab, challenge, final_keys=(*NODE_AWAY, OTHER_LEADER))


def _persistent_failure(lab: Lab, challenge: Challenge, final_keys: Collection[str] = NODE_AWAY) -> CheckResult | None:
    """Return the check that still fails after the lab had time to settle (at once for a final finding), or None."""
    failure: CheckResult | None = None

    def is_decided() -> bool:
        nonlocal failure
        failure = first_failure(lab, challenge)
        return failure is None or failure.findings[0].key in final_keys

    with suppress_and_log(WaitTimeoutError):
        wait_until(is_decided, goal=challenge.name, timeout=HEALTHY_TIMEOUT_SECONDS, every=1.0)
    return failure


def _await_effect(lab: Lab, challenge: Challenge) -> None:
    wait_until(
        lambda: first_failure(lab, challenge) and not count_repaired(lab, challenge),
        goal=challenge.name,
        timeout=EFFECT_TIMEOUT_SECONDS,
        every=1.0,
    )


# --- while it lasts ---------------------------------------------------------------------------------------------------


def _require_challenge(lab: Lab) -> ChallengeRecord:
    record = current(lab)
    if record is None:
        raise _no_challenge_error(lab.name)
    if record.began_at is None:
        give_up_command = command_hint("challenge --give-up", lab.name)
        message = tr(
            "The challenge {name!r} was interrupted before it could begin. Restore the lab: {back}",
            name=record.name,
            back=give_up_command,
        )
        raise LabError(message)
    return record


def status(lab: Lab) -> str:
    """Describe the challenge that is in the lab.

    Returns:
        The challenge's name, its duration so far, the number of hints, the symptom, and any progress of the repair.

    Raises:
        LabError: No challenge is in the lab, or it was interrupted before it began.
    """
    record = _require_challenge(lab)
    challenge = find(record.name)
    repair_state = _test_notice(lab) or _partial_repair(count_repaired(lab, challenge), challenge)
    return f"{record.name} ({record.summary(time.time())})\n{challenge.symptom(record.values)}\n{repair_state}".rstrip()


def _test_notice(lab: Lab) -> str:
    """Return the message that the repair is being tested; empty if it is not."""
    if is_locked(lab.paths.root / TEST_LOCK):
        return tr("Your repair is being tested. Wait for the result.")
    return ""


def hint(lab: Lab) -> str:
    """Return the next hint for the first problem that the checks find now, and count it.

    Returns:
        Where to look; at the next call, what to do; then what to type, which is repeated without being counted.

    Raises:
        LabError: No challenge is in the lab, or it was interrupted before it began.
    """
    record = _require_challenge(lab)
    if notice := _test_notice(lab):
        return notice
    result = first_failure(lab, find(record.name))
    if notice := _test_notice(lab):  # the test has begun meanwhile
        return notice
    if result is None:
        return tr("All checks pass now. Whether the repair holds is tested and reported where the challenge runs.")
    finding = result.findings[0]
    steps = (finding.hint, finding.remedy, f"{finding.observed}\n{finding.command}")
    hint_count = min(record.hints.get(finding.key, 0) + 1, len(steps))
    write_challenge(lab.paths, replace(record, hints={**record.hints, finding.key: hint_count}))
    return f"{finding.node}: {steps[hint_count - 1]}"


def give_up(lab: Lab, *, progress: ProgressCallback = no_progress) -> RestoreResult:
    """Restore the lab's state from before the challenge.

    Raises:
        LabError: No challenge is in the lab, or the snapshot cannot be restored.
    """
    record = current(lab)
    if record is None:
        raise _no_challenge_error(lab.name)
    result = operations.goto(lab, record.snapshot_id, progress=progress, keep=False)
    delete_challenge(lab.paths)
    if record.began_at is not None and record.name in CHALLENGES:  # another version of the workshop may have begun it
        lab_progress.write(lab.paths, _log_entry(record, time.time(), solved=False))
    return result


def _log_entry(record: ChallengeRecord, until: float, *, solved: bool) -> lab_progress.ChallengeEntry:
    """Return the entry for the trainee's progress log."""
    cost = record.cost if record.can_write else None
    return lab_progress.ChallengeEntry(
        record.name,
        solved,
        until - (record.began_at or until),
        sum(record.hints.values()),
        cost.waited_seconds if cost else None,
        cost.lost if cost else None,
        chapter=find(record.name).chapter,
    )


# --- the end ----------------------------------------------------------------------------------------------------------


def begin_or_continue(
    lab: Lab, name: str | None, *, seed: int | None = None, progress: ProgressCallback = no_progress
) -> ChallengeRecord:
    """Begin a challenge, or continue the one that is in the lab.

    Args:
        name: The challenge's name; None to continue the one in the lab.
        seed: The seed for a new challenge's random values; None for a random seed.

    Raises:
        BusyError: Another challenge is in the lab.
        LabError: No challenge is named and none is in the lab, or ``begin`` fails.
    """
    if name is not None:
        previous = current(lab)
        if previous is None:
            return begin(lab, name, seed=seed, progress=progress)
        if name != previous.name:
            raise _busy_error(previous.name, lab.name)
    return _require_challenge(lab)


def is_awaited(lab: Lab) -> bool:
    """Return whether a process is waiting for the solution of the lab's challenge."""
    return is_locked(lab.paths.root / LOCK)


def await_solution(lab: Lab, record: ChallengeRecord, say: Say) -> Solved | None:
    """Watch the lab until it is repaired and has passed the test.

    The cost is recorded even after an interruption, so that it counts when the trainee continues.

    Returns:
        The result, or None if the challenge is no longer in the lab.

    Raises:
        BusyError: Another process is already waiting for this challenge.
    """
    lock = take(lab.paths.root / LOCK, "challenge")
    if lock is None:
        hint = command_hint("challenge --hint", lab.name)
        message = tr(
            "Another terminal or notebook is already waiting for {name!r} to end. For a hint: {hint}",
            name=record.name,
            hint=hint,
        )
        raise BusyError(message)
    with lock:
        with metered(lab, record.can_write, say) as meter:
            try:
                solved_at = _solved_at(lab, record, say, meter)
            finally:
                cost = meter.cost()
                if latest := _latest(lab, record):  # another command has noted its hints
                    record = replace(latest, cost=latest.cost + cost)
                    write_challenge(lab.paths, record)
        if solved_at is None:
            return None
        unmark(lab)
        delete_challenge(lab.paths)
    lab_progress.write(lab.paths, _log_entry(record, solved_at, solved=True))
    return Solved(record, solved_at, lab.name, find(record.name).remarks(lab, record.values))


def _latest(lab: Lab, record: ChallengeRecord) -> ChallengeRecord | None:
    """Read a challenge's record again; None if it has left the lab, where another one may have begun since."""
    latest = current(lab)
    return latest if latest and latest.id == record.id else None


def _solved_at(lab: Lab, record: ChallengeRecord, say: Say, meter: Meter) -> float | None:
    """Wait for a repair that passes the test, and return its Unix time; None if the challenge left the lab."""
    challenge = find(record.name)
    most_repaired = 0
    while _latest(lab, record):
        if first_failure(lab, challenge):
            meter.has_seen_fault = True
            repaired = count_repaired(lab, challenge)
            if repaired > most_repaired and (notice := _partial_repair(repaired, challenge)):
                most_repaired = repaired
                say(notice)
        else:
            repaired_at, meter.until = time.time(), time.monotonic()
            most_repaired = len(challenge.faults)  # a check that fails from now on is not one of the faults
            title = challenge.repair_test.title
            say(tr("All checks pass. Now the repair has to pass a test: {proof}.", proof=title))
            with held(lab.paths.root / TEST_LOCK, "challenge", timeout=POLL_SECONDS):
                problem = _test_repair(lab, challenge)
            if problem is None:
                return repaired_at
            meter.until = None
            say(tr("The repair does not hold yet. {failed}", failed=problem))
            with suppress_and_log(WaitTimeoutError):  # a trainee who gives up may begin another challenge at once
                wait_until(lambda: not read_challenge(lab.paths), goal=challenge.name, timeout=RETEST_DELAY_SECONDS)
        time.sleep(POLL_SECONDS)
    return None


def _test_repair(lab: Lab, challenge: Challenge) -> str | None:
    """Test the repaired lab, then check it again. Return the problem, or None if the repair holds."""
    try:
        challenge.repair_test.run(lab)
    except LabError as error:
        return str(error)
    failure = _persistent_failure(lab, challenge)
    if failure is None:
        return None
    title = str(failure.check.title)
    return tr("After the test, this check no longer passed: {title}.", title=title)


def _busy_error(name: str, lab: str) -> BusyError:
    continue_command = command_hint("challenge", lab)
    give_up_command = command_hint("challenge --give-up", lab)
    message = tr(
        "The challenge {name!r} is still in progress. Continue it: {on}. Give it up: {end}",
        name=name,
        on=continue_command,
        end=give_up_command,
    )
    return BusyError(message)


def _no_challenge_error(lab: str) -> LabError:
    listing = command_hint("challenge", lab)
    return LabError(tr("No challenge is in progress in this lab. List them: {listing}", listing=listing))
