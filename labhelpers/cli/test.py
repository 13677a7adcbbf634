"""``workshop test``: runs the project's tests through ``tests/run.py``."""

from __future__ import annotations

import os
import sys

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import postgres_option
from labhelpers.common.i18n import LANGUAGES, tr
from labhelpers.lab.edition import EDITION_VARIABLE, Edition


@workshop_command(
    tr("Run the tests."),
    tr(
        "Without a PART: ruff, the quick unit tests, a chapter that needs no lab, and a failover on a real cluster. "
        "Where the machine cannot run a lab, the tests that need one are skipped."
    ),
    tr(
        "A PART is a file, or the name of a folder of tests/: standalone, browser, lab, machine, or a folder in them. "
        "`fast` is the quick tests without a lab, `coverage` measures them, and `slow` is the slower ones and mypy. "
        "`nbval` and `papermill` execute every notebook."
    ),
    tr("A run removes only the labs that it created. The exit status is 0 only if a test passed and none failed."),
    examples={
        "test fast": tr("without a lab"),
        "test release": tr("before a release"),
        "test nbval --language fr": tr("every French notebook"),
        "test tests/lab/api/test_chart.py": tr("one file"),
        "test lifecycle -k snapshot": tr("some tests of a part"),
    },
    context_settings={"ignore_unknown_options": True},
)
@click.argument(
    "arguments",
    nargs=-1,
    type=click.UNPROCESSED,
    metavar="[PART]... [PYTEST'S OPTIONS]...",
    help=tr("The test suites or files to run, then pytest's options."),
)
@click.option(
    "--all",
    "everything",
    is_flag=True,
    help=tr("Also run the long tests. Without a part, run every part, and every notebook in both languages."),
)
@click.option("--require-lab", is_flag=True, help=tr("Fail if this machine cannot run a lab."))
@click.option("--language", type=click.Choice(LANGUAGES), help=tr("The notebooks for nbval and papermill."))
@click.option(
    "--shard",
    metavar="K/N",
    help=tr("Split the notebooks, or the long wrong states, into N shards, and run only the K-th."),
)
@postgres_option
def test(
    arguments: tuple[str, ...],
    everything: bool,
    require_lab: bool,
    language: str | None,
    shard: str | None,
    edition: Edition | None,
) -> None:
    from labhelpers.common.errors import LabError
    from labhelpers.course.authoring.catalogue import clone_root

    root = clone_root()
    if not (root / "tests").is_dir():
        raise LabError(tr("{root} has no tests. They run from the course's clone: ./workshop test", root=root))
    os.environ.pop("WORKSHOP_LAB", None)  # the course's terminal names the trainee's lab, which nbval would then use
    os.environ.pop("WORKSHOP_CHAPTERS", None)  # the tests ask more of a chapter than a trainer's must offer
    if edition:
        os.environ[EDITION_VARIABLE] = edition.option
    sys.path.insert(0, str(root))  # so that no other package named `tests` is found first
    from tests.run import main

    sys.exit(main(arguments, everything, language, shard, require_lab))
