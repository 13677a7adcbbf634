"""Checks the parameters that a batch sets in its notebooks, in cells tagged ``parameters`` as for papermill."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.errors import NotebooksMissingError
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.lease_settings import Lease, ordinary_client

MOST_TTL_SECONDS = 60
"""The chapters wait at most 90 s, and after the lease's end ``loop_wait`` and a promotion may follow."""


def parameters_of(notebook: Path) -> frozenset[str]:
    """The parameters that a notebook declares. Raises :class:`NotebooksMissingError`."""
    import papermill

    if not notebook.is_file():
        raise NotebooksMissingError(notebook)
    return frozenset(papermill.inspect_notebook(str(notebook)))


def require_known(given: Mapping[str, Any], notebooks: Iterable[Path]) -> None:
    """Check the parameters before anything runs. Raises :class:`UsageError` for a name that no notebook has, and
    what :func:`require_in_range` raises."""
    known = frozenset[str]().union(*(parameters_of(notebook) for notebook in notebooks))
    for name in given:
        if name not in known:
            listed = ", ".join(sorted(known)) or "-"
            raise UsageError(
                tr(
                    "No chosen chapter has a parameter {name!r}. The parameters are: {listed}.",
                    name=name,
                    listed=listed,
                )
            )
    require_in_range(given)


def require_in_range(given: Mapping[str, Any]) -> None:
    """Check the values as the notebooks will do.

    Raises :class:`UsageError` for a lease that no chapter can wait for, a target that is no arbiter, or a value
    that Patroni or the client does not accept.
    """
    ttl, target = given.get("ttl"), given.get("target")
    if ttl is not None:
        Lease.of(ttl)
        if ttl > MOST_TTL_SECONDS:
            raise UsageError(
                tr(
                    "{name} is {value:g}, but the chapters wait for {most:g} s at most. Choose a smaller value: -p "
                    "{name} {most:g}",
                    name="ttl",
                    value=ttl,
                    most=MOST_TTL_SECONDS,
                )
            )
    if "pace" in given:
        ordinary_client(given["pace"])
    arbiters = load_topology().etcd
    if target and target not in arbiters:
        listed = ", ".join(arbiters)
        raise UsageError(
            tr(
                "{name} is {value!r}, which is not an etcd node. The etcd nodes are: {listed}.",
                name="target",
                value=target,
                listed=listed,
            )
            + did_you_mean(str(target), arbiters)
        )


def typed(pairs: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Values as papermill's own command reads them: numbers and booleans as such, the rest as text."""
    import yaml

    values: dict[str, Any] = {}
    for name, text in pairs:
        try:
            value = yaml.safe_load(text)
        except yaml.YAMLError:
            value = text
        values[name] = value if isinstance(value, bool | int | float | list | dict) else text
    return values
