"""The incident panel: buttons beside the text that inject and heal incidents.

    panel.open(lab)                     # in JupyterLab beside the notebook, else in the cell
    panel.press("primary-frozen")       # what the card's button does; waits until it is done
    panel.heal()                        # what the Heal button does

A click's handler only passes the work to a thread, so the kernel never waits, and a second click has no effect. Another
thread looks at the lab once a second; everything shown comes from there. Beside the notebook, the panel also shows the
chart of the lab's recording.
"""

from __future__ import annotations

import contextvars
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from html import unescape
from typing import TYPE_CHECKING, Any

from labhelpers import incidents
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.interactive import in_batch
from labhelpers.common.waiting import timeout_factor
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.incidents import HealReport, Incident
from labhelpers.incidents.eventlog import tail
from labhelpers.incidents.prediction import BackgroundPredictor
from labhelpers.jupyter.widgets.output import NotebookCanvas, draw_widget, escape
from labhelpers.jupyter.widgets.panel_html import summary_html, summary_text
from labhelpers.jupyter.widgets.panel_model import PanelState, panel_state
from labhelpers.jupyter.widgets.panel_result import LatestOutage
from labhelpers.jupyter.widgets.panel_view import PanelView
from labhelpers.lifecycle.up import ensure_up_after_reboot
from labhelpers.recording import chart_place

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

LOOK_EVERY_SECONDS = 1.0
LOOK_EVERY_SECONDS_IN_BATCH = 5.0
"""Nobody watches a batch. After each press the panel looks at the lab anyway."""
PREDICT_EVERY_SECONDS = 10
"""While an incident is young, a further one has another effect with every second."""
LOG_LINES = 5
MORE_MINUTES = 5.0
TURN_SECONDS = 1.0
"""A click so soon after a card's button has changed is ignored: it was meant for the former button."""
PRESS_WITHIN_SECONDS = 180.0


class Panel:
    """One lab's panel; create it with :func:`open`."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._engine = incidents.engine(lab)
        self._lock = threading.Lock()
        self._taken: set[str] = set()
        self._healing = False
        self._message = ""
        self._turned: dict[str, float] = {}
        self._result = LatestOutage(lab)
        self._looking = threading.Lock()
        self._leaders: list[tuple[float, str]] = []
        self._worker = ThreadPoolExecutor(max_workers=2, thread_name_prefix="panel-worker")
        self._closed = threading.Event()
        self._nudged = threading.Event()
        self._predictor = BackgroundPredictor()
        self._canvas = NotebookCanvas()
        self._sidecar: Any = None
        self._state: PanelState | None = None
        self.view = PanelView(
            lab.topology,
            on_card=self._button_clicked,
            on_more=self._more_clicked,
            on_heal=self._heal_clicked,
        )
        self.look()

    # For buttons and batches. A click returns at once, with the work in progress; None: it has already begun.

    def _button_clicked(self, key: str) -> Future[Incident | None] | None:
        """Do what the button says, which may be a second old; None also if its text has only just changed."""
        shown = next((card for card in self._state.cards if card.key == key), None) if self._state else None
        if shown is None or key in self._just_turned():
            return None
        return self._turn(key, shown.incident_id)

    def _just_turned(self) -> set[str]:
        now = time.monotonic()
        return {kind for kind, at in list(self._turned.items()) if now - at < TURN_SECONDS}

    def _turn(self, kind: str, running: str | None, *nodes: str) -> Future[Incident | None] | None:
        """Inject the incident, or undo it if it is running."""
        if running:
            return self._hand_over(kind, lambda: self._undo(running))
        return self._hand_over(kind, lambda: incidents.inject(self.lab, kind, *nodes))

    def _more_clicked(self, kind: str) -> Future[Incident] | None:
        running = self._running(kind)
        if running is None:
            return None
        return self._hand_over(kind, lambda: incidents.extend(self.lab, running, MORE_MINUTES))

    def _heal_clicked(self) -> Future[HealReport] | None:
        return self._hand_over("heal", self._heal)

    def _hand_over(self, key: str, work: Callable[[], Any]) -> Future[Any] | None:
        with self._lock:
            if key in self._taken or self._healing:
                return None
            self._taken.add(key)
            self._healing = key == "heal"
        self.view.take(key)
        return self._worker.submit(self._do, key, work)

    def _do(self, key: str, work: Callable[[], Any]) -> Any:
        try:
            self._message = ""
            return work()
        except LabError as problem:
            self._message = escape(problem)
            raise
        except Exception as problem:
            self._message = escape(f"{type(problem).__name__}: {problem}")
            raise
        finally:
            self._try_to_look()  # so that a further click finds the card's present state
            self._turned[key] = time.monotonic()
            with self._lock:
                self._taken.discard(key)
                self._healing = self._healing and key != "heal"
            self._nudged.set()

    def _running(self, key: str) -> str | None:
        """The id of the card's running incident."""
        return next((each.id for each in incidents.active(self.lab) if key in (each.kind, each.id)), None)

    def _undo(self, incident_id: str) -> None:
        incidents.heal(self.lab, incident_id)

    def _heal(self) -> HealReport:
        def progress(sentence: str) -> None:
            self._message = tr("Healing: {sentence}", sentence=escape(sentence))
            self._nudged.set()

        require_no_challenge(self.lab)
        ensure_up_after_reboot(self.lab, progress)
        report = incidents.heal(self.lab, progress=progress)
        self._message = "<br>".join(escape(sentence) for sentence in report.sentences)
        return report

    # For a batch: the same actions, but they wait for the end.

    def press(self, kind: str, *nodes: str) -> Incident | None:
        """Press the card's button and wait until it is done; the incident, or None where one was undone.

        It strikes the node that the card names, unless ``nodes`` names others (empty names are ignored). Raises what
        the incident raises.
        """
        incidents.kind_of(kind)
        return self._wait_for(self._turn(kind, self._running(kind), *filter(None, nodes)), kind)

    def heal(self) -> HealReport:
        """Press Heal and wait for its end."""
        return self._wait_for(self._heal_clicked(), "heal")

    def _wait_for(self, work: Future[Any] | None, key: str) -> Any:
        if work is None:
            raise LabError(tr("{key}: already in progress.", key=key))
        bound = PRESS_WITHIN_SECONDS * timeout_factor()
        try:
            return work.result(timeout=bound)
        except TimeoutError:
            if work.done():
                raise  # raised by this panel itself
            what = tr("{key} to be done", key=key)
            raise WaitTimeoutError(what, bound, unescape(self._message.replace("<br>", " "))) from None

    # One look a second.

    def look(self) -> None:
        """Look at the lab and draw its state."""
        with self._looking:
            self._look()

    def _look(self) -> None:
        situation = self._engine.lab_state()
        now = time.monotonic()
        if situation.leader and (not self._leaders or self._leaders[-1][1] != situation.leader):
            self._leaders = [*self._leaders[-20:], (now, situation.leader)]
        busy = tr("Healing goes on.") if self._healing else ""
        before = {card.key: card.incident_id for card in self._state.cards} if self._state else {}
        roughly = replace(situation, exact_to_seconds=PREDICT_EVERY_SECONDS)
        self._state = panel_state(roughly, busy=busy, answer=self._predictor.so_far)
        if not in_batch():
            self._predictor.want(card.question for card in sorted(self._state.cards, key=lambda card: not card.runs))
        for card in self._state.cards:
            if before.get(card.key) != card.incident_id:
                self._turned[card.key] = now
        with self._lock:
            taken = self._taken | self._just_turned()
        latest = self._result.update(situation, self._leaders)
        lines = tail(self.lab.paths.log, LOG_LINES)
        self.view.show(self._state, latest, self._message, lines, taken=taken)

    def _try_to_look(self) -> None:
        try:
            self.look()
        except Exception as problem:  # shown in the panel; the next look tries again
            self.view.tell(self._result.clock, escape(problem))

    def _keep_looking(self) -> None:
        rounds, every = 0, LOOK_EVERY_SECONDS_IN_BATCH if in_batch() else LOOK_EVERY_SECONDS
        while not self._closed.is_set():
            self._nudged.wait(every)
            self._nudged.clear()
            if self._closed.is_set():
                return
            try:
                if not self.lab.paths.exists:
                    self.view.tell(self._result.clock, tr("The lab is gone."))
                    return
                if rounds % 5 == 0:
                    incidents.auto_undo.ensure(self.lab, os.getpid())
                self.look()
            except Exception as problem:  # a failed look is reported, and the thread continues
                self.view.tell(self._result.clock, escape(problem))
            rounds += 1

    def draw_summary(self) -> None:
        """Draw the summary that stays in the notebook: the lab as it was when the panel was opened, without the effects
        of later cells."""
        if self._state is None:
            return
        lines = tail(self.lab.paths.log, LOG_LINES)
        html = summary_html(self._state, self.lab.topology, lines)
        text = summary_text(self._state, lines)
        if self._sidecar is not None:
            self._canvas.draw(html, text)
        else:
            draw_widget(self._canvas, self.view.widget, html, text)

    def show(self) -> None:
        """Show the panel, in JupyterLab beside the notebook, else in the cell, and keep it up to date."""
        if _has_jupyterlab():
            self._sidecar = _beside(self.view.widget)
            chart_place.offer_chart_place(self.lab.name, self.view.show_figure)
        self.draw_summary()
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(self._keep_looking,), name="panel", daemon=True).start()

    def close(self) -> None:
        """Stop the updates; the summary stays in the notebook."""
        if self._closed.is_set():
            return
        self._closed.set()
        self._predictor.want(())
        chart_place.withdraw_chart_place(self.lab.name, self.view.show_figure)
        self._nudged.set()
        self._worker.shutdown(wait=False)
        self.view.close()
        if self._sidecar is not None:
            self._sidecar.close()


def _has_jupyterlab() -> bool:
    """Whether JupyterLab started this kernel: its server passes the session's name, papermill and nbval do not."""
    return not in_batch() and "JPY_SESSION_NAME" in os.environ


def _beside(widget: Any) -> Any:
    """At the right edge of JupyterLab's main area, over its whole height."""
    from IPython.display import display

    from labhelpers.jupyter.widgets.side_area import EdgeSidecar

    sidecar = EdgeSidecar(title=tr("Incidents"))
    with sidecar:
        display(widget)
    return sidecar


_open_panels: dict[str, Panel] = {}


def open(lab: Lab) -> Panel:
    """The lab's panel. One that was open is closed, and passes its chart on: a cell may be run again."""
    before, figure = _open_panels.pop(lab.name, None), None
    if before is not None:
        figure = before.view.take_figure()
        before.close()
    incidents.auto_undo.ensure(lab, os.getpid())
    panel = _open_panels[lab.name] = Panel(lab)
    if figure is not None:
        panel.view.show_figure(figure)
    panel.show()
    return panel


def current() -> Panel:
    """The panel that is open. Raises :class:`LabError` where none is."""
    if not _open_panels:
        raise LabError(tr("No panel is open. Run the cell that opens it."))
    return next(reversed(_open_panels.values()))


def press(kind: str, *nodes: str) -> Incident | None:
    """Press a card's button of the open panel."""
    return current().press(kind, *nodes)


def heal() -> HealReport:
    """Press Heal on the open panel."""
    return current().heal()
