"""Shows a command's output as one block for each node, and redraws it while lines arrive.

The blocks are always in node order, however late a node answers. A long output is folded
to its last lines, and a click shows the others. The text can be selected and copied as it stands.
"""

from __future__ import annotations

import contextvars
import math
import threading
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal

from labhelpers.common.command_output import shortened
from labhelpers.common.i18n import in_seconds, tr
from labhelpers.jupyter.widgets.output import (
    BAD,
    FAINT,
    GOOD,
    MONO,
    MUTED,
    Canvas,
    escape,
    strip_terminal,
)

LIVE_LINES = 12
"""Lines a node shows while its command runs."""
FOLD_ABOVE = 40
"""Blocks with more lines than this in total do not fit on a screen, so the long ones are folded…"""
FOLDED_LINES = 15
"""…to this many at most, the last ones,…"""
FEWEST_LINES = 5
"""…and to no fewer than these."""
FEWEST_HIDDEN = 3
"""Fewer lines than this are not folded."""
KEPT_LINES = 2_000
"""Lines that are kept of one node: an executed notebook stays small."""
KEPT_CHARACTERS = 500_000
"""Characters that are kept of one node, for the same reason."""
FITTED_CHARACTERS = 80
"""Lines of a terminal's usual width, such as those of ``patronictl list``, are fully visible beside an open panel:
without enough room, the node's name moves above them and the font gets smaller."""
CODE_PIXELS, PIXELS_A_CHARACTER = 13, 7.9
"""JupyterLab's font size for code, and the width of a character in its widest font (DejaVu Sans Mono)."""
SMALLEST_PIXELS = 10
"""The smallest font size; longer lines are scrolled."""
LONGEST_LINE = 10_000
"""Characters that are shown of one line."""
SLOW_SECONDS = 1.0
"""The duration of a longer command is shown."""
REDRAW_SECONDS = 0.25

State = Literal["running", "done", "interrupted"]


@dataclass(slots=True)
class Block:
    """One node's part of the output. ``exited`` is None until the command has ended, and if it never did
    (``error``)."""

    name: str
    colour: str
    state: State = "running"
    lines: list[tuple[str, bool]] = field(default_factory=list)  # (text, came from stderr)
    characters: int = 0
    dropped: int = 0
    exited: int | None = None
    error: str | None = None
    took_seconds: float = 0.0
    failure_expected: bool = False

    def add(self, line: str, stderr: bool = False) -> None:
        text = shortened(strip_terminal(line), LONGEST_LINE)
        self.lines.append((text, stderr))
        self.characters += len(text)
        if len(self.lines) > KEPT_LINES or self.characters > KEPT_CHARACTERS:
            half = len(self.lines) // 2
            self.dropped += half
            self.characters -= sum(len(text) for text, _ in self.lines[:half])
            del self.lines[:half]

    def finish(self, exited: int | None, error: str | None, took_seconds: float) -> None:
        self.state = "done"
        self.exited, self.error, self.took_seconds = exited, error, took_seconds
        while self.lines and not self.lines[-1][0].strip():
            self.lines.pop()

    @property
    def length(self) -> int:
        """The number of its lines when unfolded."""
        return len(self.lines) + self.dropped if self.state == "done" else min(len(self.lines), LIVE_LINES)

    @property
    def failed(self) -> bool:
        return self.state == "done" and self.exited != 0

    def remark(self, now_seconds: float = 0.0) -> tuple[str, str | None]:
        """The remark below the output, and its colour; empty after a quick success."""
        if self.state == "running":
            return tr("running, {now_seconds}", now_seconds=in_seconds(now_seconds, 0)), None
        if self.state == "interrupted":
            return tr("interrupted"), BAD
        took = f" · {in_seconds(self.took_seconds)}" if self.took_seconds >= SLOW_SECONDS else ""
        if self.exited == 0 and self.failure_expected:
            return tr("succeeded, but a failure was expected") + took, BAD
        if self.exited == 0:
            return took[3:], None
        what = self.error or tr("no answer") if self.exited is None else tr("exit status {exited}", exited=self.exited)
        if self.failure_expected:
            return tr("failed, as expected: {what}", what=what) + took, GOOD
        return what + took, BAD

    def hidden_lines(self, most: int) -> int:
        """How many of its first lines are folded if it may show ``most``."""
        count = len(self.lines) + self.dropped
        hidden = count - min(FOLDED_LINES, most)
        return hidden if count > most and hidden >= FEWEST_HIDDEN else 0

    def as_html(self, now_seconds: float = 0.0, most: int = FOLD_ABOVE) -> str:
        parts = []
        texts = self.lines
        longest = max((len(text) for text, _ in texts), default=0)
        size = _font_size(longest)
        if self.state != "done":
            texts = texts[-LIVE_LINES:]
        elif count := self.hidden_lines(most):
            cut = count - self.dropped
            before, texts = texts[:cut], texts[cut:]
            gone = tr(" (the first {dropped} are not kept)", dropped=self.dropped)
            parts.append(
                f'<details><summary style="{MUTED};cursor:pointer">'
                + tr("{count} lines before these", count=count)
                + (gone if self.dropped else "")
                + f"</summary>{_pre(before, self.failed and not self.failure_expected, size)}</details>"
            )
        if texts:
            parts.append(_pre(texts, self.failed and not self.failure_expected, size))
        remark, colour = self.remark(now_seconds)
        if remark:
            look = f"color:{colour}" if colour else MUTED
            parts.append(f'<div style="font-size:0.9em;{look}">{escape(remark)}</div>')
        if not parts:
            quiet = tr("done, no output")
            parts.append(f'<div style="font-size:0.9em;{MUTED}">{quiet}</div>')
        edge = BAD if self.failed and not self.failure_expected else self.colour
        return (
            f'<div style="display:flex;flex-wrap:wrap;border-left:3px solid {edge};margin:0 0 5px 0">'
            f'<div style="min-width:4.6em;padding:1px 10px;font-weight:600;{MONO};font-size:0.95em">'
            f"{escape(self.name)}</div>"
            f'<div style="flex:1 1 {_wanted_pixels(longest)}px;min-width:0px;overflow-x:auto;'
            f'container-type:inline-size;padding:1px 0">{"".join(parts)}</div></div>'
        )

    def as_text(self, width: int, most: int = FOLD_ABOVE) -> str:
        """The same in plain text: the name at the left of the first line, the rest aligned below it."""
        texts = [text for text, _ in self.lines]
        if hidden := self.hidden_lines(most):
            texts = texts[hidden - self.dropped :]
            texts.insert(0, tr("… {hidden} lines before these", hidden=hidden))
        remark, _ = self.remark()
        if remark:
            texts.append(f"[{remark}]")
        texts = texts or [""]
        first, *rest = texts
        return "\n".join([f"{self.name:<{width}} {first}".rstrip(), *(f"{'':<{width}} {t}".rstrip() for t in rest)])


def _wanted_pixels(longest: int) -> int:
    """The width that the lines need; 0 for long ones, which are scrolled anyway."""
    return math.ceil(longest * PIXELS_A_CHARACTER) if longest <= FITTED_CHARACTERS else 0


def _font_size(longest: int) -> str:
    """The font size as CSS: JupyterLab's own, or smaller so that the longest line fits (``cqi``: a hundredth of the
    available width). It changes in steps of ten characters, so that a list that is redrawn keeps its size."""
    if not 0 < longest <= FITTED_CHARACTERS:
        return ""
    ems = math.ceil(longest / 10) * 10 * PIXELS_A_CHARACTER / CODE_PIXELS
    return f"font-size:clamp({SMALLEST_PIXELS}px,calc(100cqi / {ems:.1f}),var(--jp-code-font-size,1em));"


def _pre(lines: Sequence[tuple[str, bool]], failed: bool, size: str) -> str:
    """Lines as selectable text; if the command failed, the lines from stderr are highlighted."""
    shown = []
    for text, stderr in lines:
        line = escape(text)
        shown.append(f'<span style="color:{BAD}">{line}</span>' if stderr and failed else line)
    body = "\n".join(shown)
    return (
        f'<pre style="margin:0;padding:0;background-color:transparent;white-space:pre;{MONO};{size}line-height:1.35">'
        f"{body}</pre>"
    )


def note(text: str, colour: str) -> str:
    """A muted line between or below the blocks."""
    return (
        f'<div style="border-left:3px solid {colour};padding:1px 10px;margin:0 0 5px 0;font-size:0.9em;'
        f'background-color:{FAINT}">{escape(text)}</div>'
    )


def lines_each(lengths: Iterable[int]) -> int:
    """How many lines each block may show so that all of them fit on a screen: short ones show everything, the long ones
    share the rest.

    >>> lines_each([2, 30, 60])
    19
    """
    left = FOLD_ABOVE
    shortest_first = sorted(lengths)
    for place, length in enumerate(shortest_first):
        share = left // (len(shortest_first) - place)
        if length > share:
            return max(share, FEWEST_LINES)
        left -= length
    return FOLD_ABOVE


class BlocksView:
    """The blocks of one command on a canvas. Lines may come from any thread."""

    def __init__(self, canvas: Canvas, blocks: Iterable[Block], *, quiet: bool = False) -> None:
        self._canvas = canvas
        self._blocks = {block.name: block for block in blocks}
        self._quiet = quiet
        self._lock = threading.Lock()
        self._began = time.monotonic()
        self._dirty = True

    def add(self, name: str, line: str, stream: str = "stdout") -> None:
        with self._lock:
            self._blocks[name].add(line, stderr=stream == "stderr")
            self._dirty = True

    def finish(self, name: str, exited: int | None, error: str | None, took_seconds: float) -> None:
        with self._lock:
            self._blocks[name].finish(exited, error, took_seconds)
            self._dirty = True

    def interrupt(self) -> list[str]:
        """Mark the nodes that were still running as interrupted, and return their names."""
        with self._lock:
            running = [block for block in self._blocks.values() if block.state == "running"]
            for block in running:
                block.state = "interrupted"
            self._dirty = True
        return [block.name for block in running]

    def draw(self) -> None:
        with self._lock:
            shown = [
                block
                for block in self._blocks.values()
                if not (self._quiet and block.state == "done" and not block.failed and not block.failure_expected)
            ]
            hushed = [block for block in self._blocks.values() if block not in shown]
            now = time.monotonic() - self._began
            width = max((len(name) for name in self._blocks), default=0)
            most = lines_each(block.length for block in shown)
            html = "".join(block.as_html(now, most) for block in shown)
            plain = [block.as_text(width, most) for block in shown]
            if hushed:
                took = max(block.took_seconds for block in hushed)
                line = "✓ " + " ".join(block.name for block in hushed) + f" · {in_seconds(took)}"
                html += note(line, GOOD)
                plain.append(line)
            self._dirty = False
        self._canvas.draw(html, "\n".join(plain))

    def __enter__(self) -> BlocksView:
        """Draw now and after each change; the last drawing is at the exit.

        The drawing thread runs in a copy of the cell's context, so that its output belongs to the cell.
        """
        self.draw()
        self._stop = threading.Event()
        context = contextvars.copy_context()
        self._thread = threading.Thread(target=context.run, args=(self._redraw,), daemon=True)
        self._thread.start()
        return self

    def _redraw(self) -> None:
        ticks = 0
        while not self._stop.wait(REDRAW_SECONDS):
            ticks += 1
            if self._dirty or ticks % 4 == 0:
                self.draw()

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()
        self.draw()
