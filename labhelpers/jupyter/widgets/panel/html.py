"""Renders the incident panel as HTML, and its summary as HTML and text.

The style uses JupyterLab's own CSS variables, so that light and dark themes need no code.
"""

from __future__ import annotations

from labhelpers.common.i18n import tr
from labhelpers.jupyter.widgets.display import GOOD, LINE, colour_of, escape
from labhelpers.jupyter.widgets.panel.model import Chip, IncidentButton, PanelState
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording.charts.palette import behind_white, rgba

STYLE = """
<style>
.workshop-panel { color: var(--jp-ui-font-color1, inherit); font-family: var(--jp-ui-font-family, sans-serif);
  font-size: 13px; padding: 8px 4px; box-sizing: border-box; width: 100%; gap: 4px; }
/* Beside the notebook, the panel fills its tab, and the chart takes what the chips and the buttons leave. */
.jp-OutputArea:has(.workshop-beside), .jp-OutputArea :has(.workshop-beside) { position: static; overflow: visible; }
.workshop-panel.workshop-beside { position: absolute; inset: 0; background: var(--jp-layout-color0); }
.workshop-beside .workshop-chart-place { flex: 1 1 0 !important; min-height: 120px; }
.workshop-beside .workshop-chart { height: 100%; overflow: hidden auto; }
.workshop-panel .workshop-chart { width: 100%; min-width: 0; }
.workshop-panel .jupyter-widgets { margin: 0; flex: 0 0 auto; }
.workshop-panel .widget-html, .workshop-panel .widget-html-content { line-height: 1.35; width: auto; height: auto;
  color: inherit; }
.workshop-chips { display: flex; flex-wrap: wrap; gap: 4px; padding: 0 6px; font-size: 12px; }
.workshop-chip { border: 1px solid var(--jp-border-color1, #bbb); border-radius: 12px; padding: 3px 7px;
  white-space: nowrap; }
.workshop-chip.leader { background: var(--workshop-solid); border-color: var(--workshop-solid); color: #fff; }
.workshop-chip.replica { background: var(--workshop-pale); }
.workshop-chip.frozen { background: rgba(128, 128, 128, .2); }
.workshop-chip.stopped, .workshop-chip.unknown { border-style: dashed; }
.workshop-panel .workshop-foot { border-top: 1px solid var(--jp-border-color2, #ddd); margin: 0 6px; padding-top: 8px;
  gap: 5px; overflow: visible; }
.workshop-panel .workshop-buttons, .workshop-panel .workshop-last-row { flex-wrap: wrap; gap: 6px; overflow: visible; }
.workshop-panel .workshop-last-row { justify-content: space-between; position: relative; }
.workshop-panel .jupyter-button { width: auto; max-width: 100%; height: auto; min-height: 28px; line-height: 1.2;
  padding: 4px 10px; white-space: normal; border-radius: 5px; border: 1px solid var(--jp-border-color0, #999);
  background: var(--jp-layout-color1, #fff); color: var(--jp-ui-font-color1, #000); font-size: 13px; }
.workshop-panel .jupyter-button:hover:enabled { filter: brightness(.92); }
.workshop-panel .jupyter-button:focus-visible { outline: 3px solid #56b4e9; outline-offset: 1px; }
.workshop-panel .jupyter-button:disabled { opacity: .55; cursor: not-allowed; }
.workshop-panel .jupyter-button.workshop-busy { cursor: progress; border-style: dashed; }
.workshop-panel .jupyter-button.workshop-undo { background: #c62f0d; border-color: #c62f0d; color: #fff; }
.workshop-panel .jupyter-button.workshop-heal { background: #0072b2; border-color: #0072b2; color: #fff; }
.workshop-panel .workshop-menu { position: absolute; bottom: calc(100% + 6px); left: 0; right: 0; z-index: 1002;
  max-height: 55vh; overflow: hidden auto; background: var(--jp-layout-color1, #fff); border-radius: 6px;
  border: 1px solid var(--jp-border-color1, #bbb); box-shadow: var(--jp-elevation-z6); }
.workshop-panel .workshop-menu > * { align-items: center; gap: 8px; padding: 4px 8px; }
.workshop-panel .workshop-menu .widget-html { flex: 1 1 0; min-width: 0; }
.workshop-panel .workshop-menu .jupyter-button { max-width: 55%; }
.workshop-panel .workshop-menu small { display: block; font-size: 12px; }
/* A long message is scrolled to its end, which has the result. */
.workshop-message { display: flex; flex-direction: column-reverse; max-height: 4.05em; overflow: hidden auto;
  overflow-wrap: anywhere; }
/* Without its kernel, the panel would show the past as the present. The extension's panels.js sets workshop-stale. */
.workshop-panel > .workshop-stale-note { display: none; padding: 6px; font-size: 16px; }
.workshop-panel:is(.workshop-stale *, .jupyter-widgets-disconnected) > * { display: none; }
.workshop-panel:is(.workshop-stale *, .jupyter-widgets-disconnected) > .workshop-stale-note { display: block; }
.workshop-panel::before, .workshop-stale-note::before { display: none !important; }
@media (max-height: 800px) {
  .workshop-panel { padding-block: 4px; gap: 0; }
  .workshop-panel .workshop-heading { display: none; }
  .workshop-chips { gap: 2px; font-size: 11px; }
  .workshop-chip { padding: 1px 5px; }
  .workshop-panel .workshop-foot { padding-top: 4px; gap: 2px; }
  .workshop-panel .workshop-buttons { gap: 4px; }
  .workshop-panel .jupyter-button { min-height: 24px; padding: 2px 6px; font-size: 12px; }
}
</style>
"""
_SYMBOLS = {"frozen": "❄", "stopped": "□", "unknown": "○", "running": "●", "etcd-leader": "★"}


def chips_html(state: PanelState, topology: Topology) -> str:
    """Render the row of node chips."""
    chips = "".join(_chip_html(chip, colour_of(chip.node, topology)) for chip in state.chips)
    return f'<div class="workshop-chips" role="list" aria-label="{tr("The nodes now")}">{chips}</div>'


def _chip_html(chip: Chip, colour: str) -> str:
    status = "" if chip.shape in ("running", "etcd-leader") else chip.status
    text = " ".join(filter(None, (_SYMBOLS.get(chip.shape), chip.node, status)))
    return (
        f'<div class="workshop-chip {chip.shape}" role="listitem" title="{escape(chip.node)}: {escape(chip.status)}" '
        f'style="--workshop-solid:{behind_white(colour)};--workshop-pale:{rgba(colour, 0.24)}">{escape(text)}</div>'
    )


def menu_entry_html(button: IncidentButton) -> str:
    """Render the text beside a button in the menu: the incident's title, and why it can't be injected now."""
    return escape(button.title) + (f"<small>{escape(button.obstacle)}</small>" if button.obstacle else "")


def message_html(message: str) -> str:
    """Wrap a message, which is HTML already, so that screen readers announce it and a keyboard can scroll it."""
    focus = ' tabindex="0"' if message else ""
    return f'<div class="workshop-message" role="status"{focus}><div>{message}</div></div>'


def stale_html(notebook: str, scope: str, requests: int, *, is_open: bool) -> str:
    """Render the note that replaces the panel when its kernel ends.

    Its attributes tell the extension's ``panels.js`` whose panel this is, which cluster it shows, how often the kernel
    has asked to open or close it, and what it asked last.
    """
    text = tr("This panel is out of date, because its kernel has stopped. It comes back when the chapter starts again.")
    data = {"notebook": notebook, "scope": scope, "requests": requests, "open": is_open}
    attributes = " ".join(f'data-{name}="{escape(value)}"' for name, value in data.items())
    return f"<div {attributes}>{escape(text)}</div>"


def summary_html(state: PanelState, topology: Topology) -> str:
    """Render the summary that stays in the executed notebook."""
    chips = " ".join(
        f'<span style="display:inline-block;border:1px solid {LINE};border-left:4px solid '
        f'{colour_of(chip.node, topology)};padding:2px 7px;margin:2px 0"><b>{escape(chip.node)}</b> '
        f"{escape(chip.status)}</span>"
        for chip in state.chips
    )
    tick = "" if state.anything_to_heal else f'<span style="color:{GOOD}">✓</span> '
    return f'<div>{chips}</div><div style="margin:4px 0">{tick}{escape(_incidents_sentence(state))}</div>'


def summary_text(state: PanelState) -> str:
    """Render the summary as plain text: one line for the nodes, and one for the incidents."""
    return " | ".join(f"{chip.node} {chip.status}" for chip in state.chips) + "\n" + _incidents_sentence(state)


def _incidents_sentence(state: PanelState) -> str:
    """Describe the incidents in the past tense, because the summary is never updated."""
    if titles := [button.title for button in state.buttons if button.runs]:
        return tr("Running when the panel was opened: {incidents}.", incidents=", ".join(titles))
    return tr("No incident was running when the panel was opened.")
