"""How long does a newcomer wait for the open course? ``python -m benchmarks.newcomer [--before COMMIT] [--suite NAME]``

On a bare Debian machine (a privileged container with systemd), from ``./workshop start`` in a new clone until
JupyterLab answers: once with the course as it was at that commit, and once as it is committed now. Both need a network.
Prints what ``./workshop`` said of its steps, and a Markdown table; exit status 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections.abc import Sequence

from benchmarks.progress import say
from labhelpers.course.authoring.find_chapters import clone_root
from tests.support.fresh_machine import USER, FreshMachine

BEFORE = "b783614"
"""The last commit that installed the packages with pip, and built the image afterwards."""
TARGET_SECONDS = 110.0
TARGET_RATIO = 1.8
COURSE = f"/home/{USER}/course"
LONGEST_SECONDS = 3600.0
OPEN = """
{ ./workshop start --no-browser >~/said 2>&1 & }
until grep -q 'http://localhost:' ~/said; do kill -0 $! || exit 1; sleep 0.1; done
"""


def wait_for_course(suite: str, commit: str) -> float:
    """The seconds until the course of that commit is open on a new machine. Raises ``RuntimeError``."""
    with FreshMachine(suite, host=9) as machine:
        machine.clone(clone_root(), COURSE)
        machine.run(f"git checkout -q {commit}", cwd=COURSE)
        say(f"./workshop start, as of {commit}")
        started_at = time.monotonic()
        process = machine.run(OPEN, cwd=COURSE, timeout=LONGEST_SECONDS)
        seconds = time.monotonic() - started_at
        output = machine.run("cat ~/said").stdout
        print("\n".join(line for line in output.splitlines() if " … " in line), file=sys.stderr)
        if process.returncode:
            raise RuntimeError(output[-2000:])
        return seconds


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.newcomer", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--before", default=BEFORE, metavar="COMMIT")
    parser.add_argument("--suite", default="trixie", choices=["trixie", "bookworm"])
    options = parser.parse_args(arguments)
    before = wait_for_course(options.suite, options.before)
    now = wait_for_course(options.suite, "HEAD")
    ratio = before / now
    print("| `./workshop start` on a bare machine, until the course is open | time |\n|---|--:|")
    print(f"| as of {options.before} | {before:.0f} s |\n| now | {now:.0f} s |\n| ratio | {ratio:.1f} × |")
    print(f"\n{os.cpu_count()} cores, load of the last 15 minutes {os.getloadavg()[2]:.1f}.")
    return 0 if now <= TARGET_SECONDS and ratio >= TARGET_RATIO else 1


if __name__ == "__main__":
    sys.exit(main())
