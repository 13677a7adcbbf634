"""What the reading edition's simulator shows: a prediction and a typical run, as plain data.

The same code makes the page's table when the book is built, and answers everything else in the browser, on Pyodide.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import astuple, replace
from typing import Any

from labhelpers.common.i18n import plural
from labhelpers.incidents.prediction.from_lab import DEBIANS, healthy
from labhelpers.incidents.prediction.query import SimQuery, parts_of
from labhelpers.simulation import Fault, Trace, simulate
from labhelpers.simulation.model import RUNS
from labhelpers.simulation.patroni_settings import TIMES, Settings
from labhelpers.simulation.prediction import Prediction
from labhelpers.simulation.summary import prediction_from

GAP_SECONDS = 0.5
"""A longer time between two commits is drawn as a gap."""


def sketch(question: SimQuery, prediction: Prediction, story: Trace) -> dict[str, Any]:
    """Times are seconds from the fault; sentences are in the reader's language."""
    settings = parts_of(question.text)[0].settings
    found = {
        "said": prediction.sentence(),
        "basis": plural("{count} simulated run", "{count} simulated runs", prediction.all_runs),
        "used": ", ".join(f"{name} {settings[name]}" for name in TIMES),
        "runs": prediction.simulated,
        "seconds": story.seconds,
        "states": [astuple(state) for state in story.states],
        "keys": [astuple(key) for key in story.keys],
        "writes": {member: _stretches(times) for member, times in story.acknowledged.items()},
        "lines": [astuple(line) for line in story.decisions],
    }
    return json.loads(question.with_names(json.dumps(found)), parse_float=lambda text: round(float(text), 1))


def _stretches(times: Sequence[float]) -> list[list[float]]:
    """From when to when commits followed each other."""
    found: list[list[float]] = []
    for at in times:
        if found and at - found[-1][1] <= GAP_SECONDS:
            found[-1][1] = at
        else:
            found.append([at, at])
    return found


def sketches(
    tags: Mapping[str, Mapping[str, Any]],
    etcd_members: Sequence[str],
    settings: Mapping[str, Any],
    fault: Mapping[str, Any],
) -> Iterator[dict[str, Any]]:
    """A better one after each run. ``tags``: of each member, the leader first. Raises what ``simulate`` raises."""
    state = healthy(list(tags), etcd_members, Settings.from_config({**DEBIANS.written, **settings}))
    members = tuple(replace(member, tags=tags[member.node]) for member in state.cluster.members)
    question = replace(state, cluster=replace(state.cluster, members=members)).ask(Fault(**fault))
    assert question is not None
    stories = []
    for seed in range(RUNS):
        stories.append(simulate(*parts_of(question.text), seed))
        prediction = prediction_from(stories)
        yield sketch(question, prediction, stories[prediction.seed])
