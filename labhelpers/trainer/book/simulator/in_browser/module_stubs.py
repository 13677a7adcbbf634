"""Installs stubs for the modules that Pyodide lacks, so that the real Patroni can be imported to read settings."""

from __future__ import annotations

import multiprocessing
import sys
from types import ModuleType

from labhelpers.simulation.engine.stdlib_stubs import MODULES

sys.modules |= {name: MODULES[name] for name in MODULES if name.startswith(("psutil", "psycopg"))}
sys.modules["multiprocessing.connection"] = MODULES["multiprocessing.connection"]
sys.modules["multiprocessing.resource_tracker"] = vars(multiprocessing)["resource_tracker"] = ModuleType("nothing")
