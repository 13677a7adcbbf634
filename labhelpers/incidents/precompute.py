"""Precomputes the predictions that the course needs most: each incident on a healthy cluster.

``python -m labhelpers.incidents.precompute`` simulates them with the chapters' settings, which takes some
minutes, and writes the table from which they are answered at once. ``WORKSHOP_PATRONI`` chooses the release.
A test fails when the table is outdated.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from multiprocessing import Pool
from typing import Any

import msgspec

from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Settings, SimQuery, healthy
from labhelpers.incidents.prediction.predictor import TABLE
from labhelpers.incidents.prediction.query_builder import DEBIANS
from labhelpers.incidents.targets import choose
from labhelpers.lab.nodes.topology import Topology, load_topology
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_versions import patroni_version

TIMINGS = ({"ttl": 30, "loop_wait": 10, "retry_timeout": 10}, {"ttl": 20, "loop_wait": 6, "retry_timeout": 6})
MODES: tuple[dict[str, Any], ...] = (
    {},
    {"failsafe_mode": True},
    {"synchronous_mode": "on"},
    {"synchronous_mode": "quorum"},
    {"synchronous_mode": "on", "synchronous_mode_strict": True},
)
SETTINGS = tuple({**timing, **mode} for timing, mode in product(TIMINGS, MODES))
"""The changes that the chapters make to Debian's settings."""


def in_health(topology: Topology, changes: dict[str, Any]) -> LabState:
    """Return the state of a lab without an incident.

    Args:
        changes: The dynamic configuration that differs from Debian's template.

    Returns:
        The state, with all nodes running and the first of each kind as leader.
    """
    state = healthy(topology.postgres, topology.etcd, Settings.from_config({**DEBIANS.written, **changes}))
    running = dict.fromkeys(topology.names, "running")
    return LabState(topology, running, state.cluster, state.etcd_leader, (), state.settings)


def questions() -> dict[str, SimQuery]:
    """Return all queries of the table, by their keys."""
    return {query.key: query for query in _all_queries(load_topology("main")) if query}


def _all_queries(topology: Topology) -> Iterator[SimQuery | None]:
    for changes, etcd_leader, kind in product(SETTINGS, topology.etcd, CATALOGUE.values()):
        if kind.lab_only:
            continue
        lab_state = replace(in_health(topology, changes), etcd_leader=etcd_leader)
        requests = [[(node,)] for node in topology.postgres[1:]] if kind.target == "replica" else [[]]
        for nodes in requests:
            yield kind.question(lab_state, *choose(kind.id, kind.target, lab_state, nodes))


def write_table() -> None:
    """Simulate all queries in parallel, and replace the simulated release's section of ``table.json``."""
    from labhelpers.incidents.prediction.worker import answer

    queries = questions()
    with Pool() as pool:
        answers = pool.starmap(answer, [(query.text, RUNS) for query in queries.values()], chunksize=1)
    table = json.loads(TABLE.read_bytes()) | {patroni_version(): dict(zip(queries, answers, strict=True))}
    sections = (f'"{version}": {{\n{_rows(table[version])}\n}}' for version in sorted(table))
    TABLE.write_text("{" + ",\n".join(sections) + "}\n", encoding="utf-8")


def _rows(predictions: dict[str, Any]) -> str:
    """Return a line of JSON for each prediction, so that a diff shows which have changed."""
    return ",\n".join(f'"{key}": {msgspec.json.encode(value).decode()}' for key, value in predictions.items())


if __name__ == "__main__":
    write_table()
