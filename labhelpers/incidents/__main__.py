"""Runs a lab's automatic undo. The lab starts it as ``python -m labhelpers.incidents auto_undo --lab NAME``."""

from __future__ import annotations

import argparse

from labhelpers.common.logs import configure_logging
from labhelpers.common.suggested_commands import selecting
from labhelpers.incidents import auto_undo

parser = argparse.ArgumentParser(prog="labhelpers.incidents", description="Watch over a lab's incidents.")
parser.add_argument("role", choices=["auto_undo"])
parser.add_argument("--lab", required=True)
lab = parser.parse_args().lab
configure_logging()
with selecting(lab):
    auto_undo.run(lab)
