"""Imports a second copy of Patroni as ``simulated_patroni``, whose access to the outside world is replaced by stubs.

A simulation needs other clocks, threads and files in Patroni's modules, while the process may also use the real Patroni
(for its settings and its validation). The real one stays unchanged, and the name in each import says which copy is
meant.

Python's documented way to give a module other built-in functions is its global name ``__builtins__``
(https://docs.python.org/3/library/functions.html#exec). With it, the copy's ``import`` statements find the stubs of
``stdlib_stubs``, and its ``open`` finds no real file. This needs no list of Patroni's modules, so a module that a later
version adds is covered too.
"""

from __future__ import annotations

import builtins
import sys
from collections.abc import Sequence
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import spec_from_file_location
from types import ModuleType
from typing import Any

from labhelpers.simulation.patroni_versions import claim, patroni_version

NAME = "simulated_patroni"


def _import(name: str, globals_: Any = None, locals_: Any = None, fromlist: Sequence[str] = (), level: int = 0) -> Any:
    """Stand in for ``__import__`` in the copy's modules."""
    from labhelpers.simulation.engine.stdlib_stubs import MODULES

    if level == 0:
        top = name.partition(".")[0]
        if top == "patroni":
            name = NAME + name.removeprefix("patroni")
        elif (module_name := name if fromlist else top) in MODULES:
            if MODULES[module_name] is None:
                raise ImportError(f"no {name} in a simulation", name=name)
            return MODULES[module_name]
    return builtins.__import__(name, globals_, locals_, fromlist, level)


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        """Execute the module with the replaced ``__import__`` and ``open``."""
        from labhelpers.simulation.engine.stdlib_stubs import open_file

        vars(module)["__builtins__"] = {**vars(builtins), "__import__": _import, "open": open_file}
        super().exec_module(module)


class _Finder(MetaPathFinder):
    def find_spec(self, name: str, path: Sequence[str] | None, _: ModuleType | None = None) -> ModuleSpec | None:
        """Find a module of the copy in the files of the release to simulate, or raise a ``LabError``."""
        if name.partition(".")[0] != NAME:
            return None
        if name == NAME:
            path = [str(claim(patroni_version()))]
        real = PathFinder.find_spec("patroni" + name.removeprefix(NAME), path)
        if real is None or real.origin is None:
            return None
        loader, locations = _Loader(name, real.origin), real.submodule_search_locations
        return spec_from_file_location(name, real.origin, loader=loader, submodule_search_locations=locations)


def make_importable() -> None:
    """Let ``import simulated_patroni`` find the copy. Nothing is imported yet."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())  # before the standard finder, which would not use our loader
