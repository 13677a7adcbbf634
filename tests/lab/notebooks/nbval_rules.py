"""The course's rules for notebooks under nbval, wherever pytest is called from.

* A failed cell ends its notebook: nbval goes on, and then every later cell fails for the first one's reason.
* A notebook that builds on a failed one is skipped.
* The course's notebooks run in their own language, on the lab that ``WORKSHOP_LAB`` names. As under papermill, that lab
  is taken as it is: the course's terminal names the trainee's.
* Without that variable, or with ``WORKSHOP_TEST_LAB``, they run on a lab of the tests. If the chapters that a notebook
  builds on were not executed just before, that lab is prepared as by ``workshop run``.
* Several workers of pytest-xdist are refused.
* A misspelt magic fails: IPython only prints its ``UsageError``, and nbval sees nothing wrong in that.
* On a lab of the tests, a task that passes before it is done fails.
* A cell fails if its output is not what the prose says (:mod:`tests.support.expected_outputs`).
* Kernels talk over private sockets (:mod:`labhelpers.course.execution.kernels`): no race for a port.
"""

from __future__ import annotations

import os
import reprlib
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from labhelpers.common.i18n import LANGUAGES, Language
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.course.execution.executor import OUTPUT_TIMEOUT_SECONDS
from labhelpers.lifecycle.labs import lab_names
from tests.support.course_files import generated_folder
from tests.support.course_lab import CourseLab, course_foundations
from tests.support.expected_outputs import unmet_expectations
from tests.support.instance import EDITION
from tests.support.labs import CHOSEN_LAB, session_lab
from tests.support.notebook_selection import selected_chapters
from tests.support.tasks import complaint


@dataclass
class Progress:
    """What happened to the notebooks of this pytest run."""

    is_users_lab: bool
    failed: dict[Path, str] = field(default_factory=dict)
    """By notebook, the cell that failed."""
    started_notebooks: set[Path] = field(default_factory=set)
    lab: CourseLab | None = None


PROGRESS = pytest.StashKey[Progress]()


def pytest_configure(config: pytest.Config) -> None:
    is_users_lab = bool(os.environ.get("WORKSHOP_LAB")) and not os.environ.get(CHOSEN_LAB)
    config.stash[PROGRESS] = Progress(is_users_lab)
    if config.getoption("nbval", False) or config.getoption("nbval_lax", False):
        if len(config.getoption("tx", [])) > 1:
            raise pytest.UsageError(
                "Run nbval without -n: the cells of a chapter need one kernel, and the chapters share one lab."
            )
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
        if path.parent == generated_folder(EDITION) / language:
            return language
    return None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if collection_path.suffix != ".ipynb" or not course_language(collection_path):
        return None
    of_other_shards = {file.name for file in chapter_files()} - {file.name for file in selected_chapters(config)}
    return collection_path.stem in of_other_shards or None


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
    foundations = course_foundations().get(item.path.name[:2], frozenset())
    failed_chapters = sorted(path.name[:2] for path in progress.failed if path.name[:2] in foundations)
    if failed_chapters:
        progress.failed[item.path] = "what it builds on"
        pytest.skip(f"it builds on {', '.join(failed_chapters)}, which failed")
    # nbval's own 5 s are short where much else runs
    item.output_timeout = OUTPUT_TIMEOUT_SECONDS  # type: ignore[attr-defined]
    if item.path not in progress.started_notebooks:
        os.environ["WORKSHOP_LANGUAGE"] = language
        progress.started_notebooks.add(item.path)
        if progress.is_users_lab:
            return
        progress.failed[item.path] = "the preparation"  # until it has succeeded
        progress.lab = progress.lab or _start_lab(item.config)
        progress.lab.prepare(item.path.name[:2])
        del progress.failed[item.path]
        os.environ["WORKSHOP_LAB"] = progress.lab.name


def _start_lab(config: pytest.Config) -> CourseLab:
    name = session_lab("test-nb")
    if name not in lab_names():
        with config.pluginmanager.get_plugin("capturemanager").global_and_fixture_disabled():  # type: ignore[union-attr]
            print(
                f"\nBuilding the lab {name} for this run, which takes minutes. "
                "To use a lab that you have instead, name it in WORKSHOP_LAB.",
                flush=True,
            )
    return CourseLab(name)


@contextmanager
def _recorded_displays(item: pytest.Item) -> Iterator[dict[str, Any]]:
    """Collect the last version of each display of a cell, by its ID, because nbval keeps only the first."""
    displays: dict[str, Any] = {}
    if not is_notebook_cell(item):
        yield displays
        return
    receive = item.parent.get_kernel_message  # type: ignore[union-attr]

    def receive_and_record(**options: Any) -> Any:
        message = receive(**options)
        display_id = message["content"].get("transient", {}).get("display_id") or message["msg_id"]
        if message["msg_type"] == "display_data" or display_id in displays:
            displays[display_id] = message["content"]
        return message

    with patch.object(item.parent, "get_kernel_message", receive_and_record):
        yield displays


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    with _recorded_displays(item) as displays:
        yield
    if is_notebook_cell(item):
        _check_outputs(item, displays)


def _check_outputs(item: Any, displays: dict[str, Any]) -> None:
    """Fail a cell whose outputs contradict its prose or its task, or show a usage error."""
    outputs = [*(output for output in item.test_outputs if output.output_type != "display_data"), *displays.values()]
    if problem := unmet_expectations(item.cell, outputs):
        pytest.fail(problem)
    for output in outputs:
        if output.get("name") == "stderr" and output["text"].startswith("UsageError:"):
            item.raise_cell_error(output["text"].strip())
    is_prepared = course_language(item.path) and not item.config.stash[PROGRESS].is_users_lab
    if is_prepared and (problem := complaint(item.path.name[:2], item.cell.source, outputs)):
        pytest.fail(problem)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if is_notebook_cell(item) and report.failed:
        progress = item.config.stash[PROGRESS]
        progress.failed.setdefault(item.path, item.name)
        if progress.lab:
            progress.lab.forget()
    return report
