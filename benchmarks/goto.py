"""How long does the first ``goto`` to a chapter take, and how long a return?

    .venv/bin/python -m benchmarks.goto [--resets 20] [--lab test-bench]

Every state that a chapter starts from is built by a first ``goto``, each on a new lab. The state of chapter 06, a
whole cluster, is also built by executing all of chapters 03 to 05, to compare with. Then the lab goes back to it
``--resets`` times, every other time from a changed state. Prints a Markdown table. Healthy means: a leader, and two
replicas that stream from it, seen by PostgreSQL itself. Only the lab's recordings stay on the machine.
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
from labhelpers.course.authoring.catalogue import chapter_files, choose
from labhelpers.course.execution import start_states
from labhelpers.course.execution.executor import execute_notebook
from labhelpers.lab.lab import Lab, open_lab
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.snapshots import operations
from labhelpers.lifecycle.up import ensure_up
from labhelpers.trainer.batch.statistics import nearest_rank
from tests.support.options import lab_to_break

CHAPTER = "06"
OTHERS = ("04", "10", "11")
"""One chapter for each of the other states."""


@dataclass
class Timings:
    """The measured times, in seconds."""

    chapters: float
    """The chapters before it, as a whole."""
    first: dict[str, float]
    """By chapter, the first ``goto``."""
    snapshot: float = 0.0
    resets: list[float] = field(default_factory=list)
    resets_with_snapshot: list[float] = field(default_factory=list)
    """The times of the resets that took an automatic snapshot first."""

    @property
    def worst(self) -> float:
        return nearest_rank(self.resets, 95)

    @property
    def factor(self) -> float:
        return self.chapters / self.first[CHAPTER]


def streaming(lab: Lab) -> int:
    """The replicas that the leader itself sees."""
    leader = lab.patroni.wait_for_leader()
    query = "psql -XAtc \"select count(*) from pg_stat_replication where state = 'streaming'\""
    return int(lab.nodes[leader].run(query, user="postgres").stdout)


def change(lab: Lab, number: int) -> None:
    leader = lab.patroni.wait_for_leader()
    lab.nodes[leader].run(f'psql -Xc "create table t{number} as select generate_series(1, 100000)"', user="postgres")


def timed(title: str, name: str, action: Callable[[Lab], object]) -> tuple[Lab, float]:
    """A new lab after the action, and the seconds that it took."""
    destroy(name)
    ensure_up(name)
    lab = open_lab(name)
    say(title)
    started_at = time.monotonic()
    action(lab)
    seconds = time.monotonic() - started_at
    say(f"  {seconds:.0f} s")
    return lab, seconds


def execute_chapters(lab: Lab) -> None:
    """All cells of the chapters before it. Raises ``RuntimeError``."""
    with tempfile.TemporaryDirectory() as directory:
        for file in choose(["03", "04", "05"], chapter_files()):
            executed = Path(directory, f"{file.name}.ipynb")
            record = execute_notebook(file.notebook("en"), executed, lab=lab.name, language="en")
            if record.outcome != "passed":
                raise RuntimeError(f"chapter {file.number}: {record.reason}")


def build(name: str) -> tuple[Lab, Timings]:
    """The lab at the start of the chapter, and how long all that took."""
    lab, chapters = timed("chapters 03 to 05", name, execute_chapters)
    first = {}
    for chapter in (*OTHERS, CHAPTER):
        lab.close()
        lab, first[chapter] = timed(f"goto {chapter}", name, partial(start_states.goto, target=chapter))
    return lab, Timings(chapters, first)


def go_back(lab: Lab, times: int, timings: Timings) -> bool:
    """Return to the chapter repeatedly; return whether the lab was as expected each time."""
    for number in range(times):
        changed = number % 2 == 0  # every other one keeps what was there
        if changed:
            change(lab, number)
        arrival = start_states.goto(lab, CHAPTER)
        timings.resets.append(arrival.ready_seconds)
        if changed:
            timings.resets_with_snapshot.append(arrival.ready_seconds)
        replica_count = streaming(lab)
        say(f"{number + 1:3}  {arrival.ready_seconds:5.1f} s  {replica_count} streaming  {arrival.parts}")
        if replica_count != 2 or (arrival.automatic is not None) != changed:
            say("not as it should be")
            return False
    return True


def table(timings: Timings) -> str:
    median = statistics.median(timings.resets)
    rows = [
        *((f"The first `goto {chapter}`", f"{seconds:.0f} s") for chapter, seconds in timings.first.items()),
        (f"Chapters 03 to 05, which lead to {CHAPTER} too", f"{timings.chapters:.0f} s"),
        (f"… against the first `goto {CHAPTER}`", f"{timings.factor:.1f} ×"),
        (f"Going back, median of {len(timings.resets)}", f"{median:.1f} s"),
        ("Going back, 95th percentile", f"{timings.worst:.1f} s"),
        ("Going back, slowest", f"{max(timings.resets):.1f} s"),
        ("… of these with an automatic snapshot, median", f"{statistics.median(timings.resets_with_snapshot):.1f} s"),
        ("Taking a named snapshot, until healthy again", f"{timings.snapshot:.1f} s"),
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
    lab, timings = build(options.lab)
    try:
        if not go_back(lab, options.resets, timings):
            return 1
        timings.snapshot = operations.take(lab, "benchmark").ready_seconds
        operations.delete(options.lab, "benchmark")
    finally:
        lab.close()
        destroy(options.lab)
    print(table(timings))
    return 0


if __name__ == "__main__":
    sys.exit(main())
