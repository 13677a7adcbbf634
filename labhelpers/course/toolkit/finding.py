"""What a check reports about one mistake."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that is not as it should be, in the reader's language.

    ``key`` names the kind of mistake and is the same in every language: tests and statistics go by it. ``hint`` says
    where to look, ``second`` what to do, ``command`` is what to type.
    """

    key: str
    node: str
    found: str
    expected: str
    hint: str
    second: str = ""
    command: str = ""
