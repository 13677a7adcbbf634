"""``./workshop test``: starts one pytest for each part, side by side, and adds up their JUnit files.

The parts are separate processes because nbval's settings, Playwright's event loop and a lab last as long as their
pytest session. Markers select the tests (:mod:`tests.support.tiers`), pytest-timeout ends those that hang, and each
session removes the labs that it created (:mod:`tests.support.labs`).
"""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import click

from labhelpers.cli.lab import ensure_packages
from labhelpers.common.environment import for_kernel
from labhelpers.common.errors import LabError
from labhelpers.common.i18n import LANGUAGES
from labhelpers.course.authoring.installer import install
from labhelpers.lab.edition import DEFAULT_EDITION
from labhelpers.lifecycle.requirements import MissingRequirement, missing_requirement, require_lab_support
from tests.support.course_files import generated_folder
from tests.support.instance import EDITION
from tests.support.junit import Case, read_cases
from tests.support.labs import CHOSEN_LAB
from tests.support.system_packages import install_for

ROOT = Path(__file__).parents[1]
RESULTS = ROOT / "test-results"

GROUPS = ("lab", "machine", "browser", "standalone")
"""The folders of ``tests/``, named for what their tests need. The longest come first, so that all end together."""
FOLDERS = {
    file.parent.name: group for group in GROUPS for file in sorted((ROOT / "tests" / group).glob("*/__init__.py"))
}
"""The group of each folder of tests."""
NOTEBOOK_TOOLS = ("papermill", "nbval")
PARTS = ("fast", "slow", "coverage", "release", *NOTEBOOK_TOOLS, *GROUPS, *FOLDERS)
NIGHTLY_FOLDERS = ("chapter_order", "random_incidents", "reader_pace", "container", "installation")
"""The release check leaves these out."""

SIDE_BY_SIDE = max(2, min(4, os.cpu_count() or 1))
"""How many pytest sessions run at a time, and into how many shards the notebooks are divided."""
NICENESS = 10
XDIST = ("-n", "auto", "--dist", "worksteal")
DUMP_STACKS = ("-o", "faulthandler_timeout=600")
"""Shows where a short test hangs, even if pytest-timeout cannot interrupt it."""
NBVAL = ("--nbval-lax", "--nbval-current-env", "--nbval-cell-timeout=1200")


@dataclass(frozen=True)
class Job:
    """One pytest session.

    With ``last``, it starts when the jobs without it have ended. With a ``skip_reason``, it only counts its tests.
    """

    name: str
    arguments: tuple[str, ...]
    needs_lab: bool = False
    last: bool = False
    skip_reason: str | None = None


def plan(parts: Sequence[str], everything: bool, language: str | None, shard: str | None) -> list[Job]:
    """The jobs for these parts. Without a part: the README's tests, or with ``everything`` all of them."""

    def jobs_of(*names: str) -> list[Job]:
        return plan(names, everything, language, shard)

    if not parts:
        failover = Job("failover", ("tests/lab/failover", "-v", "-m", "not slow"), needs_lab=True)
        return jobs_of(*GROUPS, "coverage") if everything else [failover, *jobs_of("fast")]
    jobs = []
    for part in parts:
        if part == "fast":
            jobs.append(Job(part, ("-m", "fast", *XDIST, *DUMP_STACKS)))
        elif part == "slow":
            folders = (f"tests/standalone/{folder}" for folder in ("static", "unit", "processes"))
            jobs.append(Job(part, (*folders, "-m", "not fast and not long", *XDIST, *DUMP_STACKS)))
        elif part == "coverage":
            jobs.append(Job(part, ("-m", "fast", "--cov", "--cov-report=", *XDIST, *DUMP_STACKS)))
        elif part == "release":
            jobs.append(Job(part, ("tests/release",)))
            jobs += jobs_of("runbooks", "tasks")  # these two take longest
            jobs += _notebook_jobs("nbval", "en", shard) + _notebook_jobs("papermill", "fr", shard)
            jobs += jobs_of(*(folder for folder in FOLDERS if folder not in (*NIGHTLY_FOLDERS, "notebooks")))
        elif part in GROUPS:
            jobs += jobs_of(*(folder for folder, group in FOLDERS.items() if group == part))
        elif part == "notebooks":
            jobs += jobs_of(*NOTEBOOK_TOOLS)
        elif part in NOTEBOOK_TOOLS:
            languages = [language] if language else LANGUAGES if everything else ["en"]
            jobs += [job for language in languages for job in _notebook_jobs(part, language, shard)]
        else:
            jobs.append(_folder_job(part, everything, language, shard))
    return list(dict.fromkeys(jobs))


def _folder_job(folder: str, everything: bool, language: str | None, shard: str | None) -> Job:
    group = FOLDERS[folder]
    # With a browser or a lab, the tests of a module are the steps of one session.
    options = list(XDIST) if group == "standalone" else ["-v"]
    if folder in ("advice", "runbooks", "reader_pace", "tasks"):  # long tests, which print what they have measured
        options += ["-rP", *_selection(language, shard)]
    elif not everything:
        options += ["-m", "not long"]
    elif folder == "wrong_states":
        options += _selection(None, shard)
    return Job(folder, (f"tests/{group}/{folder}", *options), needs_lab=group in ("lab", "machine"))


def _selection(language: str | None, shard: str | None) -> list[str]:
    return [f"--{name}={value}" for name, value in (("language", language), ("shard", shard)) if value]


def _notebook_jobs(tool: str, language: str, shard: str | None) -> list[Job]:
    """One job for the given shard, or for each shard; then the check that no notebook was left out."""
    folder = os.path.relpath(generated_folder(EDITION) / language, ROOT)
    tests = (*NBVAL, folder) if tool == "nbval" else ("tests/lab/notebooks/test_papermill.py", "-v")
    shards = [shard] if shard else [f"{number}/{SIDE_BY_SIDE}" for number in range(1, SIDE_BY_SIDE + 1)]
    jobs = [
        Job(f"{tool}-{language}-{one.split('/')[0]}", (*tests, f"--language={language}", f"--shard={one}"), True)
        for one in shards
    ]
    check = ("tests/lab/notebooks/test_completeness.py", "-v", f"--language={language}", f"--executed-by={tool}")
    return [*jobs, Job(f"{tool}-{language}", (*check, f"--shard={shard or '1/1'}"), last=True)]


class Runner:
    """Runs jobs, prints their output behind their names, and keeps their JUnit files in ``results``.

    ``options`` go to each pytest. They may select some tests, so a job may then be empty, and coverage is off.
    """

    def __init__(self, results: Path, options: Sequence[str] = (), side_by_side: int = SIDE_BY_SIDE) -> None:
        self.results = results
        self.options = options
        self.side_by_side = side_by_side
        self.cases: dict[str, list[Case]] = {}
        self.seconds: dict[str, float] = {}
        self._skip_reasons: dict[str, str] = {}
        self._processes: list[subprocess.Popen[str]] = []
        self._interrupted = False

    def run(self, jobs: Sequence[Job]) -> None:
        """Run all jobs. Ctrl-C is passed on to each pytest, and raised when they have removed their labs."""
        for last in (False, True):
            with ThreadPoolExecutor(self.side_by_side) as pool:
                try:
                    list(pool.map(self._run, [job for job in jobs if job.last == last]))
                except KeyboardInterrupt:
                    self._interrupted = True
                    for process in self._processes:
                        process.send_signal(signal.SIGINT)
                    raise

    def _run(self, job: Job) -> None:
        if self._interrupted:
            return
        junit_file, start = self.results / f"{job.name}.xml", time.monotonic()
        arguments = [*job.arguments, *self.options]
        if self.options and "--cov" in job.arguments:
            arguments.append("--no-cov")
        if job.skip_reason:
            arguments += [f"--skip-all={job.skip_reason}", "-qq"]
        process = subprocess.Popen(
            [sys.executable, "-m", "pytest", "--tb=short", f"--junitxml={junit_file}", *arguments],
            cwd=ROOT,
            env=_environment(job),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            start_new_session=True,
        )
        self._processes.append(process)
        if not job.needs_lab:
            _lower_priority(process.pid)
        echo = threading.Thread(target=_echo, args=(job.name, process.stdout), daemon=True)
        echo.start()
        status = process.wait()
        echo.join(timeout=2)  # a child that stays behind keeps the pipe open
        cases = read_cases(junit_file) if junit_file.exists() else []
        is_explained = status in (0, 5) or any(case.outcome == "failed" for case in cases)  # 5: none was selected
        if not (junit_file.exists() and is_explained):
            cases.append(Case("", job.name, "failed", f"pytest ended with status {status}"))
        elif not (self.options or job.skip_reason) and all(case.outcome == "skipped" for case in cases):
            cases.append(Case("", job.name, "failed", "no test ran"))
        self.cases[job.name], self.seconds[job.name] = cases, time.monotonic() - start
        if job.skip_reason:
            self._skip_reasons[job.name] = job.skip_reason

    @property
    def passed(self) -> bool:
        """Whether a test passed and none failed."""
        outcomes = {case.outcome for cases in self.cases.values() for case in cases}
        return "passed" in outcomes and "failed" not in outcomes

    def summary(self) -> str:
        """A line for each failure, a line for each job, the totals, and why a job was skipped."""
        lines = [f"FAILED [{name}] {case}" for name, cases in self.cases.items() for case in cases if case.failed]
        lines += [f"{name:>16} {self.seconds[name]:5.0f} s  {_counts(cases)}" for name, cases in self.cases.items()]
        lines.append(_counts(itertools.chain(*self.cases.values())))
        lines += [
            f"{len(self.cases[name])} tests were skipped. {reason}" for name, reason in self._skip_reasons.items()
        ]
        return "\n".join(lines)


def _lower_priority(pid: int) -> None:
    """Let the labs have the processor first, because their timeouts run on the clock."""
    os.setpriority(os.PRIO_PGRP, pid, max(NICENESS, os.nice(0)))
    with suppress(OSError):  # only kernels that share the processor by session have this file: sched(7)
        Path(f"/proc/{pid}/autogroup").write_text(str(NICENESS))


def _counts(cases: Iterable[Case]) -> str:
    counts = Counter(case.outcome for case in cases)
    return f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped"


def _echo(name: str, lines: Iterable[str]) -> None:
    for line in lines:
        print(f"[{name}] {line.rstrip()}\n", end="", flush=True)  # one write, because several threads print


def _environment(job: Job) -> dict[str, str]:
    environment = for_kernel() | {"PYTHONUNBUFFERED": "1"}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # hundreds of processes would compile the same modules
    if job.needs_lab:
        environment.setdefault("WORKSHOP_SLOWNESS", "2")  # other jobs run beside it
    elif FOLDERS.get(job.name) == "browser":
        environment.setdefault("WORKSHOP_SLOWNESS", "4")  # its browser gets only the time that the labs leave
    return environment


def without_lab(jobs: Sequence[Job], missing: MissingRequirement, require_lab: bool) -> list[Job]:
    """The jobs for a machine that cannot run nodes. Raises ``LabError`` with ``require_lab``."""
    if require_lab:
        raise LabError(f"These tests need a lab. {missing}")
    reason = f"No lab can run here: {missing.reason}."
    return [replace(job, skip_reason=reason) if job.needs_lab else job for job in jobs]


def main(arguments: Sequence[str], everything: bool, language: str | None, shard: str | None, require_lab: bool) -> int:
    """Run the parts or files that ``arguments`` begin with; the remaining arguments go to pytest.

    Returns:
        The exit status: 0 if a test passed and none failed.

    Raises:
        click.UsageError: There is no such part.
        LabError: The tests that were asked for need a lab or root.
    """
    # A shell that starts this in the background ignores SIGINT, and the tests of Ctrl-C would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if EDITION != DEFAULT_EDITION:
        install(EDITION)
    parts = list(itertools.takewhile(lambda argument: not argument.startswith("-"), arguments))
    if any(part.startswith(("tests/", "notebooks/")) for part in parts):
        if require_lab or any(part.startswith(("tests/lab", "tests/machine")) for part in parts):
            ensure_packages()
            require_lab_support()
        install_for(part for part in parts if part != "tests/")  # that runs the fast tier
        os.chdir(ROOT)
        os.execv(sys.executable, [sys.executable, "-m", "pytest", *arguments, *_selection(language, shard)])
    if unknown := [part for part in parts if part not in PARTS]:
        raise click.UsageError(f"There is no part {unknown[0]!r}. Give a file below tests/, or: {', '.join(PARTS)}.")
    jobs = plan(parts, everything, language, shard)
    if any(job.needs_lab for job in jobs):
        ensure_packages()
        are_named = bool(parts) or everything
        if missing := missing_requirement():
            jobs = without_lab(jobs, missing, require_lab or are_named)
        elif are_named and os.geteuid() != 0:
            raise LabError("These tests inspect the machine as root. Type sudo in front of the command.")
    if parts or everything:  # the README's tests need no further package
        install_for(job.arguments[0] for job in jobs if not job.skip_reason and not job.last)
    for number in (signal.SIGTERM, signal.SIGHUP):  # as with Ctrl-C, each pytest ends and removes its labs
        signal.signal(number, signal.default_int_handler)
    RESULTS.mkdir(exist_ok=True)
    results = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=RESULTS))
    results.chmod(0o755)
    runner = Runner(results, arguments[len(parts) :], 1 if os.environ.get(CHOSEN_LAB) else SIDE_BY_SIDE)
    try:
        runner.run(jobs)
    finally:
        print(f"\nJUnit files: {results}\n{runner.summary()}", flush=True)
    return 0 if runner.passed else 1
