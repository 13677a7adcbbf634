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
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers import incidents
from labhelpers.common.activity import activity
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import LazyText, tr
from labhelpers.common.waiting import wait_until
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.prediction import predictor
from labhelpers.recording import charts
from labhelpers.recording.analysis.audit import lost_commits
from labhelpers.recording.analysis.timeline import Timeline
from labhelpers.recording.analysis.wording import Outage
from labhelpers.recording.archive import PastSession, load_session
from labhelpers.recording.collectors.program import Program
from labhelpers.recording.collectors.workload_launcher import RATE, ClientSpec
from labhelpers.recording.comparison import compare, writers
from labhelpers.recording.explanation import explain
from labhelpers.recording.impact import Cost, await_commit
from labhelpers.recording.parameters import DEFAULT_TTL_SECONDS, ordinary_client, set_lease
from labhelpers.recording.records import ORDINARY_CLIENT, Mark
from labhelpers.recording.session import Session, latest_session
from labhelpers.recording.storage import NoRecordingError, latest_file
from labhelpers.recording.tables import results
from labhelpers.recording.waits import wait_for_writes
from labhelpers.recording.warm_up import warm_up
from labhelpers.simulation.model import Fault, FaultKind

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

PINNED_CLIENT_RATE = 100.0
"""Commits a second, so that several fall into the 0.15 s (measured) after a thaw when two nodes accept writes."""
FREEZE_TIMEOUT_SECONDS = 10.0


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
    *,
    site: str | None = None,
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
        others: Further clients: built-in ones, or programs of your own. Each may have a ``site``.
        site: The site of the client that is always started. It then has that site's distances, losses and partitions,
            and dies with it. By default it is near all nodes.

    Returns:
        The running recording. Call its ``stop`` method, or use it as a context manager.

    Raises:
        BusyError: Another process is recording this lab.
        UnknownNodeError: A client names a node that does not exist.
        UsageError: A client names a site that does not exist.
        WaitTimeoutError: A client has not made ten commits after 60 seconds. The message quotes its last error.
        LabError: A program has exited or prints other keys than UUIDs, or its query ``stored`` fails or lacks a key.
            Or a client's site has no power.
    """
    specs = [replace(_ordinary, name=ORDINARY_CLIENT, site=site)]
    specs += [ClientSpec(pinned_to=pinned_to, rate=PINNED_CLIENT_RATE)] if pinned_to else []
    specs += [ClientSpec(pinned_to=node, rate=RATE) for node in waiting_at]
    if earlier_session := latest_session(lab.name):  # of a cell that failed or was interrupted
        earlier_session.stop()
    session = Session(lab, name, [*specs, *others]).start()
    try:
        charts.show(session)
        warm_up(session, waiting_at)
    except BaseException:
        session.programs.clear()  # their audit would repeat the error
        session.stop()
        raise
    return session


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
        The seconds without a commit, in all pauses together, and the number of lost commits.

    Raises:
        WaitTimeoutError: The client did not commit within 90 seconds.
    """
    if not session.stopped:
        node = await_commit(session).node
        session.stop()
        session.account(leader=node)
    recording, client = session.recording, session.recording.main_client
    pauses = Timeline(recording).writes[client.client].known_pauses if client else None
    downtime = None if pauses is None else sum(pause.seconds for pause in pauses)
    cost = Cost(downtime, lost_commits(session.accounts))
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
