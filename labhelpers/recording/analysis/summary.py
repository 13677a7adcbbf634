"""Summarises a recording's latest incident in sentences."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, Protocol

from labhelpers.common.i18n import LazyText, number, plural, tr
from labhelpers.common.i18n import seconds as format_seconds
from labhelpers.incidents.catalogue import CATALOGUE, title_of
from labhelpers.recording.analysis.outage import demotions_between, failures_of
from labhelpers.recording.analysis.recovery import slow_stretch
from labhelpers.recording.analysis.results import IncidentResult, credible, lost_elsewhere, result_of, results_of
from labhelpers.recording.analysis.wording import Outage, exit_sentence, first_few, slow_sentence
from labhelpers.recording.records import SITE_POWER_CUT, SWITCHOVER, Mark, client_label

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
    """The part of a stopped ``Session`` that its summaries read. Without an audit, ``accounts`` is empty."""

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
    leaders = [name for name, _ in groupby(key.holder or "" for key in recording.keys if key.state == "held")]
    if leaders[1:] and not (outage and outage.leaders == leaders and outage.leadership() in sentences[0]):
        sentences.append(tr("The leader key passed in this order: {leaders}.", leaders=" → ".join(leaders)))
    sentences += _targets(recording, [mark for mark in latest.row.marks if mark.what != SWITCHOVER])
    for program in latest.programs:
        if program.outage is not None:
            sentences.append(program.outage.sentence())
        elif (end := program.program_end) is not None and (end.status is not None or end.is_pattern_slow):
            sentences.append(exit_sentence(end))
    for other in latest.clients:
        if other.outage and not other.client.is_program and other.client is not recording.main_client:
            sentences += [other.outage.client_sentence()] if other.client.site else []
            sentences += other.outage.recovery_sentences()
    sentences += [*_other_pauses(results), *_before_incidents(recording, results[0])]
    sentences += [account.sentence() for account in credible(recording, session.accounts)]
    if lost := lost_elsewhere(results, latest):
        sentences.append(tr("Earlier incidents account for {count} of these losses.", count=number(lost)))
    if no_commit_sentence := without_commit(recording):
        sentences.append(no_commit_sentence)
    elif not sentences:
        sentences.append(tr("No incident was injected."))
    if unwatched_seconds := sum(stall.seconds for stall in recording.stalls.unwatched(recording.end)):
        duration = format_seconds(unwatched_seconds)
        sentences.append(tr("The nodes were not sampled for {unseen}, so the chart has a gap.", unseen=duration))
    return sentences


def _other_pauses(results: Sequence[IncidentResult]) -> Iterator[str]:
    """Name each client's pauses that are in no row."""
    for rows in zip(*(result.clients for result in results), strict=True):
        if any(row.outage is None or row.outage.is_contradicted for row in rows):
            continue
        inside = {pause.before.finished for row in rows if row.outage for pause in row.outage.pauses or ()}
        outside = (one for one in rows[0].writes.known_pauses or () if one.before.finished not in inside)
        if durations := [format_seconds(pause.seconds) for pause in outside]:
            yield plural(
                "Client {client} had {count} pause outside any incident: {durations}.",
                "Client {client} had {count} pauses outside any incident: {durations}.",
                len(durations),
                client=client_label(rows[0].client.client),
                durations=first_few(durations),
            )


def _before_incidents(recording: Recording, first: IncidentResult) -> Iterator[str]:
    """Name the demotions, failed attempts and slow stretches before the first row, which no row has."""
    until = first.row.begin
    # A client that waits at a replica is refused by design.
    clients = [row.client for row in first.clients if row.outage and row.outage.wrote_before]
    demotions = demotions_between(recording, recording.begin, until) or 0
    failures = sum(len(failures_of(recording, client, recording.begin, until) or ()) for client in clients)
    counts = [plural("{count} demotion", "{count} demotions", demotions)] if demotions else []
    counts += [plural("{count} failed attempt", "{count} failed attempts", failures)] if failures else []
    if counts:
        yield tr("Before the first incident: {events}.", events=", ".join(counts))
    for row in first.clients:
        if stretch := slow_stretch(recording, row.writes, recording.begin, until if first.outage else recording.end):
            sentence = slow_sentence(row.client.client, stretch)
            yield tr("Before the first incident: {events}.", events=sentence[:-1]) if first.outage else sentence


def _targets(recording: Recording, faults: Sequence[Mark]) -> Iterator[str]:
    """Name the sites that lost their power, and the nodes that incidents hit, in sentences."""
    unpowered = recording.sites.within([node for one in faults if one.what == SITE_POWER_CUT for node in one.nodes])
    yield from (tr("Site {site} lost its power.", site=site) for site in unpowered)
    if nodes := nodes_words(faults):
        yield tr("The incident hit {nodes}.", nodes=nodes)


def nodes_words(faults: Iterable[Mark]) -> str:
    """Name the nodes of incidents with their roles, such as ``pg-1 (leader), e1 e2 (etcd follower)``."""
    by_role: dict[str | None, list[str]] = {}
    for node, role in first_roles(faults).items():
        by_role.setdefault(role, []).append(node)
    return ", ".join(
        " ".join(nodes) + (f" ({ROLES[role]})" if role in ROLES else "") for role, nodes in by_role.items()
    )


def first_roles(faults: Iterable[Mark]) -> dict[str, str | None]:
    """Return the nodes of incidents, each with its role before the first that hit it."""
    roles = [fault.roles_by_node for fault in faults]
    return {node: next(one[node] for one in roles if node in one) for nodes in roles for node in nodes}


def measured_client(recording: Recording) -> str | None:
    """Return the label of the client whose outage a recording reports; None if there is no other client."""
    return client_label(recording.main_client.client) if recording.main_client and recording.clients[1:] else None


def without_commit(recording: Recording) -> str | None:
    """Say that the clients committed nothing, with the last error; None if one did, or there is no client."""
    if not recording.clients or recording.commits:
        return None
    last_error = next((attempt.error for attempt in reversed(recording.attempts) if attempt.error), None)
    reason = tr(" The last error: {last}", last=last_error) if last_error else ""
    return tr("No client committed anything in this recording.{why}", why=reason)


def title_of_fault(fault: Mark) -> str:
    """Return the title of a marked incident: from the catalogue, or else the mark's label, or else its kind."""
    return known_title(fault.what) or fault.label or fault.what


def known_title(kind: str) -> str | None:
    """Return the translated title of an id of the catalogue, or of ``SWITCHOVER``; None for any other kind."""
    if kind == SWITCHOVER:
        return tr("Switchover")
    return title_of(kind) if kind in CATALOGUE else None
