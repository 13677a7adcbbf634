"""Writes ``class.html``: a class at a glance, for the trainer. It needs no other file, no network and no server, and
loads itself again, because ``workshop class status --watch`` may renew it.

Also the login cards: a page to print and cut, with a card for each trainee in the trainee's language.
"""

from __future__ import annotations

import datetime
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labhelpers.common import html_pages
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import Language, decimal, duration, language
from labhelpers.common.state_files import write_text
from labhelpers.course.checks import find_check
from labhelpers.recording.charts.axes import second_ticks
from labhelpers.trainer.batch.statistics import nearest_rank
from labhelpers.trainer.classroom import statistics
from labhelpers.trainer.classroom.inventory import Classroom
from labhelpers.trainer.classroom.login import CLONE, ssh_line
from labhelpers.trainer.classroom.selection import class_command
from labhelpers.trainer.classroom.status import HostStatus
from labhelpers.trainer.classroom.trainee_progress import STUCK_AFTER, standing
from labhelpers.trainer.progress_summary import calibration
from labhelpers.trainer.titles import titles

if TYPE_CHECKING:
    from jinja2 import Environment

LOOK_AGAIN_SECONDS = 10
"""After which a page that nothing renews loads itself again."""
MOST_SURPRISING = 8
"""So many questions are shown at once, those with the fewest right answers; the others are folded."""


def write_page(path: Path, statuses: Sequence[HostStatus], *, every_seconds: float | None = None) -> None:
    """Replace the page in one step. Only its owner may read it: it says how trainees did.

    ``every_seconds``: how often it will be renewed; None: never.
    """
    write_text(path, class_page(statuses, datetime.datetime.now().astimezone(), every_seconds), mode=0o600)


def class_page(statuses: Sequence[HostStatus], now: datetime.datetime, every_seconds: float | None = None) -> str:
    """The page, in the reader's language. ``now``: when the statuses came, in the reader's time zone."""
    standings = [standing(status) for status in statuses]
    texts = titles(language())
    stuck = [(each, found) for each in standings if (found := each.stuck(now))]
    progress = statistics.progress(standings, texts)
    experiments = statistics.experiments(standings)
    questions = statistics.questions(standings, texts)
    answers = [answer for each in standings if each.tally for answer in each.tally.answers]
    most = max(progress, key=lambda chapter: chapter.here, default=None)
    return (
        _environment(language())
        .get_template("class.html.j2")
        .render(
            now=now,
            every_seconds=every_seconds,
            look_again_seconds=LOOK_AGAIN_SECONDS,
            watch=class_command("status --watch"),
            standings=standings,
            stuck=sorted(stuck, key=lambda pair: pair[1].since),
            stuck_after=STUCK_AFTER.seconds // 60,
            problems=[each for each in standings if each.problem or not each.reachable],
            progress=progress,
            titles=texts.chapters,
            most=most if most and most.here else None,
            checks_passed=nearest_rank((each.passed for each in standings if each.tally), 50) if progress else None,
            experiments=experiments,
            open_chapter=_latest([each.chapter for each in experiments], most.chapter if most else ""),
            questions=questions,
            surprising=sorted((each for each in questions if each.share < 1), key=lambda each: each.share),
            most_surprising=MOST_SURPRISING,
            calibration=calibration(answers),
        )
    )


def _latest(chapters: Sequence[str], until: str) -> str:
    """The last of these chapters up to ``until``, where the class is; the first one if all are later."""
    return max((chapter for chapter in chapters if chapter <= until), default=min(chapters, default=""))


@cache
def _environment(of: Language) -> Environment:
    made = html_pages.environment(of, "labhelpers.trainer.classroom")
    made.globals.update(
        check_title=_check_title,
        ssh_line=ssh_line,
        ticks=_ticks,
        clock=_clock,
        how_long=_how_long,
    )
    return made


def _ticks(end: float) -> list[tuple[float, str]]:
    """The places of an axis' ticks, from 0 to 100, and their texts."""
    ticks = second_ticks(0, end, wanted=5)
    digits = max(len(f"{tick:g}".partition(".")[2]) for tick in ticks)
    return [(round(100 * tick / end, 1), decimal(tick, digits)) for tick in ticks]


def _clock(at: datetime.datetime, now: datetime.datetime) -> str:
    """``14:10``; with the date, if it was not today."""
    there = at.astimezone(now.tzinfo)
    return f"{there:%H:%M}" if there.date() == now.date() else html_pages.moment(there.isoformat(), language())


def _how_long(since: datetime.datetime, now: datetime.datetime) -> str:
    """``23 min``, ``1 h 02 min``."""
    seconds = (now - since).total_seconds()
    return duration(seconds) if seconds >= 3600 else f"{seconds / 60:.0f} min"


def _check_title(name: str) -> str:
    """What the check wants; its name, if this version of the course does not have it."""
    try:
        return str(find_check(name).title)
    except UsageError:
        return name


def cards_page(classroom: Classroom) -> str:
    """The page of the cards, eight on a sheet of A4."""
    return _environment(language()).get_template("cards.html.j2").render(seats=classroom.seats, clone=CLONE)
