"""Notices the beginning and end of incidents, whether they come from a button, a cell or a terminal.

The incidents' journal is a directory. Its modification time is checked, which is cheap, and it is read only after a
change.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.situation import Situation
from labhelpers.observe.records import Mark
from labhelpers.prediction import Question, healthy
from labhelpers.support.i18n import LANGUAGES, Message


class IncidentFollower:
    """``look`` calls ``began`` with each new entry of the journal and again when its act is done, and ``ended`` with
    the id of each removed entry.
    """

    def __init__(
        self,
        directory: Path,
        read: Callable[[], Iterable[Any]],
        began: Callable[[Any], None],
        ended: Callable[[str], None],
    ) -> None:
        self._directory = directory
        self._read = read
        self._began = began
        self._ended = ended
        self._changed_at: int | None = None
        self._changed_seen = 0.0
        self._running: dict[str, float | None] = {}
        """By id, when the act was done; None: not yet."""

    def look(self) -> None:
        try:
            changed_at: int | None = os.stat(self._directory).st_mtime_ns  # noqa: PTH116 - twenty times a second
        except OSError:
            changed_at = None
        now = time.monotonic()
        if changed_at == self._changed_at and now - self._changed_seen > 0.5:
            return  # looking again for a while catches a second change with the same time stamp
        if changed_at != self._changed_at:
            self._changed_at, self._changed_seen = changed_at, now
        entries = {str(entry.id): entry for entry in self._read()} if changed_at is not None else {}
        for identity in [known for known in self._running if known not in entries]:
            del self._running[identity]
            self._ended(identity)
        for identity, entry in entries.items():
            if identity not in self._running or self._running[identity] != entry.acted_monotonic:
                self._running[identity] = entry.acted_monotonic
                self._began(entry)


def question_by_hand(mark: Mark, before: Situation, leader: str | None) -> Question | None:
    """The question for an incident that was made by hand. None for a kind that is not in the catalogue.

    Nobody looked at the cluster just before it. So it is taken as it was ``before``, when the recording began; or as
    healthy, if it has another ``leader`` by now.
    """
    declared, topology = CATALOGUE.get(mark.what), before.topology
    if declared is None or declared.aim == "groups" or not mark.nodes:  # the sides of such a partition are unknown
        return None
    if leader in topology.postgres and leader != before.leader:
        members = sorted(topology.postgres, key=lambda node: node != leader)
        before = replace(before, cluster=healthy(members, topology.etcd, before.settings).cluster, active=())
    return declared.question(before, mark.nodes)


def labels_of(kind: str, where: str, en: str, fr: str) -> tuple[str, str]:
    """The label on the time axis: the given one, else the catalogue's title and the nodes.

    For a freeze, the figure's own label "pg-1 frozen" is used, which is shorter.
    """
    declared = CATALOGUE.get(kind)
    if en or declared is None or declared.freezes:
        return en, fr
    label = Message("{nodes}: {title}")
    english, french = (label.told(of, nodes=where, title=declared.title.told(of)) for of in LANGUAGES)
    return english, french
