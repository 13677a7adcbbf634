"""Renders the incident panel as HTML, and its summary as HTML and text.

The style uses JupyterLab's own CSS variables, so that light and dark themes need no code.
"""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from pathlib import Path

from markupsafe import Markup

from labhelpers.common.i18n import tr
from labhelpers.jupyter.widgets.display import colour_of, markup
from labhelpers.jupyter.widgets.panel.model import Chip, IncidentButton, PanelState
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording.charts.palette import behind_white, rgba

STYLE = f"<style>{Path(__file__).with_name('panel.css').read_text(encoding='utf-8')}</style>"
_SYMBOLS = {"frozen": "❄", "stopped": "□", "unknown": "○", "running": "●", "etcd-leader": "★"}


def chips_html(state: PanelState, topology: Topology) -> Markup:
    """Render the row of node chips, with a frame around those of each site."""
    chips = Markup()
    for site, own in groupby(state.chips, attrgetter("site")):
        html = Markup().join(_chip_html(chip, colour_of(chip.node, topology)) for chip in own)
        chips += _site_html(site, html) if site else html
    return markup('<div class="workshop-chips" role="list" aria-label="{}">{}</div>', tr("The nodes now"), chips)


def _site_html(site: str, chips: Markup) -> Markup:
    template = (
        '<div class="workshop-site" role="listitem"><b>{}</b><div class="workshop-chips" role="list">{}</div></div>'
    )
    return markup(template, tr("Site {site}", site=site), chips)


def _chip_html(chip: Chip, colour: str) -> Markup:
    status = "" if chip.shape in ("running", "etcd-leader") else chip.status
    text = " ".join(filter(None, (_SYMBOLS.get(chip.shape), chip.node, status)))
    return markup(
        '<div class="workshop-chip {chip.shape}" role="listitem" title="{chip.node}: {chip.status}" '
        'style="{style}">{text}</div>',
        chip=chip,
        style=f"--workshop-solid:{behind_white(colour)};--workshop-pale:{rgba(colour, 0.24)}",
        text=text,
    )


def menu_entry_html(button: IncidentButton) -> Markup:
    """Render the text beside a button in the menu: the incident's title, and why it can't be injected now."""
    return markup("{0.title}<small>{0.obstacle}</small>" if button.obstacle else "{0.title}", button)


def message_html(message: str) -> Markup:
    """Wrap a message, so that screen readers announce it and a keyboard can scroll it.

    It takes its room from the chart, so the lines after the first can be folded.
    """
    first, *others = message.splitlines() or [""]
    template = "<details open><summary>{}</summary>{}</details>" if others else "<div>{}</div>"
    focus, lines = Markup(' tabindex="0"' if message else ""), markup(template, first, Markup("<br>").join(others))
    return markup('<div class="workshop-message" role="status"{}>{}</div>', focus, lines)


def stale_html(notebook: str, scope: str, requests: int, *, is_open: bool) -> Markup:
    """Render the note that replaces the panel when its kernel ends.

    Its attributes tell the extension's ``panels.js`` whose panel this is, which cluster it shows, how often the kernel
    has asked to open or close it, and what it asked last.
    """
    text = tr("This panel is out of date, because its kernel has stopped. It comes back when the chapter starts again.")
    data = {"notebook": notebook, "scope": scope, "requests": requests, "open": is_open}
    attributes = Markup(" ").join(markup('data-{}="{}"', name, value) for name, value in data.items())
    return markup("<div {}>{}</div>", attributes, text)


def summary_html(state: PanelState, topology: Topology) -> Markup:
    """Render the summary that stays in the executed notebook."""
    template = (
        '<span style="display:inline-block;border:1px solid {LINE};border-left:4px solid {0};padding:2px 7px;'
        'margin:2px 0"><b>{1.node}</b> {1.status}</span>'
    )
    chips = Markup(" ").join(markup(template, colour_of(chip.node, topology), chip) for chip in state.chips)
    tick = "" if state.anything_to_heal else markup('<span style="color:{GOOD}">✓</span> ')
    return markup('<div>{}</div><div style="margin:4px 0">{}{}</div>', chips, tick, _incidents_sentence(state))


def summary_text(state: PanelState) -> str:
    """Render the summary as plain text: one line for the nodes, and one for the incidents."""
    return " | ".join(f"{chip.node} {chip.status}" for chip in state.chips) + "\n" + _incidents_sentence(state)


def _incidents_sentence(state: PanelState) -> str:
    """Describe the incidents in the past tense, because the summary is never updated."""
    if titles := [button.title for button in state.buttons if button.runs]:
        return tr("Running when the panel was opened: {incidents}.", incidents=", ".join(titles))
    return tr("No incident was running when the panel was opened.")
