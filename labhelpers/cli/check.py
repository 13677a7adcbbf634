"""``workshop check``: runs the checks of the chapters from a terminal."""

from __future__ import annotations

import sys
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

import click

from labhelpers.cli.decorators import workshop_command
from labhelpers.cli.options import json_option, lab_option, warn_if_unfinished
from labhelpers.common import schemas
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import command_hint

if TYPE_CHECKING:
    from labhelpers.course.checks import CheckResult
    from labhelpers.lab.lab import Lab

HINT, SOLUTION = 2, 3
"""Hint levels for a failed check: 1 says where to look, ``HINT`` adds what to do, ``SOLUTION`` adds the command."""


def complete_chapters(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Complete the number of a chapter in a shell."""
    from labhelpers.course.checks import chapters

    return [number for number in chapters() if number.startswith(incomplete)]


@workshop_command(
    tr("Check the steps of a chapter."),
    tr(
        "Without a number, it checks the chapters in order, up to the first step that is not done. The exit status is "
        "1 if a check fails."
    ),
    examples={
        "check 03": "",
        "check 03 --hint": tr("with the next hint"),
        "check 03 --solution": tr("with the command to type"),
    },
)
@lab_option
@json_option
@click.option("--hint", is_flag=True, help=tr("Show the next hint too."))
@click.option("--solution", is_flag=True, help=tr("Show all hints, and the command that repairs it."))
@click.argument("chapter", required=False, shell_complete=complete_chapters, help=tr("A chapter's number, such as 03."))
def check(lab: str, hint: bool, solution: bool, chapter: str | None, as_json: bool) -> int:
    from labhelpers.course.authoring.catalogue import chapter_numbers
    from labhelpers.course.authoring.errors import UnknownChapterError
    from labhelpers.course.challenges.state import require_no_challenge
    from labhelpers.course.changes import describe_changes
    from labhelpers.course.chapters.loader import load_chapter
    from labhelpers.course.checks import chapters, nothing_to_check
    from labhelpers.lab import progress
    from labhelpers.lab.lab import open_lab

    with_checks, selected = chapters(), f"{chapter:0>2}" if chapter is not None else None
    if selected and selected not in with_checks:
        numbers = chapter_numbers()
        if selected not in numbers:
            raise UnknownChapterError(str(chapter), numbers)
        load_chapter(selected)  # a faulty declaration is reported, and not taken for an empty one
        if as_json:
            schemas.print_document(schemas.CheckJson(lab=lab, chapters=[{"chapter": selected, "checks": []}]))
        else:
            click.echo(nothing_to_check(selected))
        return 0
    level = SOLUTION if solution else HINT if hint else 1
    opened_lab = open_lab(lab)
    if sys.stdout.isatty() and not as_json:  # otherwise a program reads the output
        progress.begin()
    warn_if_unfinished(lab)
    require_no_challenge(opened_lab)
    chapter_documents: list[schemas.CheckedChapterJson] = []
    all_passed = True
    with closing(opened_lab):
        for number in [selected] if selected else with_checks:
            results = _run_checks(opened_lab, number, level)
            all_passed = all(result.passed for result in results)
            if as_json:
                checks = [_document(result, level) for result in results]
                chapter_documents.append({"chapter": number, "checks": checks})
            else:
                _print(number, results, level, only_failed=not selected, lab=lab)
            if not all_passed:
                break
        if not all_passed and not as_json:
            for line in describe_changes(opened_lab, run_checks=False):
                click.echo(line)

    if as_json:
        schemas.print_document(schemas.CheckJson(lab=lab, chapters=chapter_documents))
    return 0 if all_passed else 1


def _run_checks(lab: Lab, chapter: str, level: int) -> list[CheckResult]:
    """Run the chapter's checks, and record them and the hints given for them."""
    from labhelpers.course.checks import check_in_order, checks_of
    from labhelpers.lab import progress

    results = list(check_in_order(lab, [chapter_check.name for chapter_check in checks_of(chapter)]))
    for result in results:
        progress.write(lab.paths, result.to_progress_entry())
    failed = [result.check.name for result in results if not result.passed]
    if failed and level > 1:
        progress.write(lab.paths, progress.HintEntry(failed[0], level, chapter=chapter))
    return results


def _print(chapter: str, results: list[CheckResult], level: int, *, only_failed: bool, lab: str) -> None:
    from labhelpers.course.checks import cannot_tell, leaves_no_trace
    from labhelpers.course.toolkit.check_helpers import NODE_AWAY
    from labhelpers.jupyter.magics.check_results import result_text
    from labhelpers.jupyter.widgets.display import plain_bar

    passed_count = sum(result.passed for result in results)
    heading = tr("Chapter {number}", number=chapter)
    click.echo(f"{heading}  {plain_bar(passed_count, len(results))} {passed_count}/{len(results)}")
    # A node that does not run fails most checks. It is reported once, below the first of them.
    away = [finding for result in results for finding in result.findings if finding.key in NODE_AWAY]
    for result in results:
        findings = [finding for finding in result.findings if finding.key not in NODE_AWAY]
        if len(findings) < len(result.findings):
            findings = away + findings
            away = []
        if not (only_failed and result.passed):
            shown = replace(result, findings=tuple(findings)) if findings else result
            click.echo("  " + result_text(shown, level, brief=not findings).replace("\n", "\n  "))
    if passed_count == len(results):
        if leaves_no_trace(chapter):
            click.echo(f"  {cannot_tell(chapter)}")
    elif level < SOLUTION:
        next_hint = command_hint(f"check {'--solution' if level == HINT else '--hint'} {chapter}", lab)
        click.echo(tr("More help: {more}", more=next_hint))


def _document(result: CheckResult, level: int) -> schemas.CheckedStepJson:
    findings: list[schemas.FindingJson] = [
        {
            "key": finding.key,
            "node": finding.node,
            "found": finding.observed,
            "expected": finding.expected,
            "hints": [hint for hint in (finding.hint, finding.remedy)[:level] if hint],
            "command": finding.command if level == SOLUTION else None,
        }
        for finding in result.findings
    ]
    return {"name": result.check.name, "title": str(result.check.title), "passed": result.passed, "findings": findings}
