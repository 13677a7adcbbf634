"""Summarises a recording's latest incident in sentences."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Protocol

from labhelpers.common.i18n import LazyText, plural, tr
from labhelpers.common.i18n import seconds as format_seconds
from labhelpers.incidents.catalogue import CATALOGUE, title_of
from labhelpers.recording.analysis.results import (
    IncidentResult,
    credible,
    lost_elsewhere,
    pauses_of_client,
    result_of,
    results_of,
)
from labhelpers.recording.analysis.times import BRIEF_SECONDS
from labhelpers.recording.analysis.wording import Outage, exit_sentence, first_few, lost_elsewhere_sentences
from labhelpers.recording.records import SWITCHOVER, Mark, client_label

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab
    from labhelpers.recording.analysis.audit import Account
    from labhelpers.recording.storage import Recording

ROLES = {
    "leader": LazyText("leader"),
    "synchronous standby": LazyText("synchronous standby"),
    "replica": LazyText("asynchronous replica"),
    "etcd leader": LazyText("etcd leader"),
    "etcd follower": LazyText("etcd follower"),
}
"""The words for each of a mark's ``roles``."""


class EndedSession(Protocol):
    """The part of a stopped ``Session`` that its summaries read.

    Attributes:
        lab: The recorded lab.
        name: The recording's name.
        accounts: The commit audit of each client; empty if the commits were not counted.
    """

    lab: Lab
    name: str
    accounts: list[Account]

    @property
    def recording(self) -> Recording:
        """All records of the session."""

    def outage(self) -> Outage | None:
        """Return the outage after the latest incident; None if there was no fault."""


def summary_sentences(session: EndedSession) -> list[str]:
    """Return the translated sentences on the latest incident's outages, on the audits, and on what was not recorded."""
    outage, recording = session.outage(), session.recording
    results = results_of(recording, session.accounts)
    latest = result_of(results, outage)
    sentences = [outage.sentence()] if outage else []
    if outage and outage.was_observed and (client := measured_client(recording)):
        sentences.append(tr("Measured with the client {client}.", client=client))
    if latest.faults and latest.faults[-1].what != SWITCHOVER and (nodes := nodes_words(latest.faults[-1])):
        sentences.append(tr("The incident hit {nodes}.", nodes=nodes))
    for program in latest.programs:
        if program.outage is not None:
            sentences.append(program.outage.sentence())
        elif (end := program.program_end) is not None and (end.status is not None or end.is_pattern_slow):
            sentences.append(exit_sentence(end))
    for other in latest.clients:
        if other.outage and not other.client.is_program and other.client is not recording.main_client:
            sentences += other.outage.recovery_sentences()
    sentences += _other_pauses(recording, results)
    sentences += [account.sentence() for account in credible(recording, session.accounts)]
    sentences += lost_elsewhere_sentences(lost_elsewhere(results, latest))
    if no_commit_sentence := without_commit(recording):
        sentences.append(no_commit_sentence)
    elif not sentences:
        sentences.append(tr("No incident was injected."))
    if unwatched_seconds := sum(stall.seconds for stall in recording.stalls.unwatched(recording.end)):
        duration = format_seconds(unwatched_seconds)
        sentences.append(tr("The nodes were not sampled for {unseen}, so the chart has a gap.", unseen=duration))
    return sentences


def _other_pauses(recording: Recording, results: Sequence[IncidentResult]) -> Iterator[str]:
    """Name each client's pauses that belong to no incident, except for hiccups."""
    for client in recording.clients:
        _, outside = pauses_of_client(recording, results, client) or ((), ())
        if durations := [format_seconds(pause.seconds) for pause in outside if pause.seconds > BRIEF_SECONDS]:
            yield plural(
                "Client {client} had {count} pause outside any incident: {durations}.",
                "Client {client} had {count} pauses outside any incident: {durations}.",
                len(durations),
                client=client_label(client.client),
                durations=first_few(durations),
            )


def nodes_words(fault: Mark) -> str:
    """Name the nodes of an incident with their roles, such as ``pg-1 (leader), e1 e2 (etcd follower)``."""
    by_role: dict[str | None, list[str]] = {}
    for node, role in fault.roles_by_node.items():
        by_role.setdefault(role, []).append(node)
    return ", ".join(
        " ".join(nodes) + (f" ({ROLES[role]})" if role in ROLES else "") for role, nodes in by_role.items()
    )


def measured_client(recording: Recording) -> str | None:
    """Return the label of the client whose outage a recording reports; None if there is no other client."""
    return client_label(recording.main_client.client) if recording.main_client and recording.clients[1:] else None


def without_commit(recording: Recording) -> str | None:
    """Explain that no outage can be measured because the clients committed nothing.

    Returns:
        A sentence with the last error; None if there was an acknowledged commit or no client.
    """
    if not recording.clients or recording.commits:
        return None
    last_error = next((attempt.error for attempt in reversed(recording.attempts) if attempt.error), None)
    reason = tr(" The last error: {last}", last=last_error) if last_error else ""
    return tr("No client committed anything in this recording.{why}", why=reason)


def title_of_fault(fault: Mark) -> str:
    """Return the title of a marked incident.

    Returns:
        The title from the catalogue, or else the mark's label, or else its kind.
    """
    return known_title(fault.what) or fault.label or fault.what


def known_title(kind: str) -> str | None:
    """Look up the title of an incident or of a switchover.

    Args:
        kind: An id of the catalogue, or ``SWITCHOVER``.

    Returns:
        The translated title; None for any other kind.
    """
    if kind == SWITCHOVER:
        return tr("Switchover")
    return title_of(kind) if kind in CATALOGUE else None
