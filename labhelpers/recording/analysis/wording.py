"""Puts the figures of an outage (``times.py``) into sentences. It computes none of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from labhelpers.common.i18n import LazyText, decimal, plural, tr
from labhelpers.common.i18n import seconds as format_seconds
from labhelpers.recording.analysis.recovery import is_markedly_slower
from labhelpers.recording.analysis.times import LEAST_GAP_SECONDS, OutageTimes, SlowStretch
from labhelpers.recording.records import PROGRAM, ProgramEnd, client_label
from labhelpers.simulation.prediction import Prediction

_MEASURED_EVENTS = {
    "first commit": LazyText("Writes resumed {seconds} after the fault."),
    "last commit": LazyText("Writes stopped {seconds} after the fault."),
    "promotion": LazyText("The promotion came {seconds} after the fault."),
}
SUM_TOLERANCE_SECONDS = 0.2
"""Phases that exceed the client's wait by less than this look like a difference of rounding."""
QUOTED_LINES, QUOTED_CHARACTERS = 4, 400
NAMED_ITEMS = 5
RECONNECTING_SECONDS = 5.0
"""An error so long after a program has resumed shows that it keeps failing."""


@dataclass(frozen=True, slots=True)
class Outage(OutageTimes):
    """The events after one fault. Times are monotonic seconds; None means not observed, or not yet."""

    def sentence(self) -> str:
        """Return a translated summary of the outage and, once it is over, of how it compares with the prediction."""
        if self.is_damaged:
            return tr("The recording is damaged here, so the outage is unknown.")
        if self._is_program or self.died_with_site:
            return " ".join([self.client_sentence(), *self.recovery_sentences(), *self._resolution(), *self._log()])
        return " ".join([self._built_in_sentence(), *self._demotions(), *self.recovery_sentences(), *self._own_limit()])

    @property
    def _is_program(self) -> bool:
        return self.client is not None and self.client.startswith(PROGRAM)

    def _built_in_sentence(self) -> str:
        if not self.wrote_before:
            return tr("No client had written before the fault, so the outage was not measured.")
        if self.undisturbed:
            is_slower = self.recovery_sentences()
            return tr("Writes did not stop.") if is_slower else tr("Clients noticed nothing: writes continued.")
        waited = self.waits_text
        if self.is_hiccup and self.is_measured:
            is_predicted = self.prediction is not None and self.prediction.measure != "last commit"
            return " ".join([hiccup_sentence(waited), *(self._verdicts() if is_predicted else ())])
        if not self.is_over and self.is_measured:
            return " ".join([tr("Writes had not resumed after {since}.", since=waited), *self._caveats()])
        if not self.is_over:
            sentences = [tr("The client was still waiting after {waited}.", waited=waited), self._stall_sentence()]
            return " ".join([f"{self.leadership()}.", *sentences] if self.failed_over else sentences)
        text = self.leadership() + tr("; ") + tr("clients waited {waited}", waited=waited)
        waiting = [phase for phase in self.phases if phase.name != "writes go on"]
        parts = ", ".join(f"{phase.title} {format_seconds(phase.seconds)}" for phase in self.phases)
        if sum(phase.seconds for phase in self.phases) > self.bounds[1] + SUM_TOLERANCE_SECONDS:
            parts = tr("counted from the incident: {phases}", phases=parts)
        if len(waiting) > 1:
            text += f" ({parts})"
        stall_sentences = [] if self.is_measured else [self._stall_sentence()]
        return " ".join([f"{text}.", *stall_sentences, *self._verdicts()])

    def leadership(self) -> str:
        """Say what became of the leader, in a sentence without its full stop."""
        old, changes = self.old_leader or tr("the leader"), list(pairwise(self.leaders))
        if changes:
            former, new = changes.pop()
            text = tr("{holder} took the leader key, but was not promoted", holder=new)
            if self.took_over:
                successor = f"{new} (timeline {self.new_timeline})" if self.new_timeline else new
                text = tr("{new_leader} took over from {old_leader}", new_leader=successor, old_leader=former)
            if self.took_over_after_undo:
                text = tr("{took_over} after the incident had ended", took_over=text)
            earlier = [tr("{new} got the leader key after {old}", old=one, new=other) for one, other in changes]
            return tr("; ").join([*earlier, text])
        if self.key_gone_at is not None and self.new_leader is None:
            return tr("{leader} lost the leader key", leader=old)
        if self.key_gone_at is not None:
            return tr("{leader} lost the leader key and acquired it again", leader=old)
        if not self.demotions:
            return tr("{leader} remained the leader", leader=old)
        has_crashed = self.fault is not None and self.fault.what == "postgres-crash"
        if has_crashed or (self.new_timeline is not None and self.new_timeline == self.old_timeline):
            return tr("PostgreSQL restarted on {leader}", leader=old)
        return tr("{leader} was demoted, and promoted again", leader=old)

    def _demotions(self) -> list[str]:
        count = self.demotions or 0
        return [tr("A primary stopped being one {count} times.", count=count)] if count > 1 else []

    def _own_limit(self) -> list[str]:
        """Blame the client's own limit, unless a change of role or the prediction explains its outage."""
        is_explained = self.demotions or self.failed_over or (self.fault is not None and self.fault.measure)
        if self.own_limit_seconds is None or is_explained:
            return []
        sentence = tr(
            "No attempt was refused: they exceeded the client's own limit of {limit}, so a more patient client may "
            "still commit.",
            limit=format_seconds(self.own_limit_seconds),
        )
        return [sentence]

    def client_sentence(self) -> str:
        """Return a translated sentence that names the client, and says only what happened to it."""
        waited = self.waits_text
        if self.died_with_site:
            text = death_words(self.died_with_site)
        elif reason := self._reason_for_unknown():
            text = tr("its outage is unknown, because {reason}", reason=reason)
        elif not self.was_observed:
            text = tr("its outage was not measured")
        elif self.undisturbed:
            text = tr("writes did not stop")
        elif not self.is_over and self.exit_status is not None:
            text = tr("writes did not resume")
        elif not self.is_over:
            text = tr("writes had not resumed after {waited}", waited=waited)
        elif self.is_hiccup:
            text = tr("writes paused briefly, for {waited}", waited=waited)
        elif self.resumed_after_undo:
            text = tr("writes stopped for {waited}, and resumed only when the incident was undone", waited=waited)
        else:
            text = tr("writes stopped for {waited}", waited=waited)
        if self._is_program and self.failed_attempts:
            text += tr("; ") + plural("{count} attempt failed", "{count} attempts failed", self.failed_attempts)
        if self.exit_status is not None:
            text += tr("; ") + exit_words(self.exit_status)
        return self._about_client(text)

    def _about_client(self, text: str) -> str:
        return tr("Client {client}: {audit}.", client=client_label(self.client or ""), audit=text)

    def _reason_for_unknown(self) -> str | None:
        if self.is_out_of_reach:
            return tr("this incident cuts off only the built-in client, and cannot reach a program")
        if self.is_pattern_slow:
            return slow_pattern_words()
        return contradiction_words() if self.is_contradicted else None

    def recovery_sentences(self) -> list[str]:
        """Say, with the figures, if a client was slow under the incident, has not recovered, or is waiting again."""
        sentences = self._slowness()
        pace, client = self.pace, client_label(self.client or "")
        is_only_slow = sentences and (self.is_hiccup or not self.interrupted) and not pace.idle_workers
        if pace.recovered is False and not is_only_slow and (text := self._rates()):
            if idle := pace.idle_workers:
                text += tr("; ") + tr("no commit from {workers}", workers=first_few(idle))
            sentences = sentences if pace.slow_stretch else []
            sentences.append(tr("Client {client} did not recover: {rates}.", client=client, rates=text))
        if self.is_waiting_again and not self.is_pinned:  # a former leader refuses its own client for good
            sentences.append(tr("Client {client} was waiting again at the end.", client=client))
        return sentences

    def _rates(self) -> str | None:
        after, before = self.pace.rate_after, self.pace.rate_before
        if after is None or before is None:
            return None
        return tr("{after} commits a second, {before} before", after=decimal(after), before=decimal(before))

    def _slowness(self) -> list[str]:
        pace = self.pace
        if pace.slow_stretch:
            return [slow_sentence(self.client or "", pace.slow_stretch, pace.rate_before, pace.latency_ms)]
        if pace.has_collapsed and pace.rate_during is not None and pace.rate_before is not None:
            during, before = decimal(pace.rate_during), decimal(pace.rate_before)
            text = tr("its rate fell from {before} to {during} commits a second", before=before, during=during)
            return [self._about_client(text)]
        before_ms, during_ms = pace.latency_ms, pace.latency_during_ms
        if (self.is_hiccup or not self.interrupted) and is_markedly_slower(before_ms, during_ms):
            during, before = decimal(during_ms or 0.0), decimal(before_ms or 0.0)
            text = tr("its commits took {during} ms instead of {before} ms", before=before, during=during)
            return [self._about_client(text)]
        return []

    def _resolution(self) -> list[str]:
        """Name what the figures of a program cannot show."""
        least = format_seconds(self.least_gap_seconds)
        sentences = [tr("At its pace, a pause below {least} cannot be seen.", least=least)] if self.was_observed else []
        if self.recovered and not self.pace.has_workers:
            sentences.append(tr("It recovered, judged by its rate alone: {rates}.", rates=self._rates()))
        return sentences

    def _log(self) -> list[str]:
        """Quote the log of a program that hung, exited or keeps failing."""
        if (end := self.program_end) is None:
            return []
        resumed_at = self.first_commit_at or self.fault_at
        keeps_failing = end.error_at is not None and end.error_at > resumed_at + RECONNECTING_SECONDS
        has_problem = not self.is_over or self.resumed_after_undo or self.recovered is False or self.is_contradicted
        return log_sentences(end) if has_problem or keeps_failing or end.status else []

    @property
    def waited_words(self) -> str | None:
        """The client's wait as text: ``32.1 s``, or ``at least 3.5 s, at most 93.5 s`` if the client stalled.

        None if the client noticed nothing, is still waiting, or was not measured at all.
        """
        return None if self.is_measured and self.client_seconds is None else self._bounds_text()

    @property
    def waits_text(self) -> str:
        """The client's wait as text and, if it is one of several, their number and their total."""
        if self.outages is None or self.outages < 2 or self.downtime_seconds is None:
            return self._bounds_text()
        return tr(
            "{longest} in the longest of {count} pauses, {total} in total",
            longest=self._bounds_text(),
            count=self.outages,
            total=format_seconds(self.downtime_seconds),
        )

    def _bounds_text(self) -> str:
        least, most = self.bounds
        if self.is_measured:
            return format_seconds(most)
        if not self.interrupted:
            return tr("at most {most}, if at all", most=format_seconds(most))
        return tr("at least {least}, at most {most}", least=format_seconds(least), most=format_seconds(most))

    def _stall_sentence(self) -> str:
        duration = format_seconds(sum(stall.seconds for stall in self.stalls))
        return tr("The test client itself was stalled for {stood}, and measured nothing in that time.", stood=duration)

    def _caveats(self) -> list[str]:
        return [self.prediction.caveat()] if self.prediction is not None and self.prediction.caveat() else []

    def _verdicts(self) -> list[str]:
        """Return the sentence that compares the outage with the prediction, and the prediction's caveat."""
        prediction, measured = self.prediction, self.measured_seconds
        if prediction is None:
            return []
        if prediction.refusal:
            return [prediction.short()]
        if self.undone_early:
            return [tr("The incident was undone too early to be compared with the prediction.")]
        if self.outcome_predicted is False:  # the predicted time is that of an event that did not happen
            return [tr("The outcome was not as predicted. The prediction: {prediction}", prediction=prediction.short())]
        if measured is None:
            verdicts = [tr("The outcome was as predicted.")] if self.outcome_predicted else []
        else:
            verdicts = [*self._measurement(prediction, measured), _time_verdict(prediction, measured)]
        return [*verdicts, *self._caveats()]

    def _measurement(self, prediction: Prediction, measured: float) -> list[str]:
        """Name the predicted event with its time, unless that is the client's wait, which was already given."""
        is_wait = prediction.measure == "first commit" and abs(measured - self.bounds[1]) < LEAST_GAP_SECONDS
        event = _MEASURED_EVENTS.get(prediction.measure or "")
        return [] if is_wait or event is None else [event.translate(seconds=format_seconds(measured))]


def hiccup_sentence(waited: str) -> str:
    """Describe a pause that is too brief to say that writes stopped."""
    return tr("Writes paused briefly, for {waited}.", waited=waited)


def slow_sentence(client: str, stretch: SlowStretch, rate: float | None = None, latency_ms: float | None = None) -> str:
    """Tell a slow stretch by its rate and its latency, beside those of the baseline if they are known."""
    text = tr("slow for {duration}", duration=format_seconds(stretch.seconds))
    figures = [(tr("{rate} commits a second", rate=decimal(stretch.rate)), rate)]
    if stretch.latency_ms is not None:
        figures.append((tr("{latency} ms each", latency=decimal(stretch.latency_ms)), latency_ms))
    for words, before in figures:
        text += ", " + (tr("{figure} instead of {before}", figure=words, before=decimal(before)) if before else words)
    return tr("Client {client}: {audit}.", client=client_label(client), audit=text)


def first_few(items: Sequence[str]) -> str:
    """List the first items, and an ellipsis for any others."""
    return ", ".join([*items[:NAMED_ITEMS], "…"] if items[NAMED_ITEMS:] else items)


def exit_words(status: int) -> str:
    """Say how a program ended, from its exit status, which is negative for a signal."""
    if status < 0:
        return tr("killed by signal {number}", number=-status)
    return tr("exited with status {status}", status=status)


def death_words(site: str) -> str:
    """Say that a client was killed by the power cut of its site."""
    return tr("died with site {site}", site=site)


def exit_sentence(end: ProgramEnd) -> str:
    """Say that a program has exited by itself, or was stopped because of its pattern, with its error."""
    reason = slow_pattern_words() if end.is_pattern_slow else exit_words(end.status or 0)
    sentence = tr("Client {client}: {audit}.", client=client_label(end.client), audit=reason)
    return " ".join([sentence, *log_sentences(end)])


def contradiction_words() -> str:
    """Give the reason for which a program's figures are unknown if the nodes contradict them."""
    return tr("it reported commits while every node was off, frozen or in recovery")


def slow_pattern_words() -> str:
    """Give the reason for which a program's figures are unknown if its pattern was too slow, and the remedy."""
    return tr(
        "its pattern could not keep up with its output, so it was stopped. Begin the pattern with fixed text or ^, and "
        "nest no repetitions"
    )


def lost_elsewhere_sentences(count: int) -> list[str]:
    """Give the commits that were lost by other incidents than the one described, if there are any."""
    sentence = plural("Other incidents lost {count} commit.", "Other incidents lost {count} commits.", count)
    return [sentence] if count else []


def log_sentences(end: ProgramEnd) -> list[str]:
    """Quote a program's last error, or else the last lines of each of its outputs."""
    if end.error:
        return [tr("Its last error: “{line}”.", line=end.error)]
    sentences = []
    if end.stderr.strip():
        sentences.append(tr("Its standard error ends with “{lines}”.", lines=_last_lines(end.stderr)))
    if end.stdout.strip():
        sentences.append(tr("Its standard output ends with “{lines}”.", lines=_last_lines(end.stdout)))
    return sentences


def _last_lines(text: str) -> str:
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    return " ⏎ ".join(lines[-QUOTED_LINES:])[-QUOTED_CHARACTERS:]


def _time_verdict(prediction: Prediction, measured: float) -> str:
    if prediction.contains(measured):
        return tr("That is within the simulated range of {interval}.", interval=prediction.interval)
    if measured < prediction.low_seconds:
        return tr("That is below the simulated range of {interval}.", interval=prediction.interval)
    return tr("That is above the simulated range of {interval}.", interval=prediction.interval)
