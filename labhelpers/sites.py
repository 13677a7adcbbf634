"""Places the lab's nodes in sites, some distance apart: ``from labhelpers import sites``."""

from __future__ import annotations

from labhelpers.lifecycle.sites import *  # noqa: F403
from labhelpers.lifecycle.sites import __all__ as __all__
