"""The lab's benchmarks with one report: ``python -m benchmarks [--only NAME…] [--report FILE]``.

It runs ``lab``, ``sizing``, ``goto`` and ``newcomer``, which takes about 20 minutes. A failure is noted in the report,
and the other benchmarks still run. The report is Markdown on stdout, and in FILE after each benchmark. The exit status
is 1 if a benchmark failed.
"""

from __future__ import annotations

import argparse
import contextlib
import datetime
import importlib
import io
import os
import platform
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.progress import say
from labhelpers.common.errors import LabError


@dataclass(frozen=True, slots=True)
class Benchmark:
    """A module of this package: what it measures, and how it is called here."""

    name: str
    title: str
    arguments: tuple[str, ...] = ()

    def run(self) -> int:
        """Its table on stdout; its exit status."""
        main: Callable[[Sequence[str]], int] = importlib.import_module(f"benchmarks.{self.name}").main
        return main(self.arguments)


BENCHMARKS = (
    Benchmark("lab", "How long a lab takes", ("--runs", "3", "--from-nothing")),
    Benchmark("sizing", "Memory and processor for one trainee"),
    Benchmark("goto", "How long a return takes", ("--resets", "6")),
    Benchmark("newcomer", "The first start on a bare machine"),
)


@dataclass(frozen=True, slots=True)
class Section:
    """One benchmark's part of the report."""

    benchmark: Benchmark
    text: str
    succeeded: bool
    seconds: float

    def to_markdown(self) -> str:
        call = " ".join(["python -m", f"benchmarks.{self.benchmark.name}", *self.benchmark.arguments])
        mark = "✓" if self.succeeded else "✗"
        return f"## {self.benchmark.title} {mark}\n\n{self.text}\n\n`{call}`, {self.seconds / 60:.1f} min\n"


def measure(benchmark: Benchmark) -> Section:
    """Run it; what it could not measure is its text. An interrupt goes through."""
    started_at = time.monotonic()
    table = io.StringIO()
    failure = ""
    status = 1
    try:
        with contextlib.redirect_stdout(table):
            status = benchmark.run()
    except (Exception, SystemExit) as problem:  # whatever it is, the others still run, and the report tells of it
        failure = f"✗ {problem if isinstance(problem, LabError | SystemExit) else repr(problem)}"
    text = "\n\n".join(part for part in (table.getvalue().strip(), failure) if part)
    return Section(benchmark, text or "✗ nothing was measured", status == 0, time.monotonic() - started_at)


def report(sections: Sequence[Section]) -> str:
    """The whole run as Markdown."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / (1 << 30)
    head = (
        f"# Benchmarks of {datetime.date.today():%Y-%m-%d}\n\n"
        f"{os.cpu_count()} cores, {memory:.0f} GiB, {platform.system()} {platform.release()}, "
        f"Python {platform.python_version()}; load {os.getloadavg()[0]:.1f} now.\n"
    )
    return "\n".join([head, *(section.to_markdown() for section in sections)])


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    names = [benchmark.name for benchmark in BENCHMARKS]
    parser.add_argument("--only", nargs="+", choices=names, default=[], metavar="NAME", help=", ".join(names))
    parser.add_argument("--report", type=Path, metavar="FILE", help="write the report there too")
    options = parser.parse_args(arguments)
    sections: list[Section] = []
    for benchmark in (one for one in BENCHMARKS if one.name in (options.only or names)):
        say(f"— {benchmark.name}: {benchmark.title}")
        sections.append(measure(benchmark))
        say(f"  {sections[-1].seconds / 60:.1f} min")
        if options.report:
            options.report.write_text(report(sections), encoding="utf-8")
    print(report(sections))
    return 0 if all(section.succeeded for section in sections) else 1


if __name__ == "__main__":
    sys.exit(main())
