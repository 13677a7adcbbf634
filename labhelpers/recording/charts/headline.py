"""Writes the headline above a figure. Only that of a running recording is in the present tense."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from labhelpers.common.i18n import in_seconds, number, plural, seconds, tr
from labhelpers.recording.analysis.episodes import episode_starts
from labhelpers.recording.analysis.results import ClientResult, IncidentResult, lost_elsewhere, result_of
from labhelpers.recording.analysis.split_brain import WRITABLE
from labhelpers.recording.analysis.timeline import AFTERMATH_SECONDS
from labhelpers.recording.analysis.times import BRIEF_SECONDS, LEAST_GAP_SECONDS, MARK_DELAY_SECONDS
from labhelpers.recording.analysis.wording import Outage, death_words, hiccup_sentence, lost_elsewhere_sentences
from labhelpers.recording.charts.data import ChartData
from labhelpers.recording.charts.markers import mark_words
from labhelpers.recording.charts.strips import WAITING_SECONDS
from labhelpers.recording.records import Mark, client_label

NOT_PRIMARY = ("replica", "promoting", "starting", "down", "stopped")
"""The states of a lane in which a leader has certainly ceased to be the primary."""


@dataclass(frozen=True, slots=True)
class Headline:
    """The translated sentences above a figure.

    Attributes:
        findings: The sentences in large type: who leads, what clients noticed or lost, and the lease's time left.
        details: The sentences in small type below them.
    """

    findings: tuple[str, ...] = ()
    details: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join([*self.findings, *self.details])


def live_headline(chart_data: ChartData) -> Headline:
    """Describe the cluster's present state, and the effect of the latest incident.

    Args:
        chart_data: The data of a running recording.

    Returns:
        The headline. It has the simulator's prediction only once the predicted time has been measured.
    """
    since, fault = _latest_fault(chart_data)
    key = chart_data.key.stretches.last
    lanes = {name: lane.stretches.last for name, lane in chart_data.lanes.items()}
    writable = [name for name, stretch in lanes.items() if stretch and stretch.what in WRITABLE]
    if len(writable) > 1:
        leader = tr("{both} both accept writes.", both=tr(" and ").join(writable))
    elif key is None:
        leader = tr("Waiting for etcd.")
    elif key.what == "held":
        leader = _takeover(chart_data, since) or tr("{leader} holds the leader key.", leader=key.note)
    else:
        leader = tr("Nobody holds the leader key.") if key.what == "absent" else tr("etcd has no quorum.")
    prediction = tuple(_prediction(chart_data, fault)) if fault and _is_measured(chart_data, fault) else ()
    if not chart_data.clients:
        return Headline((leader, *_lease(chart_data)), prediction)
    details = (*prediction, *(_split_brain(chart_data, since) if len(writable) < 2 else ()))
    pauses, client = chart_data.pauses, chart_data.main_client
    latest = chart_data.strip_of(client)[-1:] if client and client.ended_at is None else []
    writes = _longest_pause(chart_data, since, fault) if episode_starts(chart_data) else None
    if latest and latest[0].what == "waiting":
        writes = tr("No commit for {waited}.", waited=in_seconds(pauses[-1].seconds, 0))
    elif latest and chart_data.end - latest[0].end < AFTERMATH_SECONDS / 2:
        writes = writes or tr("Writes succeed.")
    writes = writes and _with_client(writes, chart_data, since)
    if client and client.died_with_site:
        label, death = client_label(client.info.client), death_words(client.died_with_site)
        writes = tr("Client {client}: {audit}.", client=label, audit=death)
    return Headline((*filter(None, (leader, writes)), *_lease(chart_data)), details)


def final_headline(
    chart_data: ChartData, outage: Outage | None = None, results: Sequence[IncidentResult] = ()
) -> Headline:
    """Summarise one incident of a finished recording: its effect, any split brain, and the commits that it lost.

    Args:
        outage: The incident's outage. Without one, as in a simulated run, the lanes provide the latest incident's.
        results: The results of all incidents.
    """
    since, fault = _latest_fault(chart_data) if outage is None else _fault_of(outage)
    result = result_of(results, outage) if results else None
    is_last = result is None or result is results[-1]
    until = result.row.end if result else float("inf")
    if outage is not None and outage.is_damaged:
        findings = [outage.sentence()]
    else:
        leader = _final_leader(chart_data, outage, since, until)
        writes = _final_writes(chart_data, outage, since, fault)
        client = outage.client if outage else None
        if writes and not (outage and outage.died_with_site):
            writes = _with_client(writes, chart_data, since, until, client)
        findings = list(filter(None, (leader, writes)))
    if findings and fault is not None and (not is_last or _has_earlier_effects(chart_data, since)):
        findings.insert(0, mark_words(fault) + tr(":"))
    split_brain = _split_brain(chart_data, since) if result is None else _final_split_brain(result)
    details = [*_prediction(chart_data, fault), *split_brain]
    if result is not None:
        findings += _other_clients(result, outage)
        findings += [text for other in result.clients if other.outage for text in other.outage.recovery_sentences()]
        findings += _losses(chart_data, result, results)
        details += _other_pauses(results, outage)
    return Headline(tuple(findings) or (tr("Nothing was recorded."),), tuple(details))


def _fault_of(outage: Outage) -> tuple[float, Mark | None]:
    return min(outage.fault_at, outage.fault.begun_at) if outage.fault else outage.fault_at, outage.fault


def _other_clients(result: IncidentResult, described: Outage | None) -> Iterator[str]:
    """Describe each program, and each built-in client that still waits although the described one writes."""
    for other in result.clients:
        if other.outage is None or described is None or other.outage.client == described.client:
            continue
        if other.client.is_program or other.client.site or (described.is_over and not other.outage.is_over):
            yield other.outage.client_sentence()


def _other_pauses(results: Sequence[IncidentResult], outage: Outage | None) -> Iterator[str]:
    """Count the red bars in the main client's strip that the described incident does not explain."""
    if outage is None or outage.pauses is None:
        return
    pauses = next(row.writes.pauses for row in results[0].clients if row.client.client == outage.client)
    if (count := len(pauses) - len(outage.pauses) - outage.is_inherited) > 0:
        yield plural(
            "{count} other pause lies outside this incident.", "{count} other pauses lie outside this incident.", count
        )


def _losses(chart_data: ChartData, result: IncidentResult, results: Sequence[IncidentResult]) -> Iterator[str]:
    """Give the commits that an incident lost, and say if the purple in the lanes also comes from others."""
    lost, lost_by_others = result.lost_commits, lost_elsewhere(results, result)
    if result.programs and (lost or any(client.lost_commits is None for client in result.clients)):
        yield tr("Lost commits: {counts}.", counts=", ".join(map(_client_loss, result.clients)))
    elif lost:
        yield plural(
            "{count} of {total} acknowledged commits was lost.",
            "{count} of {total} acknowledged commits were lost.",
            lost,
            total=number(chart_data.audited),
        )
    elif lost is not None and not lost_by_others:
        yield tr("No acknowledged commit was lost.")
    yield from lost_elsewhere_sentences(lost_by_others)


def _client_loss(result: ClientResult) -> str:
    return f"{client_label(result.client.client)} {'?' if result.lost_commits is None else number(result.lost_commits)}"


def _final_leader(chart_data: ChartData, outage: Outage | None, since: float, until: float) -> str | None:
    """Say who led in the end. A member was "still the leader" only if neither its lane nor the key's says otherwise."""
    if outage is not None and outage.took_over_after_undo:
        return tr("{leader} took over after the incident had ended.", leader=outage.leaders[-1])
    if outage is not None and outage.failed_over:
        return _took_key(outage.leaders[-1], is_promoted=outage.took_over)
    if outage is not None and not any(outage.leaders):
        return None
    keys = list(chart_data.key.stretches.between(float("-inf"), until))
    if (takeover := _takeover(chart_data, since, until)) or not keys:
        return takeover
    key = keys[-1]
    if key.what != "held":
        return tr("Nobody held the leader key.") if key.what == "absent" else tr("etcd had no quorum.")
    if any(stretch.what == "absent" and stretch.end > since for stretch in keys):
        return tr("{leader} lost the leader key and acquired it again.", leader=key.note)
    lane = chart_data.lanes[key.note].stretches if key.note in chart_data.lanes else ()
    states = [stretch.what for stretch in lane if stretch.end > since and stretch.begin < until]
    if states and states[-1] not in WRITABLE:
        return tr("{leader} still held the leader key.", leader=key.note)
    if outage.demotions if outage else any(state in NOT_PRIMARY for state in states):
        return tr("{leader} became the primary again.", leader=key.note)
    return tr("{leader} was still the leader.", leader=key.note)


def _has_earlier_effects(chart_data: ChartData, since: float) -> bool:
    """Return whether the lanes show an episode, a takeover or a pause that a headline from this time leaves out."""
    starts = episode_starts(chart_data)
    ends = [*(at for at, _ in chart_data.key.changes), *(pause.end for pause in chart_data.pauses)]
    return len(starts) > 1 or any(start < at < since - MARK_DELAY_SECONDS for start in starts for at in ends)


def _with_client(
    sentence: str, chart_data: ChartData, since: float, until: float = float("inf"), client: str | None = None
) -> str:
    """Name the client, by default the main one, before a sentence about its writes, if another one's differed."""
    waits = []
    for strip in chart_data.clients.values():
        pauses = [part for part in chart_data.strip_of(strip) if part.what in ("interrupted", "waiting", "exited")]
        waits.append(max((pause.seconds for pause in pauses if pause.end > since and pause.begin < until), default=0.0))
    has_program = any(strip.info.is_program for strip in chart_data.clients.values())
    if chart_data.main_client is None or (max(waits) - min(waits) < LEAST_GAP_SECONDS and not has_program):
        return sentence
    label = client_label(client or chart_data.main_client.info.client)
    return tr("Client {client}: {audit}.", client=label, audit=sentence[0].lower() + sentence[1:].removesuffix("."))


def _latest_fault(chart_data: ChartData) -> tuple[float, Mark | None]:
    """Return the time from which the headline reports, and the incident of that time if there is one."""
    start = max(episode_starts(chart_data), default=chart_data.begin or 0.0)
    marks = [mark for mark in chart_data.shown_marks() if mark.is_incident]
    if not marks or marks[-1].at < start:
        return start, None
    for pause in chart_data.pauses:
        # An incident in an outage has joined an earlier one, and nobody has simulated the two together.
        earlier = [mark for mark in marks if mark.begun_at < pause.begin + WAITING_SECONDS]
        if earlier and earlier != marks and marks[-1].begun_at < pause.end and pause.seconds >= BRIEF_SECONDS:
            return earlier[-1].begun_at, replace(earlier[-1], low_seconds=None, high_seconds=None, measure=None)
    return marks[-1].begun_at, marks[-1]


def _takeover(chart_data: ChartData, since: float, until: float = float("inf")) -> str | None:
    changes = [(at, holder) for at, holder in chart_data.key.changes if since - MARK_DELAY_SECONDS <= at <= until]
    if not changes:
        return None
    at, holder = changes[-1]
    lane = chart_data.lanes[holder].stretches.between(at, until) if holder in chart_data.lanes else ()
    return _took_key(holder, is_promoted=any(stretch.what in WRITABLE for stretch in lane))


def _took_key(holder: str | None, *, is_promoted: bool) -> str:
    if is_promoted:
        return tr("{leader} took over.", leader=holder)
    return tr("{holder} took the leader key, and has not been promoted.", holder=holder)


def _writes_stopped(waited: str, pauses: int, *, is_hiccup: bool) -> str:
    """Name the longest of several pauses as such: the text below the figure gives their total."""
    if pauses > 1:
        waited = tr("{waited} (longest of {count})", waited=waited, count=pauses)
    return hiccup_sentence(waited) if is_hiccup else tr("Writes stopped for {waited}.", waited=waited)


def _longest_pause(chart_data: ChartData, since: float, fault: Mark | None) -> str | None:
    """Describe the pauses in the strip, for a recording that has no results yet or no incident."""
    latest_begin = float("inf") if fault is None or fault.until is None else fault.until + AFTERMATH_SECONDS
    durations = [pause.seconds for pause in chart_data.pauses if pause.end > since and pause.begin <= latest_begin]
    if not durations:
        return None
    is_hiccup = max(durations) < BRIEF_SECONDS and not any(at >= since for at in chart_data.key_changes)
    return _writes_stopped(seconds(max(durations)), len(durations), is_hiccup=is_hiccup)


def _final_writes(chart_data: ChartData, outage: Outage | None, since: float, fault: Mark | None) -> str | None:
    if chart_data.main_client is None:
        return None
    if outage is not None and outage.died_with_site:
        return outage.client_sentence()
    if outage is not None and not outage.was_observed:
        return tr("The outage was not measured") + "."
    if any(pause.what == "waiting" for pause in chart_data.pauses) if outage is None else not outage.is_over:
        return tr("Writes had not resumed.")
    if outage is None:
        return _longest_pause(chart_data, since, fault) or tr("Writes did not stop.")
    if outage.undisturbed:
        return tr("Writes did not stop.")
    return _writes_stopped(outage.waited_words or "", outage.outages or 1, is_hiccup=outage.is_hiccup)


def _is_measured(chart_data: ChartData, fault: Mark) -> bool:
    """Return whether the event whose time was predicted for an incident has happened."""
    if fault.measure == "promotion" or not chart_data.clients:
        return any(at >= fault.begun_at - MARK_DELAY_SECONDS for at, _ in chart_data.key.changes)
    pauses = [pause for pause in chart_data.pauses if pause.end > fault.at + WAITING_SECONDS]
    return bool(pauses) and (fault.measure == "last commit" or pauses[-1].what == "interrupted")


def _prediction(chart_data: ChartData, fault: Mark | None) -> Iterator[str]:
    if fault is None or fault.low_seconds is None or fault.high_seconds is None:
        return
    interval = f"{fault.low_seconds:g}–{fault.high_seconds:g}\u00a0s"
    follows_another = any(start < fault.at for start in episode_starts(chart_data))  # the axis may count from that one
    if fault.measure == "last commit":
        yield tr("Simulated beforehand: writes stop {interval} after the last incident.", interval=interval)
    elif fault.measure == "first commit" and follows_another:
        yield tr("Simulated beforehand: writes resume {interval} after the last incident.", interval=interval)
    elif fault.measure == "promotion" and follows_another:
        yield tr("Simulated beforehand: a promotion {interval} after the last incident.", interval=interval)
    elif fault.measure == "first commit":
        yield tr("Simulated beforehand: writes resume after {interval}.", interval=interval)
    elif fault.measure == "promotion":
        yield tr("Simulated beforehand: a promotion after {interval}.", interval=interval)
    else:
        yield tr("Simulated beforehand: {interval}.", interval=interval)
    yield from not_simulated(fault.unmodelled)


def not_simulated(names: Sequence[str]) -> list[str]:
    """Return the sentence that names what a prediction left out; nothing if there are no names."""
    return [tr("Not simulated: {listed}.", listed=tr("; ").join(names))] if names else []


def _lease(chart_data: ChartData) -> Iterator[str]:
    key = chart_data.key.stretches.last
    if key and (remaining := chart_data.lease.remaining_seconds(key.note, chart_data.end)) is not None:
        yield tr("The lease has {time} left.", time=in_seconds(remaining, 0))


def _split_brain(chart_data: ChartData, since: float) -> Iterator[str]:
    if total := sum(split.seconds for split in chart_data.split_brains if split.end > since):
        yield tr("Two nodes were primaries for {duration}.", duration=seconds(total))


def _final_split_brain(result: IncidentResult) -> Iterator[str]:
    if result.has_idle_primary:
        yield tr("Two nodes were primaries for {duration}.", duration=seconds(result.two_primaries_seconds or 0.0))
    if result.split_brain_seconds:
        yield tr("Two nodes acknowledged commits for {duration}.", duration=seconds(result.split_brain_seconds))
