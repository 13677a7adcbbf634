"""Renders ``class.html``, the trainer's overview of a class, the trainees' cards, and the page that a link opens.

The overview needs no other file, no network and no server. It reloads itself, because ``workshop class status
--watch`` may rewrite it. The cards are a page to print and cut, with a card for each trainee in the trainee's
language.
"""

from __future__ import annotations

import datetime
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import segno

from labhelpers.common import html_templates
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import Language, decimal, duration, language
from labhelpers.common.state_files import write_text
from labhelpers.course.checks import find_check
from labhelpers.recording.charts.axes import second_ticks
from labhelpers.trainer.batch.statistics import nearest_rank
from labhelpers.trainer.classroom import statistics
from labhelpers.trainer.classroom.inventory import Classroom
from labhelpers.trainer.classroom.links import ClassLinks, Link
from labhelpers.trainer.classroom.progress import STUCK_AFTER, progress_of
from labhelpers.trainer.classroom.ssh_command import CLONE, ssh_line
from labhelpers.trainer.classroom.status import HostStatus
from labhelpers.trainer.classroom.suggestions import class_command
from labhelpers.trainer.progress import calibration
from labhelpers.trainer.titles import titles

if TYPE_CHECKING:
    from jinja2 import Environment

RELOAD_SECONDS = 10
"""Seconds after which a page that is not being rewritten regularly reloads itself."""
MOST_SURPRISING = 8
"""The number of questions shown at once, those with the fewest right answers first. The others are folded."""


def write_page(path: Path, statuses: Sequence[HostStatus], *, every_seconds: float | None = None) -> None:
    """Replace the overview atomically. Only its owner may read it, because it has the trainees' results.

    Args:
        every_seconds: The interval at which the page will be rewritten; None if it will not be.
    """
    write_text(path, class_page(statuses, datetime.datetime.now().astimezone(), every_seconds), mode=0o600)


def class_page(statuses: Sequence[HostStatus], now: datetime.datetime, every_seconds: float | None = None) -> str:
    """Render the overview in the current language.

    Args:
        now: The time of the statuses, in the reader's time zone.
        every_seconds: The interval at which the page will be rewritten; None if it will not be.
    """
    trainees = [progress_of(status) for status in statuses]
    texts = titles(language())
    stuck = [(trainee, check) for trainee in trainees if (check := trainee.stuck(now))]
    progress = statistics.progress(trainees, texts)
    experiments = statistics.experiments(trainees)
    questions = statistics.questions(trainees, texts)
    answers = [answer for trainee in trainees if trainee.tally for answer in trainee.tally.answers]
    busiest = max(progress, key=lambda chapter: chapter.here, default=None)
    passed_counts = [trainee.passed for trainee in trainees if trainee.tally]
    template = _environment(language()).get_template("class.html.j2")
    return template.render(
        now=now,
        every_seconds=every_seconds,
        look_again_seconds=RELOAD_SECONDS,
        watch=class_command("status --watch"),
        trainees=trainees,
        stuck=sorted(stuck, key=lambda pair: pair[1].since),
        stuck_after=STUCK_AFTER.seconds // 60,
        problems=[trainee for trainee in trainees if trainee.problem or not trainee.reachable],
        progress=progress,
        titles=texts.chapters,
        most=busiest if busiest and busiest.here else None,
        checks_passed=nearest_rank(passed_counts, 50) if progress else None,
        experiments=experiments,
        open_chapter=_latest([experiment.chapter for experiment in experiments], busiest.chapter if busiest else ""),
        questions=questions,
        surprising=sorted((item for item in questions if item.share < 1), key=lambda item: item.share),
        most_surprising=MOST_SURPRISING,
        calibration=calibration(answers),
    )


def _latest(chapters: Sequence[str], until: str) -> str:
    """Return the last of the chapters up to ``until``, where the class is, or the first one if all are later."""
    return max((chapter for chapter in chapters if chapter <= until), default=min(chapters, default=""))


@cache
def _environment(page_language: Language) -> Environment:
    helpers = {
        "check_title": _check_title,
        "ssh_line": ssh_line,
        "ticks": _ticks,
        "clock": _clock,
        "how_long": _elapsed,
    }
    return html_templates.environment(page_language, "labhelpers.trainer.classroom", **helpers)


def _ticks(end: float) -> list[tuple[float, str]]:
    """Return the position of each tick of an axis, from 0 to 100, and its label."""
    ticks = second_ticks(0, end, count=5)
    digits = max(len(f"{tick:g}".partition(".")[2]) for tick in ticks)
    return [(round(100 * tick / end, 1), decimal(tick, digits)) for tick in ticks]


def _clock(at: datetime.datetime, now: datetime.datetime) -> str:
    """Format a time as ``14:10``, with the date if it is not today."""
    local = at.astimezone(now.tzinfo)
    return f"{local:%H:%M}" if local.date() == now.date() else html_templates.moment(local.isoformat(), language())


def _elapsed(since: datetime.datetime, now: datetime.datetime) -> str:
    """Format the time between two moments as ``23 min`` or ``1 h 02 min``."""
    seconds = (now - since).total_seconds()
    return duration(seconds) if seconds >= 3600 else f"{seconds / 60:.0f} min"


def _check_title(name: str) -> str:
    """Return a check's title, or its name if this version of the course does not have it."""
    try:
        return str(find_check(name).title)
    except UsageError:
        return name


def cards_page(classroom: Classroom) -> str:
    """Render the login cards, eight on a sheet of A4."""
    return _environment(language()).get_template("cards.html.j2").render(hosts=classroom.hosts, clone=CLONE)


def link_cards_page(classroom: Classroom, links: ClassLinks) -> str:
    """Render the cards with a link and its QR code, eight on a sheet of A4.

    Returns:
        The page's HTML, which contains the tokens.
    """
    hosts = [host for host in classroom.hosts if host.name in links.by_machine]
    template = _environment(language()).get_template("link_cards.html.j2")
    return template.render(hosts=hosts, links=links, qr_code=_qr_code, expiry=_expiry)


def _qr_code(url: str) -> str:
    """Return a QR code as a data URI. It has its own white margin, so that it can also be scanned from a dark page."""
    return segno.make_qr(url, error="m").svg_data_uri(light="#fff", omitsize=True)


def _expiry(link: Link, card_language: Language) -> str:
    return html_templates.moment(link.expiry.isoformat(), card_language)


def entry_page(page_language: Language) -> str:
    """Render the page with which the gateway answers a link. It logs in to JupyterLab, or says why it cannot.

    Returns:
        The page's HTML, which is the same for all links.
    """
    return _environment(page_language).get_template("entry.html.j2").render()
