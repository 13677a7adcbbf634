"""Generates the committed pages of the Python API: a table of each module's names, and then their docstrings."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable
from dataclasses import fields
from pkgutil import resolve_name
from typing import Any, get_args

from labhelpers.incidents import CATALOGUE
from labhelpers.recording import records, tables

SPHINX_ROLE = re.compile(r":\w+:(?=`)")
HELP = "In a notebook, a name with a question mark, such as `{name}?`, shows its parameters, result and errors."
CLIENTS = {
    "lab.nodes": "labhelpers.lab.nodes.ssh:Nodes",
    "lab.nodes[name]": "labhelpers.lab.nodes.ssh:Node",
    "lab.patroni": "labhelpers.lab.clients.patroni:Patroni",
    "lab.etcd": "labhelpers.lab.clients.etcd:Etcd",
    "lab.postgres": "labhelpers.lab.clients.postgres:Postgres",
}
WIDGETS = ("panel.open", "panel.inject", "panel.undo", "panel.heal", "nodemap.show", "partition.Explorer",
           "quorum.explorer", "simulator.show")  # fmt: skip
CONSTRUCTED = ("experiment.ClientSpec", "experiment.Program")
"""The classes that users instantiate, and whose signatures they therefore need."""
CONSTANTS = {
    "incidents.CATALOGUE": "The `IncidentSpec` of each incident, by its name.",
    "incidents.DEFAULT_MINUTES": "The minutes after which an incident is undone, unless another time is given.",
    "simulation.CLIENT": "The name of the clients' machine in a network partition.",
}

LAB = """\
# Labs

A lab is a set of nodes on this machine. `./workshop up` builds it, and `open_lab` gives access to it.

```python
from labhelpers import open_lab

with open_lab() as lab:
    print(lab.patroni.leader())
    print(lab.nodes["pg-1"].run("hostname").stdout)
```"""
ERRORS = """\
# Errors

`from labhelpers import LabError`

Every error that a user can cause is a `LabError`. Its message says what failed and what to do next.
[`incidents`](incidents.md) and [`simulation`](simulation.md) define further subclasses."""
HAPROXY = """\
`from labhelpers.chapter_tools import client_routing`

This gives any lab with a cluster the proxies of chapter 17, in about 15 seconds. It overwrites their configuration
files. On the node `backup`, port 5000 then leads to the leader and port 5002 to the replicas. Port 5001 leads to the
leader too, and closes the sessions of a node that fails its health check. PgBouncer listens on port 6432."""
TABLES = {
    "experiment.results(*sessions)": tables.RESULTS,
    "session.commits()": tables.COMMITS,
    "session.members()": tables.MEMBERS,
}
FILE_FORMAT = f"""\
## File format

A recording is the file `session.path`, named `NAME-YYYYMMDD-HHMMSS.jsonl`, with one JSON object on each line. `record`
names the object's kind, and a field whose value is unknown is left out. `at` is in seconds of the host's monotonic
clock; the header's `wall` is the Unix time of its `at`. A program's `client` is `{records.PROGRAM}` and its name.
`pandas.read_json(session.path, lines=True)` reads the file. Beside it, `….audit.json` has Patroni's settings, and the
`sequence` numbers of each client's lost commits.

The header's `version` is {records.FORMAT}. A recording with a later version is refused. A line that cannot be read
counts as damage: it is reported, and the figures that depend on its period are unknown."""
INTRODUCTIONS = {
    "charts": """\
These functions draw recordings with Plotly. In a notebook, `experiment.start` shows the live chart by itself.""",
    "experiment": """\
`experiment.start` starts a recording: it samples the cluster while clients write to it. The tutorial
[Write your own experiment](../experiment.md) shows the whole sequence, and
[Programs as clients](../programs.md) describes how your own program is run and judged.""",
    "incidents": """\
Each incident is written to a journal before it is injected. A background process undoes it when its time has expired,
or when the process that injected it has exited.""",
    "simulation": """\
The simulation runs the code of Patroni on virtual time, with a simulated etcd, PostgreSQL and network. It needs neither
a lab nor root. The same seed gives the same result.""",
    "sites": """\
A site's name stands for its nodes, and clients can run in a site. See [Sites](../sites.md).""",
    "widgets": """\
The widgets need a notebook. `panel` is the incident panel, `nodemap` a map of the nodes, `partition` the explorer of
network partitions, `quorum` the explorer of etcd majorities, and `simulator` a simulated cluster that needs no lab.""",
}


def api_pages() -> dict[str, str]:
    """Return the pages by name. The incidents' texts are in this process's language."""
    errors = _members(name for name in resolve_name("labhelpers:__all__") if name.endswith("Error"))
    pages = {"lab": _lab_page(), "errors": [ERRORS, _table(errors), *_docstrings(errors)]}
    for module, introduction in INTRODUCTIONS.items():
        names = WIDGETS if module == "widgets" else sorted(resolve_name(f"labhelpers:{module}.__all__"), key=_order)
        members = _members(f"{module}.{name}" for name in names)
        pages[module] = [f"# {module}", f"`from labhelpers import {module}`", introduction]
        if module == "incidents":
            pages[module] += ["## Catalogue", _catalogue(), "## Names"]
        details = _recording_sections() if module == "experiment" else []
        pages[module] += [HELP.format(name=next(iter(members))), _table(members), *details, *_docstrings(members)]
    return {name: "\n\n".join(paragraphs) + "\n" for name, paragraphs in pages.items()}


def _lab_page() -> list[str]:
    members = _members(["open_lab", "current_lab", "Lab"])
    classes = {name: resolve_name(location) for name, location in CLIENTS.items()}
    methods = _methods({"lab": members["Lab"]} | classes)
    return [LAB, HELP.format(name="lab.nodes.run"), _table(members | methods), *_docstrings(members | classes)]


def _methods(classes: dict[str, type]) -> dict[str, Any]:
    return {
        f"{name}.{method}": function
        for name, client in classes.items()
        for method, function in vars(client).items()
        if inspect.isfunction(function) and not method.startswith("_")
    }


def _recording_sections() -> list[str]:
    paragraphs = [
        "## HAProxy",
        HAPROXY,
        _table({"client_routing.set_up": resolve_name("labhelpers.chapter_tools:client_routing.set_up")}),
        "## Sessions",
        "`start` returns a session. One from `recall` or `load` has only `outage`, `commits` and `members`.",
        _table(_methods({"session": resolve_name("labhelpers:experiment.Session")})),
        "## Tables",
    ]
    for call, columns in TABLES.items():
        rows = (f"| `{name}` | {kind} | {meaning} |" for name, (kind, meaning) in columns.items())
        paragraphs += [f"### `{call}`", "\n".join(["| column | type | meaning |", "|---|---|---|", *rows])]
    kinds = (
        f"| `{kind.kind}` | {_summary('', kind)} | {', '.join(f'`{field.name}`' for field in fields(kind))} |"
        for kind in get_args(records.Record)
    )
    return [*paragraphs, FILE_FORMAT, "\n".join(["| `record` | meaning | fields |", "|---|---|---|", *kinds])]


def _order(name: str) -> tuple[bool, bool, str]:
    return name[0].isupper(), name.endswith("Error"), name


def _members(names: Iterable[str]) -> dict[str, Any]:
    return {name: resolve_name(f"labhelpers:{name}") for name in names}


def _docstrings(members: dict[str, Any]) -> list[str]:
    """Return a section for each name whose docstring says more than the table, and for the members of classes."""
    paragraphs = []
    for name, member in members.items():
        attributes = vars(member).items() if inspect.isclass(member) else ()
        own = {f"{name}.{key}": value for key, value in attributes if not key.startswith("_")}
        for title, value in ({name: member} | own).items():
            is_code = inspect.isfunction(value) or inspect.isclass(value) or isinstance(value, property)
            text = SPHINX_ROLE.sub("", inspect.getdoc(value) or "").replace("``", "`") if is_code else ""
            if "\n" in text or (text and title in own):
                paragraphs += [f"### `{title}{_parameters(title, value)}`", f"```text\n{text}\n```"]
    return ["## Parameters, results and errors", *paragraphs] if paragraphs else []


def _table(members: dict[str, Any]) -> str:
    rows = (f"| `{name}{_parameters(name, member)}` | {_summary(name, member)} |" for name, member in members.items())
    return "\n".join(["| name | purpose |", "|---|---|", *rows])


def _parameters(name: str, member: Any) -> str:
    """Return a signature without its annotations. A default that is not a literal becomes an ellipsis."""
    if not inspect.isfunction(member) and name not in CONSTRUCTED:
        return ""
    parameters = (
        parameter.replace(annotation=parameter.empty, default=_shown_default(parameter.default))
        for parameter in inspect.signature(member).parameters.values()
        if parameter.name != "self"
    )
    return str(inspect.Signature(list(parameters))).replace("=Ellipsis", "=…")


def _shown_default(value: object) -> object:
    is_literal = value in (None, ()) or isinstance(value, str | int | float)
    return value if is_literal or value is inspect.Parameter.empty else ...


def _summary(name: str, member: Any) -> str:
    summary = CONSTANTS.get(name) or (inspect.getdoc(member) or "").partition("\n")[0]
    return SPHINX_ROLE.sub("", summary).replace("``", "`")


def _catalogue() -> str:
    rows = (
        f"| `{name}` | {spec.title} | `{spec.target}` | {spec.explanation.translate(nodes='NODES')} |"
        for name, spec in CATALOGUE.items()
    )
    return "\n".join(["| incident | title | target (NODES) | what it does |", "|---|---|---|---|", *rows])
