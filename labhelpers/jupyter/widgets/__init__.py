"""The widgets of the notebooks: maps, calculators, predictions, and the incident panel.

nodemap       a map of the seven nodes
quorum        the quorum explorer: how many arbiters must agree, how many may fail
partition     the partition explorer: cut the network between nodes, and compare with the prediction
question      a question before an experiment, compared with the measurement after it
panel         the incident panel: inject and heal incidents with buttons
panel_model   the panel's contents, as plain data
panel_view    the panel's widgets
panel_html    the panel's HTML and style
panel_result  the panel's clock
side_area     the panel's place at the right edge of JupyterLab
output        the common style of the course's outputs, and how they are shown and replaced
"""
