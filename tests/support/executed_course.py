"""A small course and its executed notebooks as a run would leave them, made without a lab."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import nbformat

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.generator import generate, notebook_json
from labhelpers.jupyter.widgets.display import STATUS
from labhelpers.recording.analysis.outage import measure_outage
from labhelpers.recording.charts.embedding import bundle
from labhelpers.recording.charts.incident import incident_figure
from labhelpers.recording.storage import Recording
from labhelpers.trainer.titles import Question, read_question
from tests.support import scenes
from tests.support.course_files import read_course
from tests.support.scenes import predict

SOURCES = {
    "05_switchover": """---
title: {en: Switchover, fr: Bascule}
minutes: 30
---
+++ {"lang": "en", "anchor": "start"}

# 05 · Switchover

The machine under the primary gets new memory. A **lease** is what the leader holds.

| | |
|---|---|
| **You need** | a leader and two streaming replicas |

+++ {"lang": "fr", "anchor": "start"}

# 05 · Bascule

La machine du primaire reçoit de la mémoire. Le leader tient un **bail**.

| | |
|---|---|
| **Il vous faut** | un leader et deux secondaires en réplication |

```{code-cell} ipython3
%load_ext labhelpers
%chapter 05

from labhelpers import experiment
```

```{code-cell} ipython3
:tags: [parameters]

ttl = 30
```

+++ {"lang": "en", "anchor": "healthy"}

## Begin with a healthy cluster

Look before you act. The words are in the [glossary](99_glossary.ipynb#lease).

<details><summary>In a terminal</summary>

On `pg-1`, as `postgres`:

```bash
patronictl list
```
</details>

+++ {"lang": "fr", "anchor": "healthy"}

## Partir d'un cluster en bonne santé

Regardez avant d'agir. Les mots sont dans le [glossaire](99_glossary.ipynb#lease).

<details><summary>Dans un terminal</summary>

Sur `pg-1`, en tant que `postgres` :

```bash
patronictl list
```
</details>

```{code-cell} ipython3
%%on pg-1 --user postgres
patronictl list
```

+++ {"lang": "en"}

A replica is in recovery.

**Your turn.** Is pg-1 a replica?

+++ {"lang": "fr"}

Un secondaire est en recovery.

**À vous.** pg-1 est-il un secondaire ?

```{code-cell} ipython3
:tags: [hide-input]

%task task.recovery
```

```{code-cell} ipython3
:tags: [exercise]

%%sql pg-1
```

+++ {"lang": "en"}

<details><summary>Solution</summary>

Ask PostgreSQL itself.
</details>

+++ {"lang": "fr"}

<details><summary>Solution</summary>

Interrogez PostgreSQL.
</details>

```{terminal} pg-1
psql
```

```{code-cell} ipython3
:tags: [solution]

%%solution task.recovery
%%sql pg-1
SELECT pg_is_in_recovery();
```

```{code-cell} ipython3
:tags: [predict]

%%predict outage
question: How long is the outage?
answers:
  - under ten seconds: value < 10
  - longer: value >= 10
```

```{code-cell} ipython3
%outcome outage --unit s 26.7
```

```{code-cell} ipython3
experiment.adjust(lab)
%check
```

+++ {"lang": "en", "anchor": "cost"}

## What it cost

+++ {"lang": "fr", "anchor": "cost"}

## Qu'est-ce que cela a coûté ?

```{code-cell} ipython3
rec.show()
```

```{code-cell} ipython3
lab.patroni.cluster()
```
""",
    "06_loss": """---
title: {en: Loss of the DCS, fr: Perte du DCS}
minutes: 20
---
+++ {"lang": "en", "anchor": "gone"}

# 06 · Loss of the DCS

The etcd members are gone: https://www.postgresql.org/docs/17/continuous-archiving.html

+++ {"lang": "fr", "anchor": "gone"}

# 06 · Perte du DCS

Les membres etcd ont disparu : https://www.postgresql.org/docs/17/continuous-archiving.html

```{code-cell} ipython3
%%file /etc/patroni/dcs.yml pg-1
etcd3:
  hosts: e1:2379
```
""",
    "99_glossary": """---
title: {en: Glossary, fr: Glossaire}
---
+++ {"lang": "en", "anchor": "words"}

# Glossary

<a id="lease"></a>**lease** — A right that ends by itself unless it is renewed.

+++ {"lang": "fr", "anchor": "words"}

# Glossaire

<a id="lease"></a>**bail** : Un droit qui finit de lui-même s'il n'est pas renouvelé.
""",
}
HOSTILE = (
    '<script src="https://example.org/x.js"></script><script>alert(1)</script><link rel="stylesheet" '
    'href="https://example.org/x.css"><img src="https://example.org/x.png" alt="a map"><b onclick="x()">bold</b>'
)
LISTING = "+ Cluster: 17-main +\n| pg-1 | Leader | running |\n" + "\n".join(f"log line {n}" for n in range(60))


def write_course(directory: Path) -> Path:
    """``notebooks/`` of the small course: its sources and the generated notebooks."""
    (directory / "src").mkdir(parents=True)
    for name, text in SOURCES.items():
        (directory / "src" / f"{name}.md").write_text(text, encoding="utf-8")
    generate(read_course(directory), directory)
    return directory


def execute(
    notebooks: Path,
    runs: Path,
    chapter: str,
    language: Language,
    *,
    at: str = "2026-11-24T03:00:00",
    stop: bool = False,
) -> Path:
    """The chapter as papermill leaves it in ``runs``; ``stop``: its last cell failed."""
    course = read_course(notebooks)
    [source] = [entry for entry in course if entry.name == chapter]
    notebook = nbformat.reads(notebook_json(source, language, course, for_batch=True), as_version=4)
    cells = [cell for cell in notebook.cells if cell.cell_type == "code"]
    questions = questions_of(notebook)
    for number, cell in enumerate(cells, start=1):
        cell.execution_count = number
        cell.outputs = outcomes(cell.source, questions) or _outputs(cell.source)
    if stop:
        cells[-1].outputs = [
            nbformat.v4.new_output("error", ename="WaitTimeoutError", evalue="waited 30 s", traceback=[])
        ]
    notebook.metadata.papermill = {"end_time": at, "exception": stop or None}
    runs.mkdir(parents=True, exist_ok=True)
    nbformat.write(notebook, runs / f"{chapter}.ipynb")
    return runs / f"{chapter}.ipynb"


def execute_all(notebooks: Path, runs: Path) -> Path:
    """Chapter 05 in both languages; 06 in neither."""
    for language in LANGUAGES:
        execute(notebooks, runs / language, "05_switchover", language)
    return runs


def questions_of(notebook: Any) -> dict[str, Question]:
    return {question.key: question for cell in notebook.cells if (question := read_question(cell.source))}


def outcomes(source: str, questions: dict[str, Question]) -> list[Any]:
    """What the cell's ``%outcome`` lines report if each measures 26.7 s, and the last answer is the right one."""
    report = {"kind": "outcome", "measured": "26.7 s"}
    return [
        _card("26.7 s", {**report, "name": key, "right": [questions[key].answers[-1]]})
        for key in re.findall(r"^ *%outcome (\S+)", source, re.M)
    ]


def _outputs(source: str) -> list[Any]:
    new = nbformat.v4.new_output
    if source.startswith("%%on"):
        return [new("stream", name="stdout", text=LISTING)]
    if source.startswith("%%solution"):
        return [_card("task.recovery does not pass yet", STATUS), new("stream", name="stdout", text="f")]
    if source.startswith(("%load_ext", "%task", "%%predict", "experiment")):
        return [_card("for the trainee", None)]
    if source.startswith("rec"):
        return [new("display_data", data=chart())]
    if source.startswith("lab"):
        return [new("execute_result", data={"text/html": HOSTILE, "text/plain": "a table"}, execution_count=1)]
    return [new("execute_result", data={"text/plain": "done"}, execution_count=1)]


def _card(text: str, report: object) -> Any:
    return nbformat.v4.new_output("display_data", data={"text/plain": text}, metadata={"workshop": report})


def chart() -> dict[str, Any]:
    """Return the output formats of a real figure, drawn from a recorded scene."""
    recording = Recording(scenes.frozen_primary(end=40.0))
    outage = measure_outage(recording, prediction=predict("failover"))
    figure = incident_figure(recording, outage)
    return bundle(figure, figure.layout.meta)
