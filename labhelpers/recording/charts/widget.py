"""A widget for a Plotly figure that changes while browsers show it; each browser always gets the complete figure.

The figure is one value, so a busy browser draws the latest one when it is ready. Plotly's own ``FigureWidget`` sends
changes and reads the browser's state back: if the browser is still drawing, that state is out of date and removes
properties from the figure. And its code contains all of plotly.js, which a page here loads once for all charts.

The figure is not a value of the widget itself. anywidget drops every message to a widget whose code is not there two
seconds after its announcement (``Failed to initialize model``,
https://github.com/manzt/anywidget/blob/main/packages/anywidget/src/runtime.ts), and on a slow machine it is not: the
chart would stay as it was at first. Jupyter's own models have no such limit, so one of them carries the figure.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import anywidget
import ipywidgets
import traitlets
from plotly.offline import get_plotlyjs

from labhelpers.recording.charts.palette import ON_BACKGROUND


class Drawing(ipywidgets.Widget):
    """The widget model that carries a figure to the browsers, and tracks which version they have drawn.

    Args:
        figure: The initial figure, as a JSON-compatible mapping with ``data`` and ``layout``.
    """

    figure = traitlets.Dict().tag(sync=True)
    drawn = traitlets.Int(-1).tag(sync=True)
    """The number of the figure that a browser has drawn last; -1 while none has drawn any."""
    size = traitlets.List(traitlets.Int()).tag(sync=True)
    """The width and the height of the chart's element, in pixels; empty until a browser has reported them."""

    def __init__(self, figure: Mapping[str, Any]) -> None:
        super().__init__(figure={"number": 0, **figure})

    def show(self, figure: Mapping[str, Any]) -> bool:
        """Send a figure to the browsers, unless it equals the current one.

        Args:
            figure: A JSON-compatible mapping with ``data`` and ``layout``.

        Returns:
            Whether the figure changed.
        """
        number = self.figure["number"]
        if self.figure == {"number": number, **figure}:
            return False
        self.figure = {"number": number + 1, **figure}
        return True

    @property
    def is_drawn(self) -> bool:
        """True if a browser has drawn the current figure."""
        return bool(self.drawn >= self.figure["number"])


class ChartWidget(anywidget.AnyWidget):
    """The widget that renders a ``Drawing`` with plotly.js.

    Args:
        drawing: The model with the figure. It is closed together with this widget.
        fills: Whether the figure fills the height that its container gives it.
    """

    _esm = Path(__file__).with_suffix(".js").read_text(encoding="utf-8")
    library = traitlets.Unicode(get_plotlyjs()).tag(sync=True)
    drawing_id = traitlets.Unicode().tag(sync=True)
    colours = traitlets.Dict(ON_BACKGROUND).tag(sync=True)
    fills = traitlets.Bool().tag(sync=True)

    def __init__(self, drawing: Drawing, *, fills: bool = False) -> None:
        super().__init__(drawing_id=drawing.model_id, fills=fills)
        self._drawing = drawing

    def close(self) -> None:
        """Close the widget and its drawing."""
        self._drawing.close()
        super().close()
