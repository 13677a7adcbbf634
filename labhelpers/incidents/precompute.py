"""The predictions that the course needs most: each incident on a healthy cluster, with the chapters' settings.

``python -m labhelpers.incidents.precompute`` simulates them, which takes some minutes, and writes the table from which
they are answered at once. A test says when it has to be made again.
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
from labhelpers.incidents.prediction.cache import TABLE
from labhelpers.incidents.prediction.from_lab import DEBIANS
from labhelpers.incidents.targets import choose
from labhelpers.lab.nodes.topology import Topology, load_topology
from labhelpers.simulation.model import RUNS

TIMINGS = ({"ttl": 30, "loop_wait": 10, "retry_timeout": 10}, {"ttl": 20, "loop_wait": 6, "retry_timeout": 6})
MODES: tuple[dict[str, Any], ...] = (
    {}, {"failsafe_mode": True}, {"synchronous_mode": "on"}, {"synchronous_mode": "quorum"},
    {"synchronous_mode": "on", "synchronous_mode_strict": True},
)  # fmt: skip
SETTINGS = tuple({**timing, **mode} for timing, mode in product(TIMINGS, MODES))
"""What the chapters change in Debian's settings."""


def in_health(topology: Topology, changes: dict[str, Any]) -> LabState:
    """A lab without an incident, with these changes of Debian's settings."""
    state = healthy(topology.postgres, topology.etcd, Settings.from_config({**DEBIANS.written, **changes}))
    running = dict.fromkeys(topology.names, "running")
    return LabState(topology, running, state.cluster, state.etcd_leader, (), state.settings)


def questions() -> dict[str, SimQuery]:
    """All that the table answers, by their keys."""
    return {question.key: question for question in _asked(load_topology("main")) if question}


def _asked(topology: Topology) -> Iterator[SimQuery | None]:
    for changes, etcd_leader, kind in product(SETTINGS, topology.etcd, CATALOGUE.values()):
        situation = replace(in_health(topology, changes), etcd_leader=etcd_leader)
        named = [[(node,)] for node in topology.postgres[1:]] if kind.target == "replica" else [[]]
        for nodes in named:
            yield kind.question(situation, *choose(kind.id, kind.target, situation, nodes))


def write_table() -> None:
    from patroni.version import __version__

    from labhelpers.incidents.prediction.worker import answer

    asked = questions()
    with Pool() as pool:
        answers = pool.starmap(answer, [(question.text, RUNS) for question in asked.values()], chunksize=1)
    rows = (f'"{key}": {msgspec.json.encode(each).decode()}' for key, each in zip(asked, answers, strict=True))
    TABLE.write_text(f"{{{json.dumps(__version__)}: {{\n" + ",\n".join(rows) + "\n}}\n", encoding="utf-8")


if __name__ == "__main__":
    write_table()
