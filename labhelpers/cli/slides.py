"""``workshop slides``: builds the slide decks for a class."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.help_format import command_help
from labhelpers.cli.options import chapters_argument, sources_option
from labhelpers.common.command_hints import command_hint
from labhelpers.common.i18n import LANGUAGES, tr

if TYPE_CHECKING:
    from labhelpers.trainer.slides import Decks


@click.command(
    help=command_help(
        tr("Make the slides of a class, one page a chapter and language."),
        tr(
            "A browser opens them without a network. S opens the speaker's notes, and ?print-pdf after the page's "
            "address makes it ready to print. The charts come from the newest executed notebooks."
        ),
        examples={"slides": "", "slides 06 07": tr("two chapters"), "slides --from runs/2026-01-31_09-00-00": ""},
    )
)
@chapters_argument
@sources_option
@click.option(
    "--output",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help=tr("Where the slides go. Default: slides in the clone."),
)
def slides(chapters: tuple[str, ...], sources: tuple[Path, ...], output: Path | None) -> None:
    from labhelpers.course.authoring.chapter_index import own_folder
    from labhelpers.trainer.slides import make_decks

    decks = make_decks(chapters, sources or (own_folder() / "runs",), output or own_folder() / "slides")
    if decks.left_out:
        numbers = " ".join(decks.left_out)
        click.echo(tr("These chapters have no slides and are left out: {listed}.", listed=numbers), err=True)
    _warn_of_missing_charts(decks)
    click.echo(tr("{count} decks in {directory}", count=len(decks.editions), directory=decks.directory.as_uri()))


def _warn_of_missing_charts(decks: Decks) -> None:
    for language in LANGUAGES:
        numbers = " ".join(deck.chapter.number for deck in decks.without_outputs if deck.language == language)
        if numbers:
            run_hint = command_hint(f"run {numbers} --language {language}")
            click.echo(tr("Some charts are missing. Execute their chapters: {run}", run=run_hint), err=True)
