"""The widgets of the notebooks: maps, explorers, prediction questions, and the incident panel.

Start with ``panel``, the incident panel. ``output_display`` has the style and the canvas that all outputs share.
"""
