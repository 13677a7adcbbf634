"""The widgets of the notebooks: maps, explorers, prediction questions, and the incident panel.

Start with ``incident_panel``. ``output_style_and_updates`` has what all outputs share.
"""
