"""A trainer's chapter whose tables and figures are larger than a slide, a printed page or a phone."""

from __future__ import annotations

from dataclasses import replace

from labhelpers.course.authoring.catalogue import clone_root
from labhelpers.experiment import PastSession
from labhelpers.recording.records import PROGRAM, Attempt, ClientInfo
from labhelpers.recording.storage import Recording
from tests.support import scenes

PROGRAMS = ("checkout", "stock-keeper", "nightly-billing")
TITLE = "Seconds without a commit, labelled with the lost commits"
FIGURE_HEADINGS = [f"Figure{number}" for number in range(4)]
CELL = "```{{code-cell}} ipython3\n:tags: [hide-input]\n{}\n```\n"
OUTPUTS = {
    "Rows": 'pandas.DataFrame({"shop": [f"shop{row}" for row in range(14)], "waited": range(14)})',
    "Groups": 'pandas.DataFrame({"site": ["Lyon", "Oslo"] * 20, "till": range(40), "lost": range(700, 740)})'
    '.groupby(["site", "till"]).agg(["min", "max"])',
    "Results": "results",
    "Everything": 'pandas.set_option("display.max_columns", None); results',
    "Highlight": 'results[["client", "outage_seconds"]].style.highlight_max("outage_seconds")',
    "Essay": 'pandas.DataFrame({"program": ["till"], "stderr": ["connection refused " * 105 + "finis"]}).style',
    "Printed": 'print(*(f"line{row}" for row in range(40)), sep="\\n")',
    "Programs": "charts.incident_figure(session.recording)",
}
FIGURE = f'px.bar(results, x="recording", y="waited_seconds", color="client", title="{TITLE}", width=900)'
CHAPTER = f"""\
---
title: {{en: Crowd}}
builds_on: []
---
# 52 · Crowd
```{{code-cell}} ipython3
:tags: [hide-input]
import sys; sys.path.append({str(clone_root())!r})
import pandas, plotly.express as px
from labhelpers import charts, experiment
from tests.support.crowded_outputs import three_programs
session = three_programs()
results = experiment.results(session)
```
"""
for heading, code in OUTPUTS.items():
    CHAPTER += f'+++ {{"slide": "output"}}\n## {heading}\n+++\n## {heading}\n{CELL.format(code)}'
for number, heading in enumerate(FIGURE_HEADINGS):  # at several heights of the paper
    CHAPTER += "Filler.\n\n" * 4 * number + f"## {heading}\nLook below.\n{CELL.format(FIGURE)}"


def three_programs() -> PastSession:
    """Return a failover with the built-in client and three programs, of which the last hangs."""
    records = scenes.frozen_primary()
    commits = [record for record in records if isinstance(record, Attempt) and record.outcome == "acknowledged"]
    for name, resumes in zip(PROGRAMS, (53, 60, 999), strict=True):
        records.append(ClientInfo(scenes.ZERO, PROGRAM + name, rate=20))
        records += [
            replace(commit, client=PROGRAM + name, at=commit.finished, key=str(commit.sequence))
            for commit in commits
            if not 20 < commit.finished - scenes.ZERO < resumes
        ]
    return PastSession("frozen", Recording([*records, *scenes.leases()]), None, [])
