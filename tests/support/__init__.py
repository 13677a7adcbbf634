"""Helpers shared by the test directories, which never import from each other."""

from __future__ import annotations
