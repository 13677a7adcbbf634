"""Reads the chapters' sources, and generates and installs their notebooks. ``source`` describes the format."""
