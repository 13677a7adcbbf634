"""The chart of the incident panel, which always has something to show.

It follows the lab's recording while one runs. After its end, the chart stays, in the past tense, until something else
happens in the lab. At all other times it follows a ``Monitor``, except while a snapshot is taken or restored: the
restart of all nodes would look like an incident.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import dropwhile
from typing import TYPE_CHECKING

from labhelpers.common.i18n import tr
from labhelpers.lifecycle.snapshots.records import is_in_transition
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.analysis.results import results_of
from labhelpers.recording.charts.axes import TimeAxis, final_axis, live_axis
from labhelpers.recording.charts.data import ChartData, chart_data_of
from labhelpers.recording.charts.headline import Headline, final_headline
from labhelpers.recording.charts.live import LiveFigure
from labhelpers.recording.charts.markers import markers_of
from labhelpers.recording.monitor import Monitor
from labhelpers.recording.session import Session, latest_session
from labhelpers.recording.storage import Follower

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab


class PanelChart(LiveFigure):
    """A live figure of a lab, with or without a recording.

    Args:
        fills: Whether the figure fills the height that its container gives it.
    """

    def __init__(self, lab: Lab, *, fills: bool, start_monitor: Callable[[Lab], Monitor] = Monitor) -> None:
        super().__init__(None, fills=fills)
        self._lab, self._start_monitor = lab, start_monitor
        self._session: Session | None = None
        self._monitor: Monitor | None = None
        self._monitor_data = ChartData()
        self._final: tuple[object, TimeAxis, Headline] | None = None

    @property
    def scope(self) -> str:
        """The name of the cluster that is shown. A recording may be of another one than the lab's own."""
        return header.scope if (header := self.chart_data.header) else self._lab.topology.scope

    @property
    def is_finished(self) -> bool:
        """Whether the chart shows a recording that has ended."""
        return (session := self._session) is not None and session.stopped

    def stop(self) -> None:
        """Stop the updates and the monitor. May be called twice."""
        super().stop()
        with self._lock:
            self._stop_monitor()

    def _suspend(self) -> None:
        with self._lock:
            self._stop_monitor()
        super()._suspend()

    def _stop_monitor(self) -> None:
        if self._monitor is not None:
            self._monitor.stop()
            self._monitor = None

    def _read(self) -> tuple[TimeAxis, Headline]:
        axis, headline = self._read_latest()
        if self.scope != self._lab.topology.scope:
            cluster = tr("This chart shows the cluster {scope}.", scope=self.scope)
            headline = replace(headline, details=(cluster, *headline.details))
        return axis, headline

    def _read_latest(self) -> tuple[TimeAxis, Headline]:
        session = latest_session(self._lab.name)
        if session is not None and not session.stopped:
            self._stop_monitor()
            if session is not self._session:
                self._session = session
                self._follower = Follower(session.path)
                self.chart_data = ChartData()
            return super()._read()
        if is_in_transition(self._lab.paths):
            self._stop_monitor()
            self._session, self.chart_data = None, ChartData()
            return live_axis(self.chart_data), Headline((tr("The nodes are restarting for a snapshot."),))
        if self._monitor is not None and self._monitor.is_outdated:
            self._stop_monitor()
            self._session = None
        if self._monitor is None:
            self._monitor, self._monitor_data = self._start_monitor(self._lab), ChartData()
        self._monitor_data.feed(self._monitor.records())
        if self._session is not None and not _has_new_event(self._monitor_data):
            return self._read_finished(self._session)
        self._session = None
        self._follower = None
        self._final = None
        self.chart_data = self._monitor_data
        return super()._read()

    def _read_finished(self, session: Session) -> tuple[TimeAxis, Headline]:
        """Summarise a stopped recording, again whenever its last records or a new audit have arrived."""
        recording, accounts = session.recording, session.accounts
        version = (session.path, len(recording.records), accounts)
        if self._final is None or self._final[0] != version:
            self.chart_data = chart_data_of(recording.records, accounts)
            headline = final_headline(self.chart_data, measure_outage(recording), results_of(recording, accounts))
            ending = tr("This recording ended at {time}.", time=session.header.time_of_day(self.chart_data.end))
            self._final = version, final_axis(self.chart_data), replace(headline, details=(ending, *headline.details))
        return self._final[1:]


def _has_new_event(chart_data: ChartData) -> bool:
    """Return whether a monitor has seen an event with a marker, a thaw, or a replica that was stopped or rebuilt."""
    for lane in chart_data.lanes.values():
        was_frozen = any(stretch.what == "frozen" for stretch in lane.stretches)
        if was_frozen and chart_data.node_states.get(lane.member) != "frozen":
            return True
        # An old leader that is still on its way to being a replica belongs to the recording's incident.
        since_replica = dropwhile(lambda stretch: stretch.what != "replica", lane.stretches)
        if any(stretch.what in ("down", "starting") for stretch in since_replica):
            return True
    since = chart_data.begin or 0.0
    return any(marker.at > since for marker in markers_of(chart_data))
