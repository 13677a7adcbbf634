"""``python -m labhelpers.course.oncall LAB``: the process that runs a shift."""

from __future__ import annotations

import signal
import sys

from labhelpers.common.logs import configure_logging
from labhelpers.course.oncall.runner import serve
from labhelpers.lab.lab import open_lab

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    configure_logging()
    serve(open_lab(sys.argv[1]))
