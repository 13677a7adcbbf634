"""Draws recordings: an incident in three bands, or an outage by layer, live or as a static figure.

>>> charts.incident_figure(recording, outage, accounts)     # a plotly Figure
>>> charts.layers_figure(outage)
>>> charts.show(rec)                                       # live while it runs, frozen at its end
>>> charts.LiveFigure(rec.path, rec.header.members).widget  # follows the recording's file

The figures:

incident  an incident in three bands over one time axis
layers    where an outage's seconds went, beside what was predicted

Their parts:

digest    the data that a figure needs of a recording, in bounded memory
thinning  series whose memory is bounded
lanes     each member's role and state over time
bands     the three bands, as the arrays of Plotly's traces
marks     what lies over them: incidents, changes of the leader, the prediction, the outage
axes      numbers on axes, and how much room a text takes
palette   colours, the same throughout the course

How they are shown:

live           while it happens
chart_widget   the widget that keeps the browser's Plotly figure up to date
static_figure  a figure in the notebook that needs no kernel
svg            a picture for pages without plotly.js

Heavy modules are imported only when a name is used.
"""

from __future__ import annotations

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
