"""How long does the first ``goto`` to a chapter take, and how long a return?

    .venv/bin/python -m benchmarks.goto [--resets 20] [--lab test-bench]

Every state that a chapter starts from is built by a first ``goto``, each on a new lab. The state of chapter 06, a
whole cluster, is also built by executing all of chapters 03 to 05, to compare with. Then the lab goes back to it
``--resets`` times, every other time from a changed state. Prints a Markdown table. Healthy means: a leader, and two
replicas that stream from it, seen by PostgreSQL itself. Nothing of it stays on the machine.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from benchmarks.progress import say
from labhelpers.course.authoring.chapter_index import chapter_files, choose
from labhelpers.course.execution import start_states
from labhelpers.course.execution.execute import execute_notebook
from labhelpers.course.execution.kernels import ensure_kernels
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.up import ensure_up
from labhelpers.trainer.batch.statistics import nearest_rank
from tests.support.options import lab_to_break

TARGET_SECONDS = 12.0
TARGET_FIRST_SECONDS = 75.0
TARGET_FACTOR = 3.0
"""The chapters before it against the first ``goto``."""
CHAPTER = "06"
OTHERS = ("04", "10", "11")
"""One chapter for each of the other states."""


@dataclass
class Measured:
    """Seconds."""

    chapters: float
    """The chapters before it, as a whole."""
    first: dict[str, float]
    """By chapter, the first ``goto``."""
    saved: float = 0.0
    resets: list[float] = field(default_factory=list)
    kept: list[float] = field(default_factory=list)
    """Those of the resets that made an automatic save first."""

    @property
    def worst(self) -> float:
        return nearest_rank(self.resets, 95)

    @property
    def factor(self) -> float:
        return self.chapters / self.first[CHAPTER]


def streaming(lab: Lab) -> int:
    """The replicas that the leader itself sees."""
    leader = lab.patroni.wait_for_leader()
    asked = "psql -XAtc \"select count(*) from pg_stat_replication where state = 'streaming'\""
    return int(lab.nodes[leader].run(asked, user="postgres").stdout)


def change(lab: Lab, number: int) -> None:
    leader = lab.patroni.wait_for_leader()
    lab.nodes[leader].run(f'psql -Xc "create table t{number} as select generate_series(1, 100000)"', user="postgres")


def timed(what: str, name: str, act: Callable[[Lab], object]) -> tuple[Lab, float]:
    """A new lab after the act, and the seconds that it took."""
    destroy(name)
    ensure_up(name)
    lab = open_lab(name)
    say(what)
    began = time.monotonic()
    act(lab)
    seconds = time.monotonic() - began
    say(f"  {seconds:.0f} s")
    return lab, seconds


def execute_chapters(lab: Lab) -> None:
    """All cells of the chapters before it. Raises ``RuntimeError``."""
    ensure_kernels()
    with tempfile.TemporaryDirectory() as directory:
        for file in choose(["03", "04", "05"], chapter_files()):
            executed = Path(directory, f"{file.name}.ipynb")
            done = execute_notebook(file.notebook("en"), executed, lab=lab.name, language="en")
            if done.outcome != "passed":
                raise RuntimeError(f"chapter {file.number}: {done.reason}")


def build(name: str) -> tuple[Lab, Measured]:
    """The lab at the start of the chapter, and how long all that took."""
    lab, chapters = timed("chapters 03 to 05", name, execute_chapters)
    first = {}
    for chapter in (*OTHERS, CHAPTER):
        lab.close()
        lab, first[chapter] = timed(f"goto {chapter}", name, partial(start_states.goto, target=chapter))
    return lab, Measured(chapters, first)


def go_back(lab: Lab, times: int, measured: Measured) -> bool:
    """Whether each return was as it should be."""
    for number in range(times):
        changed = number % 2 == 0  # every other one keeps what was there
        if changed:
            change(lab, number)
        arrival = start_states.goto(lab, CHAPTER)
        measured.resets.append(arrival.ready_seconds)
        if changed:
            measured.kept.append(arrival.ready_seconds)
        seen = streaming(lab)
        say(f"{number + 1:3}  {arrival.ready_seconds:5.1f} s  {seen} streaming  {arrival.parts}")
        if seen != 2 or (arrival.automatic is not None) != changed:
            say("not as it should be")
            return False
    return True


def table(measured: Measured) -> str:
    median = statistics.median(measured.resets)
    rows = [
        *((f"The first `goto {chapter}`", f"{seconds:.0f} s") for chapter, seconds in measured.first.items()),
        (f"Chapters 03 to 05, which lead to {CHAPTER} too", f"{measured.chapters:.0f} s"),
        (f"… against the first `goto {CHAPTER}`", f"{measured.factor:.1f} ×"),
        (f"Going back, median of {len(measured.resets)}", f"{median:.1f} s"),
        ("Going back, 95th percentile", f"{measured.worst:.1f} s"),
        ("Going back, slowest", f"{max(measured.resets):.1f} s"),
        ("… of these with an automatic save, median", f"{statistics.median(measured.kept):.1f} s"),
        ("Saving the state under a name, until healthy again", f"{measured.saved:.1f} s"),
    ]
    width = max(len(name) for name, _ in rows)
    lines = [f"| {'What':{width}} | Time |", f"|{'-' * (width + 2)}|-----:|"]
    lines += [f"| {name:{width}} | {value} |" for name, value in rows]
    load = os.getloadavg()[2]
    lines.append(f"\n{os.cpu_count()} cores, load of the last 15 minutes {load:.1f}.")
    return "\n".join(lines)


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.goto", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--lab", type=lab_to_break, default="test-bench")
    parser.add_argument("--resets", type=int, default=20)
    options = parser.parse_args(arguments)
    lab, measured = build(options.lab)
    try:
        if not go_back(lab, options.resets, measured):
            return 1
        measured.saved = operations.save(lab, "benchmark").ready_seconds
        operations.delete(options.lab, "benchmark")
    finally:
        lab.close()
        destroy(options.lab)
    print(table(measured))
    in_time = measured.worst <= TARGET_SECONDS and max(measured.first.values()) <= TARGET_FIRST_SECONDS
    return 0 if in_time and measured.factor >= TARGET_FACTOR else 1


if __name__ == "__main__":
    sys.exit(main())
