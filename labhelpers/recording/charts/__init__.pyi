from .incident import incident_figure
from .layers import layers_figure
from .live import LiveFigure, show
from .static_figure import show_frozen

__all__ = ["LiveFigure", "incident_figure", "layers_figure", "show", "show_frozen"]
