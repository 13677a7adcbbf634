"""The course as files: chapters in two languages from one source, and their execution in batches.

The sources and their notebooks:

source          one text file a chapter, read and judged: errors name file and line
generate        the two notebooks of a chapter, the same bytes each time
typography      the spaces of French prose that no line may be broken at
chapters        which chapters there are: the files in ``notebooks/src``
dependencies    what a chapter's start depends on: the chapters that it builds on, and their code
experiment      recordings for the chapters: start with writing clients, wait, compare
comparison      the truth table: which fault, under which settings, had which effect
client_ways     the same by libpq, HAProxy and PgBouncer side by side, with idle connections
alarms          which of the trainee's alarms ring in an incident, and when
consumer        what a logical consumer has missed
titles          the titles of chapters and the texts of questions, in a language
parameters      what a batch can set in the notebooks
ledger_summary  what a trainee's ledger adds up to, chapter by chapter
delivery        the notebooks in a person's own folder, which an update leaves alone where they were edited
errors          what can be wrong with sources, a chapter's name, notebooks

Jupyter:

kernels              the two kernels (English, français) and how they are started
jupyterlab_settings  how JupyterLab opens
server_extension     opens the course in the browser, as an extension of the Jupyter server

Batches:

execute        one notebook through papermill
papermill_engine  papermill's own, saving less often
batch          several chapters in order, also after a failure
run_request    what was asked of a batch and how far it has come, for ``workshop run --resume``
progress       shows the progress on a terminal or in a log
repeated_runs  several runs of the same order, summed up

What a batch leaves:

records          the results of a batch, as data classes
report           the results of a batch, as HTML and JSON
report_charts    an executed notebook's charts, for a page with its own plotly.js
html_pages       what all pages share: their language, and one look for reports
overhead         how long a batch takes beyond its waits for the lab
versions         the software versions behind a result
book             the reading edition: the executed course as pages
slides           the slides of a class

The states that chapters start from:

chapter_states  the states that chapters start from, made once and kept as saves
checkpoints     prepares these states for a batch
"""

from __future__ import annotations
