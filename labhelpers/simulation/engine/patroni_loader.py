"""Imports Patroni a second time, as ``simulated_patroni``: the same files, with stand-ins for the outside world.

Why a second time: a simulation needs other clocks, threads and files in Patroni's modules, and the process may use the
first copy for real (its settings, its validation). That one stays as it is, and each import of ours that names
``simulated_patroni`` says which one is meant.

Python's documented way to give a module other built-in functions is its global name ``__builtins__``
(https://docs.python.org/3/library/functions.html#exec). So its ``import`` statements find the stand-ins of
:mod:`labhelpers.simulation.engine.fake_stdlib`, and its ``open`` no real file. This needs no list of Patroni's modules,
and therefore also holds for its next version.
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

NAME = "simulated_patroni"


def _import(name: str, globals_: Any = None, locals_: Any = None, wanted: Sequence[str] = (), level: int = 0) -> Any:
    """``__import__``, as the copy's modules see it. ``wanted``: the names in ``from … import …``."""
    from labhelpers.simulation.engine.fake_stdlib import MODULES

    if level == 0:
        top = name.partition(".")[0]
        if top == "patroni":
            name = NAME + name.removeprefix("patroni")
        elif (found := name if wanted else top) in MODULES:
            if MODULES[found] is None:
                raise ImportError(f"no {name} in a simulation", name=name)
            return MODULES[found]
    return builtins.__import__(name, globals_, locals_, wanted, level)


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        from labhelpers.simulation.engine.fake_stdlib import open_file

        vars(module)["__builtins__"] = {**vars(builtins), "__import__": _import, "open": open_file}
        super().exec_module(module)


class _Finder(MetaPathFinder):
    def find_spec(self, name: str, path: Sequence[str] | None, _: ModuleType | None = None) -> ModuleSpec | None:
        if name.partition(".")[0] != NAME:
            return None
        real = PathFinder.find_spec("patroni" + name.removeprefix(NAME), path)
        if real is None or real.origin is None:
            return None
        return spec_from_file_location(
            name, real.origin, loader=_Loader(name, real.origin),
            submodule_search_locations=real.submodule_search_locations,
        )  # fmt: skip


def make_importable() -> None:
    """Let ``import simulated_patroni`` find the copy. Nothing is imported yet."""
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())  # before the one that finds the files without our loader
