"""An IPython extension that keeps a mistake in a cell from having an effect on this machine.

IPython runs ``rm``, ``cd`` or ``pip`` in a Python cell, silently and with the kernel's privileges. Here such a
line was meant for a node, and only lacks ``%%on``. Both kernelspecs load this extension, so that it also applies
before a chapter's first cell has run. The explicit forms, ``!command`` and ``%magic``, still work.
"""

from __future__ import annotations

import re
from typing import Any

from labhelpers.common.errors import UsageError
from labhelpers.common.i18n import tr

MISPLACED_CELL_MAGIC = re.compile(r"\s*get_ipython\(\)\.run_line_magic\('%(\w+)'")
"""What IPython makes of a line ``%%name`` that is not the first of its cell: a call of the line magic ``%name``."""


def load_ipython_extension(ipython: Any) -> None:
    """Turn off IPython's shell aliases and its magics without ``%``, and refuse a misplaced cell magic."""
    ipython.automagic = ipython.magics_manager.auto_magic = False
    ipython.alias_manager.clear_aliases()
    if _refuse_misplaced_magic not in ipython.input_transformers_post:
        ipython.input_transformers_post.append(_refuse_misplaced_magic)


def _refuse_misplaced_magic(lines: list[str]) -> list[str]:
    for line in lines:
        if match := MISPLACED_CELL_MAGIC.match(line):
            message = tr(
                "%%{name} must be the first line of its cell, so nothing was run. Move or delete what is above it, "
                "including comments.",
                name=match[1],
            )
            raise UsageError(message)
    return lines
