"""Runs chapters as a batch on every machine of a class, and sums up the reports.

Each batch is a systemd unit on its machine, so neither a lost connection nor the end of this process stops it. What was
asked is in ``batch.json``, from which everything can be looked at and continued later.
"""

from __future__ import annotations

import datetime
import shutil
import tarfile
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import Language, megabytes, tr
from labhelpers.course.authoring.errors import NothingToResumeError
from labhelpers.course.execution.results import RunRecord
from labhelpers.trainer.batch.report import report_html, summary_html
from labhelpers.trainer.batch.resume import RunRequest, read_record
from labhelpers.trainer.batch.statistics import MachineOutages, Summary, outage_statistics, summarise
from labhelpers.trainer.classroom.ansible import HostProgressCallback, HostResult, no_progress, play
from labhelpers.trainer.classroom.inventory import Classroom, TraineeHost
from labhelpers.trainer.classroom.selection import class_command
from labhelpers.trainer.classroom.status import Lookout, without_answer

UNREADABLE = (NothingToResumeError, tarfile.TarError, zlib.error, EOFError, OSError, ValueError, KeyError)
"""What a damaged archive or report raises."""

TAKEN = ("*.json", "*.ipynb", "*.log", "log")
"""The files of a batch that are unpacked here. A browser would run the scripts in a page or in an SVG image."""

MOST_BYTES = 4_000_000_000
"""So much a seat's reports may take here; a run of all chapters takes some megabytes."""

BATCH = "batch.json"
RUNS = "runs"
INTERRUPTED = 130
"""The exit status of ``workshop run`` after Ctrl-C."""

STATE = """
cd ~/patroni-workshop && .venv/bin/python - {directory} <<'END'
import json, pathlib, subprocess, sys
from labhelpers.trainer.batch.resume import is_unfinished, read_request
directory = pathlib.Path(sys.argv[1])
unit = subprocess.run(["systemctl", "is-active", "--quiet", "workshop-class"]).returncode == 0
read = lambda name: (directory / name).read_text() if (directory / name).exists() else ""
reports = [json.loads(file.read_text()) for file in directory.rglob("report.json")]
lines = read("log").strip().splitlines()
finished = (directory / "order.json").exists() and not is_unfinished(read_request(directory), directory)
print(json.dumps({{"active": unit, "finished": finished, "exited": int(read("exited") or -1),
                  "chapters": sum(chapter["outcome"] in ("passed", "failed") for report in reports
                                  for chapter in report["chapters"]), "said": lines[-1] if lines else ""}}))
END
"""
"""Prints a :class:`BatchState`."""


@dataclass(frozen=True, slots=True)
class Batch:
    """What was asked: these chapters (names, as in ``workshop run``; none: all), ``repeat`` times on each seat."""

    name: str
    seats: tuple[str, ...]
    chapters: tuple[str, ...]
    repeat: int
    language: Language

    @property
    def there(self) -> str:
        """Its directory on a seat, in the clone."""
        return f"{RUNS}/class-{self.name}"

    @property
    def request(self) -> RunRequest:
        """What each seat is asked, as its reports have it."""
        return RunRequest("main", self.language, self.chapters, repeat=self.repeat)

    def here(self, classroom: Classroom) -> Path:
        """Its directory on the trainer's machine."""
        return classroom.directory / RUNS / self.name


@dataclass(frozen=True, slots=True)
class BatchState:
    """How far a seat is. ``finished``: every chapter of every run has its result, be it a failure. ``exited``: the exit
    status of ``workshop run``; -1: none yet. ``chapters``: those with a result, over all runs. ``said``: its last line.
    """

    active: bool
    finished: bool
    exited: int
    chapters: int
    said: str = ""

    @property
    def problem(self) -> str:
        """Why results are missing although it does not run any more; empty if all is well."""
        if self.active or self.finished:
            return ""
        if self.exited in (-1, INTERRUPTED):
            return tr("the batch was interrupted")
        return self.said.removeprefix("workshop: ") or tr("exit status {exited}", exited=self.exited)


def new_batch(
    classroom: Classroom, seats: Sequence[str], chapters: Sequence[str], repeat: int, language: Language
) -> Batch:
    """Write down what is asked. Nothing is started."""
    names = tuple(seat.name for seat in classroom.chosen(seats))
    name = datetime.datetime.now().strftime("%Y-%m-%d_%H-%M-%S")
    batch = Batch(name, names, tuple(chapters), repeat, language)
    batch.here(classroom).mkdir(parents=True)
    state_files.write(batch.here(classroom) / BATCH, batch)
    return batch


def last_batch(classroom: Classroom) -> Batch:
    """The one that was begun last. Raises :class:`UsageError`."""
    runs = classroom.directory / RUNS
    begun = sorted(runs.glob(f"*/{BATCH}"))
    if not begun:
        raise UsageError(
            tr(
                "This class has run no batch yet ({directory} has none). Begin one: {run}",
                directory=runs,
                run=class_command("run"),
            )
        )
    return state_files.read(begun[-1], Batch)


def start(classroom: Classroom, batch: Batch, report: HostProgressCallback = no_progress) -> dict[str, HostResult]:
    """Start the batch on its seats, or continue it where it was interrupted; one that runs or has finished is left
    alone."""
    words = [*batch.chapters, "--language", batch.language, "--repeat", str(batch.repeat)]
    variables = {"directory": batch.there, "words": words, "busy": tr("another batch is under way there")}
    return play(classroom, "start_batch.yml", variables, only=batch.seats, report=report)


def states(opened: Lookout, batch: Batch) -> dict[str, BatchState | str]:
    """How far each seat is; a sentence where that is unknown."""
    return {seat.name: _state(seat, answer) for seat, answer in opened.ask(STATE.format(directory=batch.there)).items()}


def _state(seat: TraineeHost, answer: Any) -> BatchState | str:
    if isinstance(answer, BaseException):
        return without_answer(seat, answer).problem
    if answer.exited:
        return (answer.stderr.strip().splitlines() or [tr("no answer")])[-1]
    try:
        return msgspec.json.decode(answer.stdout, type=BatchState)
    except msgspec.DecodeError:
        return tr("no answer")


def collect(
    classroom: Classroom, batch: Batch, seats: Sequence[str], report: HostProgressCallback = no_progress
) -> dict[str, HostResult]:
    """Fetch the reports of these seats, each into a directory of its name. Reports that can't be read are their seat's
    problem. Raises :class:`HostError`."""
    into = batch.here(classroom)
    variables = {"directory": batch.there, "into": str(into)}
    answers = play(classroom, "collect_batch.yml", variables, only=seats, report=report)
    for name, answer in answers.items():
        if answer.ok:
            archive = into / f"{name}.tar.gz"
            problem = take_in(batch, archive, into / name)
            archive.unlink()
            if problem:
                answers[name] = replace(answer, ok=False, problem=problem)
    return answers


def take_in(batch: Batch, archive: Path, into: Path) -> str:
    """Unpack a seat's reports. Returns why they can't be read, and then keeps none: they would spoil the summary."""
    into.mkdir(exist_ok=True)
    try:
        _unpack(archive, into)
        _write_pages(batch, into)
    except UNREADABLE as error:
        shutil.rmtree(into)
        return tr("{path} can't be read ({reason})", path=archive.name, reason=error)
    return ""


def _unpack(archive: Path, into: Path) -> None:
    """Only plain files below ``into``, and of these :data:`TAKEN`: the archive comes from a trainee's machine. Debian
    12's Python has no filter."""
    unpacked = 0
    with tarfile.open(archive) as packed:
        for member in packed:
            content = packed.extractfile(member) if member.isfile() else None
            place = PurePosixPath(member.name)
            if content is None or place.is_absolute() or ".." in place.parts or not any(map(place.match, TAKEN)):
                continue
            unpacked += member.size
            if unpacked > MOST_BYTES:
                raise ValueError(tr("it has more than {size}", size=megabytes(MOST_BYTES)))
            (into / place).parent.mkdir(parents=True, exist_ok=True)
            with content, (into / place).open("wb") as file:
                shutil.copyfileobj(content, file)


def _write_pages(batch: Batch, directory: Path) -> None:
    """Write the page of each report. The one that was sent could run a stranger's scripts here, and so could charts.

    It needs all that the summary needs: a report with which none could be made raises one of :data:`UNREADABLE`.
    """
    for run in batch.request.directories(directory):
        record = read_record(run)
        if record is not None:
            chapters = tuple(replace(each, notebook=None, log=_beside(each.log)) for each in record.chapters)
            state_files.write_text(run / "report.html", report_html(replace(record, chapters=chapters), run))


def _beside(log: str | None) -> str | None:
    """The link to a log in the report's directory. ``./`` because a name may begin with ``javascript:``."""
    name = PurePosixPath(log or "").name
    return f"./{name}" if name.endswith(".log") else None


def class_summary(classroom: Classroom, batch: Batch) -> Summary:
    """Sum up all reports that were fetched, and write ``summary.html`` and ``summary.json``."""
    here = batch.here(classroom)
    request = batch.request
    records: dict[str, list[RunRecord]] = {}
    directories: list[str] = []
    for name in batch.seats:
        for directory in request.directories(here / name):
            record = read_record(directory)
            if record is not None:
                records.setdefault(name, []).append(record)
                directories.append(str(directory.relative_to(here)))
    runs = [record for its in records.values() for record in its]
    summary = summarise(runs, batch.repeat * len(batch.seats))
    machines = [MachineOutages(name, tuple(outage_statistics(its))) for name, its in records.items()]
    by_machine = {each.machine: [msgspec.to_builtins(outage) for outage in each.outages] for each in machines}
    state_files.write(here / "summary.json", {**summary.to_json(), "machines": by_machine})
    state_files.write_text(here / "summary.html", summary_html(summary, request, directories, machines))
    return summary
