"""Renders the package's Plotly figures as small, plain SVG images for pages without plotly.js.

It supports only what our figures use of Plotly: horizontal bars, lines, shapes and annotations. Texts take
the page's own colour, so that the picture suits a light page and a dark one.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape, unescape
from typing import Any

from labhelpers.common.i18n import tr
from labhelpers.recording.charts.palette import FAINT
from labhelpers.recording.charts.text_layout import LINE_HEIGHT

WIDTH = 800.0
PATTERNS = {
    "/": "M0,8 L8,0 M-2,2 L2,-2 M6,10 L10,6",
    "\\": "M0,0 L8,8 M-2,6 L2,10 M6,-2 L10,2",
    "x": "M0,8 L8,0 M0,0 L8,8",
    ".": "M3,3 h2 v2 h-2 Z",
}


@dataclass(frozen=True, slots=True)
class _Axis:
    """A mapping from data to pixels. ``start`` and ``end`` are the pixels of the range's two ends."""

    low: float
    high: float
    start: float
    end: float

    def __call__(self, value: float) -> float:
        return round(self.start + (value - self.low) / ((self.high - self.low) or 1) * (self.end - self.start), 1)

    def at_share(self, share: float) -> float:
        return round(self.start + share * (self.end - self.start), 1)


class _Picture:
    def __init__(self, figure: Mapping[str, Any], identity: str, width: float) -> None:
        self.data: Sequence[Mapping[str, Any]] = figure["data"]
        self.layout: Mapping[str, Any] = figure["layout"]
        self.width, self.height = width, float(self.layout.get("height") or 400)
        margin = self.layout["margin"]
        self.left, self.right = float(margin["l"]), width - float(margin["r"])
        self.top, self.bottom = float(margin["t"]), self.height - float(margin["b"])
        self.identity = identity
        self.patterns: dict[tuple[str, str], str] = {}
        self.x = self._axis("xaxis", self.left, self.right)
        self.y = {
            name.replace("axis", ""): self._vertical(name) for name in self.layout if re.fullmatch(r"yaxis\d*", name)
        }
        self.text_colour = str(self.layout["font"]["color"])

    def _axis(self, name: str, start: float, end: float) -> _Axis:
        axis = self.layout[name]
        low, high = (float(bound) for bound in axis["range"])
        return _Axis(low, high, start, end)

    def _vertical(self, name: str) -> _Axis:
        low, high = self.layout[name].get("domain", (0, 1))
        span = self.bottom - self.top
        return self._axis(name, self.bottom - low * span, self.bottom - high * span)

    def colour(self, colour: str) -> str:
        return "currentColor" if colour in (self.text_colour, FAINT) else colour

    def parts(self) -> Iterator[str]:
        yield from self._shapes("below")
        yield from self._grid()
        is_complete = True
        for trace in self.data:
            if trace["type"] == "bar" and "base" in trace:
                yield from self._bars(trace)
            elif trace.get("mode") == "lines" and "yaxis" in trace:
                yield self._line(trace)
            elif trace.get("marker", {}).get("opacity") != 0:  # ours that only carry a tooltip are invisible
                is_complete = False
        if not is_complete:
            notice = tr("This picture lacks the traces that were added. JupyterLab shows them.")
            yield self._text(self.width - 4, self.height - 4, notice, "currentColor", "end")
        yield from self._shapes("above")
        yield from self._annotations()

    def svg(self) -> str:
        body = "".join(self.parts())
        definitions = "".join(
            f'<pattern id="{identity}" width="8" height="8" patternUnits="userSpaceOnUse">'
            f'<path d="{PATTERNS.get(shape, PATTERNS["/"])}" stroke="{colour}" opacity="0.35" fill="none"/></pattern>'
            for (shape, colour), identity in self.patterns.items()
        )
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {self.width:g} {self.height:g}" width="100%" '
            f'role="img" font-family="sans-serif" font-size="12"><defs>{definitions}</defs>{body}</svg>'
        )

    def _grid(self) -> Iterator[str]:
        for name, axis in self.y.items():
            axis_layout = self.layout["yaxis" + name[1:]]
            if axis_layout.get("visible") is False:
                continue
            labels = axis_layout.get("ticktext") or [f"{tick:g}" for tick in axis_layout.get("tickvals", ())]
            for tick, label in zip(axis_layout.get("tickvals", ()), labels, strict=False):
                at = axis(tick)
                if not min(axis.start, axis.end) - 2 <= at <= max(axis.start, axis.end) + 2:
                    continue
                if axis_layout.get("showgrid") is not False:
                    yield self._stroke(self.left, at, self.right, at, axis_layout["gridcolor"], 1)
                yield self._text(self.left - 6, at + 4, str(label), "currentColor", "end")

        time_axis = self.layout["xaxis"]
        for tick, label in zip(time_axis.get("tickvals", ()), time_axis.get("ticktext", ()), strict=False):
            at = self.x(tick)
            yield self._stroke(at, self.bottom, at, self.bottom + 4, "#888", 1)
            yield self._text(at, self.bottom + 17, label, "currentColor", "middle")
        title = time_axis.get("title", {}).get("text", "")
        yield self._text((self.left + self.right) / 2, self.bottom + 35, title, "currentColor", "middle")

    def _bars(self, trace: Mapping[str, Any]) -> Iterator[str]:
        axis = self.y[trace["yaxis"]]
        thickness = abs(axis(1) - axis(0)) * float(trace["width"])
        marker = trace["marker"]
        pattern = marker["pattern"]
        bars = zip(trace["y"], trace["base"], trace["x"], trace["text"], trace["insidetextfont"]["color"], strict=True)
        styles = zip(marker["color"], marker["line"]["color"], pattern["shape"], pattern["fgcolor"], strict=True)
        for (row, base, length, text, text_colour), (fill, line, shape, pattern_colour) in zip(
            bars, styles, strict=True
        ):
            left, width = self.x(base), max(self.x(base + length) - self.x(base), 0.8)
            top = axis(row) - thickness / 2
            box = f'x="{left}" y="{top:.1f}" width="{width:.1f}" height="{thickness:.1f}"'
            yield f'<rect {box} fill="{fill}" stroke="{line}"/>'
            if shape:
                yield f'<rect {box} fill="url(#{self._pattern(shape, pattern_colour)})"/>'
            if text:
                yield self._text(left + 4, axis(row) + 4, text, self.colour(text_colour), "start")

    def _pattern(self, shape: str, colour: str) -> str:
        return self.patterns.setdefault((shape, colour), f"{self.identity}-p{len(self.patterns)}")

    def _line(self, trace: Mapping[str, Any]) -> str:
        axis = self.y[trace["yaxis"]]
        path, pen = [], "M"
        for at, value in zip(trace.get("x") or (), trace.get("y") or (), strict=True):
            if value is None:
                pen = "M"
                continue
            path.append(f"{pen}{self.x(at):g},{axis(value):g}")
            pen = "L"
        style = trace["line"]
        return f'<path d="{"".join(path)}" fill="none" stroke="{style["color"]}" stroke-width="{style["width"]}"/>'

    def _vertical_of(self, reference: str) -> Callable[[float], float]:
        if reference == "paper":
            return lambda share: round(self.bottom - share * (self.bottom - self.top), 1)
        name, _, domain = reference.partition(" ")
        return self.y[name].at_share if domain else self.y[name]

    def _shapes(self, layer: str) -> Iterator[str]:
        for shape in self.layout.get("shapes") or ():
            if shape.get("layer") != layer:
                continue
            vertical = self._vertical_of(shape["yref"])
            x0, x1 = (max(min(self.x(shape[key]), self.right), self.left) for key in ("x0", "x1"))
            y0, y1 = vertical(shape["y0"]), vertical(shape["y1"])
            if shape["type"] == "rect":
                yield (
                    f'<rect x="{x0}" y="{min(y0, y1)}" width="{x1 - x0:.1f}" height="{abs(y1 - y0):.1f}" '
                    f'fill="{shape["fillcolor"]}" opacity="{shape.get("opacity", 1)}"/>'
                )
            elif self.x.low <= shape["x0"] <= self.x.high:
                line = shape["line"]
                dash = "" if line.get("dash", "solid") == "solid" else "3,3"
                yield self._stroke(x0, y0, x1, y1, self.colour(line["color"]), line["width"], dash)

    def _annotations(self) -> Iterator[str]:
        for note in self.layout.get("annotations") or ():
            vertical = self._vertical_of(note["yref"])
            at = (self.left if note["xref"] == "paper" else self.x(note["x"])) + note.get("xshift", 0)
            height = vertical(note["y"]) - note.get("yshift", 0)
            if "bgcolor" in note:  # a marker's number, at the tail of its line
                yield self._stroke(at, height, at + note["ax"], height + note["ay"], "currentColor", 1)
                at, height = at + note["ax"], height + note["ay"]
                yield f'<circle cx="{at:.1f}" cy="{height:.1f}" r="9.5" fill="{note["bgcolor"]}"/>'
            font = note.get("font", {})
            size, colour = font.get("size", 12), self.colour(font.get("color", self.text_colour))
            anchor = {"left": "start", "right": "end"}.get(note.get("xanchor", "center"), "middle")
            baseline = height + (size if note.get("yanchor") == "top" else size / 3)
            for index, line in enumerate(str(note["text"]).split("<br>")):
                yield self._text(at, baseline + size * LINE_HEIGHT * index, line, colour, anchor, size)

    def _text(self, x: float, y: float, text: str, colour: str, anchor: str, size: int = 12) -> str:
        parts = [escape(unescape(re.sub(r"<[^>]+>", "", part))) for part in re.split("</?b>", text)]
        parts[1::2] = [f'<tspan font-weight="bold">{part}</tspan>' for part in parts[1::2]]
        font_size = f' font-size="{size}"' if size != 12 else ""
        content = "".join(parts)
        return f'<text x="{x:.1f}" y="{y:.1f}" fill="{colour}" text-anchor="{anchor}"{font_size}>{content}</text>'

    def _stroke(self, x0: float, y0: float, x1: float, y1: float, colour: str, width: float, dash: str = "") -> str:
        dashed = f' stroke-dasharray="{dash}"' if dash else ""
        return f'<path d="M{x0:g},{y0:g}L{x1:g},{y1:g}" stroke="{colour}" stroke-width="{width}"{dashed}/>'


def picture(figure: Mapping[str, Any], identity: str, width: float = WIDTH) -> str:
    """Render a figure as SVG.

    Args:
        figure: A Plotly figure as a dictionary with ``data`` and ``layout``.
        identity: A prefix for the SVG's ids, unique on the page.
        width: The width of the drawing, in pixels. The page scales it as a whole.

    Returns:
        The ``<svg>`` element.
    """
    return _Picture(figure, identity, width).svg()
