"""The results as one file: every run's outage, and one typical run of each fault. A browser needs no network for it."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labhelpers.course.html_pages import environment
from labhelpers.rehearsal import words
from labhelpers.rehearsal.corrections import Understood
from labhelpers.rehearsal.description import Description
from labhelpers.rehearsal.effects import Result, surprises
from labhelpers.rehearsal.faults import Trouble
from labhelpers.rehearsal.recording import recording_of
from labhelpers.simulation import Story
from labhelpers.support.errors import UsageProblem
from labhelpers.support.i18n import language, tr

BEGIN = "<!doctype html>"
STRIP_WIDTH = 180
"""Of the outages' axis, in pixels."""
HEIGHT = 400


def require_place(path: Path) -> None:
    """Before anything is simulated. Raises :class:`UsageProblem` where there is something other than a page."""
    if not path.parent.is_dir():
        raise UsageProblem(tr("There is no directory {directory}.", directory=path.parent))
    if path.exists():
        with path.open("rb") as file:
            if file.read(len(BEGIN)).lower() != BEGIN.encode():
                raise UsageProblem(tr("{path} is not a page, and stays as it is. Take another name.", path=path))


def write_page(path: Path, described: Description, known: Understood, results: Sequence[Result]) -> None:
    longest = max((one.outage_seconds or 0.0 for result in results for one in result.outcomes), default=0.0)
    template = environment(language(), "labhelpers.rehearsal").get_template("rehearsal.html.j2")
    page = template.render(
        described=described, known=known, results=results, words=words, strip_width=STRIP_WIDTH,
        surprises=list(surprises(results, known.synchronous)), scale=STRIP_WIDTH / max(longest, 1.0), longest=longest,
        pictures={result.trouble.name: _picture(described, result.trouble, result.typical)
                  for result in results if result.typical},
    )  # fmt: skip
    path.write_text(page, encoding="utf-8")


def _picture(described: Description, trouble: Trouble, story: Story) -> str:
    """The typical run, as SVG."""
    from labhelpers.charts.bands import Window, trace_arrays
    from labhelpers.charts.digest import digest_of
    from labhelpers.charts.incident import assembled, moving_layout, title_layout
    from labhelpers.charts.palette import BOTH
    from labhelpers.charts.svg import picture

    digest = digest_of(recording_of(described, trouble, story))
    window = Window(0.0, digest.end - (digest.begin or 0.0))
    own: dict[str, Any] = {
        "margin.t": 44,
        "yaxis3.tickvals": [],
        "yaxis3.ticktext": [],
        "xaxis.title.text": tr("seconds"),
    }
    moving = {**moving_layout(digest, window, BOTH), **title_layout(""), **own}
    figure = assembled(digest.members, BOTH, HEIGHT, trace_arrays(digest, window, BOTH), moving)
    return picture(figure, trouble.name)
