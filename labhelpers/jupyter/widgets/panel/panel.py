"""The incident panel: a live chart of the cluster beside the text, with buttons that inject and heal incidents.

    panel.open(lab, "primary-frozen")   # in JupyterLab beside the notebook, else in the cell
    panel.inject("primary-frozen")      # what the incident's button does; waits until it is done
    panel.undo("primary-frozen")        # what the same button does while the incident is running
    panel.heal()                        # what the Heal button does

A click's handler only passes the work to a thread, so the kernel never waits, and a second click has no effect. Another
thread polls the lab once a second and updates the chips and the buttons; the chart has a thread of its own.
"""

from __future__ import annotations

import contextvars
import math
import os
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from pathlib import PurePath
from typing import TYPE_CHECKING, Any

from labhelpers import incidents
from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.waiting import extended
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.changes import describe_changes
from labhelpers.incidents import HealReport, Incident
from labhelpers.jupyter.widgets.display import NotebookCanvas, draw_widget
from labhelpers.jupyter.widgets.panel.chart import PanelChart
from labhelpers.jupyter.widgets.panel.html import summary_html, summary_text
from labhelpers.jupyter.widgets.panel.model import PanelState, panel_state
from labhelpers.jupyter.widgets.panel.view import PanelView
from labhelpers.lifecycle.up import ensure_up_after_reboot
from labhelpers.recording import panel_chart

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

POLL_SECONDS = 1.0
BATCH_POLL_SECONDS = 5.0
"""The polling interval in a batch, which nobody watches. The panel also polls after each press."""
DEBOUNCE_SECONDS = 1.0
"""A click so soon after a button's label has changed is ignored: it was meant for the former label."""
PRESS_TIMEOUT_SECONDS = 180.0


class Panel:
    """The incident panel of one lab; create it with ``open``.

    Args:
        lab: The lab in which the buttons inject incidents.
        kinds: The incidents whose buttons are always visible; the others are in a menu.

    Attributes:
        view: The panel's widgets.
    """

    def __init__(self, lab: Lab, kinds: Sequence[str] = ()) -> None:
        self.lab = lab
        self._engine = incidents.engine(lab)
        self._lock = threading.Lock()
        self._busy_keys: set[str] = set()
        self._latest_work: dict[str, Future[Any]] = {}
        self._healing = False
        self._message = ""
        self._healed_state: PanelState | None = None  # what the message describes, after healing without a problem
        self._changed_at: dict[str, float] = {}
        self._refresh_lock = threading.Lock()
        self._worker = ThreadPoolExecutor(max_workers=2, thread_name_prefix="panel-worker")
        self._closed = threading.Event()
        self._wake_up = threading.Event()
        self._chart: PanelChart | None = None
        self._was_over = False
        self._sidecar: Any = None
        self._state: PanelState | None = None
        self.view = PanelView(lab.topology, kinds, on_incident=self._button_clicked, on_heal=self._heal_clicked)

    # For buttons and batches. A click returns a future at once, or None if the work has already begun.

    def _button_clicked(self, key: str) -> Future[Incident | None] | None:
        """Do what the button's label says, which may be a second old; ignore a click just after it changed."""
        button = next((button for button in self._state.buttons if button.key == key), None) if self._state else None
        if button is None or key in self._just_changed():
            return None
        return self._toggle(key, button.incident_id)

    def _just_changed(self) -> set[str]:
        now = time.monotonic()
        return {kind for kind, at in list(self._changed_at.items()) if now - at < DEBOUNCE_SECONDS}

    def _toggle(
        self, kind: str, incident_id: str | None, *nodes: str, **strength: float
    ) -> Future[Incident | None] | None:
        """Inject the incident, by default with the strength in its field, or undo it if it is running."""
        if incident_id:
            return self._submit(kind, lambda: self._undo(incident_id))
        return self._submit(kind, lambda: self._inject(kind, nodes, strength))

    def _inject(self, kind: str, nodes: Sequence[str], strength: dict[str, float]) -> Incident:
        missing = (one for one in incidents.kind_of(kind).strengths if one.name not in strength)
        typed = {one.name: one.from_field(self.view.fields[one.name].value) for one in missing}
        return incidents.inject(self.lab, kind, *nodes, owned=True, **typed, **strength)

    def _heal_clicked(self) -> Future[HealReport] | None:
        return self._submit("heal", self._heal)

    def _submit(self, key: str, work: Callable[[], Any]) -> Future[Any] | None:
        with self._lock:
            if key in self._busy_keys or self._healing:
                return None
            self._busy_keys.add(key)
            self._healing = key == "heal"
        self.view.mark_busy(key)
        future = self._latest_work[key] = self._worker.submit(self._run_work, key, work)
        return future

    def _run_work(self, key: str, work: Callable[[], Any]) -> Any:
        try:
            self._message, self._healed_state = "", None
            return work()
        except Exception as error:
            self._message = str(error) if isinstance(error, LabError) else f"{type(error).__name__}: {error}"
            raise
        finally:
            self.try_refresh()  # so that a further click finds the button's present state
            self._changed_at[key] = time.monotonic()
            with self._lock:
                self._busy_keys.discard(key)
                self._healing = self._healing and key != "heal"
            self._wake_up.set()

    def _running(self, key: str) -> Incident | None:
        """Return the button's running incident, if any."""
        running_incidents = incidents.active(self.lab)
        return next((incident for incident in running_incidents if key in (incident.kind, incident.id)), None)

    def _undo(self, incident_id: str) -> None:
        incidents.heal(self.lab, incident_id)

    def _heal(self) -> HealReport:
        def progress(sentence: str) -> None:
            self._message = tr("Healing: {sentence}", sentence=sentence)
            self._wake_up.set()

        require_no_challenge(self.lab)
        ensure_up_after_reboot(self.lab, progress)
        report = incidents.heal(self.lab, progress=progress)
        if report.has_warnings or not report.ok:
            report.changes = describe_changes(self.lab)
        self._message = "\n".join(report.sentences)
        if report.ok and not report.has_warnings:
            self.try_refresh()
            self._healed_state = self._state
        return report

    # For a batch: the same actions, but they wait for the end.

    def inject(self, kind: str, *nodes: str, **strength: float) -> Incident:
        """Inject an incident and wait until it has begun. If one of that kind is running, leave it as it is.

        Args:
            kind: The incident's name in the catalogue.
            *nodes: The nodes to affect instead of those that the button names. Empty names are ignored.
            **strength: The strength instead of that in the incident's field, such as ``fsync_ms=2000``.

        Returns:
            The incident that is now running.

        Raises:
            LabError: The incident is unknown or not possible, or the button's work is already in progress.
            WaitTimeoutError: The work did not finish in time.
        """
        incidents.kind_of(kind)
        self._wait_for_clicks()
        return self._running(kind) or self._wait_for(self._toggle(kind, None, *filter(None, nodes), **strength), kind)

    def undo(self, kind: str) -> None:
        """Undo the running incident of a kind and wait until it has ended. If none is running, do nothing.

        Args:
            kind: The incident's name in the catalogue.

        Raises:
            LabError: The incident is unknown or can't be undone, or the button's work is already in progress.
            WaitTimeoutError: The work did not finish in time.
        """
        incidents.kind_of(kind)
        self._wait_for_clicks()
        if incident := self._running(kind):
            self._wait_for(self._toggle(kind, incident.id), kind)

    def heal(self) -> HealReport:
        """Press Heal unless healing is in progress, and wait until it has finished.

        Returns:
            The report of what was healed.

        Raises:
            LabError: A challenge is running.
            WaitTimeoutError: Healing did not finish in time.
        """
        return self._wait_for(self._heal_clicked() or self._latest_work.get("heal"), "heal")

    def _wait_for_clicks(self) -> None:
        """Let the work of earlier clicks finish. Its errors are shown in the panel."""
        wait(list(self._latest_work.values()), timeout=extended(PRESS_TIMEOUT_SECONDS))

    def _wait_for(self, work: Future[Any] | None, key: str) -> Any:
        if work is None:
            raise LabError(tr("{key}: already in progress.", key=key))
        timeout = extended(PRESS_TIMEOUT_SECONDS)
        try:
            return work.result(timeout=timeout)
        except TimeoutError:
            if work.done():
                raise  # raised by this panel itself
            description = tr("{key} to finish", key=key)
            raise WaitTimeoutError(description, timeout, self._message.replace("\n", " ")) from None

    # Polling.

    def refresh(self) -> None:
        """Poll the lab once, and update the panel."""
        with self._refresh_lock:
            self._refresh()

    def _refresh(self) -> None:
        lab_state = self._engine.lab_state(details_age_seconds=math.inf)  # only predictions need the details
        previous_ids = {button.key: button.incident_id for button in self._state.buttons} if self._state else {}
        self._state = panel_state(lab_state, busy=tr("Healing is in progress.") if self._healing else "")
        if (healed := self._healed_state) and lab_state.cluster is not None and self._has_changed(healed, self._state):
            self._message, self._healed_state = "", None
        for button in self._state.buttons:
            if previous_ids.get(button.key) != button.incident_id:
                self._changed_at[button.key] = time.monotonic()
        with self._lock:
            busy_keys = self._busy_keys | self._just_changed()
        self.view.show(self._state, self._message, busy=busy_keys)
        if self._chart is not None:
            self._follow(self._chart)

    def _follow(self, chart: PanelChart) -> None:
        """Close the panel at the end of another cluster's recording: the notebook has the chart, and needs the room."""
        self.view.show_scope(chart.scope)
        is_over = chart.is_finished and chart.scope != self.lab.topology.scope
        if is_over and not self._was_over:
            self.view.conceal()
        self._was_over = is_over

    def _has_changed(self, before: PanelState, now: PanelState) -> bool:
        """Return whether an incident has begun, or a member has another role or state."""
        changed_nodes = {chip.node for chip in now.chips if chip not in before.chips}
        has_incident = now.anything_to_heal and not before.anything_to_heal
        return has_incident or not changed_nodes.isdisjoint(self.lab.topology.postgres)

    def try_refresh(self) -> None:
        """Refresh the panel, and show an error in it instead of raising it."""
        try:
            self.refresh()
        except Exception as error:  # shown in the panel; the next poll tries again
            self.view.show_message(str(error))

    def _poll(self) -> None:
        polls, interval = 0, BATCH_POLL_SECONDS if in_batch() else POLL_SECONDS
        while not self._closed.is_set():
            self._wake_up.wait(interval)
            self._wake_up.clear()
            if self._closed.is_set():
                return
            try:
                if not self.lab.paths.exists:
                    self.view.show_message(tr("The lab no longer exists."))
                    if self._chart is not None:
                        self._chart.stop()
                    return
                if polls % 5 == 0:
                    incidents.auto_undo.ensure(self.lab, os.getpid())
                if self._chart is None or not self._chart.is_suspended:
                    self.refresh()
            except Exception as error:  # a failed poll is reported, and the thread continues
                self.view.show_message(str(error))
            polls += 1

    def draw_summary(self) -> None:
        """Draw the summary that stays in the notebook, unless the panel is beside the notebook.

        It shows the lab as it was when the panel was opened, without the effects of later cells.
        """
        if self._state is not None and self._sidecar is None:
            html, text = summary_html(self._state, self.lab.topology), summary_text(self._state)
            draw_widget(NotebookCanvas(), self.view.widget, html, text)

    def show(self) -> None:
        """Keep the panel up to date, and show it beside the notebook in JupyterLab. Elsewhere ``draw_summary`` does."""
        if not in_batch():
            self._chart = PanelChart(self.lab, fills=_has_jupyterlab())
            self.view.show_chart(self._chart.widget)
            self._chart.start()
        if _has_jupyterlab():
            self.view.widget.add_class("workshop-beside")
            self._sidecar = _open_sidecar(self.view.widget, self.lab.topology.scope)
            panel_chart.register(self.lab.name, self.reveal)
            self._wake_up.set()
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(self._poll,), name="panel", daemon=True).start()

    def reveal(self) -> None:
        """Open the panel beside the notebook, if it is closed there."""
        self.view.reveal()
        if self._chart is not None:
            self._chart.resume()  # a busy kernel may learn late that a browser draws the chart again

    def close(self) -> None:
        """Stop the updates; the summary stays in the notebook."""
        if self._closed.is_set():
            return
        self._closed.set()
        if self._chart is not None:
            self._chart.stop()
            panel_chart.unregister(self.lab.name)
        self._wake_up.set()
        self._worker.shutdown(wait=False)
        self.view.close()
        if self._sidecar is not None:
            self._sidecar.close()


def _has_jupyterlab() -> bool:
    """Return whether there is a side area for the panel. JupyterLab passes the session's name; VS Code does not."""
    return not in_batch() and "JPY_SESSION_NAME" in os.environ


def _open_sidecar(widget: Any, scope: str) -> Any:
    """Show the widget at the right edge of JupyterLab's main area, over its whole height."""
    from IPython.display import display

    from labhelpers.jupyter.widgets.side_area import EdgeSidecar

    # Each open chapter has its own panel, so the tab begins like the notebook's. panels.js recognises the rest.
    chapter = PurePath(os.environ["JPY_SESSION_NAME"]).stem.partition("_")[0]
    sidecar = EdgeSidecar(title=f"{chapter} · Cluster {scope}")
    with sidecar:
        display(widget)
    return sidecar


_open_panels: dict[str, Panel] = {}


def open(lab: Lab, *kinds: str) -> Panel:
    """Open and show the incident panel of a lab.

    The panel that ``%chapter`` opened only gets the buttons. Any other is replaced, so the cell may be run again.

    Args:
        lab: The lab in which the buttons inject incidents.
        *kinds: The names of the chapter's own incidents in the catalogue. Their buttons are always visible.

    Returns:
        The panel.

    Raises:
        LabError: An incident is unknown.
    """
    for kind in kinds:
        incidents.kind_of(kind)
    panel = _open_panels.get(lab.name)
    if panel is not None and not in_batch() and kinds and not panel.view.kinds:
        panel.view.kinds = kinds
    else:
        panel = _replace(lab, kinds)
    panel.refresh()
    panel.draw_summary()
    panel.reveal()
    return panel


def add_beside(lab: Lab, *, is_open: bool) -> None:
    """Add a lab's panel for ``%chapter``: beside the notebook with the buttons that it had, or else in the cell."""
    if _has_jupyterlab():
        previous_panel = _open_panels.get(lab.name)
        panel = _replace(lab, previous_panel.view.kinds if previous_panel else ())
        if is_open:
            panel.reveal()
    elif is_open:
        panel = _replace(lab, ())
        panel.try_refresh()  # `%chapter` explains what is wrong with the lab
        panel.draw_summary()


def _replace(lab: Lab, kinds: Sequence[str]) -> Panel:
    if previous_panel := _open_panels.pop(lab.name, None):
        previous_panel.close()
    incidents.auto_undo.ensure(lab, os.getpid())
    panel = _open_panels[lab.name] = Panel(lab, kinds)
    panel.show()
    return panel


def current() -> Panel:
    """Return the panel that was opened last.

    Raises:
        LabError: No panel is open.
    """
    if not _open_panels:
        raise LabError(tr("No panel is open. Open it with panel.open(lab)."))
    return next(reversed(_open_panels.values()))


def inject(kind: str, *nodes: str, **strength: float) -> Incident:
    """Inject an incident through the open panel and wait until it has begun, unless one of that kind is running.

    Args:
        kind: The incident's name in the catalogue.
        *nodes: The nodes to affect instead of those that the button names. Empty names are ignored.
        **strength: The strength instead of that in the incident's field, such as ``fsync_ms=2000``.

    Returns:
        The incident that is now running.

    Raises:
        LabError: No panel is open, or the incident can't be injected.
    """
    return current().inject(kind, *nodes, **strength)


def undo(kind: str) -> None:
    """Undo the running incident of a kind through the open panel and wait until it has ended, if there is one.

    Args:
        kind: The incident's name in the catalogue.

    Raises:
        LabError: No panel is open, or the incident can't be undone.
    """
    current().undo(kind)


def heal() -> HealReport:
    """Press Heal on the open panel, and wait until healing has finished.

    Returns:
        The report of what was healed.

    Raises:
        LabError: No panel is open, or the lab can't be healed now.
    """
    return current().heal()
