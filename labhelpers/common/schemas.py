"""The schemas of the documents that commands print with ``--json``.

Each class is a document or a part of one. The docstring of a command's document begins with that command; ``ErrorJson``
is shared by all commands. Later versions may add fields, but never remove one. A time is ISO 8601 with its zone. None
means unknown or absent. Sentences are in the reader's language; names and kinds are the same in every language.

Where the program's own model has the same content, it is printed as it is, and the field's description names its class.
``progress`` prints ``lab`` and the fields of ``labhelpers.trainer.progress.Tally``.

The exit status is the same as without ``--json``. A command that fails prints an ``ErrorJson``.

This module needs only Python's standard library, as ``doctor`` does.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Literal, NotRequired, TypedDict

SecondsOrUnknown = float | Literal["unknown"]


def print_document(document: Mapping[str, object]) -> None:
    """Print a JSON document, which is all that a command with ``--json`` writes to standard output.

    Args:
        document: The fields to print. Dataclasses among the values are printed as objects.
    """
    print(json.dumps(document, indent=2, default=asdict))


class ErrorJson(TypedDict):
    """The document that any command prints when it fails.

    Attributes:
        error: The message that is otherwise printed on standard error.
    """

    error: str


class UpJson(TypedDict):
    """``up``: the result of building or starting a lab.

    Attributes:
        lab: The lab's name.
        changed: False if the lab was already up.
        seconds: How long the command took.
        patroni_not_running: The nodes whose Patroni stays stopped or cut off from etcd, to protect newer data.
    """

    lab: str
    changed: bool
    seconds: float
    patroni_not_running: list[str]


class GotoJson(TypedDict):
    """``goto``: the result of restoring a snapshot or a chapter's start state.

    Attributes:
        lab: The lab's name.
        snapshot: The snapshot at which the lab is now. None if the chapter starts from any state, and nothing changed.
        kept: The automatic snapshot of the former state. None if that state was unchanged.
        seconds: How long it took until the lab was ready.
    """

    lab: str
    snapshot: str | None
    kept: str | None
    seconds: float


class HealJson(TypedDict):
    """``heal``: the result of healing a lab. The exit status is 1 if something is unresolved.

    Attributes:
        lab: The lab's name.
        undone: The incidents that ended.
        repaired: The repairs that were made in addition.
        unresolved: The problems that remain.
        notes: Remarks on what healing does not change.
        healthy: True if the cluster is healthy; None if Patroni is not set up yet.
        cluster: The last observed state of the members, in words.
        seconds: How long healing took.
    """

    lab: str
    undone: list[str]
    repaired: list[str]
    unresolved: list[str]
    notes: list[str]
    healthy: bool | None
    cluster: str
    seconds: float


class CheckJson(TypedDict):
    """``check``: the results of the chapters' checks. The exit status is 1 if a check failed.

    Attributes:
        lab: The lab's name.
        chapters: The requested chapter, or all chapters up to the first with a step that is not done.
    """

    lab: str
    chapters: list[CheckedChapterJson]


class CheckedChapterJson(TypedDict):
    """The results of one chapter's checks.

    Attributes:
        chapter: The chapter's number, such as ``03``.
        checks: One result for each check, in order.
    """

    chapter: str
    checks: list[CheckedStepJson]


class CheckedStepJson(TypedDict):
    """The result of one check.

    Attributes:
        name: The check's identifier.
        title: The check's translated title.
        passed: True if the step is done.
        findings: The mistakes that the check found.
    """

    name: str
    title: str
    passed: bool
    findings: list[FindingJson]


class FindingJson(TypedDict):
    """One mistake that a check found.

    Attributes:
        key: The kind of mistake.
        node: The node on which it was found.
        found: The observed state.
        expected: The correct state.
        hints: Where to look; with ``--hint`` also what to do.
        command: The command that repairs it, with ``--solution``.
    """

    key: str
    node: str
    found: str
    expected: str
    hints: list[str]
    command: str | None


class DoctorJson(TypedDict):
    """``doctor``: the findings about this machine. The exit status is 1 if something needs repair.

    Attributes:
        lab: The lab's name.
        machine: Objects of the class ``labhelpers.lifecycle.doctor.MachineFact``.
    """

    lab: str
    machine: Sequence[object]


class StatusJson(TypedDict):
    """``status``: a lab's nodes, cluster and active incidents.

    Attributes:
        lab: The lab's name.
        edition: Its versions: an object of the class ``labhelpers.lab.edition.Edition``.
        subnet: The lab's network.
        nodes: Objects of the class ``labhelpers.lifecycle.status.NodeStatus``.
        sites: Its sites: an object of the class ``labhelpers.lab.nodes.sites.Sites``.
        cluster: The Patroni cluster; None if Patroni does not answer.
        other_clusters: Further clusters, by their scope.
        incidents: The active incidents.
        problems: The cluster's problems and warnings: objects of the class ``labhelpers.lab.diagnosis.Problem``.
        unfinished: A description of a ``goto`` or ``snapshot`` that is in progress or was interrupted.
    """

    lab: str
    edition: object
    subnet: str
    nodes: Sequence[object]
    sites: object
    cluster: ClusterJson | None
    other_clusters: dict[str, ClusterJson]
    incidents: list[IncidentJson]
    problems: Sequence[object]
    unfinished: str | None


class ClusterJson(TypedDict):
    """A Patroni cluster.

    Attributes:
        leader: The leader's name; None if there is no leader.
        members: All members, including the leader.
    """

    leader: str | None
    members: list[MemberJson]


class MemberJson(TypedDict):
    """A member of a Patroni cluster.

    Attributes:
        name: The member's name, such as ``pg-1``.
        role: Its role, as Patroni reports it.
        state: Its state, as Patroni reports it.
        timeline: Its PostgreSQL timeline.
        lag_bytes: Its replication lag.
    """

    name: str
    role: str
    state: str
    timeline: int | None
    lag_bytes: int | None


class IncidentJson(TypedDict):
    """An active incident.

    Attributes:
        id: Its identifier in the journal.
        kind: Its name in the catalogue, such as ``primary-frozen``.
        nodes: The affected nodes.
        since: The time of its injection.
        remaining_seconds: The time until it is undone automatically; null if it lasts as long as its notebook.
    """

    id: str
    kind: str
    nodes: list[str]
    since: str
    remaining_seconds: int | None


class LabsJson(TypedDict):
    """``labs``: the labs on this machine.

    Attributes:
        labs: Objects of the class ``labhelpers.lifecycle.labs.LabOnMachine``.
    """

    labs: Sequence[object]


class LinksJson(TypedDict):
    """``class links``: the links of a class. Keep this document secret: a link is a root shell.

    Attributes:
        links: The links that are valid, also those of machines that the command did not name.
        cards: The path of the page to print.
        ca_certificate: The path of the certificate that browsers must trust; None with ACME.
        problems: Why a machine's link could not be made or does not answer, by the machine's name.
    """

    links: list[LinkJson]
    cards: str
    ca_certificate: str | None
    problems: dict[str, str]


class LinkJson(TypedDict):
    """A trainee's link.

    Attributes:
        machine: The machine's name in the inventory.
        trainee: The person's name.
        url: The link, with its token.
        until: When it expires.
    """

    machine: str
    trainee: str
    url: str
    until: str


class SnapshotsJson(TypedDict):
    """``snapshots``: a lab's snapshots.

    Attributes:
        snapshots: The snapshots that exist after any deletion.
    """

    snapshots: list[SnapshotJson]


class SnapshotJson(TypedDict):
    """A snapshot of a lab.

    Attributes:
        name: The name that ``goto`` accepts.
        kind: ``named``, ``automatic`` or ``state`` (a chapter's start state).
        created_at: The time at which it was taken.
        size_bytes: The size of all its layers.
        own_bytes: The size of the layers that no other snapshot uses.
        layers: The layers that it consists of. Snapshots share layers.
    """

    name: str
    kind: str
    created_at: str
    size_bytes: int
    own_bytes: int
    layers: list[str]


class SimulatedResultsJson(TypedDict):
    """The results of the scenarios with one configuration.

    Attributes:
        scenarios: The outcome of each scenario; with ``--against``, only of those that end differently.
        limits: Objects of the class ``labhelpers.simulation.tolerance.SurvivalLimit``, by scenario.
    """

    scenarios: list[ScenarioJson]
    limits: Mapping[str, object]


class SimulateJson(SimulatedResultsJson):
    """``simulate``: the simulated cluster and its results.

    No time is None: one that lasts until an operator intervenes is 1e9 seconds, and one that is not known is the text
    ``unknown``.

    Attributes:
        schema_version: The version of this schema, which changes when a field changes its meaning.
        patroni: The version of Patroni whose code was simulated.
        patroni_reason: What has chosen that version: the option, the REST API, the configuration's keys, or nothing.
        seed: The seed of each scenario's first run.
        runs: The number of runs of each scenario. ``--against`` adds runs where a difference is unclear.
        members: The names of the Patroni members.
        dcs_nodes: The names of the DCS's servers.
        leader: The leader before the fault.
        settings: The settings as Patroni uses them. ``synchronous_mode`` is ``off``, ``on`` or ``quorum``.
        assumptions: Objects of the class ``labhelpers.simulation.spec.options.Assumption``.
        caveats: Objects of the class ``labhelpers.simulation.sources.deployment.Caveat``.
        corrections: Objects of the class ``labhelpers.simulation.spec.clamping.Correction``.
        not_simulated: The keys that can change a result, but that the simulation leaves out.
        ignored: The keys that Patroni ignores, such as misspelt ones, as objects of the class
            ``labhelpers.simulation.sources.keys.KeyReport``.
        surprises: The findings; empty with ``--against`` and ``--tell``.
        against: The same scenarios with the other configuration.
        trace: With ``--tell``, the trace of a typical run.
    """

    schema_version: int
    patroni: str
    patroni_reason: Literal["option", "rest-api", "keys", "default"]
    seed: int
    runs: int
    members: list[str]
    dcs_nodes: list[str]
    leader: str
    settings: dict[str, int | bool | str]
    assumptions: Sequence[object]
    caveats: Sequence[object]
    corrections: Sequence[object]
    not_simulated: list[str]
    ignored: Sequence[object]
    surprises: list[SurpriseJson]
    against: NotRequired[SimulatedResultsJson]
    trace: NotRequired[list[LogLineJson]]


class TrialJson(TypedDict):
    """``trial``: the verdict, and each run. The exit status is 3 for ``missed``, and 1 for ``unknown``.

    Attributes:
        verdict: The worst of the runs' verdicts: ``passed``, ``unknown`` or ``missed``.
        patroni: The version of Patroni that ran.
        lab: The lab's name.
        limits: An object of the class ``labhelpers.trial.plan.Limits``.
        fault_seconds: The time after which a fault is undone.
        settings: The dynamic configuration that the lab had.
        left_out: What was not applied or not tried, as sentences.
        runs: The runs, in their order.
    """

    verdict: str
    patroni: str
    lab: str
    limits: object
    fault_seconds: int
    settings: Mapping[str, object]
    left_out: list[str]
    runs: list[TrialRunJson]


class TrialRunJson(TypedDict):
    """One run of a trial.

    Attributes:
        scenario: The scenario's name.
        standbys: The synchronous standbys before the fault.
        verdict: ``passed``, ``unknown`` or ``missed``.
        writers: Who accepts writes: ``same-leader``, ``replica``, ``both``, ``nobody``, ``refused`` or ``unknown``.
        clients: The figures of ``built-in`` and of ``program``.
        simulated: The simulated outcomes with these standbys, the worst first.
        disagrees: Whether the built-in client saw none of those outcomes.
        busy: Whether the nodes waited for a processor for most of the time.
        recording: The recording's file; None if the run failed.
        failure: The error that ended the run, or an empty string.
    """

    scenario: str
    standbys: list[str]
    verdict: str
    writers: str
    clients: dict[str, TrialClientJson]
    simulated: list[OutcomeSummaryJson]
    disagrees: bool
    busy: bool
    recording: str | None
    failure: str


class TrialClientJson(TypedDict):
    """What a run did to one client. As in ``SimulateJson``, no figure is None.

    Attributes:
        state: At the end of the fault: ``writes``, ``waits``, ``exited``, or ``died`` with its site.
        outage_seconds: Its longest outage; 1e9 if that lasted until the fault was undone.
        lost_commits: Its acknowledged commits that the leader lacks.
    """

    state: str
    outage_seconds: SecondsOrUnknown
    lost_commits: int | Literal["unknown"]


class SurpriseJson(TypedDict):
    """A finding of the simulation.

    Attributes:
        kind: See ``labhelpers.simulation.report.results.Surprise``.
        text: The translated explanation.
        scenarios: The scenarios that show it.
        settings: The settings that affect it.
    """

    kind: str
    text: str
    scenarios: list[str]
    settings: list[str]


class ScenarioJson(TypedDict):
    """The result of simulating one scenario.

    Attributes:
        name: The name that ``--tell`` accepts.
        aliases: The names of the scenarios that are the same faults on this topology.
        title: The scenario's translated title.
        failure: The error message if the simulation itself failed, otherwise empty.
        worst_outage_seconds: The longest outage of any run.
        worst_lost_seconds: The highest ``lost_seconds`` of its effects; unknown if one is, unless another is 1e9.
        worst_two_writers_seconds: The longest split brain.
        effects: One summary for each kind of outcome, the worst first. Empty if the simulation itself failed, or if
            the outcome depends on a Pod's probe and Service; the three times are then unknown.
    """

    name: str
    aliases: list[str]
    title: str
    failure: str
    worst_outage_seconds: SecondsOrUnknown
    worst_lost_seconds: SecondsOrUnknown
    worst_two_writers_seconds: SecondsOrUnknown
    effects: list[OutcomeSummaryJson]


class OutcomeSummaryJson(TypedDict):
    """A summary of the simulated runs that have the same kind of outcome.

    Attributes:
        kind: ``steady``, ``resumed``, ``another`` (leader), ``both`` (write), ``read-only`` (after a while) or
            ``nobody``.
        share: The fraction of all runs that end this way.
        writers: The members that accept writes in the end. Unless the kind is ``both``, they are alternatives, the most
            frequent first.
        outage_seconds: The shortest and the longest outage; 1e9 if it lasts until an operator intervenes.
        lost_seconds: The longest period whose acknowledged commits were lost. It is 1e9 in a split brain that does
            not end, and unknown if nobody writes and the loss depends on a manual promotion.
        two_writers_seconds: The longest period in which two members accepted writes at once.
    """

    kind: str
    share: float
    writers: list[str]
    outage_seconds: list[float]
    lost_seconds: SecondsOrUnknown
    two_writers_seconds: float


class LogLineJson(TypedDict):
    """A line of a simulated member's Patroni log.

    Attributes:
        seconds: The time since the fault.
        member: The member that logged it.
        source: The file and line in Patroni's source.
        text: The log message.
    """

    seconds: float
    member: str
    source: str
    text: str
