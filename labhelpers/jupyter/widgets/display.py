"""Defines the style that the notebooks' outputs share, and displays outputs that can be updated in place.

An executed notebook is read later without a kernel, and often *untrusted*: JupyterLab then drops ``<style>``,
SVG and every CSS value with ``var()``, and keeps plain tags with simple inline styles. So everything here is
semantic HTML with inline styles that suit light and dark backgrounds (inherited text colour,
translucent greys), refined by JupyterLab's variables if available. Each output also has a plain text form.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Protocol

from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.lab.nodes.topology import Topology
from labhelpers.recording.charts.palette import member_colour

ETCD_COLOUR = "#8a939b"
BACKUP_COLOUR = "#b58900"
GOOD = "#009e73"
BAD = "#d1350f"
WARN = "#c98500"

LINE = "rgba(128,128,128,0.35)"
FAINT = "rgba(128,128,128,0.10)"
MONO = "font-family:monospace;font-family:var(--jp-code-font-family,monospace)"
MUTED = "opacity:0.7"
_STYLES = {"GOOD": GOOD, "BAD": BAD, "LINE": LINE, "FAINT": FAINT, "MONO": MONO, "MUTED": MUTED}

STATUS = {"kind": "status"}
"""The ``report`` of an output that matters only while the notebook runs. The book leaves such an output out."""

_ESCAPES = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[@-Z\\-_=>])")


def markup(template: str, /, *values: object, **named_values: object) -> Markup:
    """Fill in HTML as ``str.format`` does, and escape each value that is not ``Markup``.

    The template can also name this module's colours and styles, such as ``{MUTED}``.
    """
    return Markup(template).format(*values, **named_values, **_STYLES)


def strip_terminal(line: str) -> str:
    """Reduce a line to the text that a terminal would finally show.

    Returns:
        The line without escape sequences; of a redrawn line, only its last state.
    """
    line = _ESCAPES.sub("", line.rstrip("\r\n"))
    return line.rsplit("\r", 1)[-1]


def colour_of(node: str, topology: Topology | None) -> str:
    """Return the colour that a node has throughout the course.

    Args:
        topology: The lab's nodes. Without it, the result is the grey of the etcd members.
    """
    if topology is not None and node in topology.postgres:
        return member_colour(node, topology.postgres)
    if topology is not None and node not in topology.etcd:
        return BACKUP_COLOUR
    return ETCD_COLOUR


def card(body: str, colour: str = LINE) -> Markup:
    """Wrap a text, or ``Markup``, in a light box with a coloured left edge."""
    style = f"border-left:3px solid {colour};background-color:{FAINT};padding:6px 12px;margin:2px 0;max-width:60em"
    return markup('<div style="{}">{}</div>', style, body)


def details(summary: str, body: str) -> Markup:
    """Fold a text, or ``Markup``, behind a summary."""
    return markup("<details><summary>{}</summary>{}</details>", summary, body)


def bar(done: int, total: int) -> Markup:
    """Render a progress bar from characters, which every renderer can show."""
    squares = Markup('<span style="letter-spacing:1px;{}">{}</span>')
    return squares.format(f"color:{GOOD}", "■" * done) + squares.format("opacity:0.35", "■" * (total - done))


def plain_bar(done: int, total: int) -> str:
    """Render a progress bar as plain text.

    Returns:
        One square for each step, filled if the step is completed.
    """
    return "■" * done + "□" * (total - done)


class Canvas(Protocol):
    """A place in the output that can be drawn again."""

    def draw(self, html: Markup, plain: str) -> None:
        """Replace the output."""
        ...


class NotebookCanvas:
    """One output of the running cell, replaced in place at every drawing.

    Several threads may draw, as long as each runs in a copy of the cell's context.
    """

    def __init__(self) -> None:
        self.display_id = f"workshop-{uuid.uuid4().hex[:12]}"
        self._shown = False
        self._last: Mapping[str, Any] | None = None

    def draw(self, html: Markup, plain: str, *, report: object = None) -> None:
        """Replace the output with this HTML and its plain text form; ``report`` is as for ``draw_bundle``."""
        self.draw_bundle({"text/html": html, "text/plain": plain}, report=report)

    def draw_card(self, text: str) -> None:
        """Replace the output with a card that shows a plain text."""
        self.draw(card(text), text)

    def draw_success(self, text: str) -> None:
        """Replace the output with a card that shows a plain text after a green tick."""
        self.draw(card(markup('<span style="color:{GOOD}">✓</span> {}', text), GOOD), f"✓ {text}")

    def draw_bundle(self, bundle: Mapping[str, Any], *, report: object = None) -> None:
        """Replace the output with a MIME bundle; nothing is sent if it has not changed.

        Args:
            bundle: The output's forms, by MIME type.
            report: Data for a batch's report, which is stored in the output's metadata.
        """
        from IPython.display import display

        if bundle == self._last:
            return
        self._last = dict(bundle)
        metadata = {"workshop": report} if report else None
        display(dict(bundle), raw=True, display_id=self.display_id, update=self._shown, metadata=metadata)
        self._shown = True


@contextmanager
def folded(summary: str) -> Iterator[None]:
    """Collect what a block displays, and then show it as one output that is folded behind a summary.

    The block includes the threads that run in a copy of its context. Other threads and subshells display as usual.
    """
    from IPython.core.interactiveshell import InteractiveShell

    # IPython's capture_output would replace the publisher for the whole kernel, and ipykernel's hooks are per thread.
    publisher: Any = InteractiveShell.instance().display_pub
    publish = publisher.publish
    is_in_block = ContextVar("is_in_block", default=False)
    outputs: dict[object, Mapping[str, str]] = {}

    def collect(data: Mapping[str, str], metadata: object = None, **options: Any) -> None:
        display_id = (options.get("transient") or {}).get("display_id", object())
        redraws_earlier_output = options.get("update") and display_id not in outputs
        if is_in_block.get() and not redraws_earlier_output:
            outputs[display_id] = data
        else:
            publish(data, metadata, **options)

    token = is_in_block.set(True)
    publisher.publish = collect
    try:
        yield
    finally:
        publisher.publish = publish
        is_in_block.reset(token)
        bundles = outputs.values()
        body = Markup().join(
            Markup(bundle.get("text/html", "")) or markup("<pre>{}</pre>", bundle["text/plain"]) for bundle in bundles
        )
        plain = "\n".join([summary, *(bundle["text/plain"] for bundle in bundles)])
        NotebookCanvas().draw(details(summary, body), plain)


WIDGET_MIME = "application/vnd.jupyter.widget-view+json"


def draw_widget(canvas: NotebookCanvas, widget: Any, html: Markup, plain: str) -> None:
    """Show a widget whose output can also be read without a kernel, as HTML and as text.

    A notebook opened elsewhere is untrusted and shows the HTML. A batch keeps only the HTML and the text.
    """
    bundle: dict[str, Any] = {"text/html": html, "text/plain": plain}
    if not in_batch():
        bundle[WIDGET_MIME] = {"version_major": 2, "version_minor": 0, "model_id": widget.model_id}
    canvas.draw_bundle(bundle)
