"""Tells an installed package from a clone, and finds the course's files and its downloads in either."""

from __future__ import annotations

import sys
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]
_PACKAGED_FILES = _PACKAGE / "material"  # only a wheel has it: see pyproject.toml

CLONE = None if _PACKAGED_FILES.is_dir() else _PACKAGE.parent
"""The clone that this package runs from; None if it was installed from a wheel."""

COURSE_FILES = CLONE or _PACKAGED_FILES
"""The directory with ``notebooks`` and ``docs/examples``. In an installed package, nothing may be written there."""

DOWNLOADS = (Path(sys.prefix, "share") if CLONE else Path.home() / ".cache") / "patroni-workshop"
"""In a clone's environment, a download by root or by the build of the container image serves every user."""
