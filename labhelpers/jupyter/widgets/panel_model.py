"""Computes the contents of the incident panel, as plain data, from the lab's state."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from labhelpers.common.i18n import in_seconds, tr
from labhelpers.incidents.catalogue import CATALOGUE, IncidentSpec, title_of
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.incidents.journal import Incident, named
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.prediction import Prediction, SimQuery, cached_prediction
from labhelpers.incidents.target_selection import choose
from labhelpers.jupyter.widgets.output_style_and_updates import escape
from labhelpers.recording.outage import Outage

FIRST_CARDS = 8
"""The number of cards that are always visible; the others are folded below."""

Answer = Callable[[SimQuery | None], Prediction | None]
Shape = Literal["running", "leader", "frozen", "stopped", "unknown"]


@dataclass(frozen=True, slots=True)
class Tile:
    """A node's present state, as the panel shows it.

    Attributes:
        node: The node's name.
        line: Its role or state, in a few words.
        shape: The tile's style, which tells the state without relying on colour.
    """

    node: str
    line: str
    shape: Shape


@dataclass(frozen=True, slots=True)
class Card:
    """An incident's card: what its button would do, what is running, or why it can't be injected.

    Attributes:
        key: The incident's name in the catalogue, or its id if the catalogue has no card for it.
        title: The heading.
        text: The explanation, since when the incident runs, or why it is not possible.
        note: The prediction.
        button: The button's label.
        tooltip: The button's tooltip.
        enabled: True if the button can be pressed.
        incident_id: The id of the running incident, which the button then undoes; otherwise None.
        source: The URL of the line in Patroni's source that decides the outcome.
        is_further: True if the incident has no card in the catalogue.
        question: The query for the simulator's prediction.
    """

    key: str
    title: str
    text: str
    note: str
    button: str
    tooltip: str
    enabled: bool
    incident_id: str | None = None
    source: str = ""
    is_further: bool = False
    question: SimQuery | None = None

    @property
    def runs(self) -> bool:
        """True while the card's incident is running."""
        return self.incident_id is not None


@dataclass(frozen=True, slots=True)
class Clock:
    """The progress of the latest incident against its prediction; after its end, its result.

    Attributes:
        incident_id: The incident's id.
        title: The incident's title.
        elapsed_seconds: The time since the incident began.
        prediction: The prediction, if one is available.
        new_leader: The member that became leader during the incident, if any.
        new_leader_after_seconds: The time from the beginning of the incident until the new leader was observed.
        waited_seconds: How long the recording's client waited; None if it still waits, or there is no recording.
        undisturbed: True if the recording's client could always write.
        over: True if the incident has ended.
    """

    incident_id: str
    title: str
    elapsed_seconds: float
    prediction: Prediction | None
    new_leader: str | None = None
    new_leader_after_seconds: float | None = None
    waited_seconds: float | None = None
    undisturbed: bool = False
    over: bool = False

    @property
    def counts(self) -> bool:
        """True while the clock is still running."""
        return not self.over and self.waited_seconds is None and self.new_leader is None

    @property
    def band(self) -> tuple[float, float] | None:
        """The predicted interval in seconds; None if no outage is predicted, or no prediction is possible."""
        if self.prediction is None or not self.prediction.has_interval:
            return None
        return self.prediction.low_seconds, self.prediction.high_seconds


@dataclass(frozen=True, slots=True)
class PanelState:
    """The tiles and cards of the panel at one moment.

    Attributes:
        tiles: One tile for each node.
        cards: The catalogue's cards, then those of other running incidents.
        anything_to_heal: True if an incident is running, or a node is not.
    """

    tiles: tuple[Tile, ...]
    cards: tuple[Card, ...]
    anything_to_heal: bool


def panel_state(lab_state: LabState, *, busy: str = "", answer: Answer = cached_prediction) -> PanelState:
    """Compute the contents of the panel.

    Args:
        lab_state: The lab's present state.
        busy: A sentence about the work in progress, during which no button can be pressed; empty if there is none.
        answer: Returns the prediction for a query if it is already available.

    Returns:
        The tiles and the cards.
    """
    return PanelState(
        tiles=tuple(_tile(node, lab_state) for node in lab_state.topology.names),
        cards=tuple(_card(kind, lab_state, busy, answer) for kind in CATALOGUE.values())
        + tuple(_running_card(entry, busy, is_further=True) for entry in _incidents_without_card(lab_state)),
        anything_to_heal=bool(lab_state.active) or any(state != "running" for state in lab_state.states.values()),
    )


def _tile(node: str, lab_state: LabState) -> Tile:
    state = lab_state.states.get(node, "absent")
    if state == "frozen":
        entry = lab_state.entry_on(node)
        since = f" {_duration(entry.age_seconds)}" if entry else ""
        return Tile(node, tr("frozen") + since, "frozen")
    if state != "running":
        return Tile(node, tr("stopped") if state == "stopped" else tr("absent"), "stopped")
    role = lab_state.topology.node(node).role
    if role == "etcd":
        return Tile(node, tr("etcd leader") if node == lab_state.etcd_leader else "etcd", "running")
    if role == "postgres":
        return _member_tile(node, lab_state)
    return Tile(node, tr("ready"), "running")


def _member_tile(node: str, lab_state: LabState) -> Tile:
    member = lab_state.cluster.on(node) if lab_state.cluster else None
    if member is None:
        return Tile(node, tr("role unknown") if lab_state.cluster is None else tr("not a member"), "unknown")
    timeline = f" · TL {member.timeline}" if member.timeline is not None else ""
    if member.is_leader:
        return Tile(node, f"leader{timeline}", "leader")
    role = tr("sync replica") if member.role == "sync_standby" else tr("replica")
    if member.works:
        return Tile(node, f"{role}{timeline}", "running")
    return Tile(node, f"{member.state}{timeline}", "unknown")


def _card(kind: IncidentSpec, lab_state: LabState, busy: str, answer: Answer) -> Card:
    running = [entry for entry in lab_state.active if entry.kind == kind.id]
    if running:
        return _running_card(running[0], busy)
    try:
        groups = choose(kind.id, kind.target, lab_state)
    except IncidentNotPossibleError as error:
        reason = tr("Not now: {why}.", why=error.why)
        button = kind.button.translate(nodes=tr("it"))
        return Card(kind.id, str(kind.title), reason, "", button, reason, enabled=False)
    node_names = named(*groups)
    text = kind.explanation.translate(nodes=node_names)
    question = kind.question(lab_state, *groups)
    prediction = answer(question)
    note = predicted(prediction) or tr("Simulating …")
    button, tooltip = kind.button.translate(nodes=node_names), busy or f"{text} {note}"
    card = Card(kind.id, str(kind.title), text, note, button, tooltip, enabled=not busy, question=question)
    return replace(card, source=prediction.url) if prediction else card


def _running_card(entry: Incident, busy: str, *, is_further: bool = False) -> Card:
    """Return the card of a running incident, whose kind need not be in the catalogue."""
    kind, nodes = CATALOGUE.get(entry.kind), " ".join(entry.nodes)
    key = entry.id if is_further else entry.kind
    title = str(kind.title) if kind else title_of(entry.kind).capitalize()
    button = kind.undo_button.translate(nodes=nodes) if kind else tr("Thaw ") + nodes
    card = Card(key, title, _since(entry), "", button, busy or tr("Undo this one"), enabled=not busy)
    return replace(card, incident_id=entry.id, is_further=is_further, question=entry.question)


def _incidents_without_card(lab_state: LabState) -> list[Incident]:
    """Return the running incidents that were made by hand, or are the second of their kind."""
    kinds: set[str] = set()
    entries: list[Incident] = []
    for entry in lab_state.active:
        if entry.kind not in CATALOGUE or entry.kind in kinds:
            entries.append(entry)
        kinds.add(entry.kind)
    return entries


def _since(entry: Incident) -> str:
    at = entry.since.astimezone().strftime("%H:%M:%S")
    nodes = entry.where
    return tr("{nodes} since {at}, {age_seconds} ago.", nodes=nodes, at=at, age_seconds=_duration(entry.age_seconds))


def _duration(seconds: float) -> str:
    """Format seconds as ``34 s`` or ``4 min 26 s``."""
    whole_seconds = max(0, round(seconds))
    minutes, rest = divmod(whole_seconds, 60)
    return f"{minutes} min {rest:02d} s" if minutes else f"{rest} s"


def clock(lab_state: LabState, leaders: Sequence[tuple[float, str]], outage: Outage | None = None) -> Clock | None:
    """Return the clock of the latest running incident.

    Args:
        lab_state: The lab's present state.
        leaders: The observed leaders, oldest first, as pairs of a time (monotonic seconds) and a name.
        outage: The incident's outage, if there is a recording.

    Returns:
        The clock, or None if no incident of the catalogue is running.
    """
    entry = latest(lab_state)
    if entry is None:
        return None
    old_leaders = [name for at, name in leaders if at <= entry.since_monotonic][-1:] or entry.nodes
    estimate = Clock(entry.id, title_of(entry.kind), entry.age_seconds, cached_prediction(entry.question))
    for at, name in leaders:
        if at > entry.since_monotonic and name not in old_leaders:
            estimate = replace(estimate, new_leader=name, new_leader_after_seconds=at - entry.since_monotonic)
            break
    return with_outage(estimate, outage)


def latest(lab_state: LabState) -> Incident | None:
    """Return the running incident of the catalogue that was injected last.

    Args:
        lab_state: The lab's present state.

    Returns:
        The incident, or None if none is running.
    """
    return next((entry for entry in reversed(lab_state.active) if entry.kind in CATALOGUE), None)


def with_outage(clock: Clock, outage: Outage | None) -> Clock:
    """Correct a clock with the measurement of the recording's client, which is more exact than the observed roles.

    Args:
        clock: The clock as estimated from the roles.
        outage: The measured outage, or None without a recording.

    Returns:
        The corrected clock; the same one without an outage.
    """
    if outage is None:
        return clock
    waited_seconds = outage.client_seconds
    leader = outage.new_leader if waited_seconds is not None else clock.new_leader
    return replace(clock, waited_seconds=waited_seconds, new_leader=leader, undisturbed=outage.undisturbed)


def ended(clock: Clock, outage: Outage | None) -> Clock:
    """Return the result that the panel keeps showing after an incident.

    Args:
        clock: The incident's last clock.
        outage: The measured outage, or None without a recording.

    Returns:
        The corrected clock, marked as over.
    """
    return replace(with_outage(clock, outage), over=True)


def clock_sentence(clock: Clock) -> str:
    """Describe a clock in words.

    Args:
        clock: The running clock, or a result.

    Returns:
        The progress or result, followed by the prediction, as HTML.
    """
    title, elapsed = escape(clock.title), _duration(clock.elapsed_seconds)
    if clock.waited_seconds is not None:
        sentence = tr("Clients waited {waited}", waited=f"<b>{in_seconds(clock.waited_seconds)}</b>")
        if clock.new_leader:
            sentence += tr(", now served by {leader}", leader=f"<b>{escape(clock.new_leader)}</b>")
        sentence += "."
    elif clock.new_leader and clock.new_leader_after_seconds is not None:
        leader, after = escape(clock.new_leader), f"{clock.new_leader_after_seconds:.0f} s"
        sentence = tr("<b>{new_leader}</b> leads after <b>{after}</b>.", new_leader=leader, after=after)
    elif clock.over and clock.undisturbed:
        sentence = tr("{title}: clients noticed nothing.", title=title)
    elif clock.over:
        sentence = tr("{title}: over after <b>{elapsed}</b>.", title=title, elapsed=elapsed)
    else:
        sentence = tr("{title}: <b>{elapsed}</b>.", title=title, elapsed=elapsed)
    return f"{sentence} {escape(predicted(clock.prediction))}".rstrip()


def predicted(prediction: Prediction | None) -> str:
    """Describe a predicted outcome in one sentence.

    Args:
        prediction: The prediction; that of a single run is called a first estimate.

    Returns:
        The sentence; empty without a prediction.
    """
    if prediction is None:
        return ""
    return (tr("First estimate: ") if prediction.all_runs == 1 else tr("Predicted: ")) + prediction.short()
