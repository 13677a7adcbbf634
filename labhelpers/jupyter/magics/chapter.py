"""The magics ``%chapter``, ``%check``, ``%hint`` and ``%goto``, which lead through a chapter.

They start a chapter, check its steps, give hints, and change the lab's state.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any, NoReturn

from IPython.core.magic import line_magic, magics_class
from IPython.core.magic_arguments import argument
from markupsafe import Markup

from labhelpers.common.batch import in_batch
from labhelpers.common.errors import LabError, WaitTimeoutError
from labhelpers.common.i18n import language, tr
from labhelpers.common.locks import await_release, is_locked
from labhelpers.common.logs import suppress_and_log
from labhelpers.common.paths import LabPaths
from labhelpers.common.suggested_commands import command_hint, default_lab
from labhelpers.common.waiting import wait_until
from labhelpers.course import checks as course_checks
from labhelpers.course.authoring.build_cells import FIRST_THAT_CHANGES
from labhelpers.course.authoring.catalogue import chapter_numbers
from labhelpers.course.authoring.errors import UnknownChapterError
from labhelpers.course.challenges.state import current as current_challenge
from labhelpers.course.challenges.state import require_no_challenge
from labhelpers.course.changes import describe_changes
from labhelpers.course.chapters.loader import load_chapter
from labhelpers.course.chapters.start_states import ALREADY_DONE, no_patroni
from labhelpers.course.checks import Check, CheckFailedError, CheckResult, checks_of, find_check, start_results
from labhelpers.course.execution import start_states
from labhelpers.course.toolkit.check_helpers import NODE_AWAY
from labhelpers.incidents import auto_undo
from labhelpers.jupyter.flow import current_step
from labhelpers.jupyter.magics import check_results
from labhelpers.jupyter.magics.arguments import parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.magics.errors import WrongStateError
from labhelpers.jupyter.widgets.display import GOOD, WARN, NotebookCanvas, card, markup
from labhelpers.lab import progress
from labhelpers.lab.exam import refuse_in_exam
from labhelpers.lab.lab import Lab
from labhelpers.lifecycle.snapshots.results import unfinished_text
from labhelpers.recording.lock import other_recording

SETTLE_SECONDS = 20.0
"""Seconds that a cluster which was just started gets to become healthy before ``%chapter`` reports it."""
PREPARATION_SECONDS = 1200.0
"""Seconds that ``%chapter`` waits while JupyterLab prepares the lab."""
ETCD_FINDINGS = ("etcd-full", "etcd-auth", "etcd-corrupt")
PERSISTENT_FINDINGS = ("paused", "member-name", "rest-protected", "postgres-hangs", *ETCD_FINDINGS)
"""Findings that waiting does not repair and that need no ``%goto``: they are reported at once, with the command."""


def start_state(lab: Any, chapter: str) -> list[CheckResult]:
    """Check the state that a chapter starts from.

    A cluster that is still starting gets some time. A lab that is clearly in another state (a node is down, the chapter
    is already done, Patroni is not installed) is reported at once.

    Args:
        chapter: The chapter's number, such as ``05``.

    Returns:
        The results of the last attempt.
    """
    results: list[CheckResult] = []

    def is_settled() -> bool:
        nonlocal results
        results = start_results(lab, chapter)
        if not results or results[-1].passed or results[-1].check.name != "start.healthy":
            return True
        keys = {finding.key for finding in results[-1].findings}
        return not keys.isdisjoint((ALREADY_DONE, *PERSISTENT_FINDINGS)) or no_patroni.run(lab).passed

    with suppress_and_log(WaitTimeoutError):
        wait_until(is_settled, goal=chapter, timeout=SETTLE_SECONDS, every=1.0)
    return results


def wrong_state(
    chapter: str, results: Sequence[CheckResult], *, experiment: str | None = None
) -> WrongStateError | None:
    """Return the error that says what a chapter's start state lacks, and how to get there.

    Args:
        results: The results of ``start_state``.
        experiment: The name of the recording that another process is making of the lab, such as ``07-freeze``.

    Returns:
        The error for the first finding, or None if there is no finding.
    """
    first = next((finding for result in results for finding in result.findings), None)
    if first is None:
        return None
    node = first.node
    problem = first.observed
    goto = command_hint(f"goto {chapter}")
    if first.key == ALREADY_DONE:
        message = tr(
            "The lab has changes that chapter {chapter} does not start with: {found}. If you have begun this chapter, "
            "continue where you stopped. Otherwise prepare the lab ({goto} in a terminal).",
            found=problem,
            chapter=chapter,
            goto=goto,
        )
    elif experiment and results[-1].check.name in ("start.nodes", "start.healthy"):
        message = tr(
            "The experiment {name!r} is running on this lab, in another notebook or terminal. Finish it first, or "
            "prepare the lab ({goto} in a terminal), which ends the experiment.",
            name=experiment,
            goto=goto,
        )
    elif first.key in PERSISTENT_FINDINGS:
        message = tr(
            "Chapter {chapter} can't start: {found}. Type this on {node}, then try again: {typed}",
            chapter=chapter,
            found=problem,
            node=node,
            typed=first.command.partition("\n")[2],
        )
    elif first.key in NODE_AWAY and first.command:
        message = tr(
            "Chapter {chapter} needs all its nodes. {node}: {found}. Bring it back, then try again: {command}",
            chapter=chapter,
            node=node,
            found=problem,
            command=first.command,
        )
    else:
        message = tr(
            "The lab is not in the state that chapter {chapter} starts from: it needs {prerequisite}. Prepare the lab "
            "({goto} in a terminal), or do the chapters before it.",
            goto=goto,
            chapter=chapter,
            prerequisite=results[-1].check.title,
        )
        if in_batch():  # no button prepares the lab there, and the report is all that is left of the cause
            message += f" ({first.summary})"
    return WrongStateError(message)


def start_warning(results: Sequence[CheckResult], *, experiment: str | None) -> str | None:
    """Return what may get in the way of a chapter that goes on nevertheless, or None.

    Args:
        results: The results of the start checks. In a resumed chapter, the trainee's own work may make one fail.
        experiment: The name of the recording that another process is making of the lab, such as ``07-freeze``.
    """
    if experiment:
        return tr(
            "The experiment {name!r} is running on this lab, in another notebook or terminal. Finish it before you "
            "begin one here.",
            name=experiment,
        )
    first = next((finding for result in results for finding in result.findings), None)
    if first is None or first.key == ALREADY_DONE:
        return None
    return tr(
        "A prerequisite is not met: {prerequisite}. Unless this chapter caused that, start the chapter again: it then "
        "offers to prepare the lab.",
        prerequisite=results[-1].check.title,
    )


def _prepare_button(chapter: str, *, has_state: bool = True) -> Markup:
    """Return the HTML of the button that the course's JupyterLab extension shows and handles (``preparation.js``)."""
    if chapter < FIRST_THAT_CHANGES:  # the first page must not offer to discard the cluster
        return Markup()
    button = markup('<button class="workshop-prepare" value="{}">{}</button>', chapter, tr("Prepare the lab"))
    note = tr("Its present state is kept as a snapshot.") if has_state else ""
    return markup(
        '<div class="workshop-offer" style="display:none">{} <span style="{MUTED}">{}</span></div>', button, note
    )


def _await_preparation(paths: LabPaths, chapter: str, canvas: NotebookCanvas) -> bool:
    """Wait while JupyterLab builds the lab, or prepares it, and return whether it was prepared."""
    text = tr("The lab is being prepared. Read on: the chapter starts as soon as the lab is ready.")
    await_release(paths.build_lock, lambda: canvas.draw_card(text))
    lock = paths.preparation_lock
    if in_batch() or not load_chapter(chapter).requires or not is_locked(lock):  # the preparation itself runs a batch
        return False
    canvas.draw_card(text)
    wait_until(lambda: not is_locked(lock), goal=tr("the preparation of the lab"), timeout=PREPARATION_SECONDS)
    return True


@magics_class
class CourseMagics(WorkshopMagics):
    """The magics that lead through the course."""

    @with_arguments
    @argument("number", metavar="NN", help="the chapter's number, such as 05")
    @line_magic
    def chapter(self, line: str) -> None:
        """Open the lab for a chapter (it is then the variable lab) and say whether it can start from here.

        Where it can't, the cell fails after the lab is open, so that "run all" stops before it does harm while a
        trainee who resumes in the middle can continue with the next cell.
        """
        typed_number = parse(self.chapter, line).number
        number = typed_number and f"{typed_number:0>2}"
        numbers = chapter_numbers()
        if numbers and number not in numbers:
            raise UnknownChapterError(number, numbers)
        canvas = NotebookCanvas()
        lab = self._open_lab(number, canvas) if load_chapter(number).needs_lab else None
        self.session.chapter = number
        if self.session.variables and (step := current_step(self.shell)):
            file = LabPaths(self.session.lab_name()).jupyter / f"variables-{number}-{language()}.yaml"
            self.session.variables.begin(file, is_resumed=step.is_resumed)
        if progress.is_kept():
            progress.begin(number)
        name = tr("Chapter {number}", number=number)
        if lab is None:
            canvas.draw_success(f"{name} · {tr('needs no lab')}")
            return
        if reason := load_chapter(number).why_unavailable(lab.topology.edition):
            raise LabError(reason)
        self.names["lab"] = lab
        auto_undo.ensure(lab, os.getpid())
        if interruption := unfinished_text(lab.name):
            print(interruption)
        refuse_in_exam(lab.paths)
        if challenge := current_challenge(lab):
            message = tr(
                "The challenge {name!r} is in progress. Solve it or give it up ({end}), then try again.",
                name=challenge.name,
                end=command_hint("challenge --give-up", lab.name),
            )
            self._stop(WrongStateError(message), canvas, markup("<b>{}</b>", name), name, _prepare_button(number))
        has_cluster = "start.healthy" in load_chapter(number).requires
        if has_cluster and not in_batch():
            from labhelpers.jupyter.widgets.panel import panel  # only here, because it loads slowly

            # Also in a wrong state: the kernel may have restarted during an incident.
            panel.add_beside(lab, is_open=load_chapter(number).opens_panel)
        self._show_start(lab, number, name, canvas, has_cluster=has_cluster)

    def _show_start(self, lab: Lab, number: str, name: str, canvas: NotebookCanvas, *, has_cluster: bool) -> None:
        """Say whether the lab is in the state that the chapter starts from, and fail if the chapter cannot start."""
        step = current_step(self.shell)
        is_resumed = step is not None and step.is_resumed  # the trainee's own work has changed the lab since
        results = start_results(lab, number) if is_resumed else start_state(lab, number)
        experiment = other_recording(lab.paths.recordings)
        error = None if is_resumed else wrong_state(number, results, experiment=experiment)
        warning = None if error else start_warning(results, experiment=experiment if has_cluster else None)
        node_states = list(lab.containers.states().values())
        running, total = node_states.count("running"), len(node_states)
        nodes = tr("lab {lab}, {running} of {total} nodes running", lab=lab.topology.lab, running=running, total=total)
        start = tr("resumed where you stopped") if is_resumed else start_text(number, results, wrong=error is not None)
        colour = WARN if warning or running < total else GOOD
        body = markup('<b>{}</b> <span style="{MUTED}">· {}</span> · {}', name, nodes, start)
        plain = f"{name} · {nodes} · {start}"
        if chapter_numbers() and error is None and (note := warning or start_states.other_start(lab, number)):
            body, plain = markup("{}<br>{}", body, note), f"{plain}\n{note}"
        if error:
            self._stop(error, canvas, body, plain, _prepare_button(number))
        if warning and not is_resumed:
            body += _prepare_button(number)
        canvas.draw(card(body, colour), plain)

    def _open_lab(self, chapter: str, canvas: NotebookCanvas) -> Lab:
        """Return the lab, once JupyterLab has built and prepared it."""
        paths = LabPaths(default_lab())
        was_prepared = _await_preparation(paths, chapter, canvas)
        if current_step(self.shell) and not paths.ssh_config.exists():  # a build writes it last
            name, button = tr("Chapter {number}", number=chapter), _prepare_button(chapter, has_state=False)
            error = WrongStateError(tr("The lab is not built yet ({up} in a terminal).", up=command_hint("up")))
            self._stop(error, canvas, markup("<b>{}</b>", name), name, button)
        lab = self.session.lab()
        if was_prepared:
            lab.nodes.close()  # the connections are to nodes that no longer exist
        return lab

    def _stop(
        self, error: WrongStateError, canvas: NotebookCanvas, html: Markup, plain: str, button: Markup
    ) -> NoReturn:
        """Draw the chapter's card and fail. In the course's JupyterLab, only the card shows the reason."""
        if current_step(self.shell):
            html, plain = markup("{}<br>{}", html, error), f"{plain}\n{error}"
        canvas.draw(card(html + button, WARN), plain)
        raise error

    @with_arguments
    @argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a check such as 03.cluster, or a chapter; without it all checks of the open chapter",
    )
    @line_magic
    def check(self, line: str) -> None:
        """Check on the nodes whether a step is done; if not, show what is wrong, where, and a first hint."""
        name = parse(self.check, line).name
        checks = self._checks(name)
        if not checks:
            return
        lab = self.session.lab()
        require_no_challenge(lab)
        self.session.failed_check = None
        results: list[CheckResult] = []
        html, plain = Markup(), []
        is_step = current_step(self.shell) is not None
        canvas = NotebookCanvas()
        for result in course_checks.check_in_order(lab, [check.name for check in checks], self.session.answers):
            first_failure = not result.passed and all(earlier.passed for earlier in results)
            results.append(result)
            self.log_progress(result.to_progress_entry())
            if result.passed:
                html += check_results.passed_html(result)
            elif first_failure:
                html += check_results.failed_html(result, hints=1)
                if is_step:
                    html += check_results.folded_hints_html(result)
                self.session.failed_check = result.check.name
            else:  # most often a consequence: repair the first, then check again
                html += check_results.not_yet_html(result)
            brief = not (result.passed or first_failure)
            plain.append(check_results.result_text(result, 1, brief=brief))
            report = [check_results.report_of(item) for item in results]
            if len(checks) == 1:
                canvas.draw(html, plain[0], report=report)
            else:
                passed_count = sum(item.passed for item in results)
                text = "\n".join([*plain, check_results.progress_text(passed_count, len(checks))])
                canvas.draw(html + check_results.progress_html(passed_count, len(checks)), text, report=report)
        if any(not result.passed for result in results):
            for change in describe_changes(lab, run_checks=False):
                print(change)
            error = CheckFailedError(results)
            error.brief = tr("Correct this, then try again.") if is_step else None
            raise error

    @with_arguments
    @argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a check; without it, the one that has just failed, the present task's, or the chapter's first that fails",
    )
    @line_magic
    def hint(self, line: str) -> None:
        """Show the next hint for a check that fails: first where to look, then what to do, then the command."""
        checks = self._checks(parse(self.hint, line).name or self.session.failed_check or self.session.task)
        if not checks:
            return
        lab = self.session.lab_for_checks()
        require_no_challenge(lab)
        results = (course_checks.check_patiently(lab, check.name, self.session.answers) for check in checks)
        failed_result = next((result for result in results if not result.passed), None)
        if failed_result is None:
            NotebookCanvas().draw_success(tr("No hint is needed: the check passes."))
            return
        name = failed_result.check.name
        level = min(self.session.hints_given.get(name, 0 if name == self.session.task else 1) + 1, 3)
        self.session.hints_given[name] = level
        self.log_progress(progress.HintEntry(name, level, chapter=failed_result.check.own_chapter))
        html = check_results.hints_html(failed_result.findings, level)
        NotebookCanvas().draw(html, check_results.result_text(failed_result, level))

    @with_arguments
    @argument("target", metavar="CHAPTER|SNAPSHOT", help="a chapter's number, or a snapshot's name")
    @line_magic
    def goto(self, line: str) -> None:
        """Put the lab in the state that a chapter starts from, or back to a snapshot.

        The present state is saved first.
        """
        target = parse(self.goto, line).target
        canvas, lab = NotebookCanvas(), self.session.lab()
        result = start_states.goto(lab, target, progress=lambda step, _: canvas.draw_card(step))
        lab.nodes.close()  # the connections are to nodes that no longer exist
        is_open = start_states.chapter_number(target) == self.session.chapter
        next_step = None if is_open else start_states.what_to_open(target)
        canvas.draw_success(f"{result} {next_step}" if next_step else str(result))

    def _checks(self, name: str | None) -> list[Check]:
        """Return the checks meant by a check's name, a chapter's number, or None (the open chapter).

        If the chapter has no checks, a message says so and the list is empty.

        Raises:
            UsageError: The name is unknown.
            LabError: No name is given and no chapter is open.
        """
        if name and "." in name:
            return [find_check(name)]
        chapter = f"{name:0>2}" if name else self.session.chapter
        if chapter is None:
            raise LabError(
                tr("No chapter is open in this notebook. Run its first cell, %chapter, then this one again.")
            )
        checks = checks_of(chapter)
        if not checks and chapter not in chapter_numbers():
            return [find_check(f"{chapter}.")]
        if not checks:
            NotebookCanvas().draw_card(course_checks.nothing_to_check(chapter))
        return checks


def start_text(chapter: str, results: Sequence[CheckResult], *, wrong: bool) -> str:
    """Describe a chapter's start state in a few words.

    Args:
        results: The results of ``start_state``.
        wrong: True if the lab is not in that state.

    Returns:
        The text for the card of ``%chapter``.
    """
    if not load_chapter(chapter).requires:
        return tr("no prerequisites")
    titles = ", ".join(str(result.check.title) for result in results[1:] or results)
    if wrong:
        return tr("the lab is not ready for this chapter")
    return tr("prerequisites: {titles} ✓", titles=titles)
