"""The quorum explorer: shows how many etcd members must agree, and how many may fail.

It also shows why four members are no safer than three.

A decision needs a majority of all members, including those that do not answer. So two parts of a divided network can
never both decide (https://etcd.io/docs/v3.5/faq/#what-is-failure-tolerance).
"""

from __future__ import annotations

from dataclasses import dataclass

from markupsafe import Markup

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr
from labhelpers.jupyter.widgets.display import BAD, FAINT, GOOD, LINE, NotebookCanvas, draw_widget, markup

SIZES = range(1, 10)
STATIC_SIZES = (1, 2, 3, 4, 5, 6, 7)


@dataclass(frozen=True, slots=True)
class Quorum:
    """An etcd cluster in which some members may have failed.

    Attributes:
        members: The number of all members.
        failed: The number of members that do not answer.
    """

    members: int
    failed: int = 0

    @property
    def needed(self) -> int:
        """The number of members that must agree: more than half of all members."""
        return self.members // 2 + 1

    @property
    def tolerated(self) -> int:
        """The number of members that may fail without loss of quorum."""
        return self.members - self.needed

    @property
    def alive(self) -> int:
        """The number of members that answer."""
        return self.members - self.failed

    @property
    def decides(self) -> bool:
        """True if the members that answer form a quorum."""
        return self.alive >= self.needed

    def sentence(self) -> str:
        """Return a sentence that says whether the cluster has a quorum, and how many more members may fail."""
        alive = self.alive
        members = self.members
        needed = self.needed
        counts = tr("{alive} of {members} answer, {needed} must agree", alive=alive, members=members, needed=needed)
        if not self.decides:
            return counts + tr(": there is no quorum. The PostgreSQL nodes become read-only.")
        if alive == needed:
            return counts + tr(": the quorum holds, but no other member may fail.")
        return counts + tr(": the quorum holds. {left} more may fail.", left=alive - needed)

    def comparison(self) -> str:
        """Return a sentence that compares an even size with one member fewer; "" for an odd size."""
        if self.members % 2 or self.members < 2:
            return ""

        return tr(
            "{members} members tolerate no more failures than {fewer} do ({tolerated}). They only add a machine that "
            "can fail, and an answer to wait for at each write.",
            members=self.members,
            tolerated=self.tolerated,
            fewer=self.members - 1,
        )


def circles_html(quorum: Quorum) -> Markup:
    """Render the members as circles.

    Args:
        quorum: The cluster to draw.

    Returns:
        HTML in which shapes and words show which members are alive, which have failed, and where the majority ends.
    """
    html = Markup()
    for place in range(1, quorum.members + 1):
        alive = place <= quorum.alive
        html += markup(
            '<span style="display:inline-block;width:34px;height:34px;line-height:32px;text-align:center;'
            'border:2px {line} {colour};border-radius:50%;margin:2px 4px 2px 0;{fill}">{label}</span>',
            line="solid" if alive else "dashed",
            colour=GOOD if alive and quorum.decides else (LINE if alive else BAD),
            fill=f"background-color:{FAINT}" if alive else "opacity:0.75",
            label=place if alive else "✗",
        )
        if place == quorum.needed and quorum.members > 1:
            html += markup(
                '<span style="display:inline-block;padding:0 8px 0 4px;border-left:2px dotted {LINE};{MUTED};'
                'font-size:0.85em">← {}</span>',
                tr("majority"),
            )
    return html


def picture_html(quorum: Quorum) -> Markup:
    """Render a cluster's members, and whether they have a quorum.

    Args:
        quorum: The cluster to draw.

    Returns:
        The HTML of the circles and the sentences below them.
    """
    colour, mark = (GOOD, "✓") if quorum.decides else (BAD, "✗")
    html = markup('<div style="padding:2px 0">{}</div>', circles_html(quorum))
    html += markup('<div><span style="color:{};font-weight:600">{}</span> {}</div>', colour, mark, quorum.sentence())
    if comparison := quorum.comparison():
        html += markup('<div style="{MUTED}">{}</div>', comparison)
    return html


def table_html(chosen: Quorum) -> Markup:
    """Render a table of how many members must agree and how many may fail, for each size.

    Args:
        chosen: The cluster whose size is highlighted.

    Returns:
        The HTML of the table.
    """
    cell = "padding:2px 16px 2px 0;text-align:left;border:none"
    heads = (tr("members"), tr("must agree"), tr("may fail"), "")
    rows = Markup().join(markup('<th style="{};{MUTED};font-weight:400">{}</th>', cell, head) for head in heads)
    body = Markup()
    for members in STATIC_SIZES:
        quorum = Quorum(members)
        words = (
            tr("worse than 1: losing either member loses the quorum")
            if members == 2
            else tr("as safe as") + f" {members - 1}"
        )
        remark = "" if members % 2 else words
        weight = "font-weight:600" if chosen.members == members else ""
        dots = "●" * quorum.needed + "○" * quorum.tolerated
        picture = markup(
            '<span style="letter-spacing:2px">{}</span> <span style="{MUTED};font-size:0.9em">{}</span>', dots, remark
        )
        values = (members, quorum.needed, quorum.tolerated, picture)
        cells = Markup().join(markup('<td style="{}">{}</td>', cell, value) for value in values)
        body += markup('<tr style="background-color:transparent;{}">{}</tr>', weight, cells)
    head = markup('<thead><tr style="background-color:transparent">{}</tr></thead>', rows)
    return markup('<table style="border:none;margin:6px 0">{}<tbody>{}</tbody></table>', head, body)


def table_text() -> str:
    """Return the table of all sizes as plain text."""
    rows = [f"{size} | {Quorum(size).needed} | {Quorum(size).tolerated}" for size in STATIC_SIZES]
    return "\n".join([tr("members | must agree | may fail"), *rows])


def explorer(members: int = 3, failed: int = 0) -> None:
    """Show the quorum explorer: two sliders and their result; without a kernel, the table of all sizes.

    Args:
        members: The initial size of the etcd cluster, from 1 to 9.
        failed: The initial number of failed members. More than ``members`` counts as all of them.

    Raises:
        UsageError: One of the numbers is out of range, or not an integer.
    """
    if not isinstance(members, int) or members not in SIZES:
        lowest, highest = SIZES[0], SIZES[-1]
        message = tr(
            "A group of {members!r} members can't be shown: choose from {lowest} to {highest}.",
            members=members,
            lowest=lowest,
            highest=highest,
        )
        raise UsageError(message)
    if not isinstance(failed, int) or failed < 0:
        raise UsageError(tr("The number of failed members must be 0 or more, not {failed!r}.", failed=failed))
    canvas = NotebookCanvas()
    start = Quorum(members, min(failed, members))
    import ipywidgets as w

    style = {"style": {"description_width": "9em"}, "layout": w.Layout(width="24em")}
    size_slider = w.IntSlider(start.members, SIZES[0], SIZES[-1], description=tr("members"), **style)
    failed_slider = w.IntSlider(start.failed, 0, members, description=tr("failed members"), **style)
    picture, table = w.HTML(), w.HTML(table_html(start))

    def show(_: object = None) -> None:
        failed_slider.max = size_slider.value
        quorum = Quorum(size_slider.value, min(failed_slider.value, size_slider.value))
        picture.value = picture_html(quorum)
        table.value = table_html(quorum)

    size_slider.observe(show, names="value")
    failed_slider.observe(show, names="value")
    show()
    box = w.VBox([size_slider, failed_slider, picture, table], layout=w.Layout(padding="4px 12px"))
    draw_widget(canvas, box, picture_html(start) + table_html(start), start.sentence() + "\n" + table_text())
