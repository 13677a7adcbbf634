"""Observes a lab between two recordings, so that a live chart also shows an incident that nobody records.

Unlike a recording, a monitor has no client, no file and no lock: it changes nothing in the lab, and prevents nothing.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from labhelpers import incidents
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.recording.collectors.journal import IncidentFollower
from labhelpers.recording.collectors.sampler import Sampler
from labhelpers.recording.lock import LabChangeWatch
from labhelpers.recording.marks import Marks
from labhelpers.recording.records import Header, KeyEvent, Mark, NodeChange, Record
from labhelpers.recording.storage import Recording

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

SAMPLE_SECONDS = 0.5
"""Half a recording's rate, because a monitor runs for as long as a panel is open."""


class Monitor:
    """A sampler with the marks of the incidents. It runs from its creation until ``stop`` is called."""

    def __init__(self, lab: Lab) -> None:
        topology = lab.topology
        header = Header(time.monotonic(), time.time(), "", lab.name, topology.scope, topology.postgres, topology.etcd)
        header = replace(header, sites=topology.sites or None)
        self._sites, self._topology = topology.sites, topology
        self._unread: deque[Record] = deque([header])
        self._events = Recording([header])
        self._seen_nodes: set[str] = set()
        self._lab_changes = LabChangeWatch(lab.paths.recordings)
        marks = Marks(lambda: self._events, self._add, lambda _mark, _leader: None)
        self._incidents = IncidentFollower(lab.paths.journal, lambda: incidents.active(lab), marks.began, marks.ended)
        self._sampler = Sampler.of_lab(
            lab, topology.scope, self._add, on_poll=self._poll_incidents, every=SAMPLE_SECONDS
        )
        self._sampler.start()

    def _add(self, record: Record) -> None:
        self._unread.append(record)
        if isinstance(record, NodeChange) and record.node not in self._seen_nodes:
            self._seen_nodes.add(record.node)  # not an event: nobody knows since when the node is in this state
        elif isinstance(record, NodeChange | KeyEvent | Mark):
            self._events.add(record)

    def _poll_incidents(self) -> None:
        with suppress_and_log(LabError, OSError):
            self._incidents.poll()

    def records(self) -> Iterator[Record]:
        """Read the records since the last call.

        Yields:
            The records, in the order in which they were made.

        Raises:
            LabError: The sampler has exited by itself.
        """
        if self._sampler.error is not None:
            raise LabError(tr("The sampler stopped ({error!r}). Open the panel again.", error=self._sampler.error))
        while self._unread:
            yield self._unread.popleft()

    @property
    def is_outdated(self) -> bool:
        """True if a command such as ``goto`` has replaced the lab's state, or its sites, since the monitor began."""
        return self._lab_changes.change() is not None or self._topology.sites != self._sites

    def stop(self) -> None:
        """Stop sampling. May be called twice."""
        self._sampler.stop()
