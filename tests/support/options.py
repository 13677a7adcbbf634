"""Command-line options shared by the test tools and the benchmarks."""

from __future__ import annotations

import argparse

from labhelpers.common.errors import UsageError
from labhelpers.common.paths import validate_lab_name


def lab_to_break(text: str) -> str:
    """The value of ``--lab`` for a command that destroys the lab."""
    try:
        name = validate_lab_name(text)
    except UsageError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    if not name.startswith("test"):
        raise argparse.ArgumentTypeError("this takes a lab apart: only one whose name begins with 'test'")
    return name
