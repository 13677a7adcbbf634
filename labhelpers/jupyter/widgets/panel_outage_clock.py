"""Tracks the outage of the latest incident for the panel's clock.

The clock counts while an incident runs, and its result stays until the next incident.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labhelpers.common.i18n import in_seconds, tr
from labhelpers.incidents.eventlog import say
from labhelpers.incidents.lab_state import LabState
from labhelpers.jupyter.widgets.panel_model import Clock, clock, ended, latest
from labhelpers.recording.outage import AFTERMATH_SECONDS, Outage, measure_outage
from labhelpers.recording.session import latest_session

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


class LatestOutage:
    """The outage of a lab's latest incident, measured by its recording or else estimated from the roles.

    Args:
        lab: The lab whose recording and event log are used.

    Attributes:
        clock: The result of the last update; None before the first incident.
    """

    def __init__(self, lab: Lab) -> None:
        self.clock: Clock | None = None
        self._lab = lab
        self._ended_at: float | None = None
        self._is_final = False
        self._logged_id: str | None = None

    def update(self, lab_state: LabState, leaders: Sequence[tuple[float, str]]) -> Clock | None:
        """Bring the clock up to date.

        Args:
            lab_state: The lab's present state.
            leaders: The observed leaders, oldest first, as pairs of a time (monotonic seconds) and a name.

        Returns:
            The running clock or the last result; None before the first incident.
        """
        incident = latest(lab_state)
        if incident is not None:
            self._ended_at, self._is_final = None, False
            outage = self._outage(incident.id)
            self.clock = clock(lab_state, leaders, outage)
            self._log_first_commit(incident.id, outage)
        elif self.clock is not None and not self._is_final:
            now = time.monotonic()
            self._ended_at = self._ended_at if self._ended_at is not None else now
            outage = self._outage(self.clock.incident_id)
            self.clock = ended(self.clock, outage)
            self._log_first_commit(self.clock.incident_id, outage)
            client_waits = outage is not None and outage.interrupted and not outage.is_over
            self._is_final = not client_waits and now - self._ended_at > AFTERMATH_SECONDS
        return self.clock

    def _outage(self, incident_id: str) -> Outage | None:
        """Return the incident's outage; None if no recording was running when the incident began."""
        session = latest_session(self._lab.name)
        if session is None:
            return None
        recording = session.recording
        mark = next((mark for mark in recording.marks if mark.id == incident_id), None)
        if mark is None or mark.at < recording.begin or not recording.attempts:
            return None
        return measure_outage(recording, mark)

    def _log_first_commit(self, incident_id: str, outage: Outage | None) -> None:
        """Add one line to the log when clients write again."""
        if outage is None or outage.client_seconds is None or self._logged_id == incident_id:
            return
        self._logged_id = incident_id

        say(
            self._lab.paths.log,
            tr("first commit acknowledged, after {waited}", waited=in_seconds(outage.client_seconds)),
        )
