"""The options with which ``slides`` and ``book`` choose their chapters and runs, and the warnings about those runs."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from labhelpers.cli.options import chapters_argument, postgres_option
from labhelpers.cli.printing import warn
from labhelpers.common.i18n import LANGUAGES, Language, tr
from labhelpers.common.suggested_commands import command_hint, default_lab
from labhelpers.course.authoring.catalogue import PATHS, own_folder
from labhelpers.lab.edition import Edition, lab_edition

if TYPE_CHECKING:
    from labhelpers.course.authoring.errors import SourceError
    from labhelpers.trainer.selection import Material, Translation

path_option = click.option(
    "--path", type=click.Choice(list(PATHS)), help=tr("The chapters of this learning path, and any that you name.")
)
OPTIONS = (
    chapters_argument,
    path_option,
    click.option("--language", type=click.Choice(LANGUAGES), help=tr("Default: both languages.")),
    click.option("--title", metavar="TEXT", help=tr("The title of your class.")),
    click.option("--author", metavar="NAME", default="", help=tr("Your name, for the title page.")),
    click.option(
        "--from",
        "sources",
        type=click.Path(exists=True, file_okay=False, path_type=Path),
        multiple=True,
        metavar="DIR",
        help=tr(
            "A directory with executed notebooks, at any depth; may be given several times. Default: "
            "runs, in your folder."
        ),
    ),
    postgres_option,
)


def selection_options(command: Callable[..., Any]) -> Any:
    """Add the options to a command, whose function receives them as ``selection`` and ``sources``."""

    @wraps(command)
    def with_selection(
        chapters: tuple[str, ...],
        path: str | None,
        language: Language | None,
        title: str | None,
        author: str,
        sources: tuple[Path, ...],
        edition: Edition | None,
        **options: Any,
    ) -> Any:
        from labhelpers.trainer.selection import COURSE_TITLE, Selection

        names = (*PATHS[path], *chapters) if path else chapters
        languages = (language,) if language else LANGUAGES
        selection = Selection(names, languages, title or COURSE_TITLE, author, edition or lab_edition(default_lab()))
        return command(selection=selection, sources=sources or (own_folder() / "runs",), **options)

    decorated: Any = with_selection
    for option in reversed(OPTIONS):
        decorated = option(decorated)
    return decorated


def warn_left_out(errors: Iterable[SourceError]) -> None:
    """Name each error of the faulty chapters."""
    for error in errors:
        warn(tr("A chapter was left out: {error}", error=error))


def warn_of_runs(material: Material, incomplete: Iterable[Translation]) -> None:
    """Say which chapters were left out, and which have no complete run with their present commands and defaults."""
    warn_left_out(material.errors)
    for path in material.unreadable:
        warn(tr("{path} is not a notebook and was skipped.", path=path))
    for run in (run for run in material.translations if run.parameters):
        message = tr(
            "Chapter {number} ({language}) was run with {parameters}, so its figures may differ from its text.",
            number=run.chapter.number,
            language=run.language,
            parameters=run.parameters,
        )
        warn(message)
    outdated = [run for run in material.translations if run.is_outdated]
    for command in _run_commands(outdated):
        warn(
            tr("Some commands have changed since their run, whose own version is shown. Repeat it: {run}", run=command)
        )
    for command in _run_commands(run for run in incomplete if run not in outdated):
        message = tr(
            "Some outputs are missing. Execute their chapters: {run}. After a run with --output DIR, name that "
            "directory: --from DIR",
            run=command,
        )
        warn(message)


def _run_commands(translations: Iterable[Translation]) -> list[str]:
    numbers: dict[Language, list[str]] = {}
    for translation in translations:
        numbers.setdefault(translation.language, []).append(translation.chapter.number)
    return [command_hint(f"run {' '.join(listed)} --language {language}") for language, listed in numbers.items()]
