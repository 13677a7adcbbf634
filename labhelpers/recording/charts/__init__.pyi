from .incident import incident_figure
from .live import LiveFigure, show
from .outage_phases import phases_figure
from .static_figure import show_frozen

__all__ = ["LiveFigure", "incident_figure", "phases_figure", "show", "show_frozen"]
