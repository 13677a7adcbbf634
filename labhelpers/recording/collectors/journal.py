"""Polls the incident journal, and reports the start and end of each incident to a recording.

The incidents' journal is a directory. Its modification time is checked, which is cheap, and it is read only after a
change.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any


class IncidentFollower:
    """A poller of the incident journal.

    Args:
        read: Returns the journal's current entries.
        began: Called with each new entry, and again when its action has completed.
        ended: Called with the id of each removed entry.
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
        self._change_noticed_at = 0.0
        self._running: dict[str, float | None] = {}
        """The time at which each entry's action completed, by id; None while it has not."""

    def poll(self) -> None:
        """Poll the journal once, and call ``began`` and ``ended`` for its changes."""
        try:
            changed_at: int | None = os.stat(self._directory).st_mtime_ns  # noqa: PTH116 - twenty times a second
        except OSError:
            changed_at = None
        now = time.monotonic()
        if changed_at == self._changed_at and now - self._change_noticed_at > 0.5:
            return  # looking again for a while catches a second change with the same time stamp
        if changed_at != self._changed_at:
            self._changed_at, self._change_noticed_at = changed_at, now
        entries = {str(entry.id): entry for entry in self._read()} if changed_at is not None else {}
        for identity in [active_id for active_id in self._running if active_id not in entries]:
            del self._running[identity]
            self._ended(identity)
        for identity, entry in entries.items():
            if identity not in self._running or self._running[identity] != entry.acted_monotonic:
                self._running[identity] = entry.acted_monotonic
                self._began(entry)
