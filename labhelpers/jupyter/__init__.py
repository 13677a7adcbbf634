"""The course's additions to Jupyter: magics, widgets, the server extension and the settings of JupyterLab."""
