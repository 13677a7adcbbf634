"""Recordings for the chapters: start one whose clients already write, mark a fault made by hand, wait until the clients
write again, compare several.

>>> rec = experiment.start(lab, "07-freeze", pinned_to="pg-1")    # returns once its clients write
>>> experiment.mark_by_hand(rec)            # after a cell froze nodes by a plain lxc-freeze, and again after the thaw
>>> experiment.wait_for_writes(rec)
>>> experiment.explain(rec)                 # what happened inside, in Patroni's own words
>>> experiment.compare(frozen, crashed)     # the truth table
"""

from __future__ import annotations

import textwrap
from collections.abc import Collection
from typing import TYPE_CHECKING

from labhelpers import incidents
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import decimal, tr
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.prediction import cache
from labhelpers.incidents.prediction.query import parts_of
from labhelpers.recording import charts
from labhelpers.recording.comparison import compare, writers
from labhelpers.recording.events import Mark
from labhelpers.recording.history import Recording
from labhelpers.recording.impact import Cost, await_commit, cost_of
from labhelpers.recording.lease_settings import DEFAULT_TTL_SECONDS, ordinary_client, set_lease
from labhelpers.recording.outage import Outage, measure_outage
from labhelpers.recording.session import Session
from labhelpers.recording.workload_process import RATE, ClientSpec
from labhelpers.simulation.model import Fault, Kind

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

FIRST_COMMITS = 10
TOLD_CHARACTERS = 90
FIRST_WITHIN_SECONDS = 60.0
BLINK_RATE = 100.0
"""Commits a second, so that several fall into the short time after a thaw when two nodes accept writes (measured: about
0.15 s)."""
SEEN_WITHIN_SECONDS = 10.0
WRITES_WITHIN_SECONDS = 90.0
UNDISTURBED_SECONDS = 20.0
"""A client that could still write so long after the fault was not disturbed by it (loop_wait plus a margin)."""


_ordinary = ordinary_client()
"""The ordinary client of the next recordings, which can write to any node."""


def adjust(lab: Lab, ttl: int = DEFAULT_TTL_SECONDS, pace: float = RATE) -> None:
    """Apply a batch's parameters: the length of the leader's lease in seconds, and the ordinary client's commits a
    second.

    Without arguments, the defaults apply. Raises :class:`UsageError`.
    """
    global _ordinary
    _ordinary = ordinary_client(pace)
    if set_lease(lab, ttl):
        print(tr("The leader's lease now lasts {ttl} s.", ttl=ttl))


def start(
    lab: Lab,
    name: str,
    pinned_to: str | None = None,
    waiting_at: Collection[str] = (),
    others: Collection[ClientSpec] = (),
) -> Session:
    """Start a recording, show its chart, and wait until its clients commit.

    One client is always started. It connects through libpq to whichever node accepts writes. Inject an incident only
    after this function returns, because a client that has never committed cannot measure an outage.

    Args:
        lab: The lab to record. A lab has one recording at a time.
        name: The name of the recording in tables and in its file name.
        pinned_to: A node for an additional client that keeps its connection to that node and has no timeout.
        waiting_at: Replicas at each of which an additional client retries until the replica is promoted.
        others: Further clients.

    Returns:
        The running recording. Call its ``stop`` method, or use it as a context manager.

    Raises:
        BusyError: Another recording of this lab is running.
        UnknownNodeError: A client names a node that does not exist.
        WaitTimeoutError: A client has not made its first commits after 60 seconds.
    """
    specs = [_ordinary] + ([ClientSpec(pinned_to=pinned_to, rate=BLINK_RATE)] if pinned_to else [])
    specs += [ClientSpec(pinned_to=node, rate=RATE) for node in waiting_at]
    specs += others
    session = Session(lab, name, specs).start()
    charts.show(session)

    def writing() -> bool:
        session.check()
        return all(
            sum(attempt.outcome == "acknowledged" for attempt in session.recording.attempts_of(client.name))
            >= FIRST_COMMITS
            for client in session.clients
            if client.pinned_to not in waiting_at
        )

    try:
        wait_until(writing, what=tr("commits of every client"), timeout=FIRST_WITHIN_SECONDS)
    except BaseException:
        session.stop()
        raise
    return session


def mark_by_hand(session: Session, timeout: float = SEEN_WITHIN_SECONDS) -> Mark:
    """Mark a plain ``lxc-freeze`` at the moment when LXC showed it and, after the thaw, its end.

    Raises :class:`LabError` after ``timeout`` seconds.
    """

    def seen() -> Mark | None:
        session.check()
        return session.marks.by_hand()

    try:
        return wait_until(seen, what=tr("a frozen node"), timeout=timeout)
    except WaitTimeoutError as error:
        raise LabError(
            tr("No node has frozen since the recording began. Run the cell that freezes one, then this one.")
        ) from error


def wait_for_writes(session: Session, timeout: float = WRITES_WITHIN_SECONDS) -> Outage | None:
    """Wait until the ordinary client writes again or has shown that it never stopped; returns the outage.

    A client that waited at the new leader must have written too. Raises ``WaitTimeoutError`` after ``timeout`` seconds.
    """

    def over() -> Outage | None:
        session.check()
        outage = measure_outage(session.recording)
        if outage is None or not outage.is_over or not _all_write_on(outage.new_leader, session.recording):
            return None
        begun = outage.interrupted or outage.key_taken_at is not None
        return outage if begun or outage.observed_until - outage.fault_at > UNDISTURBED_SECONDS else None

    wait_until(over, what=tr("a commit after the fault"), timeout=timeout, every=0.5)
    return session.outage()


def _all_write_on(node: str | None, recording: Recording) -> bool:
    """Whether each client that stays with that node has written; a leader is listed before its promotion is done."""
    wrote = {attempt.client for attempt in recording.attempts if attempt.outcome == "acknowledged"}
    return all(client.client in wrote for client in recording.clients if client.pinned_to and client.pinned_to == node)


def predict(lab: Lab, work: Kind, *nodes: str) -> None:
    """Print what the simulation expects of planned work on the cluster as it is now.

    >>> experiment.predict(lab, "switchover", "pg-2")

    Raises :class:`UsageError` for unknown work or an unknown node.
    """
    fault = Fault(work, tuple(lab.topology.expand(nodes)))
    told = cache.predict(incidents.engine(lab).lab_state().as_predicted_from().ask(fault))
    print(tr("A prediction, not a measurement: {told}", told=told.short()))


def finish(session: Session) -> Cost:
    """End the recording of planned work once its client writes, and print what the work has cost.

    The commits are counted on the node that the client writes to, which may belong to another cluster by now. Raises
    ``WaitTimeoutError``.
    """
    if not session.stopped:
        node = await_commit(session).node
        session.stop()
        session.account(leader=node)
    cost = cost_of(session, min(session.recording.client_ends.values()))
    print(cost)
    return cost


def recall(lab: Lab, name: str) -> None:
    """Show the latest recording of that name again, or say that this lab has none."""
    files = sorted(path for path in lab.paths.recordings.glob("*.jsonl") if path.name.startswith(f"{name}-"))
    if not files:
        print(tr("This lab has no recording {name!r}. You can go on without it.", name=name))
        return
    recording = Recording.load(files[-1])
    outage = measure_outage(recording)
    charts.show_frozen(charts.incident_figure(recording, outage), outage.sentence() if outage else name)


def explain(session: Session) -> None:
    """Print what Patroni logs in a typical simulated run of the recording's incident, with the places in its source.

    Each line is printed once, in however many rounds its member repeats it. Raises :class:`LabError` if nothing was
    predicted.
    """
    from labhelpers.simulation import simulate

    question = session.question()
    prediction = cache.predict(question)
    if question is None or not prediction.runs:
        raise LabError(tr("This recording has no incident that was simulated. Run the cell with the fault first."))
    first_said: dict[str, float] = {}
    for line in simulate(*parts_of(question.text), prediction.seed).decisions:
        said = textwrap.shorten(question.with_names(line.text), TOLD_CHARACTERS, placeholder=" …")
        first_said.setdefault(f"{question.with_names(line.member)}  {line.source:10}  {said}", line.at)
    print(tr("A simulated run, not the lab's own log. Repeated lines are left out."))
    for said, at in first_said.items():
        print(f"{decimal(at):>5} s  {said}")


__all__ = [
    "ClientSpec",
    "Outage",
    "Session",
    "adjust",
    "compare",
    "explain",
    "finish",
    "mark_by_hand",
    "predict",
    "recall",
    "start",
    "wait_for_writes",
    "writers",
]
