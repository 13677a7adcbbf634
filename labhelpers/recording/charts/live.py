"""Shows the live figure of a running recording, with up to four updates a second.

It follows the recording's file. A member's states are stored as one interval for each change (``role_lanes``), and time
series are downsampled (``downsampling``), so updates stay fast in a long recording. Nothing is sent unless something
has changed.
"""

from __future__ import annotations

import copy
import threading
import time
from collections.abc import Sequence
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labhelpers.common.batch_detection import in_batch
from labhelpers.common.i18n import seconds, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.recording.charts import incident
from labhelpers.recording.charts.chart_data import ChartData
from labhelpers.recording.charts.embed_in_notebook import CONFIG, show_frozen
from labhelpers.recording.charts.incident import HEIGHT, assembled, moving_layout, title_layout
from labhelpers.recording.charts.plotly_traces import Window, trace_arrays
from labhelpers.recording.charts_in_panel import chart_place_of
from labhelpers.recording.recording_file import Follower

if TYPE_CHECKING:
    from labhelpers.recording.session import Session

UPDATE_SECONDS = 0.25
SHOWN_SECONDS = 180.0
FIRST_SECONDS = 60.0
POINTS = 400
PIXELS = 620.0
TITLE_CHARACTERS = 72
DRAW_TIMEOUT_SECONDS = 2.0
"""Seconds that an update waits for the previous one to be drawn; a busy kernel may miss the browser's reply."""
PANEL_HEIGHT = 360
"""The figure's height in the panel, in pixels: low enough that the buttons above it stay in view."""


class LiveFigure:
    """A figure that follows a recording's file.

        live = LiveFigure(rec.path, rec.header.members)
        display(live.widget)
        live.start()

    Args:
        path: The recording's file; None to show only what is added to ``chart_data``.
        members: The PostgreSQL nodes, one for each lane.
        height: The figure's height, in pixels.
        every: Seconds between two updates.
        draw_timeout: Seconds that an update waits for a browser to draw the previous one.

    Attributes:
        widget: The widget, to display in a cell, a sidecar or another widget.
        chart_data: The data read so far.
    """

    def __init__(
        self,
        path: Path | None,
        members: Sequence[str],
        *,
        height: int = HEIGHT,
        every: float = UPDATE_SECONDS,
        draw_timeout: float = DRAW_TIMEOUT_SECONDS,
    ) -> None:
        from labhelpers.recording.charts.chart_widget import ChartWidget, Drawing

        self.chart_data = ChartData(points=2 * POINTS, line_points=POINTS, kept_seconds=SHOWN_SECONDS)
        self._follower = Follower(path) if path is not None else None
        self._members = tuple(members)
        self._height, self._every, self._draw_timeout = height, every, draw_timeout
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        self.drawing = Drawing(self._figure())
        self.widget = ChartWidget(self.drawing)
        self._awake = threading.Event()
        self.drawing.observe(lambda _: self._awake.set(), "drawn")

    def start(self) -> None:
        """Start a thread that updates the figure until ``stop`` is called."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="workshop-live-figure", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Stop the updating thread. May be called twice."""
        self._stopping.set()
        self._awake.set()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join(5)

    def _run(self) -> None:
        while True:
            self._awake.clear()
            if self._stopping.is_set():  # after clear(): otherwise a concurrent stop() could be lost
                return
            if not self.drawing.is_drawn:
                self._awake.wait(self._draw_timeout)
            begin = time.monotonic()
            try:
                self.update()
            except Exception as error:  # a failed drawing must not end the recording
                with suppress_and_log(Exception):  # nor must the report of it
                    self._show_error(error)
            self._stopping.wait(max(self._every - (time.monotonic() - begin), 0.02))

    def update(self) -> bool:
        """Read new records and update the figure.

        Returns:
            Whether the figure changed.
        """
        with self._lock:
            if self._follower is not None:
                self.chart_data.feed(self._follower.records())
            return self.drawing.show(self._figure())

    def _show_error(self, error: Exception) -> None:
        """Show the error in the title; the chart keeps its last state until the next update."""
        message = tr("This chart has stopped: {error!r}", error=error)
        title = title_layout(escape(message, quote=False), TITLE_CHARACTERS, self._height)
        with self._lock:
            figure = copy.deepcopy(self.drawing.figure)
            del figure["number"]
            incident.put_all(figure["layout"], title)
            self.drawing.show(figure)

    def _window(self) -> Window:
        end = max(self.chart_data.end - (self.chart_data.begin or 0.0), 0.0)
        if end <= FIRST_SECONDS:
            return Window(0.0, FIRST_SECONDS, PIXELS)
        return Window(max(0.0, end - SHOWN_SECONDS), end, PIXELS)

    def _figure(self) -> dict[str, Any]:
        """Return the current figure; without any data, only its axes and lanes."""
        arrays, moving = None, None
        if self.chart_data.begin is not None and self.chart_data.members:
            window = self._window()
            arrays = trace_arrays(self.chart_data, window, limit=POINTS)
            title = title_layout(status(self.chart_data), TITLE_CHARACTERS, self._height)
            moving = {**moving_layout(self.chart_data, window), **title}
        return {**assembled(self._members, self._height, arrays, moving), "config": CONFIG}


def status(chart_data: ChartData) -> str:
    """Describe the cluster's current state, for the title of the live figure.

    Args:
        chart_data: The figure's data.

    Returns:
        A translated text that names the holder of the leader key, any simultaneous leaders, and whether clients write.
    """
    key = chart_data.key.stretches.last
    if key is None:
        text = tr("Waiting for etcd")
    elif key.what == "held":
        lane = chart_data.lanes.get(key.note)
        last = lane.stretches.last if lane else None
        timeline = f" (TL {last.timeline})" if last is not None and last.timeline is not None else ""
        text = tr("{note} holds the leader key{timeline}", note=key.note, timeline=timeline)
    elif key.what == "absent":
        text = tr("Nobody holds the leader key")
    else:
        text = tr("etcd has no majority")
    states = {name: lane.stretches.last.what for name, lane in chart_data.lanes.items() if lane.stretches.last}
    leaders = [name for name, state in states.items() if state in ("leader", "writable")]
    if len(leaders) > 1:
        text += tr("; {both} both accept writes", both=tr(" and ").join(leaders))
    if chart_data.waiting_since is not None:
        waited = seconds(chart_data.end - chart_data.waiting_since)
        text += tr("; clients have been waiting for {waited}", waited=waited)
    elif chart_data.last_acknowledged is not None:
        text += tr("; clients write")
    return text


class LiveDisplay:
    """A recording's live figure in a notebook, replaced by a static one in the cell that ends the recording.

    In the saved notebook, the result thus comes after the cells that ask for a prediction and inject the incident. If a
    panel is open, the live figure is there, and the cell says so. A batch run gets only a sentence, because nobody
    watches and four drawings a second cost more than everything else.

    Args:
        session: The running recording.
    """

    def __init__(self, session: Session) -> None:
        self._panel = None if in_batch() else chart_place_of(session.lab.name)
        height = HEIGHT if self._panel is None else PANEL_HEIGHT
        self.figure = None if in_batch() else LiveFigure(session.path, session.header.members, height=height)
        self._display_id: str | None = None
        self._cell: int | None = None
        self.frozen = False

    def show(self) -> None:
        """Display the live figure in the panel or in the current cell. Do nothing outside IPython."""
        from IPython.core.getipython import get_ipython
        from IPython.display import display

        if get_ipython() is None:
            return
        self._cell = _current_cell()
        if self.figure is None:
            metadata = {"workshop": {"kind": "status"}}  # the book leaves it out
            handle = display({"text/plain": _chart_location_hint()}, raw=True, display_id=True, metadata=metadata)
        elif self._panel is not None:
            message = tr("Recording: the chart is in the side panel.") + " " + _chart_location_hint()
            handle = display({"text/plain": message}, raw=True, display_id=True)
            self._panel(self.figure.widget)
            self.figure.start()
        else:
            handle = display(self.figure.widget, display_id=True)
            self.figure.start()
        self._display_id = handle.display_id if handle is not None else None

    def freeze(self, session: Session) -> None:
        """Stop the live figure and show the static one. A later call updates the static figure.

        Args:
            session: The stopped recording.
        """
        if self.figure is not None:
            self.figure.stop()
        if self._display_id is not None:
            if not self.frozen and _current_cell() not in (None, self._cell):
                self._display_id = self._move_here(self._display_id)
            _freeze(session, self._display_id)
        if not self.frozen:
            self.frozen = True
            if self.figure is not None and self._panel is None:
                self.figure.widget.close()
            elif self.figure is not None:
                self.figure.update()  # it stays in the panel, as it was at the end

    def _move_here(self, display_id: str) -> str:
        """Move the figure to the running cell; a sentence takes its former place."""
        from IPython.display import display, update_display

        if self.figure is not None and self._panel is None:
            update_display({"text/plain": _chart_location_hint()}, raw=True, display_id=display_id)
        return str(display({"text/plain": ""}, raw=True, display_id=True).display_id)


def show(session: Session) -> None:
    """Show a recording's figure.

    While the recording runs, the figure is live, in the open panel or else in the current cell. After its end, the
    figure is static and in the current cell.

    Args:
        session: A running or stopped recording.
    """
    if session.stopped:
        _freeze(session)
    elif not session.viewers:
        display = LiveDisplay(session)
        display.show()
        session.viewers.append(display.freeze)


def _freeze(session: Session, display_id: str | None = None) -> None:
    figure = incident.incident_figure(session.recording, session.outage(), session.accounts)
    show_frozen(figure, session.summary(), display_id, report=session.finding())


def _chart_location_hint() -> str:
    return tr("The recording's chart appears below the cell that ends the recording.")


def _current_cell() -> int | None:
    """Return the execution count of the running cell; None outside IPython or the main thread."""
    from IPython.core.getipython import get_ipython

    shell = get_ipython()
    if shell is None or threading.current_thread() is not threading.main_thread():
        return None
    return int(shell.execution_count)
