"""The course's rules for notebooks under nbval, wherever pytest is called from.

* A failed cell ends its notebook: nbval goes on, and then every later cell fails for the first one's reason.
* A notebook that builds on a failed one is skipped.
* The course's notebooks run on a lab of the tests' own, in their own language.
* If the chapters that a notebook builds on were not executed just before, its lab is prepared as by ``workshop run``.
* A misspelt magic fails: IPython only prints its ``UsageError``, and nbval sees nothing wrong in that.
* A task that passes before it is done fails.
* Kernels talk over private sockets (:mod:`labhelpers.course.execution.kernels`): no race for a port.
"""

from __future__ import annotations

import os
import reprlib
from collections.abc import Generator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.chapter_index import notebooks_directory
from labhelpers.course.execution import start_states
from labhelpers.course.execution.execute import OUTPUT_SECONDS
from labhelpers.course.execution.kernels import ensure_kernels
from labhelpers.lab.lab import open_lab
from tests.support import course_labs, turns
from tests.support.chapter_order import course_foundations, follows
from tests.support.tasks import complaint


@dataclass
class Progress:
    """What happened to the notebooks of this pytest run."""

    failed: dict[Path, str] = field(default_factory=dict)
    """By notebook, the cell that failed."""
    passed: dict[Path, set[int]] = field(default_factory=dict)
    """By notebook, the numbers of the cells that passed."""
    begun: set[Path] = field(default_factory=set)
    labs: dict[Language, str] = field(default_factory=dict)
    executed: dict[str, list[str]] = field(default_factory=dict)
    """By lab, the chapters that were executed on it since it was new, or put at the start of the first of them."""


ON_THEIR_OWN = {*map(str, range(18, 25)), "90"}
"""They are taken in any order, so each starts as in ``workshop run``."""

PROGRESS = pytest.StashKey[Progress]()


def pytest_configure(config: pytest.Config) -> None:
    config.stash[PROGRESS] = Progress()
    if config.getoption("nbval", False) or config.getoption("nbval_lax", False):
        import nbval.kernel
        from jupyter_client.manager import KernelManager

        from labhelpers.course.execution.kernels import with_private_sockets

        # nbval has no option for it, and calls its manager without awaiting.
        nbval.kernel.KernelManager = with_private_sockets(KernelManager)
        # It writes each message out for its debug log, at any log level: of a chart that takes seconds.
        nbval.kernel.pformat = reprlib.repr


def is_notebook_cell(item: pytest.Item) -> bool:
    return type(item).__name__ == "IPyNbCell"


def course_language(path: Path) -> Language | None:
    """The language of one of the course's own notebooks; None for any other."""
    for language in LANGUAGES:
        if path.parent == notebooks_directory() / language:
            return language
    return None


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    is_papermills = course_language(collection_path) and not turns.is_for("nbval", collection_path.name)
    return True if is_papermills else None


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if not is_notebook_cell(item):
        return
    progress = item.config.stash[PROGRESS]
    if item.path in progress.failed:
        pytest.skip(f"{progress.failed[item.path]} of this notebook failed")
    language = course_language(item.path)
    if language is None:
        return
    needed = course_foundations().get(item.path.name[:2], frozenset())
    broken = sorted(path.name[:2] for path in progress.failed if path.name[:2] in needed)
    if broken:
        progress.failed[item.path] = "what it builds on"
        pytest.skip(f"it builds on {', '.join(broken)}, which failed")
    # nbval's own 5 s are short where much else runs
    item.output_timeout = OUTPUT_SECONDS  # type: ignore[attr-defined]
    if item.path not in progress.begun:
        os.environ["WORKSHOP_LANGUAGE"] = language
        progress.begun.add(item.path)
        os.environ["WORKSHOP_LAB"] = _lab_at_its_start(item, language, progress)


def _lab_at_its_start(item: pytest.Item, language: Language, progress: Progress) -> str:
    """The language's lab, where the notebook starts from: as the chapters before left it, or put there."""
    ensure_kernels()  # nbval may be the first that asks for them
    lab, chapter = progress.labs.get(language), item.path.name[:2]
    needed = course_foundations().get(chapter, frozenset())
    if lab is None:
        lab = progress.labs[language] = course_labs.lab_of(language)
        if needed:
            course_labs.make_up(lab)
        else:
            course_labs.make_fresh(lab)
    if chapter in ON_THEIR_OWN or not follows(chapter, needed, progress.executed.get(lab, [])):
        _put_at_start(item, lab, chapter)
        progress.executed[lab] = sorted(needed)
    progress.executed.setdefault(lab, []).append(chapter)
    return lab


def _put_at_start(item: pytest.Item, lab: str, chapter: str) -> None:
    """As ``workshop run`` does before a chapter: what was there is the tests' own, and not kept."""
    reporter = item.config.pluginmanager.get_plugin("terminalreporter")

    def say(step: str, nodes: Mapping[str, str]) -> None:
        if reporter is not None and step != said[-1]:
            reporter.write_line(step)
            said.append(step)

    said = [""]
    opened = open_lab(lab)
    try:
        start_states.prepare(opened, chapter, progress=say, keep=False)
    finally:
        opened.close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    yield
    for output in getattr(item, "test_outputs", None) or [] if is_notebook_cell(item) else []:
        text = output.get("text", "") if output.get("name") == "stderr" else ""
        if text.startswith("UsageError:"):
            item.raise_cell_error(text.strip())  # type: ignore[attr-defined]
    source = item.cell.source if is_notebook_cell(item) else ""  # type: ignore[attr-defined]
    # nbval keeps only the first version of an output, so it can't tell what a solution has shown.
    if source.startswith("%task") and (said := complaint(source, item.test_outputs)):  # type: ignore[attr-defined]
        pytest.fail(said)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if is_notebook_cell(item):
        progress = item.config.stash[PROGRESS]
        if report.failed:
            progress.failed.setdefault(item.path, item.name)
        elif report.when == "call" and report.passed:
            progress.passed.setdefault(item.path, set()).add(item.cell_num)  # type: ignore[attr-defined]
    return report


def pytest_sessionfinish(session: pytest.Session) -> None:
    for lab in session.config.stash[PROGRESS].labs.values():
        course_labs.leave(lab)
