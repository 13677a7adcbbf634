"""Tells an installed package from a clone, and finds the course's files in either."""

from __future__ import annotations

from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]
_PACKAGED_FILES = _PACKAGE / "material"  # only a wheel has it: see pyproject.toml

CLONE = None if _PACKAGED_FILES.is_dir() else _PACKAGE.parent
"""The clone that this package runs from; None if it was installed from a wheel."""

COURSE_FILES = CLONE or _PACKAGED_FILES
"""The directory with ``notebooks`` and ``docs/examples``. In an installed package, nothing may be written there."""
