"""Reads the chapters' sources, and generates and installs their notebooks."""
