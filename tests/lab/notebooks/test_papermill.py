"""The course with papermill, chapter by chapter, on a new lab. ``--language`` and ``--shard`` choose the notebooks."""

from __future__ import annotations

import datetime
import json
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import nbformat
import pytest
from playwright.sync_api import sync_playwright

from labhelpers.common.i18n import Language
from labhelpers.common.paths import LabPaths
from labhelpers.course.authoring.catalogue import ChapterFile, clone_root
from labhelpers.course.execution import start_states
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.course.execution.results import ChapterRecord, RunRecord
from labhelpers.jupyter.magics.shell.output import FOLD_ABOVE
from labhelpers.lab.lab import open_lab
from labhelpers.lifecycle.snapshots import operations
from labhelpers.trainer.batch.report import write_report
from labhelpers.trainer.batch.versions import versions
from labhelpers.trainer.book import build_book
from labhelpers.trainer.selection import Selection
from labhelpers.trainer.slides import make_decks
from tests.support.axe import serious_findings
from tests.support.book_links import broken
from tests.support.book_page import PHONE, reading
from tests.support.course_lab import CourseLab, course_foundations
from tests.support.expected_outputs import unmet_expectations
from tests.support.instance import EDITION
from tests.support.jupyterlab import launch, settled
from tests.support.labs import session_lab
from tests.support.leaked_secrets import leaks, leaks_in_git, secrets_of
from tests.support.notebook_selection import selected_chapters
from tests.support.portrait import Portrait, changes, portrait
from tests.support.prediction_positions import is_usually_last, right_positions
from tests.support.real_report import assert_reported
from tests.support.screen import open_lines
from tests.support.slide_page import assert_complete_and_fitting
from tests.support.small_notebooks import write_notebook
from tests.support.tasks import complaint

BUILT_FROM = {"03": ("03", "04"), "04": ("04", "05"), "07": ("05", "11"), "09": ("05", "10")}
"""The chapters that build, each with the chapters whose starts lie before and after it."""
LARGEST_BYTES = 2_000_000
NONE: list[str] = []

pytestmark = [pytest.mark.filterwarnings("ignore")]


@dataclass
class Course:
    """The chapters executed so far, in this run."""

    lab: CourseLab
    language: Language
    output: Path
    started_at: float = field(default_factory=time.monotonic)
    records: list[ChapterRecord] = field(default_factory=list)
    built: dict[str, Portrait] = field(default_factory=dict)
    """The changes that each building chapter has made on the nodes."""

    def record(self) -> RunRecord:
        return RunRecord(
            lab=self.lab.name,
            language=self.language,
            started_at=datetime.datetime.now().astimezone().isoformat(timespec="seconds"),
            seconds=time.monotonic() - self.started_at,
            chapters=tuple(self.records),
            versions=versions(),
        )


def portrait_of(name: str) -> Portrait:
    with closing(open_lab(name)) as lab:
        return portrait(lab)


@pytest.fixture(scope="module")
def course(pytestconfig: pytest.Config) -> Iterator[Course]:
    lab, language = CourseLab(session_lab("test-pm")), pytestconfig.getoption("language")
    shard, _ = pytestconfig.getoption("shard")
    course = Course(lab, language, clone_root() / "runs" / f"test-{language}-{shard}")
    yield course
    write_report(course.record(), course.output)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "file" in metafunc.fixturenames:
        metafunc.parametrize("file", selected_chapters(metafunc.config), ids=lambda file: file.name)


def test_chapter(course: Course, file: ChapterFile) -> None:
    failed = {record.number for record in course.records if record.outcome != "passed"}
    if broken := failed & course_foundations()[file.number]:
        pytest.skip(f"it builds on {', '.join(sorted(broken))}, which did not pass")
    course.lab.prepare(file.number)
    before = portrait_of(course.lab.name) if file.number in BUILT_FROM else {}
    record = course.lab.execute(file, course.language, course.output)
    course.records.append(record)
    assert record.outcome == "passed", (course.output / f"{file.name}.log").read_text(encoding="utf-8")
    for cell in nbformat.read(course.output / f"{file.name}.ipynb", as_version=4).cells:
        if cell.cell_type == "code" and cell.source.strip():
            assert cell.execution_count is not None, cell.source
    if file.number in BUILT_FROM:
        course.built[file.number] = changes(before, portrait_of(course.lab.name))


def test_build_cells_reach_the_same_state_as_the_whole_chapter(course: Course) -> None:
    """``goto`` executes them alone."""
    if not course.built:
        pytest.skip("no chapter of this shard builds anything")
    with closing(open_lab(course.lab.name)) as lab:
        snapshot = operations.keep_to_return(lab)
        alone = {}
        for start in dict.fromkeys(start for number in course.built for start in BUILT_FROM[number]):
            start_states.goto(lab, start, keep=False)
            alone[start] = portrait(lab)
        operations.goto(lab, snapshot.id)
    for number, built in course.built.items():
        before, after = BUILT_FROM[number]
        differences = sorted(built.items() ^ changes(alone[before], alone[after]).items())
        assert not differences, f"{number}: {differences}"


def executed(course: Course) -> list[tuple[Path, Any]]:
    """The notebooks of this run, and where they are."""
    paths = [course.output / f"{record.name}.ipynb" for record in course.records]
    assert paths
    return [(path, nbformat.read(path, as_version=4)) for path in paths]


def test_report_has_the_checks_charts_and_outages_of_each_chapter(course: Course) -> None:
    for record in course.records:
        assert_reported(record, course.output)


def test_each_task_is_unsolved_before_its_solution_runs(course: Course) -> None:
    cells = [(path.name[:2], cell) for path, notebook in executed(course) for cell in notebook.cells]
    problems = [complaint(chapter, cell.source, cell.outputs) for chapter, cell in cells if cell.get("outputs")]
    assert list(filter(None, problems)) == []


def test_right_answers_are_not_usually_the_last_choice(course: Course) -> None:
    positions = [position for _, notebook in executed(course) for position in right_positions(notebook)]
    assert not is_usually_last(positions), [position for position in positions if position.is_last]


def test_outputs_match_the_expectations_in_the_prose(course: Course) -> None:
    cells = [cell for _, notebook in executed(course) for cell in notebook.cells if cell.get("execution_count")]
    problems = [problem for cell in cells if (problem := unmet_expectations(cell, cell.outputs))]
    assert not problems, "\n\n".join(problems)


def test_an_executed_notebook_stays_small(course: Course) -> None:
    sizes = {path.name: path.stat().st_size for path, _ in executed(course)}
    assert {name: size for name, size in sizes.items() if size >= LARGEST_BYTES} == {}


def test_the_output_of_each_cell_fits_a_screen_or_is_folded(course: Course) -> None:
    long_outputs = [
        f"{path.name}: {open_lines(cell)} lines of {cell.source[:60]!r}"
        for path, notebook in executed(course)
        for cell in notebook.cells
        if cell.cell_type == "code" and open_lines(cell) > FOLD_ABOVE
    ]
    assert not long_outputs, "; ".join(long_outputs)


def test_no_secret_of_the_lab_is_in_a_notebook_a_log_or_git(course: Course, tmp_path: Path) -> None:
    """Debian's documented password of the replication role is none of the lab's: the chapter has it changed."""
    paths = LabPaths(course.lab.name)
    secrets = secrets_of(paths.keys)
    assert "app.secret" in secrets and "id_ed25519, line 0" in secrets and "host/pg-1, line 0" in secrets
    for number, value in enumerate(secrets.values()):  # the positive control: each would be seen
        (tmp_path / f"{number}.ipynb").write_text(json.dumps({"outputs": [f"x {value}\n"]}), encoding="utf-8")
    assert len(leaks(secrets, [tmp_path])) == len(secrets)
    assert leaks(secrets, [course.output, paths.log, paths.recordings]) == []
    assert leaks_in_git(secrets, clone_root()) == []
    assert "README.md" in leaks_in_git({"in the README": "Patroni Workshop"}, clone_root())


@pytest.fixture(scope="module")
def book(course: Course, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_book(
        Selection(edition=EDITION), [course.output], tmp_path_factory.mktemp("reading") / "book"
    ).directory


def test_book_of_this_run_is_complete_and_self_contained(book: Path) -> None:
    assert broken(book) == []


def test_book_pages_are_accessible_and_fit_a_phone(course: Course, book: Path) -> None:
    names = [record.name for record in course.records if record.number in ("04", "07")]
    if not names:
        pytest.skip("chapters 04 and 07 belong to another shard")
    with sync_playwright() as playwright, closing(launch(playwright)) as browser:
        for name in names:
            address = (book / course.language / f"{name}.html").as_uri()
            for scheme in ("light", "dark"):
                with reading(browser, address, color_scheme=scheme) as page:
                    page.evaluate("document.querySelectorAll('details').forEach((one) => { one.open = true; })")
                    assert settled(partial(serious_findings, page), NONE) == NONE
            with reading(browser, address, viewport=PHONE, has_touch=True) as page:
                width = partial(page.evaluate, "document.documentElement.scrollWidth")
                assert settled(width, PHONE["width"]) == PHONE["width"]


def test_slides_of_this_run_have_their_outputs_and_fit(course: Course, tmp_path: Path) -> None:
    selection = Selection([path.stem for path, _ in executed(course)], [course.language], edition=EDITION)
    decks = make_decks(selection, [course.output], tmp_path)
    with sync_playwright() as playwright, closing(launch(playwright)) as browser:
        assert_complete_and_fitting(browser, decks, course.language)


def test_wrong_command_fails_the_papermill_run(course: Course, tmp_path: Path) -> None:
    wrong = write_notebook(
        tmp_path / "wrong.ipynb", course.language, "%%on pg-1\npatronictl lisst", "print('too late')"
    )
    record = execute_notebook(wrong, tmp_path / "out.ipynb", lab=course.lab.name, language=course.language)
    assert record.outcome == "failed"
    assert [cell.outcome for cell in record.cells] == ["passed", "failed", "not run"]
    assert "pg-1" in (record.reason or "")
