"""The cluster in a browser: the data of the book's page ``simulator.html``.

A table answers for the chapters' settings at once, in every browser and from a folder. For other settings the page runs
Patroni itself, on Pyodide (:mod:`.pyodide`).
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

PAGE = "simulator.html"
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
"""By chapter, how the page's controls stand for its experiment."""


def link_of(chapter: str) -> str | None:
    """The page with that chapter's experiment; None if it has none."""
    return f"{PAGE}?{urlencode(EXPERIMENTS[chapter])}" if chapter in EXPERIMENTS else None


def controls(language: Language) -> dict[str, Any]:
    """The nodes, and each incident of the panel with its words and its fault."""
    topology = load_topology("main")
    situation, incidents = in_health(topology, {}), {}
    for kind in CATALOGUE.values():
        groups = choose(kind.id, kind.target, situation)
        incidents[kind.id] = {
            "title": kind.title.translate(language),
            "text": kind.explanation.translate(language, nodes=named(*groups)),
            "fault": asdict(kind.act(topology, *groups).fault),
        }
    return {
        "members": topology.postgres,
        "etcd_members": topology.etcd,
        "colours": MEMBER_COLOURS,
        "incidents": incidents,
    }


def write_tables(assets: Path) -> None:
    """A script for each language that sets ``simulated``. It simulates a typical run for each row: some 15 s."""
    from labhelpers.simulation import simulate
    from labhelpers.trainer.book.simulator_backend import sketch

    rows = []
    for settings in SETTINGS:
        situation = in_health(load_topology("main"), settings)
        for kind in CATALOGUE.values():
            if question := kind.question(situation, *choose(kind.id, kind.target, situation)):
                prediction = predict(question)
                story = simulate(*parts_of(question.text), prediction.seed)
                rows.append(({"fault": kind.id, "settings": settings}, (question, prediction, story)))
    for language in LANGUAGES:
        with speaking(language):
            table = json.dumps([asked | sketch(*answer) for asked, answer in rows], separators=(",", ":"))
        (assets / f"simulated-{language}.js").write_text(f"window.simulated = {table};\n", encoding="utf-8")
