"""Draws a recording with Plotly: ``from labhelpers.charts import incident_figure``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labhelpers.recording import charts as _charts

if TYPE_CHECKING:
    from labhelpers.recording.charts import *  # noqa: F403
else:
    __getattr__ = _charts.__getattr__
    __dir__ = _charts.__dir__
    __all__ = _charts.__all__
