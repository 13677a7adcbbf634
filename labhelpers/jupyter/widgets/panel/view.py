"""The ipywidgets of the incident panel: the nodes' chips, the chart, the buttons, and the menu of all incidents.

They are created once, then only their texts change. A widget sends a value to the browser only if it differs from the
one before.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Sequence
from typing import Any

import ipywidgets as w

from labhelpers.common.i18n import short_decimal, tr
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.strength import Strength
from labhelpers.jupyter.widgets.display import markup
from labhelpers.jupyter.widgets.panel.html import STYLE, chips_html, menu_entry_html, message_html, stale_html
from labhelpers.jupyter.widgets.panel.model import IncidentButton, PanelState
from labhelpers.lab.nodes.topology import Topology


class PanelView:
    """The whole panel as one widget.

    Args:
        kinds: The incidents whose buttons are always visible. So are those of running incidents.
        on_incident: Called with the key of an incident's button at a click on it.
        on_heal: Called at a click on Heal.

    Attributes:
        kinds: As above. A change takes effect at the next ``show``.
        buttons: The always visible buttons, by key.
        menu_buttons: The buttons in the menu, by key.
        fields: The field for each strength, by its name. It is shown before each button of its incident.
    """

    def __init__(
        self, topology: Topology, kinds: Sequence[str], *, on_incident: Callable[[str], Any], on_heal: Callable[[], Any]
    ) -> None:
        self._topology = topology
        self.kinds = kinds
        self._on_incident = on_incident
        self._pressed: w.Button | None = None
        self._lock = threading.Lock()
        self.buttons: dict[str, w.Button] = {}
        self.menu_buttons = {kind: self._new_button(kind) for kind in CATALOGUE}
        self._menu_texts = {kind: w.HTML() for kind in CATALOGUE}
        self.fields = {one.name: _new_field(one) for spec in CATALOGUE.values() for one in spec.strengths}
        fields = {kind: [self.fields[one.name] for one in spec.strengths] for kind, spec in CATALOGUE.items()}
        self._pairs = {kind: w.HBox([*own, self._new_button(kind)]) for kind, own in fields.items() if own}
        entries = [w.HBox([self._menu_texts[kind], *own, self.menu_buttons[kind]]) for kind, own in fields.items()]
        self._menu = w.VBox(entries, layout=w.Layout(display="none")).add_class("workshop-menu")
        self._menu_toggle = w.Button(description=tr("All incidents") + " ▾").add_class("workshop-all")
        self._menu_toggle.on_click(lambda _: self._show_menu(self._menu.layout.display == "none"))
        self._heal = w.Button(
            description=tr("Heal everything"), tooltip=tr("Undo every incident and repair what was done by hand")
        ).add_class("workshop-heal")
        self._heal.on_click(lambda _: on_heal())
        self._chips, self._message = w.HTML(), w.HTML(message_html(""))
        self._chart = w.Box().add_class("workshop-chart-place")
        self._row = w.HBox().add_class("workshop-buttons")
        self._heading = w.HTML().add_class("workshop-heading")
        last_row = w.HBox([self._menu_toggle, self._menu, self._heal]).add_class("workshop-last-row")
        foot = w.VBox([self._heading, self._row, self._message, last_row]).add_class("workshop-foot")
        style = w.HTML(STYLE, layout=w.Layout(display="none"))
        self._scope = topology.scope
        self._requests = 0
        self._is_open = False
        self._stale_note = w.HTML().add_class("workshop-stale-note")
        self._write_note()
        self.widget = w.VBox([style, self._stale_note, self._chips, self._chart, foot]).add_class("workshop-panel")

    def reveal(self) -> None:
        """Ask the course's JupyterLab to open the panel, which is closed at first and whenever the trainee wishes."""
        self._requests, self._is_open = self._requests + 1, True
        self._write_note()

    def conceal(self) -> None:
        """Ask the course's JupyterLab to close the panel."""
        self._requests, self._is_open = self._requests + 1, False
        self._write_note()

    def show_scope(self, scope: str) -> None:
        """Name the chart's cluster in the tab. The chips are those of the lab's own cluster, so another has none."""
        self._scope = scope
        self._chips.layout.display = None if scope == self._topology.scope else "none"
        self._write_note()

    def _write_note(self) -> None:
        notebook = os.environ.get("JPY_SESSION_NAME", "")
        self._stale_note.value = stale_html(notebook, self._scope, self._requests, is_open=self._is_open)

    def show_chart(self, chart: w.Widget) -> None:
        """Show a chart's widget between the chips and the buttons."""
        self._chart.children = (chart,)

    def show(self, state: PanelState, message: str, *, busy: set[str]) -> None:
        """Update all widgets.

        Args:
            busy: The keys of the busy buttons; ``heal`` stands for the Heal button.
        """
        with self._lock:
            self._chips.value = chips_html(state, self._topology)
            self._heading.value = markup("<b>{}</b>", tr("Incidents in this chapter")) if self.kinds else ""
            running = [button.key for button in state.buttons if button.runs]
            keys = list(dict.fromkeys([*self.kinds, *running]))
            known = self.buttons | {kind: pair.children[-1] for kind, pair in self._pairs.items()}
            self.buttons = {key: known.get(key) or self._new_button(key) for key in keys}
            for button in state.buttons:
                for widget in self._widgets_of(button.key):
                    self._show_button(widget, button, busy=button.key in busy)
                if button.key in self._menu_texts:
                    self._menu_texts[button.key].value = menu_entry_html(button)
                    for name in (strength.name for strength in CATALOGUE[button.key].strengths):
                        self.fields[name].disabled = button.runs
                        if name in button.strength:
                            self.fields[name].value = short_decimal(button.strength[name])
            self._row.children = tuple(self._pairs.get(key, widget) for key, widget in self.buttons.items())
            _set_class(self._heal, "workshop-busy", "heal" in busy)
            self.show_message(message)

    def show_message(self, message: str) -> None:
        """Update only the message below the buttons."""
        self._message.value = message_html(message)

    def mark_busy(self, key: str) -> None:
        """Acknowledge a click: its button looks busy until the work is done.

        Args:
            key: The key of an incident's button, or ``heal``.
        """
        for widget in [self._heal] if key == "heal" else self._widgets_of(key):
            widget.add_class("workshop-busy")

    def _widgets_of(self, key: str) -> list[w.Button]:
        return [buttons[key] for buttons in (self.buttons, self.menu_buttons) if key in buttons]

    def _new_button(self, key: str) -> w.Button:
        widget = w.Button(description="…").add_class(f"workshop-incident-{key}")
        widget.on_click(lambda _: self._clicked(widget, key))
        return widget

    def _clicked(self, widget: w.Button, key: str) -> None:
        self._pressed = widget
        self._show_menu(False)  # it covers the chart
        if widget is self.menu_buttons.get(key):
            self._menu_toggle.focus()
        self._on_incident(key)

    def _show_menu(self, is_open: bool) -> None:
        self._menu.layout.display = None if is_open else "none"

    def _show_button(self, widget: w.Button, button: IncidentButton, *, busy: bool) -> None:
        """Update a button. The one that was pressed last is not disabled while busy, or it would lose the focus."""
        widget.description = button.label
        widget.tooltip = button.obstacle or button.title
        widget.disabled = bool(button.obstacle or busy) and widget is not self._pressed
        _set_class(widget, "workshop-busy", bool(button.obstacle or busy))
        _set_class(widget, "workshop-undo", button.runs)

    def close(self) -> None:
        """Close all widgets. An open box with a closed child would keep a reloaded page from restoring any widget."""
        for widget in (self.widget, *self._pairs.values()):
            _close_tree(widget)


def _new_field(strength: Strength) -> w.Text:
    """Return a field for text. One for numbers drops a decimal comma, and keeps its last value when it is emptied."""
    return w.Text(short_decimal(strength.default), description=str(strength.label), continuous_update=True)


def _close_tree(widget: w.Widget) -> None:
    widget.close()
    for child in getattr(widget, "children", ()):
        _close_tree(child)


def _set_class(widget: w.Button, name: str, is_set: bool) -> None:
    (widget.add_class if is_set else widget.remove_class)(name)
