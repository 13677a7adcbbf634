"""Prepares the data of the simulator on the book's front page, which simulates the cluster in a browser.

A precomputed table answers for the chapters' settings at once, in every browser and from a folder. For other
settings the page runs Patroni itself, on Pyodide (see the module ``pyodide``).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from labhelpers.common.i18n import LANGUAGES, Language, speaking
from labhelpers.incidents.catalogue import CATALOGUE
from labhelpers.incidents.journal import named
from labhelpers.incidents.precompute import SETTINGS, TIMINGS, in_health
from labhelpers.incidents.prediction import predict
from labhelpers.incidents.prediction.query import parts_of
from labhelpers.incidents.targets import choose
from labhelpers.lab.nodes.topology import load_topology
from labhelpers.recording.charts.palette import MEMBER_COLOURS

USUAL, QUICK = TIMINGS
EXPERIMENTS: Mapping[str, Mapping[str, Any]] = {
    "06": {"fault": "dcs-lost", **USUAL},
    "07": {"fault": "primary-frozen", **USUAL},
    "11": {"fault": "primary-frozen", **USUAL, "synchronous_mode": "on"},
    "12": {"fault": "patroni-crash", **QUICK},
    "13": {"fault": "primary-cut-from-etcd", **QUICK},
    "14": {"fault": "dcs-lost", **QUICK, "failsafe_mode": "on"},
    "15": {"fault": "primary-cut-from-replicas", **QUICK, "synchronous_mode": "on", "synchronous_mode_strict": "on"},
    "16": {"fault": "replica-slow-link", **QUICK},
    "17": {"fault": "primary-frozen", **QUICK},
}
"""The values of the page's controls for each chapter's experiment, by chapter number."""


def link_of(chapter: str) -> str | None:
    """Return the link that opens the simulator with a chapter's experiment.

    Returns:
        A relative URL, or None if the chapter has no such experiment.
    """
    return f"index.html?{urlencode(EXPERIMENTS[chapter])}#simulator" if chapter in EXPERIMENTS else None


def controls(language: Language) -> dict[str, Any]:
    """Return the data for the page's controls.

    Returns:
        The nodes and their colours; each incident of the panel with its title, its explanation and its fault; the
        incident that is drawn first; and the settings that the precomputed table has.
    """
    topology = load_topology("main")
    state, incidents = in_health(topology, {}), {}
    for spec in CATALOGUE.values():
        groups = choose(spec.id, spec.target, state)
        if fault := spec.action(topology, *groups).fault:
            incidents[spec.id] = {
                "title": spec.title.translate(language),
                "text": spec.explanation.translate(language, nodes=named(*groups)),
                "fault": asdict(fault),
            }
    return {
        "members": topology.postgres,
        "etcd_members": topology.etcd,
        "colours": MEMBER_COLOURS,
        "incidents": incidents,
        "first_fault": EXPERIMENTS["07"]["fault"],
        "presets": SETTINGS,
    }


def write_tables(assets: Path) -> None:
    """Write a script for each language that sets ``window.simulated`` to the precomputed table.

    This simulates a typical run for each row, and takes about 15 s.

    Args:
        assets: The book's ``assets`` directory.
    """
    from labhelpers.simulation import simulate
    from labhelpers.trainer.book.simulator.simulation import sketch

    rows = []
    for settings in SETTINGS:
        state = in_health(load_topology("main"), settings)
        for spec in CATALOGUE.values():
            if query := spec.question(state, *choose(spec.id, spec.target, state)):
                prediction = predict(query)
                trace = simulate(*parts_of(query.text), prediction.seed)
                rows.append(({"fault": spec.id, "settings": settings}, (query, prediction, trace)))
    for language in LANGUAGES:
        with speaking(language):
            table = json.dumps([inputs | sketch(*answer) for inputs, answer in rows], separators=(",", ":"))
        (assets / f"simulated-{language}.js").write_text(f"window.simulated = {table};\n", encoding="utf-8")
