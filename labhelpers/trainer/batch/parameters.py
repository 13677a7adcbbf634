"""Parses and checks the parameters that a batch sets in its notebooks, through papermill."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from labhelpers.common.errors import UsageError, did_you_mean
from labhelpers.common.i18n import parse_number, tr
from labhelpers.course.authoring.parameters import parameters_of
from labhelpers.course.authoring.source import Chapter
from labhelpers.incidents.catalogue import CATALOGUE, STRENGTHS
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.parameters import Lease, ordinary_client

MOST_TTL_SECONDS = 60
"""The chapters wait at most 90 s, and after the lease's end ``loop_wait`` and a promotion may follow."""


def require_known(combinations: Sequence[Mapping[str, Any]], chapters: Iterable[Chapter]) -> None:
    """Check the names and values of parameters before anything runs.

    Args:
        combinations: For each run, the values to set, by name.

    Raises:
        UsageError: No chapter declares one of the names, or ``require_in_range`` rejects a value.
    """
    declared = {name for chapter in chapters for name in parameters_of(chapter)} if any(combinations) else set()
    for name in (name for parameters in combinations for name in parameters):
        if name not in declared:
            listed = ", ".join(sorted(declared)) or "-"
            message = tr(
                "No chosen chapter has a parameter {name!r}. The parameters are: {listed}.", name=name, listed=listed
            )
            raise UsageError(message)
    for parameters in combinations:
        require_in_range(parameters)


def require_in_range(parameters: Mapping[str, Any]) -> None:
    """Check the values of parameters as the notebooks will.

    Args:
        parameters: The values to set, by name.

    Raises:
        UsageError: The lease is longer than the chapters wait, the target is not an etcd node, or Patroni, the
            client or an incident does not accept a value.
    """
    ttl, target = parameters.get("ttl"), parameters.get("target")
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
    if "pace" in parameters:
        ordinary_client(parameters["pace"])
    for spec in CATALOGUE.values():
        spec.checked_strength({one.name: parameters[one.name] for one in spec.strengths if one.name in parameters})
    etcd_nodes = load_topology().etcd
    if target and target not in etcd_nodes:
        message = tr(
            "{name} is {value!r}, which is not an etcd node. The etcd nodes are: {listed}.",
            name="target",
            value=target,
            listed=", ".join(etcd_nodes),
        )
        raise UsageError(message + did_you_mean(str(target), etcd_nodes))


def parse_parameters(pairs: Iterable[tuple[str, str]]) -> tuple[dict[str, Any], dict[str, list[Any]]]:
    """Parse the options ``-p``. A value that is given twice counts once.

    >>> parse_parameters([("ttl", "20"), ("pace", "5"), ("ttl", "60"), ("pace", "5")])
    ({'pace': 5}, {'ttl': [20, 60]})

    Args:
        pairs: Each parameter's name and its text from the command line.

    Returns:
        The parameters with one value, and those with several, in the order in which they were given.
    """
    by_identity: dict[str, dict[str, Any]] = {}
    for name, text in pairs:
        value = _parse_value(text)
        if isinstance(value, str) and name in ("pace", *STRENGTHS):
            with suppress(ValueError):  # require_in_range refuses a text
                value = parse_number(text)
        by_identity.setdefault(name, {}).setdefault(identity(value), value)
    given = {name: list(values.values()) for name, values in by_identity.items()}
    fixed = {name: values[0] for name, values in given.items() if len(values) == 1}
    return fixed, {name: values for name, values in given.items() if name not in fixed}


def _parse_value(text: str) -> Any:
    """Return a JSON number, boolean, list or object as such, and anything else as text."""
    if text in ("True", "False"):  # papermill's spelling
        return text == "True"
    try:
        value = json.loads(text)
        json.dumps(value, allow_nan=False)  # --resume stores the value
    except ValueError:
        return text
    return value if isinstance(value, bool | int | float | list | dict) else text


def identity(value: Any) -> str:
    """Return a key by which to group values. A list has one too, and ``true`` differs from 1, but 1.0 does not."""
    return json.dumps(int(value) if isinstance(value, float) and value.is_integer() else value, sort_keys=True)


def value_text(value: Any) -> str:
    """Return a parameter's value as one would type it after ``-p NAME``."""
    return value if value and isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def parameters_text(parameters: Mapping[str, Any]) -> str:
    """Return a text such as ``ttl = 20, target = e2``."""
    return ", ".join(f"{name} = {value_text(value)}" for name, value in parameters.items())


def sweep_text(sweep: Mapping[str, Sequence[Any]]) -> str:
    """Return a text such as ``ttl = 20, 60 × target = e1, e2``."""
    return " × ".join(f"{name} = {', '.join(map(value_text, values))}" for name, values in sweep.items())
