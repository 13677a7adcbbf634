"""Shows a command's output as one block for each node, and redraws it while lines arrive.

The blocks are always in node order, however late a node answers. A long output is folded
to its last lines, and a click shows the others. The text can be selected and copied as it stands.
"""

from __future__ import annotations

import contextvars
import math
import re
import threading
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import chain, dropwhile, repeat
from typing import Literal

from markupsafe import Markup

from labhelpers.common.i18n import in_seconds, tr
from labhelpers.common.output_buffer import shortened
from labhelpers.jupyter.widgets.display import BAD, GOOD, MONO, MUTED, Canvas, markup, strip_terminal

LIVE_LINES = 12
"""The number of lines that a block shows while its command runs."""
FOLD_ABOVE = 40
"""Blocks with more lines than this in total do not fit on a screen, so the long ones are folded."""
FOLDED_LINES = 15
"""A folded block shows at most this many of its last lines."""
FEWEST_LINES = 5
"""A folded block shows at least this many lines."""
FEWEST_HIDDEN = 3
"""Fewer lines than this are not folded."""
KEPT_LINES = 2_000
"""Lines that are kept of one node: an executed notebook stays small."""
KEPT_CHARACTERS = 500_000
"""Characters that are kept of one node, for the same reason."""
WRAP_ABOVE = 80
"""A line with more characters may be wrapped, unless it belongs to a table. The other lines are made to fit: without
enough room, the node's name moves above them and the font gets smaller."""
TABLE_LINE = re.compile(r"^[+|]|-\+-| \| ")
TRACEBACK_FRAME = re.compile(r'  File ".*", line \d+')
CODE_PIXELS, PIXELS_A_CHARACTER = 13, 7.9
"""JupyterLab's font size for code, and the width of a character in its widest font (DejaVu Sans Mono)."""
SMALLEST_PIXELS = 10
"""The smallest font size; wider tables are scrolled."""
LONGEST_LINE = 10_000
"""Characters that are shown of one line."""
SLOW_SECONDS = 1.0
"""The duration of a longer command is shown."""
REDRAW_SECONDS = 0.25

State = Literal["running", "done", "interrupted"]


@dataclass(slots=True)
class Block:
    """One node's part of a command's output.

    Attributes:
        name: The node's name.
        colour: The node's CSS colour.
        state: The state of the command on this node.
        lines: The lines that are kept, each with a flag that is true if it came from stderr.
        characters: The number of characters in ``lines``.
        dropped: The number of early lines that were discarded.
        exited: The exit status; None until the command has ended, and if it never did.
        error: Why the command has no exit status.
        took_seconds: The command's duration.
        failure_expected: True if the command is meant to fail.
    """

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
        """Add a line of output; the older half of the lines is discarded when the block gets too large.

        Args:
            stderr: True if it came from stderr.
        """
        text = shortened(strip_terminal(line), LONGEST_LINE)
        self.lines.append((text, stderr))
        self.characters += len(text)
        if len(self.lines) > KEPT_LINES or self.characters > KEPT_CHARACTERS:
            half = len(self.lines) // 2
            self.dropped += half
            self.characters -= sum(len(text) for text, _ in self.lines[:half])
            del self.lines[:half]

    def finish(self, exited: int | None, error: str | None, took_seconds: float) -> None:
        """Record the end of the command, and remove blank lines at the end of its output.

        Args:
            exited: The exit status, or None if there is none.
            error: Why there is no exit status.
            took_seconds: The command's duration.
        """
        self.state = "done"
        self.exited = exited
        self.error = error
        self.took_seconds = took_seconds
        while self.lines and not self.lines[-1][0].strip():
            self.lines.pop()

    @property
    def length(self) -> int:
        """The number of its lines when unfolded."""
        return len(self.lines) + self.dropped if self.state == "done" else min(len(self.lines), LIVE_LINES)

    @property
    def failed(self) -> bool:
        """True if the command has ended without exit status 0."""
        return self.state == "done" and self.exited != 0

    def remark(self, now_seconds: float = 0.0) -> tuple[str, str | None]:
        """Return the remark below the output.

        Args:
            now_seconds: The time since the command began, which is shown while it runs.

        Returns:
            The remark, which is empty after a quick success, and its CSS colour or None.
        """
        if self.state == "running":
            return tr("running, {now_seconds}", now_seconds=in_seconds(now_seconds, 0)), None
        if self.state == "interrupted":
            return tr("interrupted"), BAD
        duration_suffix = f" · {in_seconds(self.took_seconds)}" if self.took_seconds >= SLOW_SECONDS else ""
        if self.exited == 0 and self.failure_expected:
            return tr("succeeded, but a failure was expected") + duration_suffix, BAD
        if self.exited == 0:
            return duration_suffix and tr("the command took {duration}", duration=in_seconds(self.took_seconds)), None
        failure = (
            self.error or tr("no answer") if self.exited is None else tr("exit status {exited}", exited=self.exited)
        )
        if self.failure_expected:
            return tr("failed, as expected: {what}", what=failure) + duration_suffix, GOOD
        return failure + duration_suffix, BAD

    def hidden_lines(self, most: int) -> int:
        """Return how many of the block's first lines are folded.

        Args:
            most: The number of lines that the block may show.

        Returns:
            The number, including discarded lines; 0 if the block is not folded.
        """
        count = len(self.lines) + self.dropped
        frames = [index for index, (text, _) in enumerate(self.lines) if TRACEBACK_FRAME.match(text)]
        if frames and self.failed and not self.failure_expected:  # only the exception's message helps a trainee
            rest = self.lines[frames[-1] :]
            most = len(list(dropwhile(lambda line: line[0].startswith(" "), rest))) or most
        hidden = count - min(FOLDED_LINES, most)
        return hidden if count > most and hidden >= FEWEST_HIDDEN else 0

    def as_html(self, now_seconds: float = 0.0, most: int = FOLD_ABOVE) -> Markup:
        """Render the block as HTML.

        Args:
            now_seconds: The time since the command began, which is shown while it runs.
            most: The number of lines that the block may show without being folded.
        """
        parts = []
        texts, is_error = self.lines, self.failed and not self.failure_expected
        longest = max((WRAP_ABOVE if _may_wrap(text) else len(text) for text, _ in texts), default=0)
        size = _font_size(longest)
        if self.state != "done":
            texts = texts[-LIVE_LINES:]
        elif count := self.hidden_lines(most):
            fold_index = count - self.dropped
            folded_lines, texts = texts[:fold_index], texts[fold_index:]
            summary = tr("{count} earlier lines", count=count)
            if self.dropped:
                summary += tr(" (the first {dropped} are not kept)", dropped=self.dropped)
            folded = _lines_html(folded_lines, is_error, size)
            parts.append(
                markup('<details><summary style="{MUTED};cursor:pointer">{}</summary>{}</details>', summary, folded)
            )
        if texts:
            parts.append(_lines_html(texts, is_error, size))
        remark, colour = self.remark(now_seconds)
        if remark or not parts:
            style = f"color:{colour}" if colour else MUTED
            parts.append(markup('<div style="font-size:0.9em;{}">{}</div>', style, remark or tr("done, no output")))
        return markup(
            '<div style="display:flex;flex-wrap:wrap;border-left:3px solid {edge};margin:0 0 5px 0">'
            '<div style="min-width:4.6em;padding:1px 10px;font-weight:600;{MONO};font-size:0.95em">{name}</div>'
            '<div style="flex:1 1 {width}px;min-width:0px;overflow-x:auto;'
            'container-type:inline-size;padding:1px 0 1px 4px">{parts}</div></div>',
            edge=BAD if is_error else self.colour,
            name=self.name,
            width=math.ceil(longest * PIXELS_A_CHARACTER),
            parts=Markup().join(parts),
        )

    def as_text(self, width: int, most: int = FOLD_ABOVE) -> str:
        """Render the block as plain text.

        Args:
            width: The width of the column for the node's name, in characters.
            most: The number of lines that the block may show without being folded.

        Returns:
            The name at the left of the first line, and the other lines aligned below that line.
        """
        texts = [text for text, _ in self.lines]
        if hidden := self.hidden_lines(most):
            texts = texts[hidden - self.dropped :]
            texts.insert(0, tr("… {hidden} earlier lines", hidden=hidden))
        remark, _ = self.remark()
        if remark:
            texts.append(f"[{remark}]")
        names = chain([self.name], repeat(""))
        return "\n".join(f"{name:<{width}} {text}".rstrip() for name, text in zip(names, texts or [""], strict=False))


def _may_wrap(line: str) -> bool:
    return len(line) > WRAP_ABOVE and not TABLE_LINE.search(line)


def _font_size(longest: int) -> str:
    """Return the font size as CSS: JupyterLab's own, or smaller so that the longest line fits."""
    if not longest:
        return ""
    # Steps of ten characters, so that a redrawn list keeps its size. A cqi is a hundredth of the available width.
    ems = math.ceil(longest / 10) * 10 * PIXELS_A_CHARACTER / CODE_PIXELS
    return f"font-size:clamp({SMALLEST_PIXELS}px,calc(100cqi / {ems:.1f}),var(--jp-code-font-size,1em));"


def pre(lines: str, size: str = "") -> Markup:
    """Render lines as selectable text that is not wrapped.

    Args:
        lines: A text, or ``Markup``.
        size: A CSS declaration of the font size, with its semicolon; by default JupyterLab's size.

    Returns:
        The ``<pre>`` element.
    """
    style = f"margin:0;padding:0;background-color:transparent;white-space:pre;{MONO};{size}line-height:1.35"
    return markup('<pre style="{}">{}</pre>', style, lines)


def _lines_html(lines: Sequence[tuple[str, bool]], failed: bool, size: str) -> Markup:
    """Render lines; if the command failed, those from stderr are highlighted."""

    def render(text: str, stderr: bool) -> str:
        styles = [f"color:{BAD}"] if failed and stderr else []
        if _may_wrap(text):
            styles.append("white-space:pre-wrap")
        return markup('<span style="{}">{}</span>', ";".join(styles), text) if styles else text

    return pre(Markup("\n").join(render(*line) for line in lines), size)


def wrapped(commands: str) -> Markup:
    """Render commands, with long lines wrapped. Outside ``<pre>``, MathJax would typeset the text between two ``$``."""
    return pre(markup('<span style="white-space:pre-wrap">{}</span>', commands))


def note(text: str, colour: str) -> Markup:
    """Render a muted line between or below the blocks."""
    style = f"border-left:3px solid {colour};padding:1px 10px;margin:0 0 5px 0;font-size:0.9em"
    return markup('<div style="{};background-color:{FAINT}">{}</div>', style, text)


def lines_each(lengths: Iterable[int]) -> int:
    """Return how many lines each block may show, so that all blocks fit on a screen.

    Short blocks show everything, and the long ones share the rest.

    >>> lines_each([2, 30, 60])
    19

    Returns:
        The limit for each block, at least ``FEWEST_LINES``.
    """
    lines_left = FOLD_ABOVE
    shortest_first = sorted(lengths)
    for place, length in enumerate(shortest_first):
        share = lines_left // (len(shortest_first) - place)
        if length > share:
            return max(share, FEWEST_LINES)
        lines_left -= length
    return FOLD_ABOVE


class BlocksView:
    """The blocks of one command on a canvas. Lines may come from any thread.

    Args:
        blocks: One block for each node, in the order in which they are shown.
        quiet: Reduce the nodes that succeed to one line.
    """

    def __init__(self, canvas: Canvas, blocks: Iterable[Block], *, quiet: bool = False) -> None:
        self._canvas = canvas
        self._blocks = {block.name: block for block in blocks}
        self._quiet = quiet
        self._lock = threading.Lock()
        self._started_at = time.monotonic()
        self._dirty = True

    def add(self, name: str, line: str, stream: str = "stdout") -> None:
        """Add a line to a node's block.

        Args:
            stream: ``stdout`` or ``stderr``.
        """
        with self._lock:
            self._blocks[name].add(line, stderr=stream == "stderr")
            self._dirty = True

    def finish(self, name: str, exited: int | None, error: str | None, took_seconds: float) -> None:
        """Record the end of the command on a node.

        Args:
            exited: The exit status, or None if there is none.
            error: Why there is no exit status.
            took_seconds: The command's duration.
        """
        with self._lock:
            self._blocks[name].finish(exited, error, took_seconds)
            self._dirty = True

    def interrupt(self) -> list[str]:
        """Mark the nodes that were still running as interrupted.

        Returns:
            Their names.
        """
        with self._lock:
            running = [block for block in self._blocks.values() if block.state == "running"]
            for block in running:
                block.state = "interrupted"
            self._dirty = True
        return [block.name for block in running]

    def draw(self) -> None:
        """Draw all blocks on the canvas."""
        with self._lock:
            blocks = self._blocks.values()
            quiet_blocks = [
                block for block in blocks if self._quiet and block.exited == 0 and not block.failure_expected
            ]
            visible_blocks = [block for block in blocks if block not in quiet_blocks]
            elapsed_seconds = time.monotonic() - self._started_at
            width = max((len(name) for name in self._blocks), default=0)
            line_limit = lines_each(block.length for block in visible_blocks)
            html = Markup().join(block.as_html(elapsed_seconds, line_limit) for block in visible_blocks)
            plain = [block.as_text(width, line_limit) for block in visible_blocks]
            if quiet_blocks:
                longest_seconds = max(block.took_seconds for block in quiet_blocks)
                line = "✓ " + " ".join(block.name for block in quiet_blocks) + f" · {in_seconds(longest_seconds)}"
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
