"""Computes the data that the book's simulator shows: a prediction and a typical run.

The same code makes the page's table when the book is built, and simulates other settings in the browser, on Pyodide.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import astuple, replace
from typing import Any

from labhelpers.common.i18n import plural
from labhelpers.incidents.prediction.query import SimQuery, parts_of
from labhelpers.incidents.prediction.query_builder import DEBIANS, healthy
from labhelpers.simulation import Fault, Trace, simulate
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.outcomes import prediction_from
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.settings import TIMES, Settings

GAP_SECONDS = 0.5
"""A longer time between two commits is drawn as a gap."""


def sketch(query: SimQuery, prediction: Prediction, trace: Trace) -> dict[str, Any]:
    """Convert a prediction and a typical run into plain data for the page.

    Returns:
        Data that can be written as JSON. Times are seconds from the fault, and sentences are in the current
        language.
    """
    settings = parts_of(query.text)[0].settings
    data = {
        "said": prediction.sentence(),
        "basis": plural("{count} simulated run", "{count} simulated runs", prediction.all_runs),
        "used": ", ".join(f"{name} {settings[name]}" for name in TIMES),
        "runs": prediction.simulated,
        "seconds": trace.seconds,
        "states": [astuple(state) for state in trace.states],
        "keys": [astuple(key) for key in trace.keys],
        "writes": {member: _stretches(times) for member, times in trace.acknowledged.items()},
        "lines": [astuple(line) for line in trace.decisions],
    }
    return json.loads(query.with_names(json.dumps(data)), parse_float=lambda text: round(float(text), 1))


def _stretches(times: Sequence[float]) -> list[list[float]]:
    """Group commit times into intervals without a gap, each as its start and end."""
    intervals: list[list[float]] = []
    for at in times:
        if intervals and at - intervals[-1][1] <= GAP_SECONDS:
            intervals[-1][1] = at
        else:
            intervals.append([at, at])
    return intervals


def sketches(
    tags: Mapping[str, Mapping[str, Any]],
    etcd_members: Sequence[str],
    settings: Mapping[str, Any],
    fault: Mapping[str, Any],
) -> Iterator[dict[str, Any]]:
    """Simulate a fault several times, for the page's worker in the browser.

    Errors of ``simulate`` are passed on.

    Args:
        tags: The Patroni tags of each member, by name, the leader first.
        settings: Patroni settings that override Debian's defaults.
        fault: The fields of a ``Fault``.

    Yields:
        After each run, the result of ``sketch`` for all runs so far.
    """
    state = healthy(list(tags), etcd_members, Settings.from_config({**DEBIANS.written, **settings}))
    members = tuple(replace(member, tags=tags[member.node]) for member in state.cluster.members)
    query = replace(state, cluster=replace(state.cluster, members=members)).ask(Fault(**fault))
    assert query is not None
    traces = []
    for seed in range(RUNS):
        traces.append(simulate(*parts_of(query.text), seed))
        prediction = prediction_from(traces)
        yield sketch(query, prediction, traces[prediction.seed])
