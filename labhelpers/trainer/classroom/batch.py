"""Runs chapters as a batch on every machine of a class, and summarises the reports.

Each batch is a systemd unit on its machine, so neither a lost connection nor the end of this process stops it. The
request is stored in ``batch.json``, from which the batch can be inspected and continued later.
"""

from __future__ import annotations

import datetime
import os
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from labhelpers.common import state_files
from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import Language, megabytes, tr
from labhelpers.course.execution.results import RunRecord
from labhelpers.trainer.batch.report import report_html, summary_html
from labhelpers.trainer.batch.resume import RunRequest, read_record
from labhelpers.trainer.batch.statistics import MachineOutages, Summary, outage_statistics, summarise
from labhelpers.trainer.classroom.inventory import Classroom, TraineeHost
from labhelpers.trainer.classroom.playbook import HostProgressCallback, HostResult, no_progress, play
from labhelpers.trainer.classroom.status import HostConnections, without_answer
from labhelpers.trainer.classroom.suggestions import class_command

UNREADABLE = (UsageError, tarfile.TarError, zlib.error, EOFError, OSError, ValueError, KeyError)
"""The exceptions that a damaged archive or report raises."""

UNPACKED_PATTERNS = ("*.json", "*.ipynb", "*.log", "log")
"""The files of a batch that are unpacked here. A browser would run the scripts in a page or in an SVG image."""

MAX_UNPACKED_BYTES = 4_000_000_000
"""The limit for the unpacked reports of one machine. A run of all chapters takes a few megabytes."""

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
                                  for chapter in report["chapters"]), "last_line": lines[-1] if lines else ""}}))
END
"""
"""A script that prints a ``BatchState`` as JSON."""


class Batch(msgspec.Struct, frozen=True):
    """The request to run chapters on machines of a class.

    Attributes:
        name: The batch's name, which is the time of its creation.
        hosts: The names of the machines.
        chapters: The chapters' names, as in ``workshop run``; empty for all.
        repeat: The number of runs on each machine.
        language: The language of the notebooks.
    """

    name: str
    hosts: tuple[str, ...]
    chapters: tuple[str, ...]
    repeat: int
    language: Language

    @property
    def remote_directory(self) -> str:
        """The batch's directory on a trainee's machine, relative to the clone."""
        return f"{RUNS}/class-{self.name}"

    @property
    def request(self) -> RunRequest:
        """The request that each machine gets, as its reports record it."""
        return RunRequest("main", self.language, self.chapters, repeat=self.repeat)

    def local_directory(self, classroom: Classroom) -> Path:
        """Return the batch's directory on the trainer's machine."""
        return classroom.directory / RUNS / self.name


@dataclass(frozen=True, slots=True)
class BatchState:
    """The progress of a batch on one machine.

    Attributes:
        active: True while its systemd unit runs.
        finished: True if every chapter of every run has a result, even a failure.
        exited: The exit status of ``workshop run``; -1 if there is none yet.
        chapters: The number of chapters with a result, over all runs.
        last_line: The last line of its log.
    """

    active: bool
    finished: bool
    exited: int
    chapters: int
    last_line: str = ""

    @property
    def problem(self) -> str:
        """The reason why the batch has stopped with results missing; empty if it runs or has finished."""
        if self.active or self.finished:
            return ""
        if self.exited in (-1, INTERRUPTED):
            return tr("the batch was interrupted")
        return self.last_line.removeprefix("workshop: ") or tr("exit status {exited}", exited=self.exited)


def new_batch(
    classroom: Classroom, hosts: Sequence[str], chapters: Sequence[str], repeat: int, language: Language
) -> Batch:
    """Record a new batch in its directory, without starting it.

    Args:
        hosts: The names of the machines; empty for all.
        chapters: The chapters' names, as in ``workshop run``; empty for all.
        repeat: The number of runs on each machine.

    Returns:
        The batch, for ``start``.

    Raises:
        UsageError: A machine's name is not in the inventory.
    """
    names = tuple(host.name for host in classroom.chosen(hosts))
    name = datetime.datetime.now().strftime("%Y-%m-%d_%H-%M-%S")
    batch = Batch(name, names, tuple(chapters), repeat, language)
    batch.local_directory(classroom).mkdir(parents=True)
    state_files.write(batch.local_directory(classroom) / BATCH, batch)
    return batch


def last_batch(classroom: Classroom) -> Batch:
    """Read the most recently created batch.

    Returns:
        The batch, whether or not it has finished.

    Raises:
        UsageError: The class has no batch.
    """
    runs = classroom.directory / RUNS
    files = sorted(runs.glob(f"*/{BATCH}"))
    if not files:
        run = class_command("run")
        message = tr(
            "This class has run no batch yet ({directory} has none). Begin one: {run}", directory=runs, run=run
        )
        raise UsageError(message)
    return state_files.read(files[-1], Batch)


def start(classroom: Classroom, batch: Batch, report: HostProgressCallback = no_progress) -> dict[str, HostResult]:
    """Start a batch on its machines, or continue it where it was interrupted.

    A machine on which the batch runs or has finished is left alone.

    Returns:
        The playbook's result for each machine, by name.
    """
    words = [*batch.chapters, "--language", batch.language, "--repeat", str(batch.repeat)]
    variables = {
        "directory": batch.remote_directory,
        "words": words,
        "busy": tr("another batch is running on this machine"),
    }
    return play(classroom, "start_batch.yml", variables, only=batch.hosts, report=report)


def states(connections: HostConnections, batch: Batch) -> dict[str, BatchState | str]:
    """Ask each machine for the progress of a batch.

    Returns:
        For each machine's name, its state, or a sentence that says why the state is unknown.
    """
    results = connections.run(STATE.format(directory=batch.remote_directory))
    return {host.name: _state(host, result) for host, result in results.items()}


def _state(host: TraineeHost, result: Any) -> BatchState | str:
    if isinstance(result, BaseException):
        return without_answer(host, result).problem
    if result.exited:
        return (result.stderr.strip().splitlines() or [tr("no answer")])[-1]
    try:
        return msgspec.json.decode(result.stdout, type=BatchState)
    except msgspec.DecodeError:
        return tr("no answer")


def collect(classroom: Classroom, batch: Batch, hosts: Sequence[str]) -> dict[str, HostResult]:
    """Fetch the reports of several machines, each into a directory with the machine's name.

    Returns:
        The result for each machine, by name. A machine whose reports cannot be read counts as failed.

    Raises:
        HostError: Ansible itself failed.
    """
    directory = batch.local_directory(classroom)
    variables = {"directory": batch.remote_directory, "into": str(directory)}
    results = play(classroom, "collect_batch.yml", variables, only=hosts)
    for name, result in results.items():
        if result.ok:
            archive = directory / f"{name}.tar.gz"
            problem = take_in(batch, archive, directory / name)
            archive.unlink()
            if problem:
                results[name] = replace(result, ok=False, problem=problem)
    return results


def take_in(batch: Batch, archive: Path, directory: Path) -> str:
    """Unpack one machine's reports. If they cannot be read, keep none, because they would spoil the summary.

    Args:
        directory: The directory to unpack into. Other files there stay.

    Returns:
        The reason why the reports cannot be read, or an empty string.
    """
    with tempfile.TemporaryDirectory(prefix=".", dir=directory.parent) as temporary:
        unpacked = Path(temporary, directory.name)
        unpacked.mkdir()
        try:
            _unpack(archive, unpacked)
            _write_pages(batch, unpacked)
            shutil.copytree(unpacked, directory, copy_function=os.replace, dirs_exist_ok=True)
        except UNREADABLE as error:
            return tr("{path} can't be read ({reason})", path=archive.name, reason=error)
    return ""


def _unpack(archive: Path, directory: Path) -> None:
    """Unpack only plain files below ``directory`` that match ``UNPACKED_PATTERNS``.

    The archive comes from a trainee's machine, which is not trusted.
    """
    total_bytes = 0
    with tarfile.open(archive) as tar:
        for member in tar:
            content = tar.extractfile(member) if member.isfile() else None
            path = PurePosixPath(member.name)
            is_below = not path.is_absolute() and ".." not in path.parts
            if content is None or not is_below or not any(map(path.match, UNPACKED_PATTERNS)):
                continue
            total_bytes += member.size
            if total_bytes > MAX_UNPACKED_BYTES:
                raise ValueError(tr("the archive is larger than {size}", size=megabytes(MAX_UNPACKED_BYTES)))
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            with content, (directory / path).open("wb") as file:
                shutil.copyfileobj(content, file)


def _write_pages(batch: Batch, directory: Path) -> None:
    """Write the page of each report anew, without charts: the machine's page or charts could run untrusted scripts.

    A page needs everything that the summary needs, so a report that would break the summary raises one of
    ``UNREADABLE`` here.
    """
    for run in batch.request.directories(directory):
        if record := read_record(run):
            chapters = tuple(replace(chapter, notebook=None, log=_log_link(chapter.log)) for chapter in record.chapters)
            state_files.write_text(run / "report.html", report_html(replace(record, chapters=chapters), run))


def _log_link(log: str | None) -> str | None:
    """Return the link to a log beside the report, with ``./`` because a name may begin with ``javascript:``."""
    name = PurePosixPath(log or "").name
    return f"./{name}" if name.endswith(".log") else None


def class_summary(classroom: Classroom, batch: Batch) -> Summary:
    """Summarise all fetched reports, and write ``summary.html`` and ``summary.json``."""
    root = batch.local_directory(classroom)
    request = batch.request
    records: dict[str, list[RunRecord]] = {}
    directories: list[str] = []
    for name in batch.hosts:
        for directory in request.directories(root / name):
            if record := read_record(directory):
                records.setdefault(name, []).append(record)
                directories.append(str(directory.relative_to(root)))
    runs = [record for host_runs in records.values() for record in host_runs]
    summary = summarise(runs, batch.repeat * len(batch.hosts))
    machines = [MachineOutages(name, tuple(outage_statistics(host_runs))) for name, host_runs in records.items()]
    by_machine = {machine.machine: [msgspec.to_builtins(outage) for outage in machine.outages] for machine in machines}
    state_files.write(root / "summary.json", {**summary.to_json(), "machines": by_machine})
    state_files.write_text(root / "summary.html", summary_html(summary, request, directories, machines))
    return summary
