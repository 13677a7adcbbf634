"""How much of a machine does a trainee need? ``python -m benchmarks.sizing [--chapter 07]``

A new lab is brought to the chapter's start, with JupyterLab running. The benchmark measures it idle for half a minute,
and then while the chapter runs as a batch. It counts the whole machine's memory and processor time, so nothing else
may run. The trainee's browser is not counted. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.progress import say
from labhelpers.lifecycle.down import destroy
from labhelpers.lifecycle.labs import labs
from labhelpers.lifecycle.up import ensure_up
from tests.support.jupyterlab import serving
from tests.support.this_machine import WORKSHOP

LAB = "test-bench"
IDLE_SECONDS = 30


@dataclass(frozen=True, slots=True)
class Usage:
    """The machine's usage during one phase: the most memory in use, and the mean number of busy cores."""

    peak_bytes: int
    cores: float


def used_bytes() -> int:
    """Return the memory that the kernel could not give to a new program: proc_meminfo(5)."""
    kibibytes = {line.split(":")[0]: int(line.split()[1]) for line in Path("/proc/meminfo").read_text().splitlines()}
    return (kibibytes["MemTotal"] - kibibytes["MemAvailable"]) * 1024


def busy_seconds() -> float:
    """Return the processor time that all cores have used since the boot: proc_stat(5)."""
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def measure_until(is_over: Callable[[], bool]) -> Usage:
    """Sample the machine twice a second until ``is_over`` returns true."""
    started_at, busy_before, peak_bytes = time.monotonic(), busy_seconds(), used_bytes()
    while not is_over():
        time.sleep(0.5)
        peak_bytes = max(peak_bytes, used_bytes())
    return Usage(peak_bytes, (busy_seconds() - busy_before) / (time.monotonic() - started_at))


def measure_lab(chapter: str) -> tuple[Usage, Usage]:
    """Return the usage of the idle lab, and that during the chapter. Raises ``CalledProcessError``."""
    subprocess.run([*WORKSHOP, "goto", chapter, "--lab", LAB], stdout=sys.stderr, check=True)
    say("the idle lab")
    idle_until = time.monotonic() + IDLE_SECONDS
    idle = measure_until(lambda: time.monotonic() > idle_until)
    with tempfile.TemporaryDirectory() as output:
        argv = [*WORKSHOP, "run", chapter, "--lab", LAB, "--output", output]
        with subprocess.Popen(argv, stdout=sys.stderr) as batch:
            working = measure_until(lambda: batch.poll() is not None)
    if batch.returncode:
        raise subprocess.CalledProcessError(batch.returncode, argv)
    return idle, working


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.sizing", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--chapter", default="07", metavar="NN")
    chapter = parser.parse_args(arguments).chapter
    destroy(LAB)
    bytes_before = used_bytes()
    try:
        ensure_up(LAB)
        with tempfile.TemporaryDirectory() as directory, serving(Path(directory), LAB) as jupyterlab:
            idle, working = measure_lab(chapter)
            if not jupyterlab.answers():
                raise SystemExit("JupyterLab has ended, so its memory was not counted.")
        [disk_bytes] = [lab.size_bytes for lab in labs() if lab.name == LAB]
    finally:
        destroy(LAB)
    print("| a lab with JupyterLab | memory, peak | cores, mean |\n|---|--:|--:|")
    for phase, usage in (("idle, with no notebook open", idle), (f"while chapter {chapter} runs", working)):
        print(f"| {phase} | {(usage.peak_bytes - bytes_before) / 1e9:.2f} GB | {usage.cores:.2f} |")
    print(f"\nAfterwards the lab and its snapshots take {disk_bytes / 1e9:.1f} GB of disk, without the image.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
