"""Computes the chips and the buttons of the incident panel, as plain data, from the lab's state.

Nothing here tells what an incident will do: the chapters ask the trainee to predict that.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import Literal

from labhelpers.common.i18n import state_text, tr
from labhelpers.incidents.catalogue import CATALOGUE, IncidentSpec, title_of
from labhelpers.incidents.errors import IncidentNotPossibleError
from labhelpers.incidents.journal import Incident, named
from labhelpers.incidents.lab_state import LabState
from labhelpers.incidents.targets import choose

Shape = Literal["running", "etcd-leader", "leader", "replica", "frozen", "stopped", "unknown"]


@dataclass(frozen=True, slots=True)
class Chip:
    """A node's present state, as the panel shows it.

    Attributes:
        node: The node's name.
        status: Its role or state, in a word or two.
        shape: The chip's style, which tells the state without relying on colour.
        site: Its site, if any.
    """

    node: str
    status: str
    shape: Shape
    site: str | None = None


@dataclass(frozen=True, slots=True)
class IncidentButton:
    """The button that injects an incident, or undoes it while it runs.

    Attributes:
        key: The incident's name in the catalogue; the id of a running incident that has no button there.
        title: The incident's title.
        label: The button's label, which names the present target.
        obstacle: A sentence that says why the button can't be pressed now; empty if it can.
        incident_id: The id of the running incident; otherwise None.
        strength: The strengths of the running incident, by their names.
    """

    key: str
    title: str
    label: str
    obstacle: str = ""
    incident_id: str | None = None
    strength: Mapping[str, float] = field(default_factory=dict, hash=False)

    @property
    def runs(self) -> bool:
        """True while the button's incident is running."""
        return self.incident_id is not None


@dataclass(frozen=True, slots=True)
class PanelState:
    """The chips and buttons of the panel at one moment.

    Attributes:
        chips: One chip for each node, site by site.
        buttons: The catalogue's buttons, then those of other running incidents.
        anything_to_heal: True if an incident is running, or a node is not.
    """

    chips: tuple[Chip, ...]
    buttons: tuple[IncidentButton, ...]
    anything_to_heal: bool


def panel_state(lab_state: LabState, *, busy: str = "") -> PanelState:
    """Compute the contents of the panel.

    Args:
        busy: A sentence about the work in progress, during which no button can be pressed; empty if there is none.
    """
    sites = lab_state.topology.sites
    nodes = dict.fromkeys([*chain.from_iterable(sites.nodes.values()), *lab_state.topology.names])
    return PanelState(
        chips=tuple(replace(_chip(node, lab_state), site=sites.site_of(node)) for node in nodes),
        buttons=tuple(_button(kind, lab_state, busy) for kind in CATALOGUE.values())
        + tuple(_undo_button(entry.id, entry, busy) for entry in _incidents_without_button(lab_state)),
        anything_to_heal=bool(lab_state.active) or any(state != "running" for state in lab_state.states.values()),
    )


def _chip(node: str, lab_state: LabState) -> Chip:
    state = lab_state.states.get(node, "absent")
    if state == "frozen":
        return Chip(node, tr("frozen"), "frozen")
    if state != "running":
        return Chip(node, tr("stopped") if state == "stopped" else tr("absent"), "stopped")
    if node == lab_state.etcd_leader:
        return Chip(node, tr("etcd leader"), "etcd-leader")
    return (
        _member_chip(node, lab_state) if node in lab_state.topology.postgres else Chip(node, tr("running"), "running")
    )


def _member_chip(node: str, lab_state: LabState) -> Chip:
    member = lab_state.cluster.on(node) if lab_state.cluster else None
    if member is None:
        return Chip(node, tr("role unknown") if lab_state.cluster is None else tr("not a member"), "unknown")
    if member.is_leader:
        return Chip(node, "leader", "leader")
    if member.works:
        return Chip(node, tr("sync replica") if member.role == "sync_standby" else tr("replica"), "replica")
    return Chip(node, state_text(member.state), "unknown")


def _button(kind: IncidentSpec, lab_state: LabState, busy: str) -> IncidentButton:
    if entry := next((entry for entry in lab_state.active if entry.kind == kind.id), None):
        return _undo_button(kind.id, entry, busy)
    title = str(kind.title)
    try:
        groups = choose(kind.id, kind.target, lab_state)
    except IncidentNotPossibleError as error:
        return IncidentButton(kind.id, title, title, tr("Not possible now: {why}.", why=error.why))
    sites = lab_state.topology.sites.names_of(groups) if kind.target == "site" else ()
    return IncidentButton(kind.id, title, kind.button.translate(nodes=named(sites) or named(*groups)), busy)


def _undo_button(key: str, entry: Incident, busy: str) -> IncidentButton:
    """Return the button of a running incident, whose kind need not be in the catalogue."""
    kind, nodes = CATALOGUE.get(entry.kind), " ".join(entry.sites or entry.nodes)
    title = str(kind.title) if kind else title_of(entry.kind).capitalize()
    label = kind.undo_button.translate(nodes=nodes) if kind else tr("Thaw {nodes}", nodes=nodes)
    return IncidentButton(key, f"{title} ({entry.where})", label, busy, entry.id, entry.strength)


def _incidents_without_button(lab_state: LabState) -> list[Incident]:
    """Return the running incidents that were made by hand, or are the second of their kind."""
    kinds: set[str] = set()
    entries: list[Incident] = []
    for entry in lab_state.active:
        if (entry.kind not in CATALOGUE or entry.kind in kinds) and not entry.is_healing_step:
            entries.append(entry)
        kinds.add(entry.kind)
    return entries
