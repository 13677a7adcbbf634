"""How long does ``workshop simulate`` take? ``python -m benchmarks.simulate [FILE]``

It needs no lab, and a quiet machine. Prints a Markdown table.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

EXAMPLE = Path(__file__).parents[1] / "tests" / "standalone" / "simulation" / "patroni.yml"
MILESTONES = {"the first row": "primary-frozen", "the whole table": "longest-partition"}
"""What is measured, and the text that shows it."""


def timed_lines(source: str) -> list[tuple[float, str]]:
    """Return each printed line with its seconds since the start."""
    command = [sys.executable, "-m", "labhelpers.cli", "simulate", source]
    started_at = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=os.environ) as process:
        return [(time.monotonic() - started_at, line) for line in process.stdout or ()]


def main(source: str = str(EXAMPLE)) -> int:
    print("| until | time |\n|---|--:|")
    lines = timed_lines(source)
    for title, text in MILESTONES.items():
        seconds = next((at for at, line in lines if text in line), None)
        if seconds is None:
            raise SystemExit(f"Cannot time {title}: workshop simulate did not print {text!r} for {source}.")
        print(f"| {title} | {seconds:.1f} s |", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
