from .embed_in_notebook import show_frozen
from .incident import incident_figure
from .live import LiveFigure, show
from .outage_phases import phases_figure

__all__ = ["LiveFigure", "incident_figure", "phases_figure", "show", "show_frozen"]
