"""Prints the warnings of commands that stop or start the nodes."""

from __future__ import annotations

import sys

from labhelpers.common.errors import printable

WARNING_MARK = "⚠ "
"""Begins each warning in every language, so that ``workshop class`` can pass on those of a trainee's machine."""


def warn(message: str) -> None:
    """Print a translated message to stderr."""
    print(WARNING_MARK + printable(message), file=sys.stderr, flush=True)
