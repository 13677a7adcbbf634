"""The marks on a recording's time axis, each with its prediction.

A mark is written at once, and again whenever more is known: the end of its act, its prediction, its own end.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from labhelpers.common.i18n import LANGUAGES, LazyText
from labhelpers.incidents.catalogue import BY_HAND, CATALOGUE
from labhelpers.incidents.journal import Incident
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import SimQuery, healthy, predict
from labhelpers.recording.events import Mark
from labhelpers.recording.history import Recording
from labhelpers.recording.manual_freezes import manual_mark
from labhelpers.recording.outage import last_holder


class Marks:
    """Those of one recording, which ``read`` gives and to which ``write`` appends. Any thread may call.

    ``ask``: the question for a mark that is not in the incidents' journal, given who led before it.
    """

    def __init__(
        self,
        read: Callable[[], Recording],
        write: Callable[[Mark], None],
        ask: Callable[[Mark, str | None], SimQuery | None],
    ) -> None:
        self._read, self._write, self._ask = read, write, ask
        self._lock = threading.RLock()
        self._marks: dict[str, Mark] = {}
        self._predicting: list[threading.Thread] = []
        self.questions: dict[str, SimQuery] = {}
        """By the mark's id."""

    def add(self, what: str, nodes: tuple[str, ...]) -> Mark:
        """Mark what a person does now to these nodes, such as a switchover."""
        identity = f"{what}-{len(self._marks) + 1}"
        return self._put_own(Mark(time.monotonic(), identity, what, nodes, *labels_of(what, " ".join(nodes))))

    def began(self, entry: Incident) -> None:
        """Mark an entry of the journal. The mark moves to the time of the fault once the act is done."""
        with self._lock:
            if entry.kind == BY_HAND:  # LXC gives the exact time, and the nodes together are one incident
                self.by_hand()
                return
            if entry.id not in self._marks:
                labels = labels_of(entry.kind, entry.where)
                self._put(Mark(entry.since_monotonic, entry.id, entry.kind, entry.nodes, *labels), entry.question)
            if entry.acted_monotonic is not None and self._marks[entry.id].ordered_at is None:
                self.change(entry.id, at=entry.acted_monotonic, ordered_at=entry.since_monotonic)

    def ended(self, identity: str) -> None:
        """That entry has left the journal."""
        if identity in self._marks:
            self.change(identity, until=time.monotonic())
        else:
            self.by_hand()

    def by_hand(self) -> Mark | None:
        """Mark the latest nodes frozen manually, and their end; None if there are none."""
        with self._lock:
            found = manual_mark(self._read())
            if found is None:
                return None
            known = self._marks.get(found.id)
            if known is None or known.nodes != found.nodes:
                self._put_own(found)
            elif known.until is None and found.until is not None:
                self.change(found.id, until=found.until)
            return self._marks[found.id]

    def change(self, identity: str, **values: Any) -> None:
        """Write the mark again, with these values."""
        with self._lock:
            self._put(replace(self._marks[identity], **values), None)

    def wait_for_predictions(self) -> None:
        """Until each mark has its own."""
        for predicting in self._predicting:
            predicting.join()

    def _put_own(self, mark: Mark) -> Mark:
        key = last_holder(self._read().keys, mark.at)
        self._put(mark, self._ask(mark, key.holder if key else None))
        return mark

    def _put(self, mark: Mark, question: SimQuery | None) -> None:
        """Write the mark, in place of one with its id. Nobody waits for its prediction."""
        with self._lock:
            self._marks[mark.id] = mark
            self._write(mark)
            if question is not None:
                self.questions[mark.id] = question
                predicting = threading.Thread(target=self._predict, args=(mark.id, question), daemon=True)
                predicting.start()
                self._predicting.append(predicting)

    def _predict(self, identity: str, question: SimQuery) -> None:
        told = predict(question)
        with self._lock:
            if told.has_interval and self.questions[identity] == question:
                self.change(
                    identity, low_seconds=told.low_seconds, high_seconds=told.high_seconds,
                    leaders=tuple(sorted(told.leaders)), simulated=told.simulated,
                )  # fmt: skip


def question_by_hand(before: LabState, mark: Mark, leader: str | None) -> SimQuery | None:
    """The question for an incident that was made by hand. None for a kind that is not in the catalogue.

    Nobody looked at the cluster just before it. So it is taken as it was ``before``, when the recording began; or as
    healthy, if it has another ``leader`` by now.
    """
    declared, topology = CATALOGUE.get(mark.what), before.topology
    if declared is None or declared.target == "groups" or not mark.nodes:  # the sides of such a partition are unknown
        return None
    if leader in topology.postgres and leader != before.leader:
        members = sorted(topology.postgres, key=lambda node: node != leader)
        before = replace(before, cluster=healthy(members, topology.etcd, before.settings).cluster, active=())
    return declared.question(before, mark.nodes)


def labels_of(kind: str, where: str) -> tuple[str, str]:
    """The label on the time axis: the catalogue's title and the nodes, in English and in French.

    For a freeze, the figure's own label "pg-1 frozen" is used, which is shorter.
    """
    declared = CATALOGUE.get(kind)
    if declared is None or declared.freezes:
        return "", ""
    label = LazyText("{nodes}: {title}")
    english, french = (label.translate(of, nodes=where, title=declared.title.translate(of)) for of in LANGUAGES)
    return english, french
