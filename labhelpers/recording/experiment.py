"""The steps of an experiment in a notebook: start a recording, wait for writes, explain and compare results.

rec = experiment.start(lab, "07-freeze", pinned_to="pg-1")  # returns once its clients write
experiment.mark_by_hand(rec)         # after a plain lxc-freeze, and again after the thaw
experiment.wait_for_writes(rec)
experiment.explain(rec)              # Patroni's log in a simulated run
experiment.compare(frozen, crashed)  # a table of several recordings, to read
experiment.results(frozen, crashed)  # the same as numbers
"""

from __future__ import annotations

import os
import sys
import textwrap
from collections.abc import Callable, Collection, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from markupsafe import Markup

from labhelpers import incidents
from labhelpers.common.activity import activity
from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, decimal, tr
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.prediction import predictor
from labhelpers.incidents.prediction.query import parts_of
from labhelpers.recording import charts
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.pauses import LONGEST_BASELINE_SECONDS, baseline_of, with_pace
from labhelpers.recording.analysis.recovery import seconds_for_rate
from labhelpers.recording.analysis.times import MARK_DELAY_SECONDS
from labhelpers.recording.analysis.wording import Outage, exit_sentence, log_sentences
from labhelpers.recording.archive import PastSession, load_session
from labhelpers.recording.collectors.program import Program, ProgramClient
from labhelpers.recording.collectors.workload_launcher import RATE, ClientSpec
from labhelpers.recording.comparison import compare, writers
from labhelpers.recording.impact import Cost, await_commit, cost_of
from labhelpers.recording.parameters import DEFAULT_TTL_SECONDS, ordinary_client, set_lease
from labhelpers.recording.records import FIRST_COMMITS, ClientInfo, Mark, client_label
from labhelpers.recording.session import Session, latest_session
from labhelpers.recording.storage import NoRecordingError, Recording, RecordingWriter, latest_file
from labhelpers.recording.tables import results
from labhelpers.simulation.model import Fault, FaultKind
from labhelpers.simulation.patroni_versions import patroni_version

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LOG_LINE_CHARACTERS = 110
FIRST_COMMITS_TIMEOUT_SECONDS = 60.0
PINNED_CLIENT_RATE = 100.0
"""Commits a second, so that several fall into the 0.15 s (measured) after a thaw when two nodes accept writes."""
FREEZE_TIMEOUT_SECONDS = 10.0
WRITES_TIMEOUT_SECONDS = 90.0
UNDISTURBED_SECONDS = 20.0
"""A client that still writes this long after the fault was not disturbed by it (``loop_wait`` plus a margin)."""
RECOVERY_SECONDS = 20.0
"""A program that has resumed gets this long to recover."""


_ordinary = ordinary_client()
"""The ordinary client of the next recordings, which can write to any node."""


@activity(LazyText("Setting the length of the leader's lease"))
def adjust(lab: Lab, ttl: int | None = None, pace: float = RATE, *, reset: bool = False) -> None:
    """Set the length of the leader's lease and the built-in client's rate. Without arguments, restore the defaults.

    ``loop_wait`` and ``retry_timeout`` stay as they are if ``loop_wait + 2 × retry_timeout ≤ ttl``, as Patroni
    requires. Otherwise each is limited to a third of ``ttl``. Every change is printed.

    Args:
        lab: The lab whose dynamic configuration is changed.
        ttl: The length of the leader's lease, in seconds. None restores Patroni's defaults of all three settings.
        pace: The built-in client's commits a second in later recordings.
        reset: Whether ``loop_wait`` and ``retry_timeout`` start from their defaults, whatever they are now.

    Raises:
        UsageError: ``ttl`` or ``pace`` is out of range.
    """
    global _ordinary
    _ordinary = ordinary_client(pace)
    if changes := set_lease(lab, DEFAULT_TTL_SECONDS if ttl is None else ttl, reset=reset or ttl is None):
        listed = ", ".join(f"{name} {old} → {new} s" for name, (old, new) in changes.items())
        print(tr("Changed in the dynamic configuration: {listed}.", listed=listed))


def start(
    lab: Lab,
    name: str,
    pinned_to: str | None = None,
    waiting_at: Collection[str] = (),
    others: Collection[ClientSpec | Program] = (),
) -> Session:
    """Start a recording, show its chart, and wait until its clients commit.

    One client is always started. It connects through libpq to whichever node accepts writes. Inject an incident only
    after this function returns, because a client that has never committed cannot measure an outage. A program is then
    observed for about seven seconds, or until it has made several batches, to learn its pace.

    Args:
        lab: The lab to record. A lab has one recording at a time: an earlier one of this process is stopped.
        name: The name of the recording in tables and in its file name.
        pinned_to: A node for an additional client that keeps its connection to that node and has no timeout.
        waiting_at: Replicas at each of which an additional client retries until the replica is promoted.
        others: Further clients: built-in ones, or programs of your own.

    Returns:
        The running recording. Call its ``stop`` method, or use it as a context manager.

    Raises:
        BusyError: Another process is recording this lab.
        UnknownNodeError: A client names a node that does not exist.
        WaitTimeoutError: A client has not made ten commits after 60 seconds. The message quotes its last error.
        LabError: A program has exited or prints other keys than UUIDs, or its query ``stored`` fails or lacks a key.
    """
    specs = [_ordinary] + ([ClientSpec(pinned_to=pinned_to, rate=PINNED_CLIENT_RATE)] if pinned_to else [])
    specs += [ClientSpec(pinned_to=node, rate=RATE) for node in waiting_at]
    if earlier_session := latest_session(lab.name):  # of a cell that failed or was interrupted
        earlier_session.stop()
    session = Session(lab, name, [*specs, *others]).start()
    try:
        charts.show(session)
        _wait_for_first_commits(session, waiting_at)
        for program in session.programs:
            program.check_keys(list(session.recording.commits[program.name]))
        _observe_programs(session)
    except BaseException:
        session.programs.clear()  # their audit would repeat the error
        session.stop()
        raise
    return session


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


@activity(LazyText("Looking for the freeze in the recording"))
def mark_by_hand(session: Session, timeout: float = FREEZE_TIMEOUT_SECONDS) -> Mark:
    """Mark a plain ``lxc-freeze`` at the time when LXC reported it or, after the thaw, mark its end.

    A freeze from the panel is accepted instead. It has its mark already.

    Args:
        session: The running recording.
        timeout: Seconds to wait for a frozen node.

    Returns:
        The mark of the latest manual freeze or, if there was none, of the latest freeze from the panel.

    Raises:
        LabError: No node was frozen in time.
    """

    def frozen_mark() -> Mark | None:
        session.check()
        freezes = (mark for mark in reversed(session.recording.marks) if _is_freeze(mark))
        return session.marks.by_hand() or next(freezes, None)

    try:
        return wait_until(frozen_mark, goal=tr("a frozen node"), timeout=timeout)
    except WaitTimeoutError as error:
        raise LabError(tr("No node has frozen since the recording began. Freeze one, then try again.")) from error


def _is_freeze(mark: Mark) -> bool:
    return mark.what in CATALOGUE and CATALOGUE[mark.what].freezes


def wait_for_writes(
    session: Session, timeout: float = WRITES_TIMEOUT_SECONDS, *, client: str | Collection[str] | None = None
) -> Outage | None:
    """Wait until a client commits again, or has kept committing for 20 seconds after the fault.

    If an outage is predicted, a client that keeps committing is watched for as long as the prediction reaches. A client
    that is pinned to the new leader must have committed too.

    A program that has resumed is then observed until it has recovered, which takes at least 8 seconds, or for 20
    seconds; longer if it commits in batches. One that hangs, exits or does not recover is a result, and no error: this
    function prints what happened, and returns. With a program, it also waits for the built-in client.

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
        if name in programs and (not outage.is_over or outage.recovered is False or not outage.was_observed):
            print(outage.sentence())
    return max(outages.values(), key=lambda outage: (not outage.is_over, outage.bounds[0]), default=None)


def _is_judged(recording: Recording, client: str | None) -> bool:
    """Return whether observing a program for longer would tell no more about its recovery."""
    outage = measure_outage(recording, client=client)
    if outage is None or outage.recovery.rate_before is None or outage.recovered:
        return True
    if not outage.is_over or outage.fault_until is not None or outage.program_end is not None:
        return True
    watched_seconds = outage.observed_until - (outage.first_commit_at or outage.fault_at)
    return outage.recovered is False and watched_seconds > RECOVERY_SECONDS


def _is_settled(recording: Recording, client: str | None) -> bool:
    """Return whether the latest fault has had its effect on a client, and the client has resumed or exited."""
    outage = measure_outage(recording, client=client)
    if outage is None or outage.exit_status is not None or outage.is_pattern_slow:
        return outage is not None
    if not outage.is_over or not _all_write_on(outage.new_leader, recording):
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
    return watched_seconds > (earliest if outage.interrupted else max(UNDISTURBED_SECONDS, latest))


def _all_write_on(node: str | None, recording: Recording) -> bool:
    """Return whether all clients pinned to the node have committed. A leader is listed before its promotion ends."""
    return not node or all(info.client in recording.commits for info in recording.clients if info.pinned_to == node)


def predict(lab: Lab, work: FaultKind, *nodes: str) -> None:
    """Print the simulator's prediction for a planned operation on the cluster in its current state.

        experiment.predict(lab, "switchover", "pg-2")

    Args:
        lab: The lab whose current state is simulated.
        work: The kind of operation, such as ``switchover``.
        *nodes: The nodes that the operation concerns.

    Raises:
        UsageError: The operation or a node is unknown.
    """
    fault = Fault(work, tuple(lab.topology.expand(nodes)))
    prediction = predictor.predict(incidents.engine(lab).lab_state().as_predicted_from().ask(fault))
    print(tr("The simulator's prediction, not a measurement: {prediction}", prediction=prediction.short()))


def finish(session: Session) -> Cost:
    """Stop the recording of a planned operation once its client commits, and print the operation's cost.

    The commits are counted on the node that the client writes to, which may belong to another cluster by now.

    Args:
        session: The recording. If it has already stopped, only its cost is printed.

    Returns:
        The seconds without a commit and the number of lost commits.

    Raises:
        WaitTimeoutError: The client did not commit within 90 seconds.
    """
    if not session.stopped:
        node = await_commit(session).node
        session.stop()
        session.account(leader=node)
    cost = cost_of(session, min(session.recording.client_ends.values()))
    print(cost)
    return cost


def recall(lab: Lab, *names: str) -> PastSession | None:
    """Read an earlier recording, preferably one in which commits were lost.

    Args:
        lab: The lab that was recorded.
        *names: Names passed to ``start``. Only the latest recording of each is considered.

    Returns:
        The first of these recordings that lost commits, or else the first whose commits were counted, or else the
        first; None if there is none.

    Raises:
        LabError: A later release has written one of them.
    """
    sessions = []
    for name in names:
        if path := latest_file(lab.paths.recordings, name):
            try:
                sessions.append(load_session(path, name))
            except NoRecordingError as error:  # as after a power cut of the host
                print(error, file=sys.stderr)
    return max(sessions, key=lambda session: (session.has_lost_commits, bool(session.accounts)), default=None)


def load(path: str | os.PathLike[str]) -> PastSession:
    """Read a recording, or a copy of it, for ``results``, ``compare`` and the charts. It needs no lab.

    Args:
        path: The recording's ``.jsonl`` file. The lost commits come from the ``.audit.json`` file of the same name.

    Returns:
        The recording. Without that second file, or if its process was killed, its lost commits are unknown.

    Raises:
        LabError: The file cannot be read, is not a recording, or was written by a later release.
    """
    return load_session(Path(os.path.expanduser(path)))  # noqa: PTH111 - pathlib raises for an unknown user


@activity(LazyText("Simulating the incident"))
def explain(session: Session) -> None:
    """Print Patroni's log of a typical simulated run of the recording's incident, with source locations.

    Each line is printed once, even if its member repeats it in many cycles of the HA loop. If the installed Patroni
    cannot be simulated, only that is printed. In a notebook, the log is folded.

    Args:
        session: The recording whose latest incident is simulated.

    Raises:
        LabError: The recording has no incident with a simulated prediction.
    """
    question = session.question()
    prediction = predictor.predict(question)
    if prediction.refusal:
        print(prediction.short())
        return
    from labhelpers.simulation import simulate

    if question is None or not prediction.runs:
        raise LabError(tr("This recording has no incident that was simulated. Inject the incident first."))
    first_logged_at: dict[str, float] = {}
    for line in simulate(*parts_of(question.text), prediction.seed).decisions:
        text = textwrap.shorten(question.with_names(line.text), LOG_LINE_CHARACTERS, placeholder=" …")
        first_logged_at.setdefault(f"{question.with_names(line.member)}  {line.source:10}  {text}", line.at)
    lines = [
        tr(
            "A simulated run of Patroni {version}, not the lab's own log. Repeated lines are left out.",
            version=patroni_version(),
        ),
        tr("Columns: time since the incident, member, line of Patroni's source code, message."),
        *(f"{decimal(at):>5} s  {text}" for text, at in first_logged_at.items()),
    ]
    _show_folded(tr("Show Patroni's log of a simulated run"), "\n".join(lines))


def _show_folded(summary: str, text: str) -> None:
    """Display a text folded behind a summary. In a batch or outside IPython, print it."""
    from IPython.core.getipython import get_ipython
    from IPython.display import display

    if in_batch() or get_ipython() is None:
        print(text)
        return
    html = Markup(
        '<details><summary style="cursor:pointer">{}</summary>'
        '<pre style="margin:0.5em 0;white-space:pre-wrap">{}</pre></details>'
    ).format(summary, text)
    display({"text/html": html, "text/plain": text}, raw=True)


__all__ = [
    "ClientSpec",
    "Outage",
    "PastSession",
    "Program",
    "Session",
    "adjust",
    "compare",
    "explain",
    "finish",
    "load",
    "mark_by_hand",
    "predict",
    "recall",
    "results",
    "start",
    "wait_for_writes",
    "writers",
]
