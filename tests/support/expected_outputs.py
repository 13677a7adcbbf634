"""Checks a cell's output against what the prose says about it.

In a chapter's source, a code cell lists regular expressions that its plain text must contain::

    :expect: ['^ttl: 30$']

Only the tests read them, because a trainee's lab or a trainer's parameters may rightly give another output.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from click import unstyle


def unmet_expectations(cell: Mapping[str, Any], outputs: Iterable[Mapping[str, Any]]) -> str:
    """Return a message with the cell's expressions that the outputs do not contain, or "" if they contain all."""
    texts = (output.get("text") or output.get("data", {}).get("text/plain", "") for output in outputs)
    text = unstyle("\n".join(texts))
    missing = [pattern for pattern in cell["metadata"].get("expect", ()) if not re.search(pattern, text, re.MULTILINE)]
    return f"{missing} not in the output of\n{cell['source']}\n--- which is:\n{text}" if missing else ""
