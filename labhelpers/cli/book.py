"""``workshop book``: builds the reading edition, HTML pages of the executed course."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import sources_option
from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import LANGUAGES, tr

if TYPE_CHECKING:
    from labhelpers.common.i18n import Language
    from labhelpers.trainer.book import Book


@click.command(
    help=command_help(
        tr("Make the reading edition: HTML pages in both languages."),
        tr(
            "A browser opens it without a network. For each chapter in each language, it takes the newest "
            "notebook that was executed completely. If there is none, it takes one that was executed in part or "
            "not at all, and the page says so."
        ),
        examples={"run --language en": "", "run --language fr": "", "book": ""},
    )
)
@sources_option
@click.option(
    "--output",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help=tr("Where the book goes: a new or empty directory, or an earlier book. Default: book in the clone."),
)
def book(sources: tuple[Path, ...], output: Path | None) -> None:
    from labhelpers.cli.printing import steps
    from labhelpers.course.authoring.chapter_index import own_folder
    from labhelpers.trainer.book import build_book

    with steps() as report:
        report(tr("Making the pages"), {})
        built_book = build_book(
            sources or (own_folder() / "runs",), output or own_folder() / "book", with_simulator=True
        )
    if not built_book.has_pyodide:
        click.echo(
            tr("The simulator has only the chapters' settings: for others, make the book with a network."), err=True
        )
    for path in built_book.unreadable:
        click.echo(tr("{path} is not a notebook and was skipped.", path=path), err=True)
    for language in LANGUAGES:
        _warn_of_missing_outputs(built_book, language)
    page_count = len(built_book.editions)
    click.echo(
        tr("{pages} chapters. Open {directory}/index.html", pages=page_count, directory=built_book.directory.as_uri())
    )


def _warn_of_missing_outputs(built_book: Book, language: Language) -> None:
    language_name = {"en": tr("English"), "fr": tr("French")}[language]
    editions = [edition for edition in built_book.editions if edition.language == language]
    stopped = ", ".join(edition.chapter.number for edition in editions if edition.state == "stopped")
    unexecuted = " ".join(edition.chapter.number for edition in editions if edition.state == "unexecuted")
    if stopped:
        click.echo(
            tr(
                "In {spoken}, the run of {stopped} did not finish; its page says so.",
                spoken=language_name,
                stopped=stopped,
            ),
            err=True,
        )
    if unexecuted:
        chapters = f"{unexecuted} " if any(edition.executed_at for edition in editions) else ""
        run_hint = command_hint(f"run {chapters}--language {language}")
        click.echo(
            tr(
                "In {spoken}, these chapters have no outputs: {without}. Execute them: {run}",
                spoken=language_name,
                without=unexecuted,
                run=run_hint,
            ),
            err=True,
        )
