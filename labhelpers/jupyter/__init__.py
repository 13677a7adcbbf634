"""What the course adds to Jupyter: magics, widgets, the server extension and the settings of JupyterLab."""
