"""Executes notebooks (``execute``), and builds the states from which chapters start (``start_states``)."""
