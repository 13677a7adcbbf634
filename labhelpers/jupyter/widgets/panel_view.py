"""The ipywidgets of the incident panel.

They are created once, then only their texts change. They contain no logic.

A widget sends a value to the browser only if it differs from the one before.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from typing import Any

import ipywidgets as w

from labhelpers.common.i18n import tr
from labhelpers.jupyter.widgets.panel_html import STYLE, card_html, clock_html, log_html, tiles_html
from labhelpers.jupyter.widgets.panel_model import FIRST_CARDS, Card, Clock, PanelState
from labhelpers.lab.nodes.topology import Topology


class CardView:
    """The widgets of one card: its text and its button.

    Args:
        key: The card's key, which is passed to the callbacks.
        on_click: Called at a click on the main button.
    """

    def __init__(self, key: str, on_click: Callable[[str], Any]) -> None:
        self.text = w.HTML()
        self.button = w.Button(description="…").add_class("workshop-go")
        self.widget = w.VBox([self.text, w.HBox([self.button])]).add_class("workshop-card")
        self.button.on_click(lambda _: on_click(key))

    def show(self, card: Card, *, busy: bool, pressed: bool) -> None:
        """Update the widgets from a card.

        Args:
            card: The card's present contents.
            busy: True while the work of a click on this card is in progress.
            pressed: True if the trainee's last click was here. The button is not disabled then, because it would lose
                the focus.
        """
        self.text.value = card_html(card)
        self.button.description = card.button
        self.button.tooltip = card.tooltip
        self.button.disabled = not pressed and (busy or not card.enabled)
        _mark_busy(self.button, busy or not card.enabled)
        (self.widget.add_class if card.runs else self.widget.remove_class)("runs")


class PanelView:
    """The whole panel as one widget.

    Args:
        topology: The lab's nodes, which determine the tiles' colours.
        on_card: Called with a card's key at a click on its main button.
        on_heal: Called at a click on Heal.
    """

    def __init__(
        self,
        topology: Topology,
        *,
        on_card: Callable[[str], Any],
        on_heal: Callable[[], Any],
    ) -> None:
        self._topology = topology
        self._on_card = on_card
        self._pressed = ""
        self._lock = threading.Lock()
        self._cards: dict[str, CardView] = {}
        self._tiles = w.HTML()
        self._first = w.Box().add_class("workshop-cards")
        self._rest = w.Box().add_class("workshop-cards")
        self._folded = w.Accordion(children=[self._rest], titles=(tr("More incidents"),), selected_index=None)
        self._clock = w.HTML(layout=w.Layout(flex="1 1 160px", min_width="0"))
        self._heal = w.Button(
            description=tr("Heal everything"), tooltip=tr("Undo every incident and repair what was done by hand")
        )
        self._heal.add_class("workshop-heal")
        self._heal.on_click(lambda _: on_heal())
        foot = w.HBox([self._clock, self._heal]).add_class("workshop-foot")
        self._chart = w.VBox()
        bottom = w.VBox([foot, self._chart]).add_class("workshop-bottom")
        self._log = w.HTML()
        style = w.HTML(STYLE, layout=w.Layout(height="0", margin="0"))
        self.widget = w.VBox([style, self._tiles, self._first, self._folded, bottom, self._log]).add_class(
            "workshop-panel"
        )

    def show_figure(self, figure: Any) -> None:
        """Show a chart below the buttons, and close the previous one.

        Args:
            figure: The chart's widget.
        """
        previous_figure = self.take_figure()
        if previous_figure is not None and previous_figure is not figure:
            previous_figure.close()
        self._chart.children = (figure,)
        self.widget.add_class("charted")

    def take_figure(self) -> Any:
        """Remove the chart from the panel, so that it can be shown elsewhere.

        Returns:
            The chart's widget, or None if there is none.
        """
        figure = next(iter(self._chart.children), None)
        self._chart.children = ()
        self.widget.remove_class("charted")
        return figure

    def show(
        self, state: PanelState, clock: Clock | None, message: str, lines: Sequence[str], *, busy: set[str]
    ) -> None:
        """Update all widgets.

        Args:
            state: The tiles and the cards.
            clock: The clock or the last result, if any.
            message: The HTML to show below the clock.
            lines: The last lines of the event log.
            busy: The keys of the busy buttons; ``heal`` stands for the Heal button.
        """
        with self._lock:
            self._arrange(state.cards)
            self._tiles.value = tiles_html(state, self._topology)
            for card in state.cards:
                self._cards[card.key].show(card, busy=card.key in busy, pressed=card.key == self._pressed)
            self._clock.value = clock_html(clock, message)
            _mark_busy(self._heal, "heal" in busy)
            self._log.value = log_html(lines)

    def show_message(self, clock: Clock | None, message: str) -> None:
        """Update only the clock and the message, when the lab could not be polled.

        Args:
            clock: The last clock, if any.
            message: The HTML to show below the clock.
        """
        with self._lock:
            self._clock.value = clock_html(clock, message)

    def mark_busy(self, key: str) -> None:
        """Acknowledge a click: its button looks busy until the work is done.

        Args:
            key: A card's key, or ``heal``.
        """
        if key == "heal":
            _mark_busy(self._heal, True)
        elif key in self._cards:
            _mark_busy(self._cards[key].button, True)

    def _card_pressed(self, key: str) -> None:
        self._pressed = key
        self._on_card(key)

    def _arrange(self, cards: Sequence[Card]) -> None:
        """Arrange the cards, including those for incidents made by hand."""
        keys = [card.key for card in cards]
        if list(self._cards) == keys:
            return
        self._cards = {key: self._cards.get(key) or CardView(key, self._card_pressed) for key in keys}
        extra_cards = [self._cards[card.key].widget for card in cards if card.is_further]
        catalogue_cards = [self._cards[card.key].widget for card in cards if not card.is_further]
        self._first.children = [*extra_cards, *catalogue_cards[:FIRST_CARDS]]
        self._rest.children = catalogue_cards[FIRST_CARDS:]

    def button(self, key: str) -> w.Button:
        """Return a card's button, for tests that press it without a browser.

        Args:
            key: The card's key.

        Returns:
            The card's main button.
        """
        return self._cards[key].button

    def close(self) -> None:
        """Close the panel's widget and its chart."""
        if (figure := self.take_figure()) is not None:
            figure.close()
        self.widget.close()


def _mark_busy(button: w.Button, busy: bool) -> None:
    (button.add_class if busy else button.remove_class)("workshop-busy")
