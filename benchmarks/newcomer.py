"""How long does a newcomer wait for the course and for the lab? ``python -m benchmarks.newcomer``

On a bare Debian 13 (a privileged container with systemd), from ``./workshop start`` in a new clone
of the last commit until it prints the address, and until the lab is up. It needs a network. Prints what ``./workshop``
said of its steps, and a Markdown table. With ``--against``, the table also has another commit and the ratios.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Sequence
from typing import NamedTuple

from benchmarks.progress import say
from labhelpers.course.authoring.catalogue import clone_root
from tests.support.fresh_machine import USER, FreshMachine

SUITE = "trixie"
COURSE = f"/home/{USER}/course"
LONGEST_SECONDS = 3600.0
START = """
began=$(date +%s%3N) address= lab= && { ./workshop start --no-browser >~/output 2>&1 & }
until [ "$address" ] && [ "$lab" ]; do
  sleep 0.2
  kill -0 $! || exit
  output=$(<~/output) elapsed=$(($(date +%s%3N) - began))
  case $output in *"could not be started"* | *"can't run the lab"*) exit 1 ;; esac
  case $output in *http://localhost:*) : "${address:=$elapsed}" ;; esac
  case $output in *"SSH answers on every node"*) : "${lab:=$elapsed}" ;; esac
done
echo "$address $lab"
"""
"""Prints both times in milliseconds. In an older commit, the lab comes first."""


class Times(NamedTuple):
    """The seconds until the address is printed, and until the lab is up."""

    address: float
    lab: float


def time_first_start(commit: str) -> Times:
    """Start the course of a commit on a new machine. Raises ``RuntimeError``."""
    revision = subprocess.check_output(["git", "rev-parse", "--verify", commit], cwd=clone_root(), text=True).strip()
    with FreshMachine(SUITE, host=9) as machine:
        machine.clone(clone_root(), COURSE)
        machine.run(f"git checkout --quiet {revision}", cwd=COURSE).check_returncode()
        say(f"./workshop start of {commit} on {SUITE}")
        process = machine.run(START, cwd=COURSE, timeout=LONGEST_SECONDS)
        output = machine.run("cat ~/output").stdout
    print("\n".join(line for line in output.splitlines() if " … " in line), file=sys.stderr)
    if process.returncode:
        raise RuntimeError(output[-2000:])
    return Times(*(int(milliseconds) / 1000 for milliseconds in process.stdout.split()[-2:]))


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.newcomer", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--against", metavar="COMMIT", help="also time this commit")
    options = parser.parse_args(arguments)
    times = time_first_start("HEAD")
    rows = [f"| HEAD | {times.address:.0f} s | {times.lab:.0f} s |"]
    if options.against:
        other = time_first_start(options.against)
        rows.append(f"| {options.against} | {other.address:.0f} s | {other.lab:.0f} s |")
        rows.append(f"| ratio | {times.address / other.address:.2f} | {times.lab / other.lab:.2f} |")
    print("| `./workshop start` on a bare machine | the address | the lab is up |", "|---|--:|--:|", *rows, sep="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
