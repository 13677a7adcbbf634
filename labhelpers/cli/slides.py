"""``workshop slides``: builds the slide decks for a class."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import DIRECTORY
from labhelpers.cli.printing import page_address, warn
from labhelpers.cli.selection import selection_options, warn_of_runs
from labhelpers.common.i18n import tr
from labhelpers.course.authoring.catalogue import own_folder

if TYPE_CHECKING:
    from labhelpers.trainer.selection import Selection


@workshop_command(
    tr("Make the slides of a class, with an agenda."),
    tr(
        "A browser opens them without a network. S opens the speaker's notes, and ?print-pdf after the page's "
        "address makes it ready to print. Outputs, charts and answers come from the newest complete run of each "
        "chapter, preferably one with default parameters."
    ),
    examples={
        "slides --path one-day --language en": "",
        "slides 06 07": tr("two chapters"),
        "slides --title Acme --author 'Ada Byron'": "",
    },
)
@selection_options
@click.option(
    "--output", type=DIRECTORY, metavar="DIR", help=tr("Where the slides go. Default: slides, in your folder.")
)
def slides(selection: Selection, sources: tuple[Path, ...], output: Path | None) -> None:
    from labhelpers.trainer.slides.build import AGENDA, make_decks

    decks = make_decks(selection, sources, output or own_folder() / "slides")
    if decks.left_out:
        warn(tr("These chapters have no slides and are left out: {listed}.", listed=" ".join(decks.left_out)))
    for error in decks.empty_slides:
        warn(tr("A slide is empty: {error}", error=error))
    warn_of_runs(decks.material, decks.without_outputs)
    for language in selection.languages:
        click.echo(tr("The slides: {address}", address=page_address(decks.directory / language / AGENDA)))
