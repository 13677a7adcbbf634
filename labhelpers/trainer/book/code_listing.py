"""Prepares a code cell for reading: its magic becomes a heading, and its body is highlighted in its own language."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

LEXERS = {
    "%%on": "bash",
    "%%host": "bash",
    "%%sql": "postgresql",
    "%%predict": "yaml",
    "%%markdown": "markdown",
    "%%html": "html",
}
FILE_LEXERS = (
    (re.compile(r"\.ya?ml$"), "yaml"),
    (re.compile(r"\.(conf|ini|service)$"), "ini"),
    (re.compile(r"\.(sh|profile)$|^/etc/default/"), "bash"),
    (re.compile(r"\.sql$"), "postgresql"),
)


@dataclass(frozen=True, slots=True)
class Listing:
    """A code cell's source, split into its magics and its body.

    Attributes:
        head: The leading lines that begin with ``%%``; empty for Python.
        body: The remaining lines.
        lexer: Pygments' name for the body's language.
    """

    head: str
    body: str
    lexer: str

    @property
    def html(self) -> str:
        """The highlighted body; empty if there is none."""
        from nbconvert.filters import Highlight2HTML

        return str(Highlight2HTML()(self.body, language=self.lexer)) if self.body else ""


def listing(source: str) -> Listing:
    """Split a code cell into its magics and its body.

    Args:
        source: The cell's source.

    Returns:
        The two parts, with the lexer that the last magic implies.
    """
    lines = source.strip("\n").split("\n")
    head = []
    while lines and lines[0].startswith("%%"):
        head.append(lines.pop(0).rstrip())
    body = "\n".join(lines).strip("\n")
    return Listing("\n".join(head), body, _lexer(head[-1]) if head else "ipython3")


def _lexer(head: str) -> str:
    magic, *arguments = head.split()
    if magic == "%%file" and arguments:
        return next((lexer for pattern, lexer in FILE_LEXERS if pattern.search(arguments[0])), "text")
    return LEXERS.get(magic, "text")


def is_folded(cell: Mapping[str, Any]) -> bool:
    """Return whether a cell's source is shown only on demand.

    Args:
        cell: A notebook cell, in nbformat's structure.

    Returns:
        True if its metadata has ``jupyter.source_hidden``.
    """
    return bool(cell["metadata"].get("jupyter", {}).get("source_hidden", False))
