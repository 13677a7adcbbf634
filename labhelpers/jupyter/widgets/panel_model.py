"""The incident panel's contents as plain data, computed from a look at the lab."""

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
from labhelpers.incidents.targets import choose
from labhelpers.jupyter.widgets.output import escape
from labhelpers.recording.outage import Outage

FIRST_CARDS = 8
"""So many cards are always visible; the others are folded below."""

Answer = Callable[[SimQuery | None], Prediction | None]
Shape = Literal["running", "leader", "frozen", "stopped", "unknown"]


@dataclass(frozen=True, slots=True)
class Tile:
    """A node's present state. The shape repeats what the colour says."""

    node: str
    line: str
    shape: Shape


@dataclass(frozen=True, slots=True)
class Card:
    """An incident's card: what its button would do, what is running, or why it can't be injected."""

    key: str  # the incident's name in the catalogue; its id if the catalogue has no card for it
    title: str
    text: str
    note: str  # the prediction, or what will happen next
    button: str
    tooltip: str
    enabled: bool
    incident_id: str | None = None  # set while it is running: the button then undoes it
    source: str = ""  # the address of the line of Patroni that decides
    is_further: bool = False  # it has no card in the catalogue
    question: SimQuery | None = None

    @property
    def runs(self) -> bool:
        return self.incident_id is not None


@dataclass(frozen=True, slots=True)
class Clock:
    """The latest incident against its prediction, in seconds since it began; after its end, its result."""

    incident_id: str
    title: str
    elapsed_seconds: float
    prediction: Prediction | None
    new_leader: str | None = None
    new_leader_after_seconds: float | None = None
    waited_seconds: float | None = None  # the recording's client; None: it still waits, or there is no recording
    undisturbed: bool = False  # the recording's client could always write
    over: bool = False

    @property
    def counts(self) -> bool:
        """Whether the clock is still running."""
        return not self.over and self.waited_seconds is None and self.new_leader is None

    @property
    def band(self) -> tuple[float, float] | None:
        """The interval that was predicted, in seconds; None if no outage is predicted, or nothing can be."""
        if self.prediction is None or not self.prediction.has_interval:
            return None
        return self.prediction.low_seconds, self.prediction.high_seconds


@dataclass(frozen=True, slots=True)
class PanelState:
    tiles: tuple[Tile, ...]
    cards: tuple[Card, ...]
    anything_to_heal: bool


def panel_state(situation: LabState, *, busy: str = "", answer: Answer = cached_prediction) -> PanelState:
    """``busy``: a sentence on the work in progress, during which no button can be pressed. ``answer`` gives the
    predictions that are there already."""
    return PanelState(
        tiles=tuple(_tile(node, situation) for node in situation.topology.names),
        cards=tuple(_card(kind, situation, busy, answer) for kind in CATALOGUE.values())
        + tuple(_running_card(entry, busy, is_further=True) for entry in _further(situation)),
        anything_to_heal=bool(situation.active) or any(s != "running" for s in situation.states.values()),
    )


def _tile(node: str, situation: LabState) -> Tile:
    state = situation.states.get(node, "absent")
    if state == "frozen":
        entry = situation.entry_on(node)
        since = f" {_duration(entry.age_seconds)}" if entry else ""
        return Tile(node, tr("frozen") + since, "frozen")
    if state != "running":
        word = tr("stopped") if state == "stopped" else tr("absent")
        return Tile(node, word, "stopped")
    role = situation.topology.node(node).role
    if role == "etcd":
        leads = node == situation.etcd_leader
        return Tile(node, tr("etcd leader") if leads else "etcd", "running")
    if role == "postgres":
        return _member_tile(node, situation)
    return Tile(node, tr("ready"), "running")


def _member_tile(node: str, situation: LabState) -> Tile:
    member = situation.cluster.on(node) if situation.cluster else None
    if member is None:
        word = tr("role unknown") if situation.cluster is None else tr("not a member")
        return Tile(node, word, "unknown")
    timeline = f" · TL {member.timeline}" if member.timeline is not None else ""
    if member.is_leader:
        return Tile(node, f"leader{timeline}", "leader")
    role = tr("sync replica") if member.role == "sync_standby" else tr("replica")
    if member.works:
        return Tile(node, f"{role}{timeline}", "running")
    return Tile(node, f"{member.state}{timeline}", "unknown")


def _card(kind: IncidentSpec, situation: LabState, busy: str, answer: Answer) -> Card:
    running = [entry for entry in situation.active if entry.kind == kind.id]
    if running:
        return _running_card(running[0], busy)
    try:
        groups = choose(kind.id, kind.target, situation)
    except IncidentNotPossibleError as problem:
        reason = tr("Not now: {why}.", why=problem.why)
        button = kind.button.translate(nodes=tr("it"))
        return Card(kind.id, str(kind.title), reason, "", button, reason, enabled=False)
    where = named(*groups)
    text = kind.explanation.translate(nodes=where)
    question = kind.question(situation, *groups)
    prediction = answer(question)
    words = predicted(prediction) or tr("Simulating …")
    return Card(
        kind.id, str(kind.title), text, words, kind.button.translate(nodes=where), busy or f"{text} {words}",
        enabled=not busy, source=prediction.url if prediction else "", question=question,
    )  # fmt: skip


def _running_card(entry: Incident, busy: str, *, is_further: bool = False) -> Card:
    """The card of a running incident; a further one has none in the catalogue's order, and may be of no kind there."""
    kind, nodes = CATALOGUE.get(entry.kind), " ".join(entry.nodes)
    return Card(
        entry.id if is_further else entry.kind,
        str(kind.title) if kind else title_of(entry.kind).capitalize(),
        _since(entry), _until(entry),
        kind.undo_button.translate(nodes=nodes) if kind else tr("Thaw ") + nodes,
        busy or tr("Undo this one"), enabled=not busy, incident_id=entry.id, is_further=is_further,
        question=entry.question,
    )  # fmt: skip


def _further(situation: LabState) -> list[Incident]:
    """Running incidents without a card in the catalogue: those made by hand, and a second one of the same kind."""
    seen: set[str] = set()
    further: list[Incident] = []
    for entry in situation.active:
        if entry.kind not in CATALOGUE or entry.kind in seen:
            further.append(entry)
        seen.add(entry.kind)
    return further


def _since(entry: Incident) -> str:
    at = entry.since.astimezone().strftime("%H:%M:%S")
    nodes = entry.where
    return tr("{nodes} since {at}, {age_seconds} ago.", nodes=nodes, at=at, age_seconds=_duration(entry.age_seconds))


def _until(entry: Incident) -> str:
    left = entry.remaining_seconds
    if left <= 0:
        return tr("Its time is over: it is being undone.")
    return tr("Undone by itself in {left}.", left=_duration(left))


def _duration(seconds: float) -> str:
    """``34 s``, ``4 min 26 s``."""
    whole = max(0, round(seconds))
    minutes, rest = divmod(whole, 60)
    return f"{minutes} min {rest:02d} s" if minutes else f"{rest} s"


def clock(situation: LabState, leaders: Sequence[tuple[float, str]], outage: Outage | None = None) -> Clock | None:
    """The clock of the latest running incident. ``leaders``: the observed leaders, and since when (monotonic seconds);
    ``outage``: its outage, if there is a recording.
    """
    entry = latest(situation)
    if entry is None:
        return None
    old = [name for at, name in leaders if at <= entry.since_monotonic][-1:] or entry.nodes
    new = next(((at, name) for at, name in leaders if at > entry.since_monotonic and name not in old), None)
    running = Clock(
        entry.id, title_of(entry.kind), entry.age_seconds, cached_prediction(entry.question),
        new_leader=new[1] if new else None,
        new_leader_after_seconds=new[0] - entry.since_monotonic if new else None,
    )  # fmt: skip
    return told(running, outage)


def latest(situation: LabState) -> Incident | None:
    """The running incident of the catalogue that was injected last."""
    return next((entry for entry in reversed(situation.active) if entry.kind in CATALOGUE), None)


def told(clock: Clock, outage: Outage | None) -> Clock:
    """The clock, corrected by the recording's client, which is more exact than the observed roles."""
    if outage is None:
        return clock
    waited = outage.client_seconds
    leader = outage.new_leader if waited is not None else clock.new_leader
    return replace(clock, waited_seconds=waited, new_leader=leader, undisturbed=outage.undisturbed)


def ended(clock: Clock, outage: Outage | None) -> Clock:
    """The result that stays when the incident is over."""
    return replace(told(clock, outage), over=True)


def clock_sentence(clock: Clock) -> str:
    """The clock in words, as HTML."""
    title, elapsed = escape(clock.title), _duration(clock.elapsed_seconds)
    if clock.waited_seconds is not None:
        waited = f"<b>{in_seconds(clock.waited_seconds)}</b>"
        said = tr("Clients waited {waited}", waited=waited)
        if clock.new_leader:
            leader = f"<b>{escape(clock.new_leader)}</b>"
            said += tr(", now served by {leader}", leader=leader)
        said += "."
    elif clock.new_leader and clock.new_leader_after_seconds is not None:
        after = f"{clock.new_leader_after_seconds:.0f} s"
        said = tr("<b>{new_leader}</b> leads after <b>{after}</b>.", new_leader=escape(clock.new_leader), after=after)
    elif clock.over and clock.undisturbed:
        said = tr("{title}: clients noticed nothing.", title=title)
    elif clock.over:
        said = tr("{title}: over after <b>{elapsed}</b>.", title=title, elapsed=elapsed)
    else:
        said = tr("{title}: <b>{elapsed}</b>.", title=title, elapsed=elapsed)
    return f"{said} {escape(predicted(clock.prediction))}".rstrip()


def predicted(prediction: Prediction | None) -> str:
    """The predicted outcome, as a sentence."""
    if prediction is None:
        return ""
    return (tr("First estimate: ") if prediction.all_runs == 1 else tr("Predicted: ")) + prediction.short()
