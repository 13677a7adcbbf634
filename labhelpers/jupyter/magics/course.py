"""The magics ``%chapter``, ``%check``, ``%hint`` and ``%goto``: start a chapter, check its steps, get hints, change the
lab's state."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any

from IPython.core import magic_arguments
from IPython.core.magic import line_magic, magics_class, no_var_expand

from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import tr
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.waiting import wait_until
from labhelpers.course.authoring.chapter_index import chapter_numbers
from labhelpers.course.authoring.errors import UnknownChapterError
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.chapters.preconditions import ALREADY_DONE
from labhelpers.course.checks import (
    Check,
    CheckFailedError,
    CheckResult,
    check_in_order,
    check_patiently,
    checks_of,
    find_check,
    nothing_to_check,
)
from labhelpers.course.checks.registry import start_results
from labhelpers.course.execution import start_states
from labhelpers.course.toolkit.probes import NODE_AWAY
from labhelpers.incidents import auto_undo
from labhelpers.jupyter.magics import checkview
from labhelpers.jupyter.magics.arguments import parse
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import WrongStateError
from labhelpers.jupyter.widgets.output import GOOD, MUTED, WARN, NotebookCanvas, card, escape
from labhelpers.lab import progress_log
from labhelpers.lifecycle.snapshots.interrupted import unfinished_text

SETTLE_SECONDS = 20.0
"""How long a cluster that was just started may take to become healthy before ``%chapter`` reports it."""
LASTING = ("paused", "member-name", "rest-protected", "etcd-full", "etcd-auth", "etcd-corrupt", "postgres-hangs")
"""Findings that waiting does not repair and that need no ``%goto``: they are reported at once, with the command."""


def start_state(lab: Any, chapter: str) -> list[CheckResult]:
    """The checks of the state that the chapter starts from. A cluster that is still starting gets some time.

    A lab that is clearly in another state (a node is down, the chapter is already done) is reported at once.
    """
    results: list[CheckResult] = []

    def is_settled() -> bool:
        nonlocal results
        results = start_results(lab, chapter)
        if not results or results[-1].passed or results[-1].check.name != "start.healthy":
            return True
        return any(each.key in LASTING for each in results[-1].findings)

    with suppress_and_log(WaitTimeoutError):
        wait_until(is_settled, what=chapter, timeout=SETTLE_SECONDS, every=1.0)
    return results


def wrong_state(chapter: str, results: Sequence[CheckResult]) -> WrongStateError | None:
    """The error that says what the chapter lacks and how to get there; None if nothing is missing."""
    findings = [finding for result in results for finding in result.findings]
    if not findings:
        return None
    first = findings[0]
    if first.key == ALREADY_DONE:
        return WrongStateError(
            tr(
                "This chapter's work is already done: {found}. To do it again: %goto {chapter}. To continue, run "
                "the cell where you stopped.",
                found=first.found,
                chapter=chapter,
            )
        )
    if first.key in LASTING:
        typed = first.command.partition("\n")[2]
        return WrongStateError(
            tr("Chapter {chapter} can't start: {found}. Type this on {node}, then run this cell again: {typed}",
               chapter=chapter, found=first.found, node=first.node, typed=typed)
        )  # fmt: skip
    if first.key in NODE_AWAY and first.command:
        return WrongStateError(
            tr(
                "Chapter {chapter} needs all its nodes. {node}: {found}. Bring it back, then run this cell again: "
                "{command}",
                chapter=chapter,
                node=first.node,
                found=first.found,
                command=first.command,
            )
        )
    return WrongStateError(
        tr(
            "The lab is not in the state that chapter {chapter} starts from. {node}: {found}. To get there: %goto "
            "{chapter}, or do the chapters before it.",
            chapter=chapter,
            node=first.node,
            found=first.found,
        )
    )


@magics_class
class CourseMagics(WorkshopMagics):
    """The magics that lead through the course."""

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument("number", metavar="NN", help="the chapter's number, such as 05")
    @line_magic
    def chapter(self, line: str) -> None:
        """Open the lab for a chapter (it is then the variable lab) and say whether it can start from here.

        Where it can't, the cell fails after the lab is open, so that "run all" stops before it does harm while a
        trainee who resumes in the middle can continue with the next cell.
        """
        named = parse(self.chapter, line).number
        number = f"{named:0>2}" if named else named
        known = chapter_numbers()
        if known and number not in known:
            raise UnknownChapterError(number, known)
        lab = self.session.lab()
        self.session.chapter = number
        if progress_log.is_kept():
            progress_log.begin(number)
        self.names["lab"] = lab
        auto_undo.ensure(lab, os.getpid())
        cut_off = unfinished_text(lab.name)
        if cut_off:
            print(cut_off)
        require_no_challenge(lab)
        results = start_state(lab, number)
        error = wrong_state(number, results)
        nodes_are = list(lab.containers.states().values())
        running = nodes_are.count("running")
        name = tr("Chapter {number}", number=number)
        nodes = tr(
            "lab {lab}, {running} of {total} nodes running", lab=lab.topology.lab, running=running, total=len(nodes_are)
        )
        start = start_text(number, results, wrong=error is not None)
        colour = WARN if error or running < len(nodes_are) else GOOD
        body = f'<b>{escape(name)}</b> <span style="{MUTED}">· {escape(nodes)}</span> · {escape(start)}'
        plain = f"{name} · {nodes} · {start}"
        if known and error is None and (other := start_states.other_start(lab, number)):
            body, plain = f"{body}<br>{escape(other)}", f"{plain}\n{other}"
        NotebookCanvas().draw(card(body, colour), plain)
        if error:
            raise error

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a check such as 03.cluster, or a chapter; without it all checks of the open chapter",
    )
    @line_magic
    def check(self, line: str) -> None:
        """Look at the nodes: is the step done? If not, what is wrong, where, and a first hint."""
        wanted = self._checks(parse(self.check, line).name)
        if not wanted:
            return
        lab = self.session.lab()
        require_no_challenge(lab)
        results: list[CheckResult] = []
        html, plain = "", []
        canvas = NotebookCanvas()
        for result in check_in_order(lab, [each.name for each in wanted], self.session.answers):
            first_failure = not result.passed and all(before.passed for before in results)
            results.append(result)
            self.write_down(result.to_ledger())
            done, total = self._progress(result)
            if result.passed:
                html += checkview.passed_html(result, done, total)
            elif first_failure:
                html += checkview.failed_html(result, done, total, hints=1)
            else:  # most often a consequence: repair the first, then check again
                html += checkview.not_yet_html(result)
            plain.append(
                checkview.result_text(result, 1, done=done, total=total, brief=not (result.passed or first_failure))
            )
            report = [checkview.report_of(each) for each in results]
            canvas.draw_bundle({"text/html": html, "text/plain": "\n".join(plain)}, report=report)
        if any(not result.passed for result in results):
            raise CheckFailedError(results)

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="the check that failed; without it, the present task's, or the first of the open chapter that fails",
    )
    @line_magic
    def hint(self, line: str) -> None:
        """The next hint for a check that fails: first where to look, then what to do, then the command."""
        wanted = self._checks(parse(self.hint, line).name or self.session.task)
        if not wanted:
            return
        lab = self.session.lab()
        require_no_challenge(lab)
        results = (check_patiently(lab, each.name, self.session.answers) for each in wanted)
        failing = next((result for result in results if not result.passed), None)
        if failing is None:
            said = tr("No hint is needed: the check passes.")
            NotebookCanvas().draw(card(f'<span style="color:{GOOD}">✓</span> {escape(said)}', GOOD), said)
            return
        name = failing.check.name
        level = min(self.session.hints_given.get(name, 0 if name == self.session.task else 1) + 1, 3)
        self.session.hints_given[name] = level
        self.write_down(progress_log.HintEntry(name, level, chapter=failing.check.own_chapter))
        html = checkview.hints_html(failing.findings, level)
        NotebookCanvas().draw(html, checkview.result_text(failing, level))

    @no_var_expand
    @magic_arguments.magic_arguments()
    @magic_arguments.argument("target", metavar="CHAPTER|SAVE", help="a chapter's number, or the name of a save")
    @line_magic
    def goto(self, line: str) -> None:
        """Put the lab in the state that a chapter starts from, or back to a save. The present state is kept first."""
        target = parse(self.goto, line).target
        canvas = NotebookCanvas()

        def progress(step: str, nodes: Mapping[str, str]) -> None:
            canvas.draw(card(escape(step)), step)

        lab = self.session.lab()
        text = str(start_states.goto(lab, target, progress=progress))
        lab.nodes.close()  # the connections are to nodes that no longer exist
        canvas.draw(card(f'<span style="color:{GOOD}">✓</span> {escape(text)}', GOOD), f"✓ {text}")
        self.session.passed.clear()

    def _checks(self, name: str | None) -> list[Check]:
        """The checks meant by a check's name, a chapter's number, or nothing (the open chapter's).

        Empty if the chapter has none, which is then reported. Raises :class:`UsageError` and :class:`LabError`.
        """
        if name and "." in name:
            return [find_check(name)]
        chapter = f"{name:0>2}" if name else self.session.chapter
        if chapter is None:
            raise LabError(
                tr("No chapter is open in this notebook. Run its first cell, %chapter, then this one again.")
            )
        found = checks_of(chapter)
        if not found and chapter not in chapter_numbers():
            return [find_check(f"{chapter}.")]
        if not found:
            said = nothing_to_check(chapter)
            NotebookCanvas().draw(card(escape(said)), said)
        return found

    def _progress(self, result: CheckResult) -> tuple[int, int]:
        """How many of the chapter's steps have passed in this notebook so far, and how many there are."""
        passed = self.session.passed.setdefault(result.check.chapter, set())
        (passed.add if result.passed else passed.discard)(result.check.name)
        return len(passed), len(checks_of(result.check.chapter))


def start_text(chapter: str, results: Sequence[CheckResult], *, wrong: bool) -> str:
    """The state that the chapter starts from, in a few words."""
    if not load_chapter(chapter).requires:
        return tr("starts from any state")
    titles = ", ".join(str(result.check.title) for result in results[1:] or results)
    if wrong:
        return tr("not the state it starts from")
    return tr("starts from: {titles} ✓", titles=titles)
