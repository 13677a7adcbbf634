from .draw_outage_phases import phases_figure
from .embed_in_notebook import show_frozen
from .incident import incident_figure
from .live import LiveFigure, show

__all__ = ["LiveFigure", "incident_figure", "phases_figure", "show", "show_frozen"]
