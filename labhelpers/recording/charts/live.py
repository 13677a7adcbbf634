"""Shows the live figure of a running recording, with up to two updates a second.

It follows the recording's file. A member's states are stored as one interval for each change
(``lanes``), and time series are downsampled (``downsampling``), so updates stay fast in a long
recording. Nothing is sent unless something has changed.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.recording import panel_chart
from labhelpers.recording.analysis.summary import EndedSession
from labhelpers.recording.charts.axes import LIVE_SECONDS, TimeAxis, live_axis
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.embedding import show_frozen
from labhelpers.recording.charts.headline import Headline, live_headline
from labhelpers.recording.charts.incident import STATIC_SIZE, Size, figure_of, incident_figure
from labhelpers.recording.storage import Follower

UPDATE_SECONDS = 0.5
DRAW_TIMEOUT_SECONDS = 2.0
"""Seconds that an update waits for the previous one to be drawn; a busy kernel may miss the browser's reply."""
SUSPEND_AFTER_SECONDS = 600.0
"""The updates are suspended when no browser has drawn one for so long: a closed notebook leaves its kernel running."""
FIRST_SIZE = (350, 440)
"""The width and height that are assumed until a browser reports them: those in the panel of a 1024×768 window."""


class LiveFigure:
    """A figure that follows a recording's file.

        live = LiveFigure(rec.path)
        display(live.widget)
        live.start()

    Args:
        path: The recording's file; None to show only what is added to ``chart_data``.
        fills: Whether the figure fills the height that its container gives it.
        every: Seconds between two updates.
        draw_timeout: Seconds that an update waits for a browser to draw the previous one.
        suspend_after: Seconds without any drawing after which the updates wait for a browser.

    Attributes:
        widget: The widget, to display in a cell, a sidecar or another widget.
        chart_data: The data read so far.
        is_suspended: Whether the updates wait for a browser to show the figure again.
    """

    def __init__(
        self,
        path: Path | None,
        *,
        fills: bool = False,
        every: float = UPDATE_SECONDS,
        draw_timeout: float = DRAW_TIMEOUT_SECONDS,
        suspend_after: float = SUSPEND_AFTER_SECONDS,
    ) -> None:
        from labhelpers.recording.charts.widget import ChartWidget, Drawing

        self.chart_data = ChartData()
        self._follower = Follower(path) if path is not None else None
        self._fills = fills
        self._every = every
        self._draw_timeout = draw_timeout
        self._suspend_after = suspend_after
        self._drawn_at = time.monotonic()
        self.is_suspended = False
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        self.drawing = Drawing(_empty_figure(Headline(), Size(*FIRST_SIZE)))
        self.widget = ChartWidget(self.drawing, fills=fills)
        self._awake = threading.Event()
        self.drawing.observe(lambda _: self.resume(), "drawn")

    def _ipython_display_(self) -> None:
        """Show the widget and start it or, in a batch, a static figure of the recording so far."""
        from IPython.display import display
        from plotly.graph_objects import Figure

        if in_batch():
            axis, headline = self._read()
            show_frozen(Figure(figure_of(self.chart_data, axis, headline, STATIC_SIZE)), str(headline))
        else:
            display(self.widget)
            self.start()

    def resume(self) -> None:
        """Continue the updates if they wait for a browser."""
        self._drawn_at = time.monotonic()
        self._awake.set()

    def _suspend(self) -> None:
        """Wait until a browser draws the figure, or ``stop`` is called."""
        self.is_suspended = True
        self._awake.wait()
        self.is_suspended = False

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
            if self.drawing.is_drawn:
                self._drawn_at = time.monotonic()
            elif time.monotonic() - self._drawn_at > self._suspend_after:
                self._suspend()
                continue
            else:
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
            axis, headline = self._read()
            return self.drawing.show(figure_of(self.chart_data, axis, headline, self._size()))

    def _read(self) -> tuple[TimeAxis, Headline]:
        """Bring ``chart_data`` up to date, and return its axis and its headline."""
        if self._follower is not None:
            self.chart_data.feed(self._follower.records())
        axis = live_axis(self.chart_data)
        latencies = (client.latency.medians for client in self.chart_data.clients.values())
        for series in (*self.chart_data.lag.values(), *latencies):
            series.forget_before(axis.begin)
        return axis, live_headline(self.chart_data)

    def _show_error(self, error: Exception) -> None:
        """Show the error as the headline, until an update succeeds."""
        headline = Headline((tr("This chart has stopped: {error!r}", error=error),))
        with self._lock:
            self.drawing.show(_empty_figure(headline, self._size()))

    def _size(self) -> Size:
        width, height = self.drawing.size or FIRST_SIZE
        return Size(width, height if self._fills else None)


def _empty_figure(headline: Headline, size: Size) -> dict[str, Any]:
    return figure_of(ChartData(), TimeAxis(0, LIVE_SECONDS, 0), headline, size)


class ShownSession(EndedSession, Protocol):
    """The part of a ``Session`` that its chart needs."""

    path: Path
    stopped: bool
    viewers: list[Callable[[Any], None]]

    def summary(self) -> str:
        """Return the sentences below the chart."""

    def finding(self) -> dict[str, Any] | None:
        """Return the outage's data for the report of a batch run."""


class LiveDisplay:
    """A recording's live figure in a notebook, replaced by a static one in the cell that ends the recording.

    In the saved notebook, the result thus comes after the cells that ask for a prediction and inject the incident. If a
    panel is open, the live figure is there, and the cell shows nothing. A batch run gets only a sentence, because
    nobody watches and the drawings cost more than everything else.

    Args:
        session: The running recording.
    """

    def __init__(self, session: ShownSession) -> None:
        self._is_in_panel = not in_batch() and panel_chart.has_panel(session.lab.name)
        self.figure = None if in_batch() or self._is_in_panel else LiveFigure(session.path)
        self._display_id: str | None = None
        self._cell: int | None = None
        self.frozen = False

    def show(self) -> None:
        """Display the live figure in the current cell, unless the panel has it. Do nothing outside IPython."""
        from IPython.core.getipython import get_ipython
        from IPython.display import display

        if get_ipython() is None:
            return
        self._cell = _current_cell()
        if self.figure is None:
            # Even an empty output keeps a place for the static figure, should another thread end the recording.
            message = "" if self._is_in_panel else _chart_location_hint()
            metadata = {"workshop": {"kind": "status"}}  # the book leaves it out
            handle = display(_sentence(message), raw=True, display_id=True, metadata=metadata)
        else:
            handle = display(self.figure.widget, display_id=True)
            self.figure.start()
        self._display_id = handle.display_id if handle is not None else None

    def freeze(self, session: ShownSession) -> None:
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
            if self.figure is not None:
                self.figure.widget.close()

    def _move_here(self, display_id: str) -> str:
        """Move the figure to the running cell; a sentence takes its former place."""
        from IPython.display import display, update_display

        if self.figure is not None:
            update_display(_sentence(_chart_location_hint()), raw=True, display_id=display_id)
        return str(display({"text/plain": ""}, raw=True, display_id=True).display_id)


def show(session: ShownSession) -> None:
    """Show a recording's figure.

    While the recording runs, the figure is live, in the panel, which opens, or else in the current cell. After its
    end, the figure is static and in the current cell.

    Args:
        session: A running or stopped recording.
    """
    if session.stopped:
        _freeze(session)
    elif not session.viewers:
        display = LiveDisplay(session)
        display.show()
        panel_chart.reveal(session.lab.name)
        session.viewers.append(display.freeze)


def _freeze(session: ShownSession, display_id: str | None = None) -> None:
    figure = incident_figure(session.recording, session.outage(), session.accounts)
    show_frozen(figure, session.summary(), display_id, report=session.finding())


def _sentence(text: str) -> dict[str, str]:
    """Return a MIME bundle with HTML too, because JupyterLab breaks plain text inside words."""
    return {"text/plain": text, "text/html": Markup("<div>{}</div>").format(text)}


def _chart_location_hint() -> str:
    return tr("The recording's chart appears below the cell that ends the recording.")


def _current_cell() -> int | None:
    """Return the execution count of the running cell; None outside IPython or the main thread."""
    from IPython.core.getipython import get_ipython

    shell = get_ipython()
    if shell is None or threading.current_thread() is not threading.main_thread():
        return None
    return int(shell.execution_count)
