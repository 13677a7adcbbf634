"""The quorum explorer: how many arbiters must agree, how many may fail, and why four are no safer than three.

A decision needs a majority of all members, including those that do not answer. So two parts of a divided network can
never both decide (https://etcd.io/docs/v3.5/faq/#what-is-failure-tolerance).
"""

from __future__ import annotations

from dataclasses import dataclass

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.jupyter.widgets.output import (
    BAD,
    FAINT,
    GOOD,
    LINE,
    MUTED,
    NotebookCanvas,
    draw_widget,
    escape,
)

SIZES = range(1, 10)
STATIC_SIZES = (1, 2, 3, 4, 5, 6, 7)


@dataclass(frozen=True, slots=True)
class Quorum:
    """A group of ``members``, of which ``failed`` do not answer."""

    members: int
    failed: int = 0

    @property
    def needed(self) -> int:
        """How many must agree: more than half of all members."""
        return self.members // 2 + 1

    @property
    def tolerated(self) -> int:
        """How many may fail while the others still decide."""
        return self.members - self.needed

    @property
    def alive(self) -> int:
        return self.members - self.failed

    @property
    def decides(self) -> bool:
        return self.alive >= self.needed

    def sentence(self) -> str:
        """What this group can do, in one sentence."""
        counts = tr(
            "{alive} of {members} answer, {needed} must agree",
            alive=self.alive,
            members=self.members,
            needed=self.needed,
        )
        if not self.decides:
            return counts + tr(": no decision is possible. The PostgreSQL nodes become read-only.")
        left = self.alive - self.needed
        return counts + (
            tr(": the group decides. {left} more may fail.", left=left)
            if left
            else tr(": the group decides. None may fail now.")
        )

    def comparison(self) -> str:
        """How a group of even size compares with one that has a member less; "" for an odd size."""
        if self.members % 2 or self.members < 2:
            return ""
        below = Quorum(self.members - 1)
        return tr(
            "{members} members tolerate {tolerated}, as {fewer} do: one more machine that can fail, and one more "
            "answer to wait for at each write.",
            members=self.members,
            tolerated=self.tolerated,
            fewer=below.members,
        )


def circles_html(quorum: Quorum) -> str:
    """The members as circles; shapes and words show which are alive, which have failed, and where the majority ends."""
    drawn = []
    for place in range(1, quorum.members + 1):
        alive = place <= quorum.alive
        border = GOOD if alive and quorum.decides else (LINE if alive else BAD)
        fill = f"background-color:{FAINT}" if alive else "opacity:0.75"
        style = "solid" if alive else "dashed"
        inner = str(place) if alive else "✗"
        drawn.append(
            f'<span style="display:inline-block;width:34px;height:34px;line-height:32px;text-align:center;'
            f'border:2px {style} {border};border-radius:50%;margin:2px 4px 2px 0;{fill}">{inner}</span>'
        )
        if place == quorum.needed and quorum.members > 1:
            word = tr("majority")
            drawn.append(
                f'<span style="display:inline-block;padding:0 8px 0 4px;border-left:2px dotted {LINE};{MUTED};'
                f'font-size:0.85em">← {word}</span>'
            )
    return "".join(drawn)


def picture_html(quorum: Quorum) -> str:
    """One group: its members and what it can do."""
    colour = GOOD if quorum.decides else BAD
    comparison = quorum.comparison()
    return (
        f'<div style="padding:2px 0">{circles_html(quorum)}</div>'
        f'<div><span style="color:{colour};font-weight:600">{"✓" if quorum.decides else "✗"}</span> '
        f"{escape(quorum.sentence())}</div>"
        + (f'<div style="{MUTED}">{escape(comparison)}</div>' if comparison else "")
    )


def table_html(chosen: Quorum) -> str:
    """A table of all sizes: how many must agree, how many may fail. The row of ``chosen`` is highlighted."""
    cell = "padding:2px 16px 2px 0;text-align:left;border:none"
    heads = (
        tr("members"),
        tr("must agree"),
        tr("may fail"),
        "",
    )
    rows = "".join(f'<th style="{cell};{MUTED};font-weight:400">{head}</th>' for head in heads)
    body = ""
    for members in STATIC_SIZES:
        quorum = Quorum(members)
        words = (
            tr("as safe as") + f" {members - 1}"
            if members % 2 == 0 and members > 2
            else tr("worse than 1: any loss stops it")
            if members == 2
            else ""
        )
        weight = "font-weight:600" if chosen.members == members else ""
        dots = "●" * quorum.needed + "○" * quorum.tolerated
        body += (
            f'<tr style="background-color:transparent;{weight}"><td style="{cell}">{members}</td>'
            f'<td style="{cell}">{quorum.needed}</td>'
            f'<td style="{cell}">{quorum.tolerated}</td>'
            f'<td style="{cell}"><span style="letter-spacing:2px">{dots}</span> '
            f'<span style="{MUTED};font-size:0.9em">{words}</span></td></tr>'
        )
    return (
        f'<table style="border:none;margin:6px 0"><thead><tr style="background-color:transparent">{rows}</tr></thead>'
        f"<tbody>{body}</tbody></table>"
    )


def table_text() -> str:
    lines = [
        tr("members | must agree | may fail"),
        *(f"{size} | {Quorum(size).needed} | {Quorum(size).tolerated}" for size in STATIC_SIZES),
    ]
    return "\n".join(lines)


def explorer(members: int = 3, failed: int = 0) -> None:
    """Show the explorer: two sliders and what they mean; without a kernel, the table of all sizes.

    More failed members than the group has count as all of them. Raises :class:`UsageError` for an impossible group.
    """
    if not isinstance(members, int) or members not in SIZES:
        raise UsageError(
            tr(
                "A group of {members!r} members can't be shown: {lowest} to {highest}.",
                members=members,
                lowest=SIZES[0],
                highest=SIZES[-1],
            )
        )
    if not isinstance(failed, int) or failed < 0:
        raise UsageError(tr("{failed!r} is not a number of failed members: 0 or more.", failed=failed))
    canvas = NotebookCanvas()
    start = Quorum(members, min(failed, members))
    import ipywidgets as w

    style = {"description_width": "9em"}
    wide = w.Layout(width="24em")
    size = w.IntSlider(start.members, SIZES[0], SIZES[-1], description=tr("members"), style=style, layout=wide)
    lost = w.IntSlider(start.failed, 0, members, description=tr("failed members"), style=style, layout=wide)
    picture, table = w.HTML(), w.HTML(table_html(start))

    def show(_: object = None) -> None:
        lost.max = size.value
        quorum = Quorum(size.value, min(lost.value, size.value))
        picture.value = picture_html(quorum)
        table.value = table_html(quorum)

    size.observe(show, names="value")
    lost.observe(show, names="value")
    show()
    box = w.VBox([size, lost, picture, table], layout=w.Layout(padding="4px 12px"))
    draw_widget(canvas, box, picture_html(start) + table_html(start), start.sentence() + "\n" + table_text())
