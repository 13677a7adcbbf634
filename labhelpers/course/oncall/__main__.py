"""``python -m labhelpers.shift LAB``: the process that runs a shift."""

from __future__ import annotations

import signal
import sys

from labhelpers.lab.lab import open_lab
from labhelpers.shift.duty import serve

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    serve(open_lab(sys.argv[1]))
