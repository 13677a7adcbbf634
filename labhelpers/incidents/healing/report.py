"""The report of a healing: what was undone and repaired, and what remains."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from labhelpers.common.i18n import in_seconds, tr
from labhelpers.incidents.catalogue import CATALOGUE, label_of
from labhelpers.incidents.healing.leftovers import KINDS, Leftover, Survey
from labhelpers.incidents.healing.recovery import Recovery
from labhelpers.incidents.journal import Incident
from labhelpers.incidents.reinit.old_data import KEPT_COPIES
from labhelpers.lab.diagnosis import listed
from labhelpers.lab.diagnosis.etcd import OLD_DATA
from labhelpers.lab.diagnosis.restore import RESTORE_IN_PROGRESS


@dataclass(slots=True, repr=False)
class HealReport:
    """The result of healing.

    Attributes:
        undone: The incidents that were undone, as text.
        repaired: The leftovers that were repaired and the members that were rebuilt, as text.
        unresolved: The incidents, leftovers and problems that remain, as text.
        notes: Remarks about things that healing does not change.
        healthy: Whether the cluster is healthy. None: there is no cluster, it was not awaited, or an incident began.
        cluster: The cluster's state as text, or the reason why it is unknown.
        seconds: The duration of the healing.
        has_warnings: Whether the notes include a problem or a warning of the diagnosis.
        changes: The lines that describe changes of the configuration; ``workshop heal`` and the panel add them.
    """

    undone: list[str] = field(default_factory=list)
    repaired: list[str] = field(default_factory=list)
    unresolved: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    healthy: bool | None = None
    cluster: str = ""
    seconds: float = 0.0
    has_warnings: bool = False
    changes: list[str] = field(default_factory=list)

    def add_ended(self, entry: Incident) -> None:
        """Report an incident that has left the journal: as undone, or in a note if its repair is left to Patroni."""
        if entry.kind in CATALOGUE and CATALOGUE[entry.kind].is_left_to_patroni:
            self.notes.append(tr("After a crash, it is Patroni that restarts PostgreSQL on {node}.", node=entry.where))
        elif not entry.is_healing_step:
            self.undone.append(label_of(entry))

    @property
    def ok(self) -> bool:
        """True if nothing is unresolved and the cluster was not found unhealthy."""
        return not self.unresolved and self.healthy is not False

    @property
    def sentences(self) -> list[str]:
        """The report as lines of text in the user's language."""
        lines = [tr("Undone: {what}", what=text) for text in self.undone]
        lines += [tr("Repaired: {what}", what=text) for text in self.repaired]
        lines += [tr("Still there: {what}", what=text) for text in self.unresolved]
        lines += [tr("Note: {what}", what=text) for text in self.notes]
        if not self.undone and not self.repaired and not self.unresolved:
            lines.append(tr("Nothing to undo."))
        lines += self.changes
        if self.healthy is not None:
            state = tr("healthy") if self.healthy else tr("NOT healthy")
            took = in_seconds(self.seconds)
            lines.append(tr("Cluster {state} after {took}: {cluster}", state=state, took=took, cluster=self.cluster))
        return lines

    def __repr__(self) -> str:
        return "\n".join(self.sentences)


def add_repairs(report: HealReport, repairs: Mapping[Leftover, str], latest: Survey, outcome: Recovery | None) -> None:
    """Add the leftovers to the report. One counts as repaired only if it was changed, and seen to be gone."""
    remaining = latest.leftovers
    subjects = {leftover.subject for leftover in remaining}
    failing_nodes = {problem.node for problem in outcome.problems} if outcome and not outcome.healthy else set()
    for leftover, error in repairs.items():
        if error or leftover.subject in subjects or leftover.kind == "unreachable":  # such a node is only awaited
            continue
        is_silent = (leftover.node, leftover.detail) in latest.silent
        if leftover.kind == "service-down" and (outcome is None or is_silent or leftover.node in failing_nodes):
            report.notes.append(
                tr(
                    "{node}: {unit} was started, but it is not confirmed that it works",
                    node=leftover.node,
                    unit=leftover.detail,
                )
            )
        else:
            report.repaired.append(str(leftover))
        if leftover.kind == "etcd-removed":
            report.notes.append(
                tr(
                    "{node}: its old data is kept in {path}; delete it when you no longer need it",
                    node=leftover.node,
                    path=OLD_DATA,
                )
            )
    report.unresolved += [
        f"{leftover}: {repairs[leftover]}" if repairs.get(leftover) else str(leftover) for leftover in remaining
    ]


def add_recovery(report: HealReport, outcome: Recovery) -> None:
    """Add the result of the wait for a healthy cluster to the report."""
    report.healthy = outcome.healthy
    working = {member.node for member in outcome.cluster.members if member.works} if outcome.cluster else set()
    working -= {problem.node for problem in outcome.problems if not problem.is_warning}
    for member, diagnosis in sorted(outcome.rebuilt.items()):
        proof = f" ({diagnosis.text})"
        if report.healthy or (report.healthy is False and member in working):
            text = tr("{member} had diverged: rebuilt from the leader{proof}", member=member, proof=proof)
            report.repaired.append(text)
        else:
            text = tr("{member} has diverged: it is being rebuilt from the leader{proof}", member=member, proof=proof)
            report.unresolved.append(text)
    for node, path in sorted(outcome.old_data.items()):
        report.notes.append(old_data_note(node, path))
        report.notes += [
            tr("{node}: the older copy {path} was removed", node=node, path=copy)
            for copy in outcome.removed.get(node, ())
        ]
    add_problems(report, outcome)
    cluster = outcome.cluster
    if cluster and any(problem.kind == RESTORE_IN_PROGRESS for problem in outcome.problems):
        cluster = replace(cluster, paused=False)  # its text would advise resuming; the problems name the pause
    report.cluster = str(cluster) if cluster else outcome.refused or tr("Patroni does not answer")


def old_data_note(node: str, path: str) -> str:
    """Return the note that says where a diverged member's data was copied."""
    return tr(
        "{node}: its old data is kept in {path}. Later rebuilds remove all but the {count} newest copies, "
        "unless you have renamed or changed them",
        node=node,
        path=path,
        count=KEPT_COPIES,
    )


def add_problems(report: HealReport, outcome: Recovery) -> None:
    """Add the diagnosis to the report, without what the report says already."""
    descriptions = listed(
        diagnosis
        for diagnosis in outcome.problems
        if not (diagnosis.node in outcome.rebuilt and diagnosis.kind in ("diverged", "busy"))
        and not (report.unresolved and diagnosis.kind in KINDS)
    )
    (report.unresolved if outcome.healthy is False else report.notes).extend(descriptions)
    report.has_warnings = outcome.healthy is not False and bool(descriptions)
