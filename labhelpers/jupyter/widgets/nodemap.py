"""A map of the seven nodes: grouped by role or by site, with each node's name, state and address.

The map is one HTML output, so it can be read without a kernel. In JupyterLab it follows the lab for a while.
"""

from __future__ import annotations

import contextvars
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.i18n import short_decimal, state_text, tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.jupyter.widgets import display
from labhelpers.jupyter.widgets.display import BAD, GOOD, LINE, markup
from labhelpers.lab.nodes.topology import Topology
from labhelpers.lifecycle.status import LabStatus, NodeStatus, lab_status

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

FOLLOW_EVERY_SECONDS = 2.0
FOLLOW_FOR_SECONDS = 3 * 3600.0


def group_titles() -> dict[str, tuple[str, str]]:
    """Return the translated title and purpose of each group of nodes, by role."""
    return {
        "etcd": (tr("etcd members"), tr("etcd: stores the leader key")),
        "postgres": (tr("PostgreSQL nodes"), tr("PostgreSQL and Patroni")),
        "backup": (tr("Backups"), tr("pgBackRest: backups")),
    }


def _groups(status: LabStatus) -> Iterator[tuple[str, str, list[NodeStatus]]]:
    """Yield the title, the subtitle and the nodes of each site, and then of each role for the nodes in no site."""
    sites = status.sites
    for site, names in sites.nodes.items():
        others = (other for other in sites.nodes if other != site)
        trips = (tr("{ms} ms to {site}", ms=short_decimal(sites.round_trip_ms(site, one)), site=one) for one in others)
        yield tr("Site {site}", site=site), ", ".join(trips), [node for node in status.nodes if node.name in names]
    for role, (title, purpose) in group_titles().items():
        if nodes := [node for node in status.nodes if node.role == role and not sites.site_of(node.name)]:
            yield title, purpose, nodes


def state_words() -> dict[str, tuple[str, str, str]]:
    """Return a mark, a translated word and a colour for each of LXC's container states."""
    return {
        "running": ("●", tr("running"), GOOD),
        "frozen": ("❄", tr("frozen"), BAD),
        "stopped": ("○", tr("stopped"), BAD),
        "absent": ("◌", tr("absent"), BAD),
    }


def _member_words(status: LabStatus, name: str) -> str:
    """Return a PostgreSQL node's role, state and timeline according to Patroni; "" if unknown."""
    for member in status.cluster.members if status.cluster else ():
        if member.name == name:
            is_leader = name == _leader(status)
            role = tr("leader") if is_leader else tr("replica")
            normal_states = ("running",) if is_leader else ("streaming", "running")
            parts = [role] + ([state_text(member.state)] if member.state not in normal_states else [])
            if member.timeline:
                parts.append(f"TL {member.timeline}")
            return " · ".join(parts)
    return ""


def _leader(status: LabStatus) -> str | None:
    return status.cluster.leader.name if status.cluster and status.cluster.leader else None


def _node_html(node: NodeStatus, status: LabStatus, topology: Topology) -> Markup:
    """Render one node of the map. The leader gets a border in its colour."""
    words, leads = _member_words(status, node.name), node.name == _leader(status)
    colour = display.colour_of(node.name, topology)
    mark, state, mark_colour = state_words()[node.state]
    is_running = node.state == "running"
    return markup(
        '<div style="border:{border};border-radius:6px;padding:6px 9px;margin:0 7px 8px 0;min-width:7.4em;{opacity}">'
        '<div><span style="color:{colour}">■</span> <b style="{MONO}">{node.name}</b></div>'
        '<div><span style="color:{mark_colour}">{mark}</span> {state}</div>'
        '<div style="{MUTED};{MONO};font-size:0.85em">{node.address}</div>{words}</div>',
        border=f"{2 if leads else 1}px {'solid' if is_running else 'dashed'} {colour if leads else LINE}",
        opacity="" if is_running else "opacity:0.8",
        colour=colour,
        node=node,
        mark_colour=mark_colour,
        mark=mark,
        state=state,
        words=words and markup('<div style="font-size:0.9em">{}</div>', words),
    )


def map_html(status: LabStatus, topology: Topology) -> Markup:
    """Render the map as HTML.

    Args:
        status: The state of the lab's nodes and cluster.
        topology: The lab's nodes, which determine the colours.

    Returns:
        The groups of nodes, and a line about the lab.
    """
    groups = Markup()
    for title, purpose, nodes in _groups(status):
        groups += markup(
            '<div style="background-color:{FAINT};border-radius:8px;padding:8px 3px 2px 10px;margin:0 9px 9px 0">'
            '<div style="margin:0 0 6px 0"><b>{}</b> <span style="{MUTED};font-size:0.9em">{}</span></div>'
            '<div style="display:flex;flex-wrap:wrap">{}</div></div>',
            title,
            purpose,
            Markup().join(_node_html(node, status, topology) for node in nodes),
        )
    foot = tr(
        "lab {lab} · {subnet} · {running} of {total} nodes running",
        lab=status.lab,
        subnet=status.subnet,
        running=sum(node.state == "running" for node in status.nodes),
        total=len(status.nodes),
    )
    return markup(
        '<div style="display:flex;flex-wrap:wrap">{}</div><div style="{MUTED};font-size:0.9em">{}</div>', groups, foot
    )


def map_text(status: LabStatus) -> str:
    """Render the map as plain text.

    Args:
        status: The state of the lab's nodes and cluster.

    Returns:
        A title for each group, and a line for each node.
    """
    lines = []
    for title, _, nodes in _groups(status):
        lines.append(title)
        for node in nodes:
            words = _member_words(status, node.name)
            state = state_words()[node.state][1]
            lines.append(f"  {node.name:<7} {node.address:<13} {state}{'  ' + words if words else ''}")
    return "\n".join(lines)


_follower: threading.Event | None = None


def show(lab: Lab) -> None:
    """Show the map of a lab's nodes.

    In JupyterLab the map stays up to date until another map is shown, for three hours at most.

    Args:
        lab: The lab to show.
    """
    global _follower
    if _follower is not None:
        _follower.set()
    canvas = display.NotebookCanvas()

    def draw() -> None:
        status = lab_status(lab.topology, find_problems=False)
        canvas.draw(map_html(status, lab.topology), map_text(status))

    draw()
    if not in_batch():
        stop = _follower = threading.Event()
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(_follow, draw, stop), daemon=True).start()


def _follow(draw: Any, stop: threading.Event) -> None:
    """Draw the map every two seconds, and retry if the lab does not answer."""
    deadline = time.monotonic() + FOLLOW_FOR_SECONDS
    while not stop.wait(FOLLOW_EVERY_SECONDS) and time.monotonic() < deadline:
        with suppress_and_log(Exception):
            draw()
