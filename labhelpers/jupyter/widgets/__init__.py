"""The widgets of the notebooks: maps, explorers, prediction questions, and the incident panel.

Start with ``panel``, the incident panel. ``output_style_and_updates`` has what all outputs share.
"""
