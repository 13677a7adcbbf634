"""Writes the login cards: a page to print and cut, with a card for each trainee in the trainee's language."""

from __future__ import annotations

from pathlib import Path

from labhelpers.classroom.inventory import Classroom
from labhelpers.classroom.login import CLONE, ssh_line
from labhelpers.course import html_pages
from labhelpers.support.i18n import language
from labhelpers.support.state_files import write_text


def write_cards(path: Path, classroom: Classroom) -> None:
    """Replace the page in one step."""
    write_text(path, cards_page(classroom))


def cards_page(classroom: Classroom) -> str:
    """The page of the cards, eight on a sheet of A4."""
    return (
        html_pages.environment(language(), "labhelpers.classroom")
        .get_template("cards.html.j2")
        .render(
            seats=classroom.seats,
            ssh_line=ssh_line,
            clone=CLONE,
        )
    )
