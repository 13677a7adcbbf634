"""Lists the public functions that can get wrong arguments. Each is a target of the fuzzing, or excluded with a
reason."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

import labhelpers
from labhelpers import incidents, recording, sites
from labhelpers.common import waiting
from labhelpers.course import checks
from labhelpers.jupyter.widgets import quorum
from labhelpers.jupyter.widgets.panel import panel
from labhelpers.lab import lock
from labhelpers.lab.clients.etcd import Etcd
from labhelpers.lab.clients.patroni import Patroni
from labhelpers.lab.clients.pgbackrest import PgBackRest
from labhelpers.lab.clients.postgres import Postgres
from labhelpers.lab.lab import Lab
from labhelpers.lab.nodes.containers import Containers
from labhelpers.lab.nodes.ssh import Node, Nodes
from labhelpers.lab.nodes.topology import Topology
from labhelpers.lifecycle import down, playbook, up
from labhelpers.recording import experiment

OWNERS: dict[str, Any] = {
    "": labhelpers, "recording": recording, "incidents": incidents, "checks": checks,
    "experiment": experiment, "panel": panel, "sites": sites,
    "quorum": quorum, "waiting": waiting, "lab": Lab, "lock": lock, "provision": playbook,
    "up": up, "down": down, "node": Node, "nodes": Nodes, "containers": Containers, "topology": Topology,
    "patroni": Patroni, "etcd": Etcd, "postgres": Postgres, "pgbackrest": PgBackRest,
}  # fmt: skip

EXCUSED = {
    "checks.cannot_tell": "a sentence with whatever chapter it is given",
    "checks.leaves_no_trace": "no chapter leaves one where there is none",
    "checks.nothing_to_check": "declares a chapter without checks, at load time",
    "etcd.patroni_key": "makes a key's name; what reads it is tried",
    "patroni.health": "takes what patroni.cluster gave",
    "patroni.is_healthy": "takes what patroni.cluster gave",
    "patroni.is_confirmed": "takes what patroni.cluster gave",
    "patroni.running_leader": "takes what patroni.cluster gave",
    "incidents.incident": "incidents.inject, as a context",
    "provision.ensure_network": "takes a Topology",
    "provision.is_up": "takes a Topology",
    "provision.play": "runs a playbook of ours for a Topology",
    "provision.report_during": "takes functions of ours",
    "provision.no_progress": "hears a report, and says nothing",
    "provision.ssh_answers": "takes an address of the inventory",
    "provision.warm_up": "takes nothing but whom it reports to",
    "up.ensure_up_after_reboot": "takes nothing but whom it reports to",
    "up.up_text": "a sentence with whatever duration it is given",
    "panel.add_beside": "takes only a flag, from %chapter",
    "recording.measure_outage": "takes a recording",
    "experiment.mark_by_hand": "takes a recording that runs",
    "experiment.wait_for_writes": "takes a recording that runs",
    "experiment.finish": "takes a recording",
    "experiment.recall": "only compares a name with those of files",
    "etcd.release_leader_key": "ends the leadership; every goto tries it",
    "etcd.scopes": "etcd.contents, filtered",
    "patroni.runs_another": "patroni.node_status, compared",
    "lab.for_instance": "asks no node; what it returns is tried as the lab is",
    "topology.for_instance": "the same",
    "experiment.explain": "takes a recording",
    "experiment.writers": "takes a recording",
    "experiment.results": "takes recordings",
    "quorum.circles_html": "takes a Quorum",
    "quorum.picture_html": "takes a Quorum",
    "quorum.table_html": "takes a Quorum",
    "sites.clear": "takes a lab and a flag",
}
"""The functions that are not fuzzed, each with the reason."""


def public_functions() -> Iterator[str]:
    """Return ``patroni.history`` and so on, except functions whose only argument is the lab."""
    for prefix, owner in OWNERS.items():
        if inspect.isclass(owner):
            functions = {name: member for name, member in vars(owner).items() if inspect.isfunction(member)}
        else:
            names = getattr(owner, "__all__", None) or vars(owner)
            members = {name: getattr(owner, name) for name in names}
            functions = {name: member for name, member in members.items() if inspect.isfunction(member)}
            if not hasattr(owner, "__all__"):
                functions = {name: member for name, member in functions.items() if member.__module__ == owner.__name__}
        for name, member in functions.items():
            if not name.startswith("_") and set(inspect.signature(member).parameters) - {"self", "lab"}:
                yield f"{prefix}.{name}".lstrip(".")
