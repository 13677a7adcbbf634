"""Patroni Workshop: PostgreSQL high availability, taught on real nodes.

The names in ``__all__`` are the public API. Everything else is internal and may change in any release::

    from labhelpers import experiment, incidents, open_lab

    lab = open_lab()
    with experiment.start(lab, "frozen") as session, incidents.incident(lab, "primary-frozen"):
        experiment.wait_for_writes(session)
    print(session.summary())

In a notebook, ``%load_ext labhelpers`` registers the magics, such as ``%%on pg-1``.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labhelpers import chapter_tools, charts, experiment, incidents, simulation, sites, widgets
    from labhelpers.common.errors import (
        BusyError,
        CommandFailedError,
        HostError,
        LabError,
        LabNotFoundError,
        ServiceUnreachableError,
        UnknownNodeError,
        UsageError,
        WaitTimeoutError,
    )
    from labhelpers.lab.lab import Lab, current_lab, open_lab

    __version__: str

__all__ = [
    "BusyError",
    "CommandFailedError",
    "HostError",
    "Lab",
    "LabError",
    "LabNotFoundError",
    "ServiceUnreachableError",
    "UnknownNodeError",
    "UsageError",
    "WaitTimeoutError",
    "chapter_tools",
    "charts",
    "current_lab",
    "experiment",
    "incidents",
    "open_lab",
    "simulation",
    "sites",
    "widgets",
]


# Not lazy_loader: ``./workshop`` imports this package with the standard library alone.
def __getattr__(name: str) -> Any:
    """Import a public name at its first use, so that the command line starts quickly."""
    if name == "__version__":
        return import_module("importlib.metadata").version("patroni-workshop")
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    if name.endswith("Error"):
        return getattr(import_module("labhelpers.common.errors"), name)
    if name in ("Lab", "current_lab", "open_lab"):
        return getattr(import_module("labhelpers.lab.lab"), name)
    return import_module(f"labhelpers.{name}")


def __dir__() -> list[str]:
    return [*__all__, "__version__"]


def load_ipython_extension(ipython: Any) -> None:
    """Register the magics. IPython calls this function for ``%load_ext labhelpers``.

    Args:
        ipython: The running IPython shell.
    """
    from labhelpers.jupyter.magics import load

    load(ipython)
