"""Executes notebooks, and builds the states from which chapters start."""
