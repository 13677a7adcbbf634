"""Maintains the marks for incidents and manual operations on a recording's time axis, with their predictions.

A mark is written at once, and again when its action has completed, when its prediction is ready, and when it ends.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile
from typing import Any

from labhelpers.common.i18n import LANGUAGES, Language, speaking, tr
from labhelpers.incidents.catalogue import BY_HAND, CATALOGUE, DISTANCE
from labhelpers.incidents.journal import LINK_FAULTS, Incident
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import SimQuery, healthy, predict
from labhelpers.lab.cluster import Cluster
from labhelpers.recording.analysis.manual_freezes import manual_mark
from labhelpers.recording.analysis.timeline import last_holder
from labhelpers.recording.records import EtcdSample, Mark, MemberSample
from labhelpers.recording.storage import Recording

ROLE_SECONDS = 5.0
"""An older sample does not tell a node's role."""


class Marks:
    """The marks of one recording. Thread-safe.

    Args:
        read: Returns the recording as written so far.
        write: Appends a mark to the recording.
        query_for: Returns the simulation query, if any, for a mark that is not in the incident journal. It receives the
            mark and the leader before it.
    """

    def __init__(
        self,
        read: Callable[[], Recording],
        write: Callable[[Mark], None],
        query_for: Callable[[Mark, str | None], SimQuery | None],
    ) -> None:
        self._read = read
        self._write = write
        self._query_for = query_for
        self._lock = threading.RLock()
        self._marks: dict[str, Mark] = {}
        self._prediction_threads: list[threading.Thread] = []
        self.questions: dict[str, SimQuery] = {}
        """The simulation query of each mark, by the mark's id."""

    def add(self, kind: str, nodes: tuple[str, ...]) -> Mark:
        """Mark a manual operation at the current time.

        Args:
            kind: The operation, such as ``switchover``.

        Returns:
            The new mark, still without its prediction.
        """
        identity = f"{kind}-{len(self._marks) + 1}"
        return self._put_own(Mark(time.monotonic(), identity, kind, nodes, *labels_of(kind, " ".join(nodes))))

    def began(self, entry: Incident) -> None:
        """Mark an incident. The mark moves to the time of the fault once the action has completed."""
        with self._lock:
            if entry.kind == BY_HAND:  # LXC gives the exact time, and the nodes together are one incident
                self.by_hand()
                return
            if entry.id not in self._marks:
                self._put(_mark_of(entry, self._read()), entry.question)
            if entry.acted_monotonic is not None and self._marks[entry.id].ordered_at is None:
                self.change(entry.id, at=entry.acted_monotonic, ordered_at=entry.since_monotonic)

    def ended(self, identity: str) -> None:
        """End the mark of an incident that has left the journal.

        Args:
            identity: The id of the journal entry. For an unknown id, the mark of manual freezes is updated instead.
        """
        if identity in self._marks:
            self.change(identity, until=time.monotonic())
        else:
            self.by_hand()

    def by_hand(self) -> Mark | None:
        """Create or update the mark of the latest manual freeze, including its end.

        Returns:
            The mark; None if no node was frozen manually.
        """
        with self._lock:
            mark = manual_mark(self._read())
            if mark is None:
                return None
            previous = self._marks.get(mark.id)
            if previous is None or previous.nodes != mark.nodes:
                self._put_own(mark)
            elif previous.until is None and mark.until is not None:
                self.change(mark.id, until=mark.until)
            return self._marks[mark.id]

    def change(self, identity: str, **values: Any) -> None:
        """Write a mark again with changed fields.

        Args:
            **values: The new values, by field of ``Mark``.
        """
        with self._lock:
            self._put(replace(self._marks[identity], **values), None)

    def wait_for_predictions(self) -> None:
        """Block until all pending predictions have been computed."""
        for thread in self._prediction_threads:
            thread.join()

    def _put_own(self, mark: Mark) -> Mark:
        key = last_holder(self._read().keys, mark.at)
        mark = replace(mark, roles=_roles(mark, self._read()))
        self._put(mark, self._query_for(mark, key.holder if key else None))
        return mark

    def _put(self, mark: Mark, question: SimQuery | None) -> None:
        """Write the mark, replacing any with the same id, and start its prediction in the background."""
        with self._lock:
            self._marks[mark.id] = mark
            self._write(mark)
            if question is not None:
                self.questions[mark.id] = question
                thread = threading.Thread(target=self._predict, args=(mark.id, question), daemon=True)
                thread.start()
                self._prediction_threads.append(thread)

    def _predict(self, identity: str, question: SimQuery) -> None:
        prediction = predict(question)
        with self._lock:
            client = self._read().main_client
            is_cut_off = client is not None and client.site in prediction.cut_off_sites
            if prediction.has_interval and not is_cut_off and self.questions[identity] == question:
                self.change(
                    identity,
                    low_seconds=prediction.low_seconds,
                    high_seconds=prediction.high_seconds,
                    measure=prediction.measure,
                    unmodelled=prediction.unmodelled,
                )


def _mark_of(entry: Incident, recording: Recording) -> Mark:
    """Build the mark of an entry in the journal. A distance that is older than the recording is no fault."""
    mark = Mark(entry.since_monotonic, entry.id, entry.kind, entry.nodes, *labels_of(entry.kind, entry))
    return replace(
        mark,
        is_incident=entry.kind != DISTANCE or mark.at >= recording.begin,
        roles=_roles(mark, recording, entry.before),
        strength=entry.strength,
        is_of_links=entry.kind in LINK_FAULTS,
    )


def _roles(mark: Mark, recording: Recording, cluster: Cluster | None = None) -> tuple[str | None, ...]:
    """Return the roles of a mark's nodes before it: from the cluster, which a replica learns late, or the samples."""
    roles: dict[str, str] = {}
    for member in cluster.members if cluster else ():
        roles[member.node] = _role(is_leader=member.is_leader, is_synchronous=member.is_synchronous)
    samples = (record for record in reversed(recording.records) if isinstance(record, MemberSample | EtcdSample))
    for sample in takewhile(lambda sample: sample.at > mark.at - ROLE_SECONDS, samples):
        if sample.at > mark.at:
            continue
        if isinstance(sample, EtcdSample) and sample.is_leader is not None:
            roles.setdefault(sample.node, "etcd leader" if sample.is_leader else "etcd follower")
        elif isinstance(sample, MemberSample) and sample.role is not None:
            role = _role(is_leader=sample.role != "replica", is_synchronous=bool(sample.sync_standby))
            roles.setdefault(sample.member, role)
    return tuple(map(roles.get, mark.nodes))


def _role(*, is_leader: bool, is_synchronous: bool) -> str:
    return "leader" if is_leader else "synchronous standby" if is_synchronous else "replica"


def question_by_hand(before: LabState, mark: Mark, leader: str | None) -> SimQuery | None:
    """Build the simulation query for an incident that was caused manually.

    The cluster's state just before such an incident is unknown. The state at the start of the recording is assumed or,
    if the leader has changed since, a healthy cluster.

    Args:
        before: The lab's state when the recording began.
        leader: The holder of the leader key just before the incident, if known.

    Returns:
        The query; None for a kind that is not in the catalogue, a partition into groups, or a mark without nodes.
    """
    spec, topology = CATALOGUE.get(mark.what), before.topology
    if spec is None or spec.target == "groups" or not mark.nodes:  # the sides of such a partition are unknown
        return None
    if leader in topology.postgres and leader != before.leader:
        members = sorted(topology.postgres, key=lambda node: node != leader)
        before = replace(before, cluster=healthy(members, topology.etcd, before.settings).cluster)
    return spec.question(before, mark.nodes)


def labels_of(kind: str, where: str | Incident) -> tuple[str, str]:
    """Build the label of a mark from its nodes, or its incident's nodes and strength, and its title.

    Returns:
        The English and the French label. Both are empty for an unknown kind, and for a freeze, for which the figure has
        the shorter label "pg-1 frozen".
    """
    spec = CATALOGUE.get(kind)
    if spec is None or spec.freezes:
        return "", ""

    def label(language: Language) -> str:
        with speaking(language):
            return tr("{nodes}: {title}", nodes=where if isinstance(where, str) else where.summary, title=spec.title)

    english, french = map(label, LANGUAGES)
    return english, french
