"""The progress log: a trainee's actions are recorded in interactive use, read back and summed up."""

from __future__ import annotations

import json
import multiprocessing
import os
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from labhelpers.cli.main import main
from labhelpers.common.errors import LabError
from labhelpers.common.paths import LabPaths
from labhelpers.course.checks import CheckFailedError
from labhelpers.course.quiz import parse_question
from labhelpers.jupyter.magics.base import NotebookSession
from labhelpers.jupyter.magics.chapter import CourseMagics
from labhelpers.jupyter.magics.predict import PredictionMagics
from labhelpers.jupyter.widgets.question import to_progress_entry
from labhelpers.lab import progress
from labhelpers.lab.progress import (
    AnswerEntry,
    ChallengeEntry,
    CheckEntry,
    HintEntry,
    Line,
    OutageEntry,
    SolutionEntry,
)
from labhelpers.trainer.progress import calibration, tally
from tests.support.scripted_lab import ScriptedContainers, lab

LAB = "test-none"
"""The name of the scripted lab."""


@pytest.fixture
def paths(state: Path) -> Iterator[LabPaths]:
    """An existing lab in interactive use."""
    paths = LabPaths(LAB)
    paths.root.mkdir(parents=True)
    description = {"lab": LAB, "network": "10.9.9", "bridge": "none-br", "image": "0" * 12, "id_base": 165536}
    paths.description.write_text(json.dumps(description))
    progress.begin("05")
    yield paths
    progress.end()


LINES: list[Line] = [
    CheckEntry("05.leader", False, ("other-leader",), chapter="05"),
    HintEntry("05.leader", 2, chapter="05"),
    SolutionEntry("05.leader", chapter="05"),
    AnswerEntry("pause", "under a second", "0.4 s", True, 0.0, "s", chapter="05"),
    OutageEntry("freeze", "primary-frozen", 31.5, 3, chapter="07"),
    ChallengeEntry("two-leaders", True, 240.0, hints=1),
]


FAILED, PASSED = (CheckEntry("05.leader", passed, chapter="05") for passed in (False, True))
OTHER = CheckEntry("05.timeline", True, chapter="05")


@pytest.mark.parametrize(
    ("lines", "failures", "hints"),
    [
        ([FAILED], 1, 0),
        ([FAILED, LINES[1], FAILED], 2, 1),
        ([OTHER, FAILED, OTHER, FAILED], 2, 0),  # a check that had already passed is not progress
        ([PASSED, FAILED], 1, 0),
    ],
)
def test_repeatedly_failing_check_marks_the_trainee_as_stuck(lines: list[Line], failures: int, hints: int) -> None:
    stuck_check = tally(lines).stuck
    assert stuck_check is not None and (stuck_check.check, stuck_check.failures, stuck_check.hints) == (
        "05.leader",
        failures,
        hints,
    )


@pytest.mark.parametrize("forward", [PASSED, OTHER, *LINES[3:]])
def test_progress_clears_the_stuck_state(forward: Line) -> None:
    assert tally([FAILED, forward]).stuck is None


def test_opening_another_chapter_clears_the_stuck_state() -> None:
    stuck_check = tally([FAILED, CheckEntry("07.leader", False, chapter="07")]).stuck
    assert stuck_check is not None and (stuck_check.check, stuck_check.failures) == ("07.leader", 1)


def test_each_progress_entry_type_round_trips(paths: LabPaths) -> None:
    progress.begin()
    for line in LINES:
        progress.write(paths, line)
    assert progress.read(paths) == LINES
    documents = [json.loads(line) for line in paths.progress_log.read_text().splitlines()]
    assert [line["kind"] for line in documents] == ["check", "hint", "solution", "answer", "outage", "challenge"]
    assert paths.progress_log.stat().st_mode & 0o777 == 0o600


def test_progress_entry_records_the_open_chapter(paths: LabPaths) -> None:
    progress.write(paths, ChallengeEntry("two-leaders", True))
    progress.write(paths, CheckEntry("03.cluster", True, chapter="03"))
    assert [line.chapter for line in progress.read(paths)] == ["05", "03"]


def test_progress_is_not_logged_in_unattended_runs(paths: LabPaths) -> None:
    progress.end()
    progress.write(paths, LINES[0])
    assert not paths.progress_log.exists() and progress.read(paths) == []


def test_progress_log_does_not_recreate_a_removed_lab(paths: LabPaths) -> None:
    paths.description.unlink()
    paths.root.rmdir()
    progress.write(paths, LINES[0])
    assert not paths.root.exists()


def _write_many(state: str, writer: int) -> None:
    import labhelpers.common.paths

    labhelpers.common.paths.STATE = Path(state)
    progress.begin()
    for number in range(200):
        progress.write(LabPaths(LAB), CheckEntry(f"{writer}.{number}", True))


@pytest.mark.slow
def test_concurrent_processes_can_append_to_the_progress_log(
    paths: LabPaths, capfd: pytest.CaptureFixture[str]
) -> None:
    with ProcessPoolExecutor(3, multiprocessing.get_context("spawn")) as pool:
        list(pool.map(_write_many, [str(paths.root.parents[1])] * 3, range(3)))
    names = {line.name for line in progress.read(paths)}
    assert names == {f"{writer}.{number}" for writer in range(3) for number in range(200)}
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(
    "damage", [b"\x00\x01{{{\n", b'{"kind":"check"}\n', b"null\n", b'{"kind":"dance","name":"x"}\n', b'{"kind":"che']
)
def test_damaged_progress_line_is_skipped(paths: LabPaths, damage: bytes, capfd: pytest.CaptureFixture[str]) -> None:
    progress.write(paths, LINES[0])
    with paths.progress_log.open("ab") as file:
        file.write(damage)
    progress.write(paths, LINES[1])
    assert progress.read(paths) == progress.read(paths) == LINES[:2]
    assert capfd.readouterr().err == f"{paths.progress_log}: 1 unreadable line is skipped.\n"


def test_progress_log_size_is_bounded(paths: LabPaths) -> None:
    wrong = ("x" * (progress.LARGEST_BYTES // 100),)
    for number in range(450):
        progress.write(paths, CheckEntry(str(number), False, wrong))
    files = [path for path in paths.root.iterdir() if path.name.startswith("progress") and path.suffix == ".jsonl"]
    assert len(files) == 2 and sum(path.stat().st_size for path in files) <= 2 * progress.LARGEST_BYTES
    numbers = [int(line.name) for line in progress.read(paths)]
    assert numbers == list(range(numbers[0], 450)) and len(numbers) > 40


@pytest.mark.parametrize("kind", ["link", "pipe", "second name", "directory"])
def test_invalid_progress_log_is_left_alone_and_reported_once(
    paths: LabPaths, kind: str, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    other = tmp_path / "other"
    other.write_text("as it was")
    make: dict[str, Any] = {
        "link": lambda: paths.progress_log.symlink_to(other),
        "pipe": lambda: os.mkfifo(paths.progress_log),
        "second name": lambda: paths.progress_log.hardlink_to(other),
        "directory": lambda: paths.progress_log.mkdir(),
    }
    make[kind]()
    for line in LINES:
        progress.write(paths, line)
    assert other.read_text() == "as it was"
    assert capfd.readouterr().err.count("can't be written") == 1


def test_notebook_checks_hints_and_answers_are_logged(paths: LabPaths) -> None:
    fake_lab = lab(containers=ScriptedContainers({"e3": "frozen"}))
    session = NotebookSession(chapter="00", lab=lambda: fake_lab)
    with pytest.raises(CheckFailedError):
        CourseMagics(None, session).check("")
    CourseMagics(None, session).hint("")
    session.predictions["key"] = predicted(DURATION, 0)
    predictions: Any = PredictionMagics(None, session)
    with pytest.raises(
        LabError, match="but the cells above should give"
    ):  # the cells above did not run, so this is not an outcome
        predictions.outcome("key --unit s --must 32 31.5")
    predictions.outcome("key --unit s 31.5")
    check, hint, outcome_entry = progress.read(paths)
    assert isinstance(check, CheckEntry) and (check.name, check.passed, check.chapter) == ("00.nodes", False, "00")
    assert isinstance(hint, HintEntry) and (hint.name, hint.level) == ("00.nodes", 2)
    assert isinstance(outcome_entry, AnswerEntry) and (outcome_entry.said, outcome_entry.right, outcome_entry.off) == (
        "short",
        False,
        26.5,
    )


def test_long_text_is_truncated_and_invalid_bytes_are_tolerated(paths: LabPaths) -> None:
    progress.write(paths, AnswerEntry("k", "a" * 5_000, "\udce9" * 5_000, True))
    assert len(paths.progress_log.read_bytes()) < 1_000
    assert [line.name for line in progress.read(paths)] == ["k"]


DURATION = """
question: How long?
answers:
  - short: value < 5
  - middling: 5 <= value < 20
  - long: value >= 20
"""


def predicted(body: str, chosen: int | None) -> Any:
    question = parse_question("key", body)
    if chosen is not None:
        question.chosen, question.touched = chosen, True
    return question


@pytest.mark.parametrize(("chosen", "right", "off"), [(0, False, 27.0), (1, False, 12.0), (2, True, 0.0)])
def test_a_predicted_duration_reports_how_far_off_it_was(chosen: int, right: bool, off: float) -> None:
    line = to_progress_entry(predicted(DURATION, chosen), 32.0, "s")
    assert line is not None and (line.right, line.off, line.measured) == (right, off, "32.0 s")


def test_unanswered_or_ungradable_prediction_is_not_logged() -> None:
    assert to_progress_entry(predicted(DURATION, None), 32.0, "s") is None
    assert to_progress_entry(predicted(DURATION, 0), None, "s") is None
    words = "question: Who?\nanswers: [no, it sleeps, pg-2]\n"
    line = to_progress_entry(predicted(words, 0), "pg-2")
    assert line is not None and (line.right, line.off) == (False, None)


def answer(name: str, right: bool, off: float | None = None) -> AnswerEntry:
    return AnswerEntry(name, "", "", right, off, "" if off is None else "s", chapter="07")


def test_tally_counts_first_answers_and_checks_that_ever_passed() -> None:
    summary = tally(
        [
            answer("who", False),
            answer("who", True),
            answer("lost", True),
            answer("how_long", False, 12.0),
            CheckEntry("05.leader", True, chapter="05"),
            CheckEntry("05.leader", False, chapter="05"),
            CheckEntry("05.no-such-check", True, chapter="05"),
            HintEntry("05.leader", 2, chapter="05"),
        ]
    )
    by_number = {row.chapter: row for row in summary.chapters}
    assert (by_number["07"].right, by_number["07"].wrong) == (1, 2)
    assert by_number["05"].passed == 1 < by_number["05"].checks and by_number["05"].hints == 1
    assert by_number["03"].last is None
    assert calibration([answer("a", True, 0.0), answer("b", False, 4.0), answer("c", False, 8.0)]).off_seconds == 6.0


def test_progress_command_prints_text_and_json(paths: LabPaths, capsys: pytest.CaptureFixture[str]) -> None:
    def said(*options: str) -> str:
        with pytest.raises(SystemExit) as exit_info:
            main(["progress", "--lab", LAB, *options])
        assert exit_info.value.code == 0
        return capsys.readouterr().out

    assert said().startswith("Nothing yet.")
    for line in LINES:
        progress.write(paths, line)
    text = said()
    assert "Right predictions: 1 of 1 (100 %). Predicted durations that were right: 1 of 1." in text
    assert "32 s" in text and "two-leaders" in text and "4 min 00 s" in text
    document = json.loads(said("--json"))
    assert document["calibration"]["right"] == 1 and document["outages"][0]["seconds"] == 31.5
    assert next(row for row in document["chapters"] if row["chapter"] == "05")["hints"] == 1


def test_progress_command_handles_a_damaged_log(paths: LabPaths, capsys: pytest.CaptureFixture[str]) -> None:
    paths.progress_log.mkdir()
    with pytest.raises(SystemExit) as exit_info:
        main(["progress", "--lab", LAB])
    assert exit_info.value.code == 0 and "not a regular file" in capsys.readouterr().err
