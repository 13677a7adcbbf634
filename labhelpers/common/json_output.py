"""The documents that commands print with ``--json``, and their fields.

Each class is a document (its docstring begins with the command) or a part of one. Later versions may add fields, and
take none away. A time is ISO 8601 with its zone. None means unknown, or that there is none. Sentences are in the
reader's language; names and kinds are the same in each.

Where the program's own model says the same, it is printed as it is, and the field's docstring names its class.
``progress`` prints ``lab`` and the fields of :class:`labhelpers.trainer.progress_summary.Tally`.

The exit status is the same as without ``--json``. A command that fails prints a :class:`ErrorJson`.

This module needs only Python's standard library, as ``doctor`` does.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import NotRequired, TypedDict


def print_document(document: Mapping[str, object]) -> None:
    """Print the document, which is all that a command with ``--json`` writes to standard output."""
    print(json.dumps(document, indent=2, default=asdict))


class ErrorJson(TypedDict):
    """Any command that fails."""

    error: str
    """The sentence that is otherwise on standard error."""


class UpJson(TypedDict):
    """``up``"""

    lab: str
    changed: bool
    """False: it was already up."""
    seconds: float


class GotoJson(TypedDict):
    """``goto``"""

    lab: str
    save: str | None
    """The save at which the lab is now; None: the chapter starts from any state, and nothing was changed."""
    kept: str | None
    """The automatic save of the former state; None: it was unchanged."""
    seconds: float


class HealJson(TypedDict):
    """``heal``. The exit status is 1 if something is unresolved."""

    lab: str
    undone: list[str]
    """The incidents that ended."""
    repaired: list[str]
    """What was repaired beyond them."""
    unresolved: list[str]
    notes: list[str]
    """Remarks on what healing does not change."""
    healthy: bool | None
    """Whether the cluster is whole; None: Patroni is not set up yet."""
    cluster: str
    """The members as they were seen last, in words."""
    seconds: float


class CheckJson(TypedDict):
    """``check``. The exit status is 1 if a check failed."""

    lab: str
    chapters: list[CheckedChapterJson]
    """The chapter that was asked for, or all up to the first with a step that is not done."""


class CheckedChapterJson(TypedDict):
    chapter: str
    checks: list[CheckedStepJson]


class CheckedStepJson(TypedDict):
    name: str
    title: str
    passed: bool
    findings: list[FindingJson]


class FindingJson(TypedDict):
    """Something that is not as it should be."""

    key: str
    """The kind of mistake."""
    node: str
    found: str
    expected: str
    hints: list[str]
    """Where to look; with ``--hint`` also what to do."""
    command: str | None
    """What to type, with ``--solution``."""


class DoctorJson(TypedDict):
    """``doctor``. The exit status is 1 if something needs repair."""

    lab: str
    machine: Sequence[object]
    """:class:`labhelpers.lifecycle.doctor.MachineFact`"""


class StatusJson(TypedDict):
    """``status``"""

    lab: str
    subnet: str
    nodes: Sequence[object]
    """:class:`labhelpers.lifecycle.status.NodeStatus`"""
    cluster: ClusterJson | None
    """None: Patroni does not answer."""
    other_clusters: NotRequired[dict[str, ClusterJson]]
    """By their scope. Earlier versions do not tell them."""
    incidents: list[IncidentJson]
    troubles: Sequence[object]
    """What keeps the cluster from being whole: :class:`labhelpers.lab.diagnosis.Problem`"""
    unfinished: str | None
    """A ``goto`` or ``snapshot`` that is under way or was interrupted, in words."""


class ClusterJson(TypedDict):
    leader: str | None
    members: list[MemberJson]


class MemberJson(TypedDict):
    name: str
    role: str
    state: str
    timeline: int | None
    lag_bytes: int | None


class IncidentJson(TypedDict):
    id: str
    kind: str
    nodes: list[str]
    since: str
    remaining_seconds: int
    """Until it undoes itself."""


class LabsJson(TypedDict):
    """``labs``"""

    labs: Sequence[object]
    """:class:`labhelpers.lifecycle.list_labs.LabOnMachine`"""


class SnapshotsJson(TypedDict):
    """``snapshots``: those that there are after a deletion, an export or an import."""

    saves: list[SnapshotJson]
    exported: NotRequired[str]
    """The file that ``--export`` wrote."""
    imported: NotRequired[str]
    """The name of the save that ``--import`` took."""


class SnapshotJson(TypedDict):
    name: str
    kind: str
    """``named``, ``automatic`` or ``state`` (where a chapter starts)."""
    created_at: str
    size_bytes: int
    own_bytes: int
    """In no other save."""
    layers: list[str]
    """What it is made of. Saves have layers in common, also on two machines."""


class SimulateJson(TypedDict):
    """``simulate``"""

    patroni: str
    """The version whose code was simulated."""
    members: list[str]
    etcd: list[str]
    leader: str
    """Who leads before the fault."""
    settings: dict[str, str]
    """As Patroni uses them."""
    corrections: Sequence[object]
    """:class:`labhelpers.simulation.report.clamped_settings.Correction`"""
    not_simulated: list[str]
    faults: list[ScenarioJson]
    """With ``--against``, only those that end differently."""
    surprises: Sequence[object]
    """:class:`labhelpers.simulation.report.effects.Surprise`"""
    against: NotRequired[list[ScenarioJson]]
    """The same faults with the other configuration."""
    told: NotRequired[list[LogLineJson]]
    """With ``--tell``: a typical run."""


class ScenarioJson(TypedDict):
    name: str
    title: str
    effects: list[OutcomeSummaryJson]
    """One for each kind of outcome, the most frequent first; none: the simulation itself has failed."""


class OutcomeSummaryJson(TypedDict):
    kind: str
    """``steady``, ``resumed``, ``another`` (leader), ``both`` (write), ``read-only`` (after a while) or ``nobody``."""
    share: float
    """Of the runs."""
    writers: list[str]
    """Who writes in the end; alternatives, the most frequent first, unless the kind is ``both``."""
    outage_seconds: list[float] | None
    """The shortest and the longest; None: it does not end by itself."""
    lost_seconds: float
    """Acknowledged commits of so long a time are gone, at worst."""
    two_writers_seconds: float
    """For how long two members accepted writes at once, at worst."""


class LogLineJson(TypedDict):
    """What a member's Patroni has logged."""

    seconds: float
    """Since the fault."""
    member: str
    source: str
    """File and line in Patroni's source."""
    text: str
