"""``workshop book``: builds the reading edition, HTML pages of the executed course, and a handout to print."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.printing import page_address, steps
from labhelpers.cli.selection import selection_options, warn_of_runs
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.catalogue import own_folder

if TYPE_CHECKING:
    from labhelpers.trainer.selection import Selection, Translation


@workshop_command(
    tr("Build the reading edition, and a handout to print."),
    tr(
        "A browser opens both without a network. The outputs come from the newest complete run of each chapter, "
        "preferably one with default parameters. Without one, the chapter's page says so."
    ),
    examples={
        "book": "",
        "book --path one-day --language en": "",
        "book --title Acme --author 'Ada Byron'": "",
    },
)
@selection_options
@click.option(
    "--output",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help=tr("Where the book goes: a new or empty directory, or an earlier book. Default: book, in your folder."),
)
def book(selection: Selection, sources: tuple[Path, ...], output: Path | None) -> None:
    from labhelpers.trainer.book.build import HANDOUT, build_book

    with steps() as report:

        def report_page(translation: Translation, position: int, total: int) -> None:
            report(tr("Building the pages ({language})", language=translation.language), {})

        report(tr("Reading the runs"), {})
        directory = output or own_folder() / "book"
        built_book = build_book(selection, sources, directory, on_page=report_page)
    material, directory = built_book.material, built_book.directory
    warn_of_runs(material, (run for run in material.translations if run.state != "executed"))
    click.echo(tr("The book: {address}", address=page_address(directory / "index.html")))
    for language in selection.languages:
        click.echo(tr("The handout, to print: {address}", address=page_address(directory / language / HANDOUT)))
