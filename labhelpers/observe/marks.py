"""The marks on a recording's time axis, each with its prediction.

A mark is written at once, and again whenever more is known: the end of its act, its prediction, its own end.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from labhelpers.incidents.journal import Incident
from labhelpers.observe.incident_follower import labels_of
from labhelpers.observe.records import Mark
from labhelpers.prediction import Question, foresee


class Marks:
    """Those of one recording, to which ``write`` appends. Any thread may call."""

    def __init__(self, write: Callable[[Mark], None]) -> None:
        self._write = write
        self._lock = threading.RLock()
        self._marks: dict[str, Mark] = {}
        self._predicting: list[threading.Thread] = []
        self.questions: dict[str, Question] = {}
        """By the mark's id."""

    def __len__(self) -> int:
        return len(self._marks)

    def __contains__(self, identity: str) -> bool:
        return identity in self._marks

    def put(self, mark: Mark, question: Question | None) -> Mark:
        """Write the mark, in place of one with its id. Nobody waits for its prediction."""
        with self._lock:
            self._marks[mark.id] = mark
            self._write(mark)
            if question is not None:
                self.questions[mark.id] = question
                predicting = threading.Thread(target=self._predict, args=(mark.id, question), daemon=True)
                predicting.start()
                self._predicting.append(predicting)
        return mark

    def follow(self, entry: Incident) -> Mark:
        """The mark for an entry of the journal. It moves to the time of the fault once the act is done."""
        with self._lock:
            if entry.id not in self._marks:
                labels = labels_of(entry.kind, entry.where, "", "")
                self.put(Mark(entry.since_monotonic, entry.id, entry.kind, entry.nodes, *labels), entry.question)
            if entry.acted_monotonic is not None and self._marks[entry.id].ordered_at is None:
                self.change(entry.id, at=entry.acted_monotonic, ordered_at=entry.since_monotonic)
            return self._marks[entry.id]

    def end(self, identity: str | None, at: float | None) -> None:
        """That mark is over, by default the latest and now (monotonic seconds)."""
        with self._lock:
            lasting = [key for key, mark in self._marks.items() if mark.until is None and identity in (None, key)]
            if lasting:
                self.change(lasting[-1], until=time.monotonic() if at is None else at)

    def change(self, identity: str, **values: Any) -> None:
        """Write the mark again, with these values."""
        with self._lock:
            self.put(replace(self._marks[identity], **values), None)

    def wait_for_predictions(self) -> None:
        """Until each mark has its own."""
        for predicting in self._predicting:
            predicting.join()

    def _predict(self, identity: str, question: Question) -> None:
        told = foresee(question)
        with self._lock:
            if told.has_interval and self.questions[identity] == question:
                self.change(
                    identity, low_seconds=told.low_seconds, high_seconds=told.high_seconds,
                    leaders=tuple(sorted(told.leaders)), simulated=told.simulated,
                )  # fmt: skip
