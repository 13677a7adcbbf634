"""Waits until a new recording can measure an outage: its clients commit, and the pace of its programs is known."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import closing, suppress
from dataclasses import replace

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import wait_until
from labhelpers.recording.analysis.pauses import LONGEST_BASELINE_SECONDS, baseline_of, seconds_for_rate, with_pace
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.analysis.wording import exit_sentence, log_sentences
from labhelpers.recording.collectors.program import ProgramClient
from labhelpers.recording.records import FIRST_COMMITS, ClientInfo, client_label
from labhelpers.recording.session import Session
from labhelpers.recording.storage import Recording, RecordingWriter

FIRST_COMMITS_TIMEOUT_SECONDS = 60.0


def warm_up(session: Session, waiting_at: Collection[str]) -> None:
    """Wait for all clients, except those that wait at these replicas. ``experiment.start`` lists the errors."""
    _wait_for_first_commits(session, waiting_at)
    for program in session.programs:
        program.check_keys(list(session.recording.commits[program.name]))
    _observe_programs(session)


def _wait_for_first_commits(session: Session, waiting_at: Collection[str]) -> None:
    names = [client.name for client in session.clients if client.pinned_to not in waiting_at]

    def clients_behind() -> list[str]:
        recording = session.recording
        return [name for name in names if len(recording.commits.get(name, ())) < FIRST_COMMITS]

    def have_all_committed() -> bool:
        _check_programs(session)
        return not clients_behind()

    def last_errors() -> str:
        behind = clients_behind()
        for program in session.programs:  # its log is recorded when it ends
            program.stop()
        recording = session.recording
        errors = {attempt.client: attempt.error for attempt in recording.attempts if attempt.error}
        errors |= {program.name: _printed(program, recording) for program in session.programs}
        return "; ".join(f"{client_label(name)}: {errors[name]}" for name in behind if name in errors)

    goal = tr("{count} commits from every client", count=FIRST_COMMITS)
    wait_until(have_all_committed, goal=goal, timeout=FIRST_COMMITS_TIMEOUT_SECONDS, last_state=last_errors)


def _check_programs(session: Session) -> None:
    """Raise ``LabError`` if a program has ended before the first incident."""
    session.check()
    recording = session.recording
    for program in session.programs:
        if (end := recording.program_ends.get(program.name)) is None:
            continue
        if end.is_pattern_slow:
            raise LabError(exit_sentence(end))
        if end.status is None:  # the relay has stopped it, because of its keys
            raise LabError(tr("{node}: {message}", node=client_label(end.client), message=_printed(program, recording)))
        advice = tr("A program must keep committing until the recording ends: correct it, and start again.")
        raise LabError(f"{exit_sentence(end)} {advice}")


def _printed(program: ProgramClient, recording: Recording) -> str:
    """Describe the output of a program that has ended with too few commits."""
    count, end = len(recording.commits.get(program.name, ())), recording.program_ends.get(program.name)
    advice = [program.keys_advice()] if not count and end and end.log_lines else []
    return " ".join([tr("commits printed: {count}.", count=count), *(log_sentences(end) if end else ()), *advice])


def _observe_programs(session: Session) -> None:
    """Wait until each program's pace is known, and record it for the chart."""
    paces: dict[str, ClientInfo] = {}

    def is_known(name: str) -> bool:
        recording = session.recording
        baseline = baseline_of(recording, name, recording.end - MARK_DELAY_SECONDS)
        paces[name] = replace(with_pace(recording.client_named(name), baseline), at=recording.end)
        # A pause that has not recurred yet may be the first between two batches.
        slowest = replace(paces[name], usual_pause=baseline.longest_silence(baseline.times))
        return baseline.seconds > seconds_for_rate(slowest) + MARK_DELAY_SECONDS

    def are_known() -> bool:
        _check_programs(session)
        return all(is_known(program.name) for program in session.programs)

    with suppress(WaitTimeoutError):  # the rates of so slow a program are unknown, and its outage is still measured
        wait_until(are_known, goal="the programs' pace", timeout=LONGEST_BASELINE_SECONDS, every=0.5)
    with closing(RecordingWriter(session.path)) as writer:
        for pace in paces.values():
            writer.write(pace)
