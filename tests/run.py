"""The tests' runner, ``./workshop test``: some lanes at a time, and one summary with the command for each failed test.

A *part* is one pytest. The parts of a *lane* share a lab and run one after the other.

Why the lanes are not groups of one pytest (``xdist --dist loadgroup``): nbval's settings, Playwright's event loop and
the labs of fixtures last as long as their process; and a worker is given its next group before its last one has ended,
however idle the other is. Where no lab is needed, xdist shares the work.
"""

from __future__ import annotations

import itertools
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import click

from labhelpers.common.child_environment import for_kernel
from labhelpers.common.errors import LabError
from labhelpers.common.paths import STATE
from labhelpers.course.execution.kernels import ensure_kernels
from labhelpers.lifecycle.down import destroy
from tests.support import interrupted, turns
from tests.support.cluster_lab import LAB
from tests.support.course_labs import KEEP
from tests.support.listening import lines_of

ROOT = Path(__file__).parents[1]

NBVAL = ("--nbval-lax", "--nbval-current-env", "--nbval-cell-timeout=1200")
RAN_EVERYTHING = "tests/notebooks/test_nbval_ran_everything.py"
SHARED = ("-n", "2", "--dist", "worksteal")
SAYING = ("-vv", "-o", "verbosity_assertions=1", "--tb=short", "--color=no", "-rfE")
"""Twice verbose, so that the reason for a failure is not cut at the terminal's width."""
ARGUMENTS = {
    "fuzz": ("tests/fuzz", *SHARED),
    "processes": ("tests/processes", *SHARED),
    "simulation": ("tests/simulation", *SHARED),
    "unit": ("tests/unit", *SHARED),
    "papermill": ("tests/notebooks/test_papermill.py",),
    "papermill-fr": ("tests/notebooks/test_papermill.py",),
    "nbval": (*NBVAL, "notebooks/fr", RAN_EVERYTHING),
    "nbval-en": (*NBVAL, "notebooks/en", RAN_EVERYTHING),
}
"""What pytest is told for a part; for any other, its folder below ``tests``."""

LANES = (
    ("live", "browser"),
    ("papermill", "wrong_states", "nbval-en"),  # the wrong states take over the lab that papermill has built
    ("nbval", "papermill-fr"),
    ("tour",),
    ("image",),
    ("trials",),
    ("fresh_machine",),
    ("lab",),
    ("static", "fuzz"),
    ("processes", "simulation", "unit"),  # each takes both cores: side by side they would hold up the course
)
"""The longest first, so that the four at a time end at much the same time: most of a lane is waiting for its lab."""
BESIDE = "trials"
"""Its lane does little but wait for leases to end, so it does not count among the four."""

NAMES = ("notebooks", *itertools.chain(*LANES))
COURSE = {"papermill", "papermill-fr", "nbval", "nbval-en"}
"""What ``notebooks`` means. Each of their tests needs those before it."""
LONG = {"tour", "papermill-fr", "nbval-en"}
"""Run with ``--all``, or when named."""
WITHOUT_LAB = {"static", "fuzz", "processes", "simulation", "unit"}
LABS = {"live": LAB, "browser": LAB, "trials": "test-trials"}
"""The labs that outlive a pytest. They go when their lane ends: an idle cluster takes a tenth of a core."""

SILENT_SECONDS = 1200.0
"""A part that prints nothing for so long hangs. The longest test, the image's first build, takes a third of it."""
SILENT_SECONDS_OF_ALL = 3 * 3600.0
TIDYING_SECONDS = 120.0
HANGING = ("-o", "faulthandler_timeout=900", "-o", "faulthandler_exit_on_timeout=true")
"""Under xdist, the last line is of the worker that does not hang. With these, the other one fails and tells where."""
NO_TESTS = 5
"""pytest's exit status when it collected nothing."""


def chosen(names: Sequence[str], everything: bool = False) -> list[list[str]]:
    """The lanes with the parts that these names mean; without a name, all but the long ones."""

    def is_meant(part: str) -> bool:
        asked = not names or part.partition("-")[0] in names or (part in COURSE and "notebooks" in names)
        return part in names or (asked and (everything or part not in LONG))

    return [lane for lane in ([part for part in each if is_meant(part)] for each in LANES) if lane]


def in_turn(lanes: Sequence[Sequence[str]], language: str) -> list[list[str]]:
    """The lanes with that language for papermill, and the other one for nbval."""
    other = {"papermill": "papermill-fr", "nbval": "nbval-en"} if language == "fr" else {}
    return [[other.get(part, part) for part in lane] for lane in lanes]


@dataclass
class Result:
    """What pytest counted (``passed``, ``failed``, …), a line on each failure with the command to run it again, and how
    long it took."""

    counts: Counter[str]
    failures: list[str]
    seconds: float = 0.0


class Runner:
    """Runs lanes side by side. What pytest prints comes out line by line, marked with the part's name."""

    def __init__(
        self,
        options: Sequence[str] = (),
        everything: bool = False,
        arguments: Mapping[str, Sequence[str]] = ARGUMENTS,
        after_lane: Callable[[Sequence[str]], object] = lambda parts: None,
    ) -> None:
        self.options, self.everything, self.arguments, self.after_lane = options, everything, arguments, after_lane
        self.results: dict[str, Result] = {}
        self._running: set[subprocess.Popen[bytes]] = set()
        self._stopped = False

    def run(self, lanes: Iterable[Sequence[str]], at_once: int = 4) -> None:
        """Run all parts of all lanes.

        Raises:
            KeyboardInterrupt: each pytest was interrupted too, and has ended.
        """
        with ThreadPoolExecutor(at_once) as pool, ThreadPoolExecutor(1) as beside:
            ended = [(beside if BESIDE in lane else pool).submit(self._lane, lane) for lane in lanes]
            try:
                for lane in ended:
                    lane.result()
            except KeyboardInterrupt:
                self._stopped = True
                for process in list(self._running):
                    process.send_signal(signal.SIGINT)
                raise

    def is_well(self) -> bool:
        """Something passed, and nothing failed."""
        results = self.results.values()
        return any(result.counts["passed"] for result in results) and not any(result.failures for result in results)

    def _lane(self, parts: Sequence[str]) -> None:
        for part in parts:
            if not self._stopped:
                self.results[part] = Result(Counter(error=1), [f"ERROR {part} could not be run"])  # until it was
                self.results[part] = self._part(part, environment(part, parts))
        self.after_lane(parts)

    def _part(self, part: str, environ: dict[str, str]) -> Result:
        arguments = list(self.arguments.get(part, (f"tests/{part}",)))
        if not self.everything:
            arguments += ["-m", "not long", *(HANGING if SHARED[0] in arguments else ())]
        process = subprocess.Popen(
            [sys.executable, "-m", "pytest", *SAYING, *arguments, *self.options],
            cwd=ROOT, env=environ, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            start_new_session=True,
        )  # fmt: skip
        self._running.add(process)
        begun = time.monotonic()
        failures, counts = [], Counter[str]()
        for line in until_it_ends(process, part, SILENT_SECONDS_OF_ALL if self.everything else SILENT_SECONDS):
            sys.stdout.write(f"[{part}] {line}\n")  # one write: two threads print
            sys.stdout.flush()
            if found := re.match(r"(?:FAILED|ERROR) (\S.*?)(?: - .*)?$", line):
                failures.append(f"{line.rstrip()}\n    again: ./workshop test {again(part, found[1])}")
            elif line.startswith(interrupted.AT):
                failures.append(f"{part} was {line}")
            counts = counted(line) or counts  # a kernel or another child may still write after pytest's closing line
        status = process.wait()
        self._running.discard(process)
        if not {0: counts.total(), 1: len(failures), NO_TESTS: len(self.options)}.get(status):
            counts["error"] += 1
            failures.append(f"ERROR {part} ended with status {status}\n    again: ./workshop test {part}")
        return Result(counts, failures, time.monotonic() - begun)


def until_it_ends(process: subprocess.Popen[bytes], part: str, patience: float) -> Iterator[str]:
    """What a pytest prints. One that hangs is interrupted, so that it tells where, and else killed."""
    try:
        yield from lines_of(process, patience)
    except subprocess.TimeoutExpired as silence:
        yield f"ERROR {part} - silent for {patience / 60:.0f} min after: {silence.cmd}"
        process.send_signal(signal.SIGINT)
        try:
            yield from lines_of(process, min(patience, TIDYING_SECONDS))
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)


def environment(part: str, lane: Sequence[str]) -> dict[str, str]:
    """A person's own, without what changes the lab's tools."""
    # Python keeps what it compiled: hundreds of processes start from it.
    found = {name: value for name, value in for_kernel().items() if name != "PYTHONDONTWRITEBYTECODE"}
    found["PYTHONUNBUFFERED"] = "1"
    if part not in WITHOUT_LAB:
        found.setdefault("WORKSHOP_SLOWNESS", "2")  # other lanes run beside it
    if part in LABS:
        found["WORKSHOP_TEST_LAB"] = LABS[part]
    if "papermill-fr" in lane:
        found["WORKSHOP_TEST_PAPERMILL"] = "fr"
    if part.startswith("papermill") and "wrong_states" in lane:
        found[KEEP] = "1"
    return found


def again(part: str, test: str) -> str:
    """What to tell ``./workshop test`` to run a failed test again, with those that it needs."""
    return part if part in COURSE else shlex.quote(test)


def counted(line: str) -> Counter[str]:
    """The numbers of pytest's closing line, such as ``=== 1 failed, 120 passed in 64.20s (0:01:04) ===``."""
    found = re.findall(r"(\d+) (failed|passed|skipped|error)", line) if line.startswith("=") else []
    return Counter({word: int(number) for number, word in found})


def in_words(counts: Counter[str]) -> str:
    said = [f"{counts[word]} {word}" for word in ("failed", "passed", "skipped", "error") if counts[word]]
    return ", ".join(said) or "no tests ran"


def summary(results: dict[str, Result], seconds: float) -> str:
    """What failed, a line for each part, and a closing line as pytest's own."""
    lines = [failure for result in results.values() for failure in result.failures]
    lines += [
        f"{part:>16} {result.seconds / 60:3.0f} min  {in_words(result.counts)}" for part, result in results.items()
    ]
    total = sum((result.counts for result in results.values()), Counter[str]())
    clock = time.strftime("%H:%M:%S", time.gmtime(seconds))
    return "\n".join([*lines, f" {in_words(total)} in {seconds:.2f}s ({clock}) ".center(80, "=")])


def main(arguments: Sequence[str], everything: bool) -> int:
    """Run what the arguments say: parts or files, then pytest's options. The exit status is 0 if all went well.

    Raises:
        click.UsageError: there is no such part.
        LabError: it needs root.
    """
    # A shell that starts this in the background has SIGINT ignored, and all tests of Ctrl-C with it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if any(each.startswith("tests/") for each in arguments):
        ensure_kernels()
        os.chdir(ROOT)
        os.execv(sys.executable, [sys.executable, "-m", "pytest", *arguments])
    names = list(itertools.takewhile(lambda each: not each.startswith("-"), arguments))
    if unknown := [name for name in names if name not in NAMES]:
        raise click.UsageError(f"There is no part {unknown[0]!r}. Give a file below tests/, or: {', '.join(NAMES)}.")
    lanes = chosen(names, everything)
    if everything:
        os.environ.pop(turns.TURN, None)
    elif not names or turns.TURN in os.environ:
        turn = os.environ[turns.TURN] = turns.todays()
        lanes = in_turn(lanes, turn)
        print(f"{turns.TURN}={turn}: papermill has {' '.join(turns.BY_PAPERMILL)} in that language, nbval the other "
              "chapters in the other. Some slow tests wait for the other turn. --all runs everything.")  # fmt: skip
    if os.geteuid() != 0 and not set(itertools.chain(*lanes)) <= WITHOUT_LAB:
        raise LabError("The tests make networks and machines of their own. As root: sudo ./workshop test")
    ensure_kernels()
    labs, begun = made_labs(), time.monotonic()

    def new_labs() -> set[str]:
        return set() if os.environ.get(KEEP) else made_labs() - labs

    # What can't be removed after its lane is tried again at the end, and told there.
    runner = Runner(
        arguments[len(names) :], everything, after_lane=lambda parts: remove(new_labs() & set(map(LABS.get, parts)))
    )
    try:
        runner.run(lanes)
    finally:
        if left := remove(new_labs()):
            runner.results["down"] = Result(Counter(error=len(left)), left)
        print(f"\n{summary(runner.results, time.monotonic() - begun)}", flush=True)
    return 0 if runner.is_well() else 1


def made_labs() -> set[str]:
    return {path.name for path in (STATE / "labs").glob("test-*")}


def remove(labs: Iterable[str]) -> list[str]:
    """Take down what the tests made: parts share some, so none of the parts does it. What stayed is returned."""
    left = []
    for lab in labs:
        try:
            destroy(lab)
        except LabError as problem:
            left.append(f"ERROR {problem}\n    again: ./workshop down --lab {lab}")
    return left
